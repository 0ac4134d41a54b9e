//! The data directory of a broker and its identity. A directory is bound to one broker id and one
//! cluster. Otherwise, a broker started on another broker's directory would serve that broker's
//! records as its own.
//!
//! `meta.properties` contains three ids, as in Kafka: `cluster.id`, `node.id` and `directory.id`.
//! The last one is random and created with the directory, so that a wiped disk with the same broker
//! id is recognized (KIP-858). The process holds a lock on `.lock`. The operating system releases
//! it when the process ends, even after a crash.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use common::{BrokerId, ClusterId, DirectoryId};
use nix::errno::Errno;
use runtime::atomic_file::{self, ReadError, WriteError};
use thiserror::Error;
use uuid::Uuid;

/// The file that stores the directory's identity.
pub const META_PROPERTIES: &str = "meta.properties";
/// The file that the running process locks.
pub const LOCK_FILE: &str = ".lock";
/// The file that [`check_disk`] writes and removes.
const CHECK_FILE: &str = "disk-check";
/// The format version of [`META_PROPERTIES`].
const FORMAT_VERSION: u32 = 1;

/// The content of [`META_PROPERTIES`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectoryIdentity {
    pub cluster_id: ClusterId,
    pub broker_id: BrokerId,
    /// The directory's id, generated when the directory is created.
    pub directory_id: DirectoryId,
}

/// The reason why a broker cannot use a data directory.
#[derive(Debug, Error)]
pub enum DataDirError {
    /// The operating system reported an error.
    #[error("data directory {path}: cannot {action}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operation that failed.
        action: &'static str,
        /// The underlying I/O error.
        source: io::Error,
    },
    #[error("data directory {path} is in use by another process; each broker needs its own directory")]
    InUse { path: PathBuf },
    /// The directory belongs to another broker or cluster.
    #[error("data directory {path} has {name} `{found}`, but this broker has `{expected}`")]
    Foreign {
        path: PathBuf,
        /// The id that differs: `cluster.id` or `node.id`.
        name: &'static str,
        /// The id stored in the directory.
        found: String,
        /// The id of this broker.
        expected: String,
    },
    #[error(
        "data directory {path} belongs to Apache Kafka, whose files this broker cannot use; choose an empty \
         directory, and copy the topics with `dmq mirror start`"
    )]
    OfKafka { path: PathBuf },
    /// The directory contains replicas but no identity file.
    #[error(
        "data directory {path} holds `{entry}` but no {META_PROPERTIES}, so its owner is unknown. \
         Restore the file or move the data away"
    )]
    Unidentified {
        path: PathBuf,
        /// A replica in the directory.
        entry: String,
    },
    /// This directory used to be the first one and still contains the broker's own files.
    #[error(
        "data directory {path} contains the broker's own files, so it must remain first; list it before \
         {first}"
    )]
    FormerFirst {
        path: PathBuf,
        /// The directory that is the first one in the configuration.
        first: PathBuf,
    },
    /// [`META_PROPERTIES`] cannot be read.
    #[error("cannot use the data directory: {0}")]
    Unreadable(#[from] ReadError),
    /// [`META_PROPERTIES`] is incomplete.
    #[error("{path}: `{name}` is missing or invalid")]
    Incomplete {
        path: PathBuf,
        /// The id that is missing or invalid.
        name: &'static str,
    },
    /// [`META_PROPERTIES`] cannot be written.
    #[error("cannot use the data directory: {0}")]
    Unwritable(#[from] WriteError),
}

impl DataDirError {
    /// Whether the error may indicate a failed disk rather than a configuration mistake.
    pub fn is_disk_failure(&self) -> bool {
        match self {
            // A later release wrote the file.
            Self::Unreadable(ReadError::Version { .. }) => false,
            Self::Io { .. } | Self::Unreadable(_) | Self::Incomplete { .. } | Self::Unwritable(_) => true,
            Self::InUse { .. }
            | Self::Foreign { .. }
            | Self::OfKafka { .. }
            | Self::Unidentified { .. }
            | Self::FormerFirst { .. } => false,
        }
    }

    /// Whether the operating system ran out of disk space, memory or file descriptors. Opening the
    /// directory may succeed later.
    pub fn is_shortage(&self) -> bool {
        let source = match self {
            Self::Io { source, .. }
            | Self::Unwritable(WriteError::Io { source, .. })
            | Self::Unreadable(ReadError::Io { source, .. }) => source,
            _ => return false,
        };
        let code = source.raw_os_error().map(Errno::from_raw);
        matches!(code, Some(Errno::ENOSPC | Errno::EDQUOT | Errno::EMFILE | Errno::ENFILE | Errno::ENOMEM))
    }
}

/// A data directory, locked by this process until the value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    identity: DirectoryIdentity,
    /// Holds the lock.
    _lock: File,
}

