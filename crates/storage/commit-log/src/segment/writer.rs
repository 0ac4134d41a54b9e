//! Writes new files for a segment, `.log.new` and `.frames.new`, while the old files are still in
//! use.

use std::{
    io::{ErrorKind, IoSlice},
    path::{Path, PathBuf},
    sync::Arc,
};

use common::Offset;
use record_batch::{Batch, HEADER_BYTES};

use super::{Segment, file_name};
use crate::{disk::DiskFile, error::DiskError, open_files::OpenFiles};

/// Suffix of new files. They are ignored until they are renamed.
pub(crate) const NEW_SUFFIX: &str = ".new";

/// Number of bytes to write at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Maximum number of frames in memory.
const FRAMES_MAX: usize = 4_096;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct SegmentWriter {
    segment: Segment,
    log: Arc<dyn DiskFile>,
    log_path: PathBuf,
    frames: Arc<dyn DiskFile>,
    frames_path: PathBuf,
    /// Batches that are not written yet.
    buffer: Vec<u8>,
    /// A batch that exceeds this size of the segment fails as on a full disk.
    pub(crate) bytes_max: u64,
    /// Makes each frame count its own batch as durable. Recovery recognizes a compaction by that.
    pub(crate) is_compaction: bool,
}

impl SegmentWriter {
    /// Creates both files, removing any left over from an earlier attempt.
    pub(crate) fn create(files: &OpenFiles, dir: Arc<Path>, base: Offset) -> Result<Self, DiskError> {
        let create = |suffix: &str| {
            let path = dir.join(file_name(base, suffix));
            files.remove(&path).map_err(DiskError::during("remove", &path))?;
            let file = files.disk().create(&path).map_err(DiskError::during("create", &path))?;
            Ok::<_, DiskError>((path, file))
        };
        let (log_path, log) = create("log.new")?;
        let (frames_path, frames) = create("frames.new")?;
        let segment = Segment::empty(Arc::clone(&dir), base);
        Ok(Self {
            segment,
            log,
            log_path,
            frames,
            frames_path,
            buffer: Vec::new(),
            bytes_max: u64::MAX,
            is_compaction: false,
        })
    }

    /// Returns the batches so far.
    pub(crate) fn segment(&self) -> &Segment {
        &self.segment
    }

    pub(crate) fn push(&mut self, batch: &Batch<'_>) -> Result<(), DiskError> {
        let Some(head) = batch.bytes().first_chunk::<HEADER_BYTES>() else { return Ok(()) };
        if u64::from(self.segment.size) + batch.bytes().len() as u64 > self.bytes_max {
            return Err(DiskError::during("write", &self.log_path)(ErrorKind::StorageFull.into()));
        }
        self.buffer.extend_from_slice(batch.bytes());
        // The files are used only after all batches are durable.
        let own = if self.is_compaction { u32::try_from(batch.bytes().len()).unwrap_or(0) } else { 0 };
        self.segment.synced = self.segment.size.saturating_add(own);
        self.segment.push(head, batch.header());
        if self.buffer.len() >= CHUNK_BYTES {
            self.write_batches()?;
            // One sync of the whole segment would block the disk for all other logs.
            self.log.sync().map_err(DiskError::during("sync", &self.log_path))?;
        }
        if self.segment.tail.len() >= FRAMES_MAX { self.write_frames() } else { Ok(()) }
    }

    /// Makes the content of both files durable, but not their names. Returns the segment as it will
    /// be after the rename.
    pub(crate) fn finish(mut self) -> Result<Segment, DiskError> {
        self.write_batches()?;
        self.write_frames()?;
        self.log.sync().map_err(DiskError::during("sync", &self.log_path))?;
        self.frames.sync().map_err(DiskError::during("sync", &self.frames_path))?;
        self.segment.synced = self.segment.size;
        self.segment.release_memory();
        Ok(self.segment)
    }

    fn write_batches(&mut self) -> Result<(), DiskError> {
        if !self.buffer.is_empty() {
            let written = self.log.append(&mut [IoSlice::new(&self.buffer)]);
            written.map_err(DiskError::during("write", &self.log_path))?;
            self.buffer.clear();
        }
        Ok(())
    }

    fn write_frames(&mut self) -> Result<(), DiskError> {
        let count = self.segment.tail.len();
        if count > 0 {
            let written = self.frames.append(&mut [IoSlice::new(&self.segment.encode_tail(count))]);
            written.map_err(DiskError::during("write", &self.frames_path))?;
            self.segment.drop_tail(count);
        }
        Ok(())
    }
}

impl Segment {
    /// Removes the files of [`SegmentWriter::finish`] if they were not renamed.
    pub(crate) fn remove_new(&self, files: &OpenFiles) -> Result<(), DiskError> {
        ["log.new", "frames.new"].iter().try_for_each(|suffix| {
            let path = self.dir.join(file_name(self.base, suffix));
            files.remove(&path).map_err(DiskError::during("remove", &path))
        })
    }
}
