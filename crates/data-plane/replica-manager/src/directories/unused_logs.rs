//! Replays the journal for logs that no partition opens, such as those of deleted topics.
//!
//! A topic can be restored, and an operator can use a stray directory. So these logs must get their
//! records before the journal frees its files.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use commit_log::{
    Log, LogOptions, OpenFiles,
    disk::ReadOnlyDisk,
    journal::{Journal, JournalLink, JournalOptions, LogId},
};

use super::names::{DirKind, PARTITION_METADATA, dir_kind};

/// Reads the id of the log in `dir`. A log without one does not use the journal.
pub(crate) fn read_log_id(dir: &Path) -> io::Result<Option<LogId>> {
    let metadata = fs::read(dir.join(PARTITION_METADATA))?;
    let log = LogId::find_in(&metadata);
    // Without a log id, the file has the format and the topic id.
    if log.is_none() && metadata.iter().filter(|byte| **byte == b'\n').count() > 2 {
        let problem = format!("the log id in {PARTITION_METADATA} is damaged");
        return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
    }
    Ok(log)
}

/// The journals of data directories, which are only read, and only on demand.
pub(super) struct StoredJournals(Vec<Journal>);

impl StoredJournals {
    pub(super) fn of(roots: &[PathBuf]) -> Self {
        let new = |root: &PathBuf| Journal::new(root, Arc::new(ReadOnlyDisk), JournalOptions::within(0), 0);
        Self(roots.iter().map(new).collect())
    }

    /// Whether the log in `dir` has entries. After a power failure, its own files can be empty.
    pub(super) fn have_entries(&self, dir: &Path) -> io::Result<bool> {
        let journal = self.0.iter().find(|journal| dir.parent() == Some(journal.data_dir()));
        let Some((journal, log)) = journal.zip(read_log_id(dir)?) else { return Ok(false) };
        journal.load().map_err(io::Error::other)?;
        Ok(journal.awaits(log))
    }
}

/// Opens and closes the logs that `journal` waits for, unless their directory `is_used`. No
/// directory may be renamed meanwhile. Blocks.
pub(super) fn replay_unused(
    journal: &Arc<Journal>,
    files: &Arc<OpenFiles>,
    is_used: impl Fn(&Path) -> bool,
) -> io::Result<()> {
    journal.load().map_err(io::Error::other)?;
    if !journal.awaits_logs() {
        return Ok(());
    }
    let mut existing = BTreeSet::new();
    let mut used = BTreeSet::new();
    let mut unused = Vec::new();
    for entry in fs::read_dir(journal.data_dir())? {
        let entry = entry?;
        let dir = entry.path();
        let kind = dir_kind(&entry.file_name().to_string_lossy());
        if matches!(kind, DirKind::Other | DirKind::Copying) || entry.file_type()?.is_file() {
            continue;
        }
        let log = match read_log_id(&dir) {
            // Such a directory is not a replica, and must not keep the journal full.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) => {
                None
            }
            log => log?,
        };
        existing.extend(log);
        if is_used(&dir) {
            used.extend(log);
        } else {
            unused.extend(log.map(|log| (kind == DirKind::Stray, dir, log)));
        }
    }
    journal.forget_deleted(&existing);
    // The copy of a directory has the same id, and must not take the entries of the original.
    unused.sort();
    let mut result = Ok(());
    for (_, dir, log) in unused {
        if journal.awaits(log) && !used.contains(&log) {
            let link = JournalLink { journal: Arc::clone(journal), log };
            let opened = Log::open_existing(&dir, Arc::clone(files), LogOptions::default(), Some(link));
            let closed = opened.and_then(|(log, _)| log.close());
            result = result.and(closed);
        }
    }
    result.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use commit_log::{disk::RealDisk, journal::Group};
    use common::{Offset, TopicId};
    use record_batch::BatchBuilder;

    use super::*;
    use crate::directories::{
        ReplicaDirs,
        names::{RenameReason, partition_metadata, renamed_dir_name},
    };

    #[test]
    fn a_log_id_survives_any_flipped_bit_and_more_damage_is_an_error() {
        let text = partition_metadata(TopicId(uuid::Uuid::nil())).into_bytes();
        let id = LogId::find_in(&text).unwrap();
        let flipped = |bits: &[usize]| {
            let mut text = text.clone();
            bits.iter().for_each(|bit| text[bit / 8] ^= 1 << (bit % 8));
            text
        };
        assert!((0..text.len() * 8).all(|bit| LogId::find_in(&flipped(&[bit])) == Some(id)));
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(PARTITION_METADATA), flipped(&[30 * 8, 70 * 8])).unwrap();
        assert_eq!(read_log_id(dir.path()).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_renamed_log_gets_its_records_and_a_removed_one_is_forgotten() {
        let root = tempfile::tempdir().unwrap();
        let files = Arc::new(OpenFiles::default());
        let options = JournalOptions::within(1 << 20);
        let start = || Arc::new(Journal::new(root.path(), Arc::new(RealDisk), options, 1));
        let journal = start();
        journal.grow().unwrap();
        let mut group = Group::new(Arc::clone(&journal));
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap();
        let segment = "00000000000000000000.log";
        let dirs = ["orders-0", "orders-1", "orders-2"].map(|name| root.path().join(name));
        let ids = dirs.each_ref().map(|dir| {
            fs::create_dir(dir).unwrap();
            fs::write(dir.join(PARTITION_METADATA), partition_metadata(TopicId(uuid::Uuid::nil()))).unwrap();
            let id = read_log_id(dir).unwrap().unwrap();
            let link = Some(JournalLink { journal: Arc::clone(&journal), log: id });
            let mut log = Log::open_existing(dir, Arc::clone(&files), LogOptions::default(), link).unwrap().0;
            log.append_replicated(&batch.clone().into()).unwrap();
            assert!(log.start_journal_flush(&mut group).unwrap());
            group.write().unwrap().unwrap().sync().unwrap();
            fs::write(dir.join(segment), "").unwrap();
            id
        });
        let renamed = root.path().join(renamed_dir_name("orders-0", RenameReason::Deleted));
        fs::rename(&dirs[0], &renamed).unwrap();
        fs::remove_dir_all(&dirs[1]).unwrap();

        let journal = start();
        replay_unused(&journal, &files, |dir| dir == dirs[2]).unwrap();
        assert_eq!(fs::read(renamed.join(segment)).unwrap(), batch);
        assert_eq!(ids.map(|id| journal.awaits(id)), [false, false, true]);

        // An outdated copy must not displace a log whose records are only in the journal.
        let other = tempfile::tempdir().unwrap();
        let outdated = other.path().join("orders-2");
        fs::rename(&renamed, outdated).unwrap();
        for path in fs::read_dir(&dirs[2]).unwrap().map(|entry| entry.unwrap().path()) {
            if !path.ends_with(segment) && !path.ends_with(PARTITION_METADATA) {
                fs::remove_file(path).unwrap();
            }
        }
        let found = ReplicaDirs::open(&[root.path().to_owned(), other.path().to_owned()]).unwrap();
        assert_eq!(found.replicas().map(|(.., dir)| dir).collect::<Vec<_>>(), dirs[2..]);
    }
}
