//! [`ObservedJournal`]: reports the records that become durable with the sync of a journal file.

use std::{
    collections::BTreeMap,
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use commit_log::{
    disk::DiskFile,
    journal::{LogId, entries_of_group},
};
use record_batch::{Batch, BatchHeader};

use super::observed_disk::DiskObserver;

/// The batches that a broker has written to its journal. Clones share the same data.
#[derive(Debug, Clone, Default)]
pub(super) struct JournalWrites(Arc<Mutex<UnsyncedWrites>>);

#[derive(Debug, Default)]
struct UnsyncedWrites {
    /// The directory of each log on the simulated disk.
    dirs: BTreeMap<LogId, PathBuf>,
    /// The batches in each journal file, with the paths of their segments.
    by_file: BTreeMap<PathBuf, Vec<(PathBuf, BatchHeader)>>,
}

impl JournalWrites {
    pub(super) fn add_log(&self, log: LogId, dir: &Path) {
        self.lock().dirs.insert(log, dir.to_owned());
    }

    /// Forgets the unsynced batches of a log if `created` is the file of its new incarnation.
    pub(super) fn note_file(&self, created: &Path) {
        if created.extension() == Some("incarnation".as_ref()) {
            for batches in self.lock().by_file.values_mut() {
                batches.retain(|(segment, _)| segment.parent() != created.parent());
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, UnsyncedWrites> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file of a journal.
#[derive(Debug)]
pub(super) struct ObservedJournal {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) path: PathBuf,
    pub(super) observer: DiskObserver,
}

impl DiskFile for ObservedJournal {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn append(&self, parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        self.file.append(parts)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.file.write_at(bytes, position)?;
        let writes = &mut *self.observer.journal.lock();
        for (entry, batches) in entries_of_group(bytes) {
            let Some(dir) = writes.dirs.get(&entry.log) else { continue };
            let segment = dir.join(format!("{:020}.log", entry.segment.0));
            let batches = Batch::all(batches).flatten().map(|batch| (segment.clone(), *batch.header()));
            writes.by_file.entry(self.path.clone()).or_default().extend(batches);
        }
        Ok(())
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)
    }

    fn sync(&self) -> io::Result<()> {
        let batches = self.observer.journal.lock().by_file.remove(&self.path).unwrap_or_default();
        self.file.sync()?;
        batches.into_iter().for_each(|(segment, header)| self.observer.add_journaled(segment, header));
        Ok(())
    }
}
