//! The manifest of a backup. A backup without a manifest does not exist.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use commit_log::tier::{FooterError, LogObjectFooter, Trailer};
use common::{LeaderEpoch, Offset, PartitionId, Revision};
use metadata_core::Record;
use object_storage::ObjectStorage;
use record_batch::Compression;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::{BackupError, MetadataKey, names};

/// The format version that this build writes.
const FORMAT: u16 = 1;

/// The maximum size of metadata and group offsets after decompression.
const FILE_BYTES_MAX: usize = 1 << 30;

/// The description of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub format: u16,
    /// The id: a Unix timestamp in milliseconds followed by a random part. Later backups have
    /// higher ids, even if their clock shows an earlier time.
    pub id: String,
    /// The time of the backup, in Unix milliseconds.
    pub created_ms: u64,
    pub cluster_id: Option<String>,
    /// Whether the backup was limited to some topics.
    #[serde(default)]
    pub partial: bool,
    /// Whether every transaction is either fully included or fully absent, across all partitions
    /// and groups.
    pub has_whole_transactions: bool,
    /// Settings, users, ACLs and quotas. Present only in backups of DistributedMQ clusters.
    pub metadata: Option<StoredFile>,
    /// The cluster-wide defaults for the topic settings that delete or reject records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retention_defaults: BTreeMap<String, String>,
    /// Defaults for the same settings from startup options and per-broker settings. They take
    /// precedence over `retention_defaults`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub broker_defaults: BTreeMap<String, String>,
    /// The offsets of all groups.
    pub groups: StoredFile,
    /// Why `groups` may lack some groups or their progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_groups: Option<String>,
    /// The key-value store. Absent if it was never used or if the backup is partial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<StoredKeys>,
    /// The topics, sorted by name. The internal ones hold the state of features.
    pub topics: Vec<TopicBackup>,
}

/// The key-value store in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredKeys {
    pub revision: Revision,
    /// The number of keys in the file.
    pub count: usize,
    /// The keys with their values.
    pub file: StoredFile,
}

/// A file next to the manifest: JSON lines, compressed with zstd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredFile {
    pub name: String,
    pub bytes: u64,
    /// The CRC-32C of the object.
    pub crc32c: u32,
    /// Whether the file is encrypted with AES-256-GCM.
    #[serde(default)]
    pub encrypted: bool,
}

/// A topic in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicBackup {
    pub name: String,
    /// The topic id. Nil if the brokers do not report it.
    pub id: Uuid,
    /// The number of replicas per partition.
    pub replication_factor: usize,
    pub configs: BTreeMap<String, String>,
    /// All partitions, sorted by id.
    pub partitions: Vec<PartitionBackup>,
}

/// The records of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionBackup {
    pub partition: PartitionId,
    /// The first offset of the log.
    pub start: Offset,
    /// The offset after the last record of the backup.
    pub end: Offset,
    /// When the oldest object was written. Compacted topics are periodically copied in full.
    pub copied_since_ms: u64,
    /// The objects with the records, in order.
    pub objects: Vec<ObjectRef>,
    /// Ranges of offsets that could not be copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<MissingRange>,
}

/// A log object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectRef {
    pub name: String,
    pub bytes: u64,
    pub first_offset: Offset,
    /// The offset after the last record.
    pub end_offset: Offset,
    /// The highest leader epoch of the records.
    pub leader_epoch: LeaderEpoch,
    /// The CRC-32C of the footer, which has the checksums of all batches. Without it, only the size
    /// and the offsets identify the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub footer_crc32c: Option<u32>,
}

impl ObjectRef {
    /// Reads the whole object and verifies it. Returns its batches.
    pub(crate) async fn read_batches(&self, storage: &ObjectStorage) -> Result<Bytes, BackupError> {
        let bytes = storage.get(&self.name).await?;
        let verify = || {
            let (footer, batches) = LogObjectFooter::split(&bytes)?;
            self.check_footer(&footer, Trailer::parse(&bytes, self.bytes)?)?;
            footer.check(batches).map(|()| bytes.slice_ref(batches))
        };
        verify().map_err(|source| BackupError::Damaged { object: self.name.clone(), source })
    }

