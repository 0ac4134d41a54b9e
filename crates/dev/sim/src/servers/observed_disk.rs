//! [`ObservedDisk`]: reports which records a broker syncs and truncates.
//!
//! Brokers rename and remove the directories of replicas in the real file system. A log must move
//! with its directory, so a file in that directory names the log's place on the simulated disk.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs,
    io::{self, IoSlice},
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use commit_log::{
    NEW_LOG_FILES,
    disk::{Disk, DiskFile, FileEntry, sim::SimDisk},
    journal::LogId,
};
use common::{Offset, PartitionId};
use fastrand::Rng;
use record_batch::{BatchHeader, HEADER_BYTES};

use super::observed_journal::{JournalWrites, ObservedJournal};
use crate::{durability::SyncedRecords, records::TOPIC};

/// The file in a real directory that names the corresponding directory of the simulated disk.
pub(super) const LINK: &str = "simulated-log";

/// The state of each segment.
type Segments = BTreeMap<PathBuf, SyncedSegment>;

#[derive(Debug, Default)]
struct SyncedSegment {
    batches: Vec<SyncedBatch>,
    /// After a failed sync, later syncs succeed but save nothing until the power is cut.
    has_failed_sync: bool,
    /// Otherwise, only the journal has the batches, and the file may not exist yet.
    has_synced_file: bool,
}

#[derive(Debug)]
struct SyncedBatch {
    header: BatchHeader,
    /// The position in the file at which the batch ends.
    end: u64,
}

impl SyncedSegment {
    /// Adds a batch that directly follows the known ones. Returns `false` if it is among them.
    fn append(&mut self, header: BatchHeader) -> bool {
        let last = self.batches.last();
        let is_new = last.is_none_or(|last| last.header.next_offset() <= header.base_offset);
        let end = last.map_or(0, |last| last.end) + header.size_bytes() as u64;
        self.batches.extend(is_new.then_some(SyncedBatch { header, end }));
        is_new
    }

    /// Whether the file begins with unknown batches, from an older disk. The positions of the known
    /// ones are then too low.
    fn lacks_start(&self, path: &Path) -> bool {
        let base = path.file_name().and_then(|name| name.to_str()?.split_once('.')?.0.parse().ok());
        self.batches.first().zip(base).is_some_and(|(first, base)| first.header.base_offset > Offset(base))
    }
}

/// The synced batches of [`TOPIC`] on one broker's disk. Clones share the same data.
#[derive(Debug, Clone)]
pub(super) struct DiskObserver {
    broker: u16,
    segments: Arc<Mutex<Segments>>,
    synced: SyncedRecords,
    pub(super) journal: JournalWrites,
}

/// The disk of one process.
#[derive(Debug, Clone)]
pub(super) struct ObservedDisk {
    pub(super) disk: SimDisk,
    pub(super) observer: DiskObserver,
}

#[derive(Debug)]
struct ObservedSegment {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    /// Whether this is the segment's `.frames` file.
    is_index: bool,
    partition: PartitionId,
    observer: DiskObserver,
}

impl DiskObserver {
    pub(super) fn new(broker: u16, synced: SyncedRecords) -> Self {
        Self { broker, segments: Arc::default(), synced, journal: JournalWrites::default() }
    }

    /// Forgets all segments, after the disk has been replaced.
    pub(super) fn forget_files(&self) {
        self.segments().clear();
        self.synced.replace_disk(self.broker);
    }

    /// See [`SyncedRecords::alter_files`].
    pub(super) fn alter_files(&self) {
        self.forget_files();
        self.synced.alter_files(self.broker);
    }

    pub(super) fn has_altered_files(&self) -> bool {
        self.synced.has_altered_files(self.broker)
    }

    /// Allows the broker to truncate acknowledged records, because its disk has damaged some.
    pub(super) fn expect_losses(&self) {
        self.synced.allow_truncations(self.broker);
    }

    /// Records that the machine has lost power, and with it its page cache.
    pub(super) fn cut_power(&self) {
        self.synced.interrupt_flushes(self.broker);
        self.segments().values_mut().for_each(|segment| segment.has_failed_sync = false);
    }

    /// See [`SyncedRecords::replicated_end`].
    pub(super) fn replicated_end(&self, partition: PartitionId) -> Option<Offset> {
        self.synced.replicated_end(self.broker, partition)
    }

