//! Reads the facts that the verdict needs.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use common::{DirectoryId, DirectoryStamp, QuorumId};

use crate::{
    DataDirError, PARTITION_METADATA,
    files::{self, Stored},
    identity::{Identity, is_of_kafka},
    known::DirectoryList,
    location, quorum_file, refusal_file,
    stamps::{self, PairedStamps},
};

/// The content of one data directory before this process changes it.
#[derive(Debug)]
pub(crate) struct DirectoryFacts {
    pub(crate) path: PathBuf,
    pub(crate) is_of_kafka: bool,
    /// The name of any replica in the directory.
    pub(crate) replica: Option<String>,
    /// The journal, a replica or one of their files, if it is not on the directory's device.
    pub(crate) on_other_device: Option<PathBuf>,
    pub(crate) identity: Stored<Identity>,
    pub(crate) stamps: Stored<Vec<DirectoryStamp>>,
    pub(crate) pairs: Stored<PairedStamps>,
    pub(crate) list: Stored<DirectoryList>,
    pub(crate) quorum: Stored<QuorumId>,
    pub(crate) refusal: Stored<u64>,
}

impl DirectoryFacts {
    pub(crate) fn read(dir: &Path) -> Result<Self, DataDirError> {
        let entries: io::Result<Vec<_>> =
            fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let entries = entries.map_err(DataDirError::io(dir, "list it"))?;
        let replica = entries.iter().find(|entry| entry.join(PARTITION_METADATA).exists());
        Ok(Self {
            path: dir.to_owned(),
            is_of_kafka: is_of_kafka(dir),
            replica: replica.and_then(|it| Some(it.file_name()?.to_string_lossy().into_owned())),
            on_other_device: location::find_on_other_device(dir, &entries)?,
            identity: files::read(dir, files::IDENTITY, Identity::parse)?,
            stamps: files::read(dir, files::STAMPS, stamps::parse)?,
            pairs: files::read(dir, files::PAIRS, stamps::parse_pairs)?,
            list: files::read(dir, files::KNOWN, DirectoryList::parse)?,
            quorum: quorum_file::read(dir)?,
            refusal: refusal_file::read(dir)?,
        })
    }

    pub(crate) fn stamps_shared_with(&self, other: &Self) -> &[DirectoryStamp] {
        let stamps = self.pairs.intact().and_then(|pairs| pairs.get(&other.id()?));
        stamps.map_or(&[], Vec::as_slice)
    }

    pub(crate) fn id(&self) -> Option<DirectoryId> {
        self.identity.intact().map(|identity| identity.directory_id)
    }
}