impl DataDir {
    /// Locks the directory at `path` for this broker. Creates the directory if it does not exist.
    pub fn open(path: &Path, cluster_id: &ClusterId, broker_id: BrokerId) -> Result<Self, DataDirError> {
        let file = path.join(META_PROPERTIES);
        if is_of_kafka(&file) {
            return Err(DataDirError::OfKafka { path: path.to_owned() });
        }
        runtime::private_directory::create(path).map_err(|source| fail(path, "create it", source))?;
        let lock = lock(path)?;
        let identity = match atomic_file::read(&file, FORMAT_VERSION)? {
            Some(text) => DirectoryIdentity::parse(&file, &text)?,
            None => {
                refuse_unidentified_data(path)?;
                let identity = DirectoryIdentity {
                    cluster_id: cluster_id.clone(),
                    broker_id,
                    directory_id: DirectoryId(Uuid::new_v4()),
                };
                atomic_file::write(&file, FORMAT_VERSION, identity.to_text().as_bytes())?;
                tracing::info!(
                    event = "data_dir.created", path = %path.display(), directory_id = %identity.directory_id,
                    "created a data directory",
                );
                identity
            }
        };
        identity.check_id(path, "cluster.id", &identity.cluster_id, cluster_id)?;
        identity.check_id(path, "node.id", &identity.broker_id, &broker_id)?;
        Ok(Self { path: path.to_owned(), identity, _lock: lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn identity(&self) -> &DirectoryIdentity {
        &self.identity
    }
}

impl DirectoryIdentity {
    fn to_text(&self) -> String {
        let Self { cluster_id, broker_id, directory_id } = self;
        format!("cluster.id={cluster_id}\nnode.id={broker_id}\ndirectory.id={directory_id}\n")
    }

    fn parse(file: &Path, text: &[u8]) -> Result<Self, DataDirError> {
        let text = String::from_utf8_lossy(text);
        let incomplete = |name| DataDirError::Incomplete { path: file.to_owned(), name };
        let value = |name: &'static str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
                .ok_or_else(|| incomplete(name))
        };
        Ok(Self {
            cluster_id: ClusterId(value("cluster.id")?.to_owned()),
            broker_id: value("node.id")?.parse().map_err(|_| incomplete("node.id"))?,
            directory_id: value("directory.id")?.parse().map_err(|_| incomplete("directory.id"))?,
        })
    }

    fn check_id<T: PartialEq + std::fmt::Display>(
        &self,
        path: &Path,
        name: &'static str,
        found: &T,
        expected: &T,
    ) -> Result<(), DataDirError> {
        if found == expected {
            return Ok(());
        }
        let (found, expected) = (found.to_string(), expected.to_string());
        Err(DataDirError::Foreign { path: path.to_owned(), name, found, expected })
    }
}

/// Whether Apache Kafka wrote this identity file. Only its files have a `version` property.
fn is_of_kafka(file: &Path) -> bool {
    matches!(atomic_file::read(file, FORMAT_VERSION), Err(ReadError::Damaged { .. }))
        && fs::read_to_string(file).is_ok_and(|text| text.lines().any(|line| line.starts_with("version=")))
}

/// Checks the disk of an active data directory by reading its identity and, if `writes` is set,
/// durably writing a file. Blocks.
pub fn check_disk(path: &Path, writes: bool) -> Result<(), DataDirError> {
    let file = path.join(META_PROPERTIES);
    if atomic_file::read(&file, FORMAT_VERSION)?.is_none() {
        return Err(fail(&file, "read it", io::ErrorKind::NotFound.into()));
    }
    if writes {
        let file = path.join(CHECK_FILE);
        atomic_file::write(&file, FORMAT_VERSION, b"")?;
        fs::remove_file(&file).map_err(|source| fail(&file, "remove it", source))?;
    }
    Ok(())
}

/// Locks the directory against a second process.
fn lock(path: &Path) -> Result<File, DataDirError> {
    let file = path.join(LOCK_FILE);
    let lock = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&file)
        .map_err(|source| fail(&file, "open it", source))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(DataDirError::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(fail(&file, "lock it", source)),
    }
}

/// Refuses a directory that has replicas but no identity. Another broker may have created it, or
/// the file was deleted by accident.
fn refuse_unidentified_data(path: &Path) -> Result<(), DataDirError> {
    for entry in fs::read_dir(path).map_err(|source| fail(path, "list it", source))? {
        let entry = entry.map_err(|source| fail(path, "list it", source))?;
        if entry.path().join("partition.metadata").exists() {
            let entry = entry.file_name().to_string_lossy().into_owned();
            return Err(DataDirError::Unidentified { path: path.to_owned(), entry });
        }
    }
    Ok(())
}

fn fail(path: &Path, action: &'static str, source: io::Error) -> DataDirError {
    DataDirError::Io { path: path.to_owned(), action, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(name: &str) -> ClusterId {
        ClusterId(name.to_owned())
    }

    #[test]
    fn a_directory_keeps_its_identity() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data/broker-101");
        let first = DataDir::open(&path, &cluster("c"), BrokerId(101)).unwrap().identity().clone();
        let second = DataDir::open(&path, &cluster("c"), BrokerId(101)).unwrap().identity().clone();
        assert_eq!(first, second);
        let wiped = dir.path().join("other");
        let third = DataDir::open(&wiped, &cluster("c"), BrokerId(101)).unwrap().identity().clone();
        assert_ne!(first.directory_id, third.directory_id);
    }

    #[test]
    fn the_directory_of_another_cluster_or_broker_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap());
        let error = DataDir::open(dir.path(), &cluster("d"), BrokerId(101)).unwrap_err();
        assert!(error.to_string().contains("has cluster.id `c`, but this broker has `d`"), "{error}");
        let error = DataDir::open(dir.path(), &cluster("c"), BrokerId(102)).unwrap_err();
        assert!(error.to_string().contains("has node.id `101`, but this broker has `102`"), "{error}");
    }

    #[test]
    fn a_disk_without_the_directory_has_failed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        drop(DataDir::open(&path, &cluster("c"), BrokerId(101)).unwrap());
        check_disk(&path, true).unwrap();
        assert!(!path.join(CHECK_FILE).exists());
        // An unmounted disk leaves an empty directory.
        fs::remove_dir_all(&path).unwrap();
        fs::create_dir(&path).unwrap();
        let error = check_disk(&path, false).unwrap_err();
        assert!(error.is_disk_failure() && !error.is_shortage(), "{error}");
    }

    #[test]
    fn a_second_process_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap();
        let second = DataDir::open(dir.path(), &cluster("c"), BrokerId(101));
        assert!(matches!(second, Err(DataDirError::InUse { .. })));
        drop(first);
        DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap();
    }

    #[test]
    fn a_damaged_identity_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap());
        let file = dir.path().join(META_PROPERTIES);
        let text = fs::read_to_string(&file).unwrap();
        for damaged in [text.replace("101", "102"), text[..text.len() - 3].to_owned(), String::new()] {
            fs::write(&file, damaged).unwrap();
            let error = DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap_err();
            assert!(matches!(error, DataDirError::Unreadable(_)), "{error}");
        }
    }

    #[test]
    fn a_directory_of_kafka_is_refused_and_left_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let text = "#\n#Mon Dec 28 07:00:00 UTC 2026\nnode.id=1\nversion=1\ncluster.id=c\n";
        fs::write(dir.path().join(META_PROPERTIES), text).unwrap();
        let error = DataDir::open(dir.path(), &cluster("c"), BrokerId(1)).unwrap_err();
        assert!(matches!(error, DataDirError::OfKafka { .. }) && !error.is_disk_failure(), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn replicas_without_an_identity_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("orders-0")).unwrap();
        fs::write(dir.path().join("orders-0/partition.metadata"), "").unwrap();
        let error = DataDir::open(dir.path(), &cluster("c"), BrokerId(101)).unwrap_err();
        assert!(error.to_string().contains("holds `orders-0` but no meta.properties"), "{error}");
    }
}
