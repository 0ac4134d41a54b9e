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
use fastrand::Rng;
use record_batch::{Batch, BatchHeader, HEADER_BYTES};

use super::observed_disk::ObservedDisk;

/// The batches that a broker has written to its journal. Clones share the same data.
#[derive(Debug, Clone, Default)]
pub(super) struct JournalWrites(Arc<Mutex<UnsyncedWrites>>);

#[derive(Debug, Default)]
struct UnsyncedWrites {
    /// The directory of each log on the simulated disk.
    dirs: BTreeMap<LogId, PathBuf>,
    /// The batches in each journal file, with the paths of their segments.
    by_file: BTreeMap<PathBuf, Vec<(PathBuf, BatchHeader)>>,
    /// The journal file with the latest entry of each segment, and the positions of the group and
    /// of the entry's last byte.
    latest: BTreeMap<PathBuf, (PathBuf, usize, usize)>,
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

    /// Returns a byte of the latest entry of a segment, or of the header of its group.
    pub(super) fn choose_byte(&self, segment: &Path, random: &mut Rng) -> Option<(PathBuf, usize)> {
        let (file, group, last) = self.lock().latest.get(segment)?.clone();
        let distance = random.usize(..HEADER_BYTES);
        Some((file, if random.bool() { group + distance } else { last - distance }))
    }

    fn lock(&self) -> MutexGuard<'_, UnsyncedWrites> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file of a journal.
#[derive(Debug)]
pub(super) struct ObservedJournal {
    pub(super) file: Arc<dyn DiskFile>,
    /// Refers to the simulated disk, where faults damage the file.
    pub(super) path: PathBuf,
    /// Refers to the real file system.
    pub(super) data_dir: PathBuf,
    pub(super) disk: ObservedDisk,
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
        for (entry, _) in entries_of_group(bytes) {
            let is_known = self.disk.observer.journal.lock().dirs.contains_key(&entry.log);
            if !is_known {
                self.disk.link_log(&self.data_dir, entry.log)?;
            }
        }
        self.file.write_at(bytes, position)?;
        let writes = &mut *self.disk.observer.journal.lock();
        for (entry, batches) in entries_of_group(bytes) {
            let Some(dir) = writes.dirs.get(&entry.log) else { continue };
            let segment = dir.join(format!("{:020}.log", entry.segment.0));
            let group = usize::try_from(position).map_err(io::Error::other)?;
            let last = group + (batches.as_ptr_range().end.addr() - bytes.as_ptr().addr()) - 1;
            writes.latest.insert(segment.clone(), (self.path.clone(), group, last));
            let batches = Batch::all(batches).flatten().map(|batch| (segment.clone(), *batch.header()));
            writes.by_file.entry(self.path.clone()).or_default().extend(batches);
        }
        Ok(())
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)
    }

    fn sync(&self) -> io::Result<()> {
        let batches = self.disk.observer.journal.lock().by_file.remove(&self.path).unwrap_or_default();
        self.file.sync()?;
        batches.into_iter().for_each(|(segment, header)| self.disk.observer.add_journaled(segment, header));
        Ok(())
    }
}
