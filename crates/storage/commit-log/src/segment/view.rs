//! A segment in memory, and changes to its files.

use std::{
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use common::Offset;
use record_batch::{BatchHeader, HEADER_BYTES};

use super::frame::{FRAME_BYTES, Frame, OwnerTag};
use crate::write_queue::{SegmentFile, WriteQueue};
use crate::{
    checkpoint::ListedSegment, derived::EpochLink, disk::DiskFile, error::DiskError, open_files::OpenFiles,
};

/// Maximum number of frames in memory before the older half is written. Keeping these lets
/// consumers at the end of the log find their position without I/O.
const TAIL_FRAMES_MAX: usize = 128;

pub(crate) fn file_name(base: Offset, suffix: &str) -> String {
    format!("{:020}.{suffix}", base.0)
}

/// Parses a file name into base offset and suffix. The inverse of [`file_name`].
pub(crate) fn parse_file_name(name: &str) -> Option<(Offset, &str)> {
    let (base, suffix) = name.split_once('.')?;
    (base.len() == 20).then_some(())?;
    Some((Offset(base.parse().ok().filter(|base| *base >= 0)?), suffix))
}

/// A snapshot of a segment. See the [module](super).
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub(super) dir: Arc<Path>,
    /// First offset that the segment may contain. It is part of the file names.
    pub(crate) base: Offset,
    /// Offset after the last batch; the base offset if there is none.
    pub(crate) end: Offset,
    /// Size of all batches in `.log`.
    pub(crate) size: u32,
    /// Number of bytes at the start of `.log` that are durable, in the file or in the journal. At
    /// most `size`.
    pub(crate) synced: u32,
    /// Maximum timestamp of the records in ms; -1 without records.
    pub(crate) max_timestamp_ms: i64,
    /// Number of frames that are in `.frames` or queued for it.
    pub(super) stored: u32,
    /// The frames that are not written yet.
    pub(super) tail: Arc<Vec<Frame>>,
    /// Chained checksum of all headers.
    pub(super) header_check: u32,
    /// The epoch before the segment. The first frame stores it in place of its position.
    pub(crate) link: EpochLink,
    /// The first frame stores it in place of its durable size.
    pub(crate) owner: Option<OwnerTag>,
    /// Shared by all snapshots of the same files. See [`Segment::retire`].
    pub(super) retired: Arc<OnceLock<Retired>>,
    /// Has the bytes that the files lack. `None` until this process queues some.
    pub(super) writes: Option<Arc<WriteQueue>>,
}

/// The open files of a segment that was replaced or deleted. Existing snapshots still read them.
#[derive(Debug)]
pub(super) struct Retired {
    log: Arc<dyn DiskFile>,
    frames: Option<Arc<dyn DiskFile>>,
}

impl Segment {
    /// Creates a segment without batches. Does not create files.
    pub(crate) fn empty(dir: Arc<Path>, base: Offset) -> Self {
        Self {
            dir,
            base,
            end: base,
            size: 0,
            synced: 0,
            max_timestamp_ms: -1,
            stored: 0,
            tail: Arc::default(),
            header_check: 0,
            link: EpochLink::UNKNOWN,
            owner: None,
            retired: Arc::default(),
            writes: None,
        }
    }

    /// Returns a snapshot that can only be synced. While a clone exists, an append has to copy the
    /// frames in memory.
    pub(crate) fn snapshot_for_sync(&self) -> Self {
        Self {
            dir: Arc::clone(&self.dir),
            tail: Arc::default(),
            retired: Arc::clone(&self.retired),
            writes: self.writes.clone(),
            ..*self
        }
    }

    /// Returns the entry of the segment in a checkpoint.
    pub(crate) fn listing(&self) -> ListedSegment {
        ListedSegment { base: self.base, size: self.size, header_check: self.header_check }
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.dir.join(file_name(self.base, "log"))
    }