    /// Checks that a valid footer is the one that was written under this name.
    pub(crate) fn check_footer(&self, footer: &LogObjectFooter, trailer: Trailer) -> Result<(), FooterError> {
        let has_offsets = footer.first_offset == self.first_offset && footer.end_offset == self.end_offset;
        if has_offsets && self.footer_crc32c.is_none_or(|expected| expected == trailer.crc32c) {
            return Ok(());
        }
        Err(FooterError::Mismatch("its records differ from the manifest".to_owned()))
    }
}

/// A range of offsets that is missing from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MissingRange {
    /// The first missing offset.
    pub start: Offset,
    /// The offset after the last missing one.
    pub end: Offset,
    pub reason: String,
}

impl Manifest {
    pub(crate) const FORMAT: u16 = FORMAT;

    /// Whether the backup contains all records and groups that existed at its cut.
    pub fn is_complete(&self) -> bool {
        self.missing_groups.is_none() && self.partitions().all(|partition| partition.missing.is_empty())
    }

    /// Whether the backup can replace a lost cluster. A backup of a new, empty cluster cannot.
    pub fn covers_cluster(&self) -> bool {
        !self.partial && (!self.topics.is_empty() || self.keys.as_ref().is_some_and(|keys| keys.count > 0))
    }

    /// All partitions of all topics.
    pub fn partitions(&self) -> impl Iterator<Item = &PartitionBackup> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    /// All log objects.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectRef> {
        self.partitions().flat_map(|partition| &partition.objects)
    }

    /// The files next to the manifest.
    pub fn files(&self) -> impl Iterator<Item = &StoredFile> {
        self.metadata.iter().chain([&self.groups]).chain(self.keys.iter().map(|keys| &keys.file))
    }

    pub fn topic(&self, name: &str) -> Option<&TopicBackup> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Returns the metadata records, skipping any types that only newer versions know.
    ///
    /// # Errors
    /// Returns [`BackupError`], including if the metadata is encrypted and `key` is missing or
    /// wrong.
    pub async fn metadata(
        &self,
        storage: &ObjectStorage,
        key: Option<&MetadataKey>,
    ) -> Result<Vec<Record>, BackupError> {
        let Some(file) = &self.metadata else { return Ok(Vec::new()) };
        let records = file.read::<Box<RawValue>>(storage, key).await?;
        Ok(records.iter().filter_map(|record| Record::from_json(record.get().as_bytes()).ok()).collect())
    }

    /// Writes the manifest, which commits the backup.
    pub(crate) async fn store(&self, storage: &ObjectStorage) -> Result<(), BackupError> {
        let name = manifest_name(&self.id);
        let mut json = serde_json::to_vec(self)
            .map_err(|error| BackupError::File { file: name.clone(), reason: error.to_string() })?;
        json.pop();
        json.extend(checksum_field(crc32c::crc32c(&json)).into_bytes());
        Ok(storage.put(&name, json.into()).await?)
    }

    /// Finds a backup. `latest` is the newest one that [covers a cluster](Self::covers_cluster), or
    /// the newest one if none does.
    ///
    /// # Errors
    /// Returns [`BackupError`] if the backup does not exist, or if a newer version wrote it.
    pub async fn load(storage: &ObjectStorage, id: &str) -> Result<Self, BackupError> {
        let ids = ids(storage).await?;
        let found = match ids.get(id) {
            Some(id) => Some(Self::read(storage, id).await?),
            None if id == "latest" => Self::latest(storage, &ids).await?,
            None => None,
        };
        found.ok_or_else(|| {
            let known: Vec<&str> = ids.iter().rev().take(5).map(String::as_str).collect();
            let detail = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            BackupError::Request(format!("there is no backup `{id}`; newest backups: {detail}"))
        })
    }

    async fn latest(storage: &ObjectStorage, ids: &BTreeSet<String>) -> Result<Option<Self>, BackupError> {
        let mut newest = None;
        for id in ids.iter().rev() {
            let manifest = Self::read(storage, id).await?;
            if manifest.covers_cluster() {
                return Ok(Some(manifest));
            }
            newest = newest.or(Some(manifest));
        }
        Ok(newest)
    }

    /// Reads the manifest of an existing backup.
    ///
    /// # Errors
    /// Returns the same errors as [`load`](Self::load).
    pub async fn read(storage: &ObjectStorage, id: &str) -> Result<Self, BackupError> {
        let name = manifest_name(id);
        let json = storage.get(&name).await?;
        let reason = match Self::parse(&json) {
            // An operator may keep a copy under a name that is not an id.
            Ok(manifest) if manifest.id == id || names::started_ms(id).is_none() => return Ok(manifest),
            Ok(other) => format!("it is the manifest of backup `{}`; restore the original file", other.id),
            Err(reason) => reason,
        };
        Err(BackupError::File { file: name, reason })
    }

    /// Parses a manifest.
    ///
    /// # Errors
    /// Returns the reason if it is not valid, or if a newer version wrote it.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Envelope {
            format: u16,
            checksum: Option<u32>,
        }
        let Envelope { format, checksum } =
            serde_json::from_slice(json).map_err(|error| error.to_string())?;
        if format > FORMAT {
            return Err(format!("it has format {format}; this version reads up to {FORMAT}"));
        }
        if let Some(checksum) = checksum {
            let covered = json.trim_ascii_end().strip_suffix(checksum_field(checksum).as_bytes());
            if covered.map(crc32c::crc32c) != Some(checksum) {
                return Err("it is damaged or was edited: its checksum does not match".to_owned());
            }
        }
        serde_json::from_slice(json).map_err(|error| error.to_string())
    }
}