    /// Returns the segment and the position of a random byte of a batch that ends in `offsets`.
    pub(super) fn choose_byte(
        &self,
        partition: PartitionId,
        offsets: &Range<Offset>,
        random: &mut Rng,
    ) -> Option<(PathBuf, usize)> {
        let segments = self.segments();
        let segments = segments.iter().filter(|(path, _)| partition_of_segment(path) == Some(partition));
        let all = segments.flat_map(|(path, segment)| segment.batches.iter().map(move |batch| (path, batch)));
        let batches: Vec<_> =
            all.filter(|(_, batch)| offsets.contains(&batch.header.last_offset())).collect();
        let (path, batch) = random.choice(batches)?;
        let position = usize::try_from(batch.end).ok()? - random.usize(1..=batch.header.size_bytes());
        Some((path.clone(), position))
    }

    /// Reports that the journal has made the next batch of a segment durable.
    pub(super) fn add_journaled(&self, path: PathBuf, header: BatchHeader) {
        let Some(partition) = partition_of_segment(&path) else { return };
        if self.has_altered_files() {
            // The position of the batch in its segment is unknown.
            return self.synced.add(self.broker, partition, &header);
        }
        self.remove_replaced(&path, partition, &header);
        let mut segments = self.segments();
        // A checkpoint may have synced the segment first.
        if segments.entry(path).or_default().append(header) {
            self.synced.add(self.broker, partition, &header);
        }
    }

    /// Reports a truncation if another batch was synced at the offset of this new one. If bit rot
    /// destroys a batch that only the journal has, no call to the disk shows its loss.
    fn remove_replaced(&self, path: &Path, partition: PartitionId, header: &BatchHeader) {
        let position = self.segments().get(path).and_then(|segment| {
            let later =
                segment.batches.iter().rev().take_while(|it| it.header.base_offset >= header.base_offset);
            let old = later
                .last()
                .filter(|it| it.header.base_offset == header.base_offset && it.header != *header)?;
            Some(old.end - old.header.size_bytes() as u64)
        });
        if let Some(position) = position {
            self.truncate(path, partition, position);
        }
    }

    /// Reports that the batches of a segment after `size` bytes were removed.
    fn truncate(&self, path: &Path, partition: PartitionId, size: u64) {
        let mut segments = self.segments();
        let Some(segment) = segments.get_mut(path) else { return };
        while let Some(batch) = segment.batches.pop_if(|batch| batch.end > size) {
            self.synced.truncate(self.broker, partition, &batch.header);
        }
    }

    fn segments(&self) -> MutexGuard<'_, Segments> {
        self.segments.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn observe(&self, file: Arc<dyn DiskFile>, path: &Path) -> Arc<dyn DiskFile> {
        let is_index = path.extension() == Some("frames".as_ref());
        let segment = if is_index { path.with_extension("log") } else { path.to_owned() };
        let Some(partition) = partition_of_segment(&segment) else { return file };
        Arc::new(ObservedSegment { file, path: path.to_owned(), is_index, partition, observer: self.clone() })
    }
}

impl ObservedDisk {
    /// Returns the directory of the simulated disk that corresponds to a real directory. Creates it
    /// at the first use.
    fn linked_dir(&self, dir: &Path) -> io::Result<PathBuf> {
        match fs::read_to_string(dir.join(LINK)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            linked => return linked.map(PathBuf::from),
        }
        let name = dir.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_string_lossy();
        let linked = format!("{:016x}/{name}", fastrand::u64(..));
        self.disk.create_dir(Path::new(&linked))?;
        for name in NEW_LOG_FILES.into_iter().filter(|name| dir.join(name).exists()) {
            self.disk.create(&Path::new(&linked).join(name))?;
            self.disk.sync_dir(Path::new(&linked))?;
        }
        fs::write(dir.join(LINK), &linked)?;
        if let Some(partition) = partition_of_segment(&dir.join("0.log")) {
            self.observer.synced.replace_replica(self.observer.broker, partition);
        }
        self.note_log_id(dir, Path::new(&linked));
        Ok(linked.into())
    }

    fn note_log_id(&self, dir: &Path, linked: &Path) {
        if let Some(log) = log_id_of(dir) {
            self.observer.journal.add_log(log, linked);
        }
    }

    /// Finds the directory of a new log, whose first batches can reach the journal before any file.
    pub(super) fn link_log(&self, data_dir: &Path, log: LogId) -> io::Result<()> {
        let dirs = fs::read_dir(data_dir)?.flatten().map(|entry| entry.path());
        dirs.filter(|dir| log_id_of(dir) == Some(log))
            .min()
            .map_or(Ok(()), |dir| self.linked_dir(&dir).map(drop))
    }