    pub(crate) fn frames_path(&self) -> PathBuf {
        self.dir.join(file_name(self.base, "frames"))
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// Returns the number of batches.
    pub(crate) fn frame_count(&self) -> u32 {
        self.stored + u32::try_from(self.tail.len()).unwrap_or(u32::MAX)
    }

    /// Returns the size that the `.frames` file must have, or `None` if it must not exist.
    pub(crate) fn frames_file_bytes(&self) -> Option<u64> {
        (self.stored > 0).then(|| u64::from(self.stored) * FRAME_BYTES as u64)
    }

    /// Whether a batch fits into the segment. Otherwise, it begins the next one.
    pub(crate) fn has_room(&self, header: &BatchHeader, max_bytes: u32, max_index_bytes: u32) -> bool {
        let size = u64::from(self.size) + header.size_bytes() as u64;
        let index_size = (u64::from(self.frame_count()) + 1) * FRAME_BYTES as u64;
        let last_delta = header.last_offset() - self.base;
        let fits = size <= u64::from(max_bytes) && index_size <= u64::from(max_index_bytes);
        self.is_empty() || (fits && i32::try_from(last_delta).is_ok())
    }

    /// Adds a batch that was written after the last one.
    pub(crate) fn push(&mut self, head: &[u8; HEADER_BYTES], header: &BatchHeader) {
        self.header_check = crc32c::crc32c_append(self.header_check, head);
        self.max_timestamp_ms = self.max_timestamp_ms.max(header.max_timestamp_ms);
        self.end = header.next_offset();
        let size = u32::try_from(header.size_bytes()).unwrap_or(u32::MAX);
        let tail = Arc::make_mut(&mut self.tail);
        if tail.is_empty() {
            // Very many logs can have a single batch.
            tail.reserve_exact(1);
        }
        tail.push(Frame {
            position: self.size,
            size,
            last_delta: u32::try_from(header.last_offset() - self.base).unwrap_or(u32::MAX),
            synced: self.synced,
            max_timestamp_ms: self.max_timestamp_ms,
            header_check: self.header_check,
        });
        self.size = self.size.saturating_add(size);
    }

    /// Creates a segment without batches, and queues the creation of its `.log` file.
    pub(crate) fn queued(dir: Arc<Path>, base: Offset, writes: &Arc<WriteQueue>) -> Self {
        writes.create(SegmentFile::Log(base));
        Self { writes: Some(Arc::clone(writes)), ..Self::empty(dir, base) }
    }

    /// Adds a batch in two pieces and queues its write. `head` has at least the header.
    pub(crate) fn queue_batch(
        &mut self,
        writes: &Arc<WriteQueue>,
        header: &BatchHeader,
        head: &Bytes,
        body: &Bytes,
    ) {
        let Some(encoded) = head.first_chunk() else { return };
        self.writes.get_or_insert_with(|| Arc::clone(writes));
        let file = SegmentFile::Log(self.base);
        writes.append(file, self.size.into(), head.clone());
        if !body.is_empty() {
            writes.append(file, u64::from(self.size) + head.len() as u64, body.clone());
        }
        self.push(encoded, header);
        if self.tail.len() >= TAIL_FRAMES_MAX {
            self.queue_frames(writes, TAIL_FRAMES_MAX / 2);
        }
    }

    /// Queues the write of all frames except the last `keep`.
    pub(crate) fn queue_frames(&mut self, writes: &Arc<WriteQueue>, keep: usize) {
        let count = self.tail.len().saturating_sub(keep);
        if count == 0 {
            return;
        }
        self.writes.get_or_insert_with(|| Arc::clone(writes));
        let file = SegmentFile::Frames(self.base);
        if self.stored == 0 {
            writes.create(file);
        }
        writes.append(file, self.frames_file_bytes().unwrap_or(0), self.encode_tail(count).into());
        self.drop_tail(count);
    }

    /// Writes all frames. None may be queued.
    pub(crate) fn store_frames(&mut self, files: &OpenFiles) -> Result<(), DiskError> {
        let count = self.tail.len();
        if count == 0 {
            return Ok(());
        }
        let path = self.frames_path();
        let file = if self.stored == 0 { files.create(&path) } else { files.open(&path) };
        file.and_then(|file| file.append(&mut [IoSlice::new(&self.encode_tail(count))]))
            .map_err(DiskError::during("write", &path))?;
        self.drop_tail(count);
        Ok(())
    }

    /// Encodes the first `count` frames that are not written yet.
    pub(super) fn encode_tail(&self, count: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(count * FRAME_BYTES);
        for (index, frame) in (self.stored..).zip(self.tail.iter().take(count)) {
            let position = if index == 0 { self.link.0 } else { frame.position };
            let synced = self.owner.filter(|_| index == 0).map_or(frame.synced, |owner| owner.0);
            bytes.extend_from_slice(&Frame { position, synced, ..*frame }.encode(self.base, index));
        }
        bytes
    }

    /// Removes the first `count` frames from memory, after they were written.
    pub(super) fn drop_tail(&mut self, count: usize) {
        self.stored += u32::try_from(count).unwrap_or(u32::MAX);
        Arc::make_mut(&mut self.tail).drain(..count);
    }

    /// Makes the `.frames` file match this segment. The entries that are kept stay on disk
    /// throughout, even if the broker crashes, because they may be the only proof that a batch was
    /// durable.
    pub(crate) fn replace_frames(&mut self, files: &OpenFiles) -> Result<(), DiskError> {
        let path = self.frames_path();
        if self.frame_count() == 0 {
            return files.remove(&path).map_err(DiskError::during("remove", &path));
        }
        if self.stored == 0 {
            files
                .replace(&path, &self.encode_tail(self.tail.len()))
                .map_err(DiskError::during("replace", &path))?;
            self.drop_tail(self.tail.len());
            return Ok(());
        }
        let size = u64::from(self.stored) * FRAME_BYTES as u64;
        files
            .open(&path)
            .and_then(|file| if file.size()? == size { Ok(()) } else { file.truncate(size) })
            .map_err(DiskError::during("truncate", &path))?;
        self.store_frames(files)
    }

    /// Marks frames as stored if `on_disk`, which describes the same batches, has already written
    /// them.
    pub(crate) fn adopt_stored_frames(&mut self, on_disk: &Self) {
        let count = on_disk.stored.min(self.frame_count()).saturating_sub(self.stored);
        self.stored += count;
        Arc::make_mut(&mut self.tail).drain(..usize::try_from(count).unwrap_or(0));
    }

    /// Releases memory that only speeds up reads at the end of the log.
    pub(crate) fn release_memory(&mut self) {
        if self.tail.capacity() > self.tail.len() {
            self.tail = Arc::new(self.tail.to_vec());
        }
    }

    pub(crate) fn open_log(&self, files: &OpenFiles) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = self.log_path();
        self.open_file(files, SegmentFile::Log(self.base), &path, |retired| Some(Arc::clone(&retired.log)))
            .map_err(DiskError::during("open", &path))
    }

