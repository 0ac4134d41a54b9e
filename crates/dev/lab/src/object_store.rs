//! The directory that a temporary cluster uses as object storage, and simulated outages of that
//! storage.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use common::{Offset, PartitionId, TopicId};
use drill::{DrillCluster, DrillError};

/// The subdirectory that holds the uploaded records. `docs/develop/data-files.md` describes its
/// files.
const RECORDS: &str = "tier";

/// A directory that all brokers use as object storage.
///
/// The uploaded records are behind a symbolic link, because a rename can replace a link atomically,
/// but not a directory. Removing the directory would not work, since brokers would recreate it.
/// Neither would permissions, which do not stop brokers that run as root.
#[derive(Debug, Clone)]
pub(crate) struct ObjectStore {
    directory: PathBuf,
}

/// A log object in a listing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogObject {
    /// The offset of its first record.
    pub(crate) start: Offset,
    /// Whether the broker has written the whole object.
    pub(crate) is_complete: bool,
}

impl ObjectStore {
    /// The storage of the temporary cluster with this directory.
    pub(crate) fn of_cluster(directory: &Path) -> Self {
        Self { directory: directory.join("object-storage") }
    }

    /// The storage of the cluster under test, which must be temporary.
    pub(crate) fn of(cluster: &DrillCluster) -> Result<Self, DrillError> {
        match cluster {
            DrillCluster::Temporary { cluster, .. } => Ok(Self::of_cluster(cluster.directory())),
            DrillCluster::Running { .. } => {
                Err(DrillError::usage("this drill interrupts an object store: run it with --ephemeral"))
            }
        }
    }

    /// The value of `remote.storage.url`.
    pub(crate) fn address(&self) -> String {
        self.directory.display().to_string()
    }

    /// Creates the storage, or ends its outage.
    pub(crate) fn start(&self) -> io::Result<()> {
        let records = self.directory.with_extension("records");
        fs::create_dir_all(&records)?;
        fs::create_dir_all(&self.directory)?;
        self.replace_records(|next| symlink(&records, next))
    }

    /// Makes all requests for uploaded records fail until the next [`start`](Self::start).
    pub(crate) fn interrupt(&self) -> io::Result<()> {
        self.replace_records(|next| fs::write(next, "the object store is not available\n"))
    }

    /// Replaces the link to the uploaded records with the file or link that `create` creates.
    fn replace_records(&self, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let next = self.directory.with_extension("next");
        create(&next)?;
        fs::rename(&next, self.directory.join(RECORDS))
    }

    /// Lists the log objects of a partition, including those that are being written.
    pub(crate) fn log_objects(&self, topic: TopicId, partition: PartitionId) -> io::Result<Vec<LogObject>> {
        let directory = self.directory.join(RECORDS).join(topic.to_string()).join(partition.to_string());
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut objects = Vec::new();
        for entry in entries {
            objects.extend(LogObject::parse(&entry?.file_name().to_string_lossy()));
        }
        Ok(objects)
    }
}

impl LogObject {
    /// Parses `FIRST_OFFSET-LEADER_EPOCH-ID`. While the object is being written, `#` and a number
    /// follow. Returns `None` for manifests.
    fn parse(name: &str) -> Option<Self> {
        let (start, _) = name.split_once('-')?;
        Some(Self { start: Offset(start.parse().ok()?), is_complete: !name.contains('#') })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_affects_all_copied_records_and_deletes_none() {
        let cluster = tempfile::tempdir().unwrap();
        let store = ObjectStore::of_cluster(cluster.path());
        store.start().unwrap();
        let topic = Path::new(&store.address()).join("tier/1");
        fs::create_dir_all(&topic).unwrap();
        fs::write(topic.join("0"), "records").unwrap();
        store.interrupt().unwrap();
        assert_eq!(fs::read(topic.join("0")).unwrap_err().kind(), io::ErrorKind::NotADirectory);
        assert!(fs::create_dir_all(&topic).is_err());
        store.start().unwrap();
        assert_eq!(fs::read(topic.join("0")).unwrap(), b"records");
    }

    #[test]
    fn log_objects_are_recognized_by_their_names() {
        let object = |start, is_complete| Some(LogObject { start: Offset(start), is_complete });
        assert_eq!(LogObject::parse("00000000000000000017-3-0a1b"), object(17, true));
        assert_eq!(LogObject::parse("00000000000000000017-3-0a1b#1"), object(17, false));
        assert_eq!(LogObject::parse("manifest-3-0a1b"), None);
    }
}