    /// Returns the path of a file on the simulated disk.
    pub(super) fn linked_file(&self, path: &Path) -> io::Result<PathBuf> {
        let (dir, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.linked_dir(dir)?.join(name))
    }
}

fn log_id_of(dir: &Path) -> Option<LogId> {
    LogId::find_in(&fs::read(dir.join("partition.metadata")).ok()?)
}

/// Returns the partition if this is a segment of [`TOPIC`].
fn partition_of_segment(path: &Path) -> Option<PartitionId> {
    let (_, extension) = path.file_name()?.to_str()?.split_once('.')?;
    let directory = path.parent()?.file_name()?.to_str()?;
    let partition = directory.strip_prefix(TOPIC)?.strip_prefix('-')?.parse().ok()?;
    matches!(extension, "log" | "log.new").then_some(PartitionId(partition))
}

/// Returns the header of the first batch if that batch is complete and has no damage.
fn first_batch(bytes: &[u8]) -> Option<BatchHeader> {
    let header = BatchHeader::parse(bytes).ok()?;
    let payload = bytes.get(HEADER_BYTES..header.size_bytes())?;
    (header.compute_crc(payload) == header.crc).then_some(header)
}

/// Returns the next undamaged batch from `start` on, and the position at which it ends. The search
/// continues after damaged bytes only if `skips_damage` is set.
pub(super) fn next_batch(bytes: &[u8], start: usize, skips_damage: bool) -> Option<(BatchHeader, usize)> {
    let last = if skips_damage { bytes.len() } else { start };
    (start..=last).find_map(|position| {
        let header = first_batch(bytes.get(position..)?)?;
        Some((header, position + header.size_bytes()))
    })
}