    /// Opens the `.frames` file. Fails with `NotFound` if there is none.
    pub(super) fn open_frames(&self, files: &OpenFiles) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(files, SegmentFile::Frames(self.base), &self.frames_path(), |retired| {
            retired.frames.clone()
        })
    }

    /// Opens the path and then checks whether the segment was retired. If it was not, the opened
    /// file belongs to this segment.
    fn open_file(
        &self,
        files: &OpenFiles,
        kind: SegmentFile,
        path: &Path,
        retired: impl Fn(&Retired) -> Option<Arc<dyn DiskFile>>,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let file = match &self.writes {
            _ if self.retired.get().is_some() => Err(io::ErrorKind::NotFound.into()),
            Some(writes) => writes.open(kind, || files.open(path)),
            None => files.open(path),
        };
        match self.retired.get() {
            Some(files) => retired(files).ok_or_else(|| io::ErrorKind::NotFound.into()),
            None => file,
        }
    }

    /// Prepares for the replacement or deletion of the files. If there are other snapshots of the
    /// segment, they keep the old files open and can still be read.
    pub(crate) fn retire(&self, files: &OpenFiles) -> Result<(), DiskError> {
        if Arc::strong_count(&self.retired) > 1 { self.keep_open(files) } else { Ok(()) }
    }

    /// Keeps the files open for existing and future snapshots.
    pub(crate) fn keep_open(&self, files: &OpenFiles) -> Result<(), DiskError> {
        let retired = Retired { log: self.open_log(files)?, frames: self.open_frames(files).ok() };
        // If another thread won the race, it opened the same files.
        let _ = self.retired.set(retired);
        Ok(())
    }

    /// Whether both are snapshots of the same files.
    pub(crate) fn is_same_segment(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.retired, &other.retired)
    }

    /// Makes the batches durable.
    pub(crate) fn sync_log(&self, files: &OpenFiles) -> Result<(), DiskError> {
        self.open_log(files)?.sync().map_err(DiskError::during("sync", &self.log_path()))
    }

    /// Makes the stored frames durable.
    pub(crate) fn sync_frames(&self, files: &OpenFiles) -> Result<(), DiskError> {
        if self.stored == 0 {
            return Ok(());
        }
        let path = self.frames_path();
        self.open_frames(files).and_then(|file| file.sync()).map_err(DiskError::during("sync", &path))
    }

    /// Appends `suffix` to the names of both files.
    pub(crate) fn rename_files(&self, files: &OpenFiles, suffix: &str) -> Result<(), DiskError> {
        for path in [self.frames_path(), self.log_path()] {
            let mut to = path.as_os_str().to_owned();
            to.push(suffix);
            match files.rename(&path, to.as_ref()) {
                // The index can be missing.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result.map_err(DiskError::during("rename", &path))?,
            }
        }
        Ok(())
    }

    /// Removes both files.
    pub(crate) fn remove_files(&self, files: &OpenFiles) -> Result<(), DiskError> {
        for path in [self.frames_path(), self.log_path()] {
            files.remove(&path).map_err(DiskError::during("remove", &path))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_match_kafka() {
        assert_eq!(file_name(Offset(170_210), "log"), "00000000000000170210.log");
        assert_eq!(parse_file_name("00000000000000170210.log"), Some((Offset(170_210), "log")));
        for name in
            ["170210.log", "0000000000000017021x.log", "-0000000000000170210.log", "00000000000000170210"]
        {
            assert_eq!(parse_file_name(name), None);
        }
    }
}