/// Returns the end of a manifest whose earlier bytes have this CRC-32C.
fn checksum_field(crc32c: u32) -> String {
    format!(",\"checksum\":{crc32c}}}")
}

/// Returns the ids of all backups, oldest first.
///
/// # Errors
/// Returns [`BackupError::Storage`].
pub async fn ids(storage: &ObjectStorage) -> Result<BTreeSet<String>, BackupError> {
    let objects = storage.list(names::BACKUPS).await?;
    let directories = objects.iter().filter_map(|object| names::manifest_directory(&object.name));
    Ok(directories.filter(|id| names::started_ms(id).is_some()).map(str::to_owned).collect())
}

pub(crate) fn manifest_name(id: &str) -> String {
    names::backup_file(id, names::MANIFEST)
}

impl StoredFile {
    /// Writes values as JSON lines, encrypted if there is a key.
    pub(crate) async fn write(
        storage: &ObjectStorage,
        name: String,
        values: impl IntoIterator<Item = impl Serialize>,
        key: Option<&MetadataKey>,
    ) -> Result<Self, BackupError> {
        let failed = |reason: String| BackupError::File { file: name.clone(), reason };
        let mut lines = Vec::new();
        for value in values {
            serde_json::to_writer(&mut lines, &value).map_err(|error| failed(error.to_string()))?;
            lines.push(b'\n');
        }
        if lines.len() > FILE_BYTES_MAX {
            // A larger file could not be read back.
            return Err(failed(format!(
                "its size is {} bytes; the maximum is {FILE_BYTES_MAX}",
                lines.len()
            )));
        }
        let mut bytes = Compression::Zstd.compress(&lines).map_err(|error| failed(error.to_string()))?;
        if let Some(key) = key {
            bytes = key.seal(bytes)?;
        }
        let size = bytes.len() as u64;
        let crc32c = crc32c::crc32c(&bytes);
        storage.put(&name, bytes.into()).await?;
        Ok(Self { name, bytes: size, crc32c, encrypted: key.is_some() })
    }

    /// Reads the object and verifies its size and checksum.
    pub(crate) async fn read_bytes(&self, storage: &ObjectStorage) -> Result<Bytes, BackupError> {
        let bytes = storage.get(&self.name).await?;
        if bytes.len() as u64 == self.bytes && crc32c::crc32c(&bytes) == self.crc32c {
            return Ok(bytes);
        }
        Err(BackupError::File { file: self.name.clone(), reason: "it is damaged".to_owned() })
    }

    /// Reads all values.
    pub async fn read<T: for<'a> Deserialize<'a>>(
        &self,
        storage: &ObjectStorage,
        key: Option<&MetadataKey>,
    ) -> Result<Vec<T>, BackupError> {
        let invalid = |reason: String| BackupError::File { file: self.name.clone(), reason };
        let mut bytes = self.read_bytes(storage).await?;
        if self.encrypted {
            let key =
                key.ok_or_else(|| invalid("it is encrypted; specify the key with --key-file".to_owned()))?;
            bytes = key.open(&bytes)?.into();
        }
        let lines = Compression::Zstd.decompress(&bytes, FILE_BYTES_MAX);
        let lines = lines.map_err(|error| invalid(error.to_string()))?;
        let lines = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let values = lines.map(serde_json::from_slice).collect::<Result<_, _>>();
        values.map_err(|error| invalid(error.to_string()))
    }
}