impl Disk for ObservedDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let path = &self.linked_file(path)?;
        Ok(self.observer.observe(self.disk.open(path)?, path))
    }

    fn open_to_overwrite(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.open(path)?;
        if path.extension() != Some("journal".as_ref()) {
            return Ok(file);
        }
        let data_dir = path.ancestors().nth(2).ok_or(io::ErrorKind::InvalidInput)?.to_owned();
        let path = self.linked_file(path)?;
        Ok(Arc::new(ObservedJournal { file, path, data_dir, disk: self.clone() }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let path = &self.linked_file(path)?;
        let file = self.disk.create(path)?;
        self.observer.journal.note_file(path);
        if let Entry::Occupied(known) = self.observer.segments().entry(path.clone())
            && known.get().has_synced_file
        {
            known.remove();
        }
        Ok(self.observer.observe(file, path))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)?;
        self.linked_dir(path).map(drop)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<FileEntry>> {
        let linked = self.linked_dir(dir)?;
        // A log that is opened can have been restored, or have a new id.
        self.note_log_id(dir, &linked);
        self.disk.list(&linked)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let from = &self.linked_file(from)?;
        let to = &self.linked_file(to)?;
        self.disk.rename(from, to)?;
        self.observer.journal.note_file(to);
        // Without bit rot, recovery finds damage only if the broker has lost durable batches.
        if to.extension().is_some_and(|it| it == "damaged" || it == "torn")
            && !self.observer.synced.has_bit_rot(self.observer.broker)
            && let Some(partition) = partition_of_segment(from)
        {
            self.observer.truncate(from, partition, 0);
        }
        let mut segments = self.observer.segments();
        let segment = segments.remove(from).unwrap_or_default();
        segments.insert(to.to_owned(), segment);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let path = &self.linked_file(path)?;
        self.disk.remove(path)?;
        // Retention removes nothing from this topic, so only a truncation removes a segment.
        if let Some(partition) =
            partition_of_segment(path).filter(|_| path.extension() == Some("log".as_ref()))
        {
            self.observer.truncate(path, partition, 0);
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(&self.linked_dir(dir)?)
    }
}

impl DiskFile for ObservedSegment {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn append(&self, parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        let head: Vec<u8> = parts.iter().flat_map(|part| part.iter().copied()).take(HEADER_BYTES).collect();
        if !self.is_index
            && let Ok(header) = BatchHeader::parse(&head)
        {
            self.observer.remove_replaced(&self.path, self.partition, &header);
        }
        let note_failure =
            |_: &io::Error| self.observer.synced.fail_append(self.observer.broker, self.partition);
        self.file.append(parts).inspect_err(note_failure)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.file.write_at(bytes, position)?;
        // A replay that replaces a synced batch with another one counts as a truncation.
        let mut start = 0;
        while let Some((header, end)) = next_batch(bytes, start, false) {
            let size = position + start as u64;
            let replaced = self
                .observer
                .segments()
                .get(&self.path)
                .and_then(|segment| Some(segment.batches.iter().find(|batch| batch.end > size)?.header));
            if replaced.is_some_and(|replaced| replaced != header) {
                self.observer.truncate(&self.path, self.partition, size);
            }
            start = end;
        }
        Ok(())
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)?;
        self.observer.truncate(&self.path, self.partition, size);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let result = self.file.sync();
        if result.is_err() {
            // The broker never confirms the batches of this flush, and recovery may truncate them.
            self.observer.synced.interrupt_flushes(self.observer.broker);
        }
        if self.is_index {
            return result;
        }
        let mut segments = self.observer.segments();
        let segment = segments.entry(self.path.clone()).or_default();
        segment.has_failed_sync |= result.is_err();
        segment.has_synced_file = true;
        if segment.has_failed_sync {
            return result;
        }
        let misplaced =
            if segment.lacks_start(&self.path) { std::mem::take(&mut segment.batches) } else { Vec::new() };
        let start = segment.batches.last().map_or(0, |batch| batch.end);
        let length = usize::try_from(self.file.size()?.saturating_sub(start)).map_err(io::Error::other)?;
        let mut bytes = vec![0; length];
        self.file.read_at(&mut bytes, start)?;
        let mut position = 0;
        // After a failed sync, recovery copies the segment. The copy includes any bit rot.
        let has_bit_rot = self.observer.synced.has_bit_rot(self.observer.broker);
        while let Some((header, end)) = next_batch(&bytes, position, has_bit_rot) {
            position = end;
            segment.batches.push(SyncedBatch { header, end: start + position as u64 });
            if misplaced.iter().all(|known| known.header != header) {
                self.observer.synced.add(self.observer.broker, self.partition, &header);
            }
        }
        for journaled in misplaced {
            segment.append(journaled.header);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use record_batch::BatchBuilder;

    use super::*;

    #[test]
    fn batches_after_bit_rot_are_found() {
        let batch =
            |offset| BatchBuilder::default().record(0, None, Some(b"x")).build(Offset(offset)).unwrap();
        let mut bytes = [batch(0), batch(1)].concat();
        bytes[HEADER_BYTES] ^= 1;
        assert!(next_batch(&bytes, 0, false).is_none());
        let (header, end) = next_batch(&bytes, 0, true).unwrap();
        assert_eq!((header.base_offset, end), (Offset(1), bytes.len()));
    }

    #[test]
    fn a_journaled_batch_replaces_one_that_was_lost_with_the_journal() {
        let synced = SyncedRecords::default();
        let path = PathBuf::from(format!("{TOPIC}-0/0.log"));
        let journal = |broker, epoch| {
            let mut builder = BatchBuilder::default().leader_epoch(common::LeaderEpoch(epoch));
            let header =
                BatchHeader::parse(&builder.record(0, None, None).build(Offset(0)).unwrap()).unwrap();
            DiskObserver::add_journaled(broker, path.clone(), header);
        };
        let [leader, follower] = [101, 102].map(|broker| DiskObserver::new(broker, synced.clone()));
        journal(&leader, 0);
        journal(&follower, 2);
        assert!(synced.check(PartitionId(0), Offset(0), 0).is_err());
        journal(&leader, 2);
        assert_eq!(synced.check(PartitionId(0), Offset(0), 0), Ok(()));
    }

    #[test]
    fn a_log_moves_with_its_real_directory() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("orders-0");
        let renamed = root.path().join("orders-0.delete");
        let observer = DiskObserver::new(101, SyncedRecords::default());
        let disk = ObservedDisk { disk: SimDisk::new(), observer };
        disk.create_dir(&dir).unwrap();
        disk.create(&dir.join("0.log")).unwrap();
        fs::rename(&dir, &renamed).unwrap();
        assert_eq!(disk.list(&dir).unwrap_err().kind(), io::ErrorKind::NotFound);
        disk.create_dir(&dir).unwrap();
        assert_eq!((disk.list(&dir).unwrap().len(), disk.list(&renamed).unwrap().len()), (0, 1));
    }
}
