//! The identity of a data directory, and its lock.
//!
//! `meta.properties` has three ids, as in Kafka. `directory.id` is random, so that the controllers
//! recognize a wiped disk with the same broker id (KIP-858).

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use common::{BrokerId, ClusterId, DirectoryId};

use crate::{
    DataDirError,
    files::{self, IDENTITY, Stored},
};

const LOCK_FILE: &str = ".lock";
const CHECK_FILE: &str = "disk-check";

/// A data directory that this broker uses.
#[derive(Debug, Clone)]
pub struct DataDir {
    /// The absolute path, by which partitions and Kafka clients identify the directory.
    pub path: PathBuf,
    pub id: DirectoryId,
}

#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) cluster_id: ClusterId,
    pub(crate) broker_id: BrokerId,
    pub(crate) directory_id: DirectoryId,
}

impl Identity {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        Some(Self {
            cluster_id: ClusterId(value("cluster.id")?.to_owned()),
            broker_id: value("node.id")?.parse().ok()?,
            directory_id: value("directory.id")?.parse().ok()?,
        })
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), DataDirError> {
        let Self { cluster_id, broker_id, directory_id } = self;
        let text = format!("cluster.id={cluster_id}\nnode.id={broker_id}\ndirectory.id={directory_id}\n");
        files::write(dir, IDENTITY, &text)
    }
}

/// Whether Apache Kafka wrote the identity. Only its files have a `version` property.
pub(crate) fn is_of_kafka(dir: &Path) -> bool {
    let text = fs::read_to_string(dir.join(IDENTITY));
    text.is_ok_and(|text| text.lines().any(|line| line.starts_with("version=")))
}

/// Creates the directory if needed, and locks it until the file is closed or the process ends.
pub(crate) fn lock(dir: &Path) -> Result<File, DataDirError> {
    runtime::private_directory::create(dir).map_err(DataDirError::io(dir, "create it"))?;
    let path = dir.join(LOCK_FILE);
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(DataDirError::io(&path, "open it"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DataDirError::refused(
            dir,
            "is in use by another process; each broker needs its own directory",
        )),
        Err(TryLockError::Error(source)) => Err(DataDirError::Io { path, action: "lock it", source }),
    }
}

/// Checks the disk of an active data directory by reading its identity and, if `writes` is set,
/// durably writing a file.
pub fn check_disk(dir: &Path, writes: bool) -> Result<(), DataDirError> {
    if !matches!(files::read(dir, IDENTITY, Identity::parse)?, Stored::Intact(_)) {
        let source = io::Error::other("the file is missing or damaged");
        return Err(DataDirError::Io { path: dir.join(IDENTITY), action: "read it", source });
    }
    if writes {
        // Overwriting one byte costs no more than a sync of the journal.
        let path = dir.join(CHECK_FILE);
        let file = fs::File::options().write(true).create(true).truncate(false).open(&path);
        let written =
            file.and_then(|mut file| io::Write::write_all(&mut file, b"\n").and_then(|()| file.sync_data()));
        written.map_err(DataDirError::io(&path, "write it"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataDirs;

    fn cluster(name: &str) -> ClusterId {
        ClusterId(name.to_owned())
    }

    #[test]
    fn a_directory_keeps_its_identity() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data/broker-101");
        let first = DataDirs::open(&path, &[], &cluster("c"), BrokerId(101)).unwrap().first().id;
        let second = DataDirs::open(&path, &[], &cluster("c"), BrokerId(101)).unwrap().first().id;
        assert_eq!(first, second);
        let wiped = dir.path().join("other");
        let third = DataDirs::open(&wiped, &[], &cluster("c"), BrokerId(101)).unwrap().first().id;
        assert_ne!(first, third);
    }

    #[test]
    fn the_directory_of_another_cluster_or_broker_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap());
        let error = DataDirs::open(dir.path(), &[], &cluster("d"), BrokerId(101)).unwrap_err();
        assert!(error.to_string().contains("has cluster.id `c`, but this broker has `d`"), "{error}");
        let error = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(102)).unwrap_err();
        assert!(error.to_string().contains("has node.id `101`, but this broker has `102`"), "{error}");
    }

    #[test]
    fn a_disk_without_the_directory_has_failed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        drop(DataDirs::open(&path, &[], &cluster("c"), BrokerId(101)).unwrap());
        check_disk(&path, true).unwrap();
        // An unmounted disk leaves an empty directory.
        fs::remove_dir_all(&path).unwrap();
        fs::create_dir(&path).unwrap();
        let error = check_disk(&path, false).unwrap_err();
        assert!(!error.is_shortage(), "{error}");
    }

    #[test]
    fn a_second_process_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap();
        let second = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101));
        assert!(second.unwrap_err().to_string().contains("is in use"));
        drop(first);
        DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap();
    }

    #[test]
    fn a_damaged_identity_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap());
        let file = dir.path().join(IDENTITY);
        let text = fs::read_to_string(&file).unwrap();
        for damaged in [text.replace("101", "102"), text[..text.len() - 3].to_owned(), String::new()] {
            fs::write(&file, damaged).unwrap();
            let error = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap_err();
            assert!(error.to_string().contains("meta.properties is damaged"), "{error}");
        }
    }

    #[test]
    fn a_directory_of_kafka_is_refused_and_left_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let text = "#\n#Mon Dec 28 07:00:00 UTC 2026\nnode.id=1\nversion=1\ncluster.id=c\n";
        fs::write(dir.path().join(IDENTITY), text).unwrap();
        let error = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(1)).unwrap_err();
        assert!(error.to_string().contains("belongs to Apache Kafka"), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn replicas_without_an_identity_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("orders-0")).unwrap();
        fs::write(dir.path().join("orders-0/partition.metadata"), "").unwrap();
        let error = DataDirs::open(dir.path(), &[], &cluster("c"), BrokerId(101)).unwrap_err();
        assert!(error.to_string().contains("holds `orders-0` but no meta.properties"), "{error}");
    }
}
