//! Reads the batches of a `.log` file in order and checks their CRCs.

use std::{path::PathBuf, sync::Arc};

use record_batch::{Batch, BatchError, BatchHeader, HEADER_BYTES};

use crate::{disk::DiskFile, error::DiskError};

/// Number of bytes to read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// The reason why a scan ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ScanEnd {
    /// All batches were valid.
    Done,
    /// The next batch is invalid.
    Invalid(String),
}

/// Reads batches sequentially.
#[derive(Debug)]
pub(crate) struct Scanner {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    /// Position of the next batch.
    position: u64,
    /// End of the range to read.
    until: u64,
    buffer: Vec<u8>,
    buffer_position: u64,
}

impl Scanner {
    pub(crate) fn new(file: Arc<dyn DiskFile>, path: PathBuf, from: u64, until: u64) -> Self {
        Self { file, path, position: from, until, buffer: Vec::new(), buffer_position: from }
    }

    /// Reads the next batch, or returns why there is none. The outer error is a disk error.
    pub(crate) fn next_batch(&mut self) -> Result<Result<Batch<'_>, ScanEnd>, DiskError> {
        let left = usize::try_from(self.until.saturating_sub(self.position)).unwrap_or(usize::MAX);
        if left == 0 {
            return Ok(Err(ScanEnd::Done));
        }
        self.fill(HEADER_BYTES.min(left))?;
        let size = match BatchHeader::parse(self.buffered()) {
            Ok(header) if header.size_bytes() > left => {
                let error = BatchError::Truncated { needed: header.size_bytes(), have: left };
                return Ok(Err(ScanEnd::Invalid(error.to_string())));
            }
            Ok(header) => header.size_bytes(),
            Err(error) => return Ok(Err(ScanEnd::Invalid(error.to_string()))),
        };
        self.fill(size)?;
        let from = usize::try_from(self.position - self.buffer_position).unwrap_or(usize::MAX);
        let bytes = self.buffer.get(from..).unwrap_or_default();
        let result = Batch::split_first(bytes).and_then(|(batch, _)| {
            batch.check_crc()?;
            batch.header().check_offsets()?;
            Ok(batch)
        });
        Ok(match result {
            Ok(batch) => {
                self.position += size as u64;
                Ok(batch)
            }
            Err(error) => Err(ScanEnd::Invalid(error.to_string())),
        })
    }

    fn buffered(&self) -> &[u8] {
        let from = usize::try_from(self.position - self.buffer_position).unwrap_or(usize::MAX);
        self.buffer.get(from..).unwrap_or_default()
    }

    /// Makes at least `len` bytes available, if the file has them.
    fn fill(&mut self, len: usize) -> Result<(), DiskError> {
        if self.buffered().len() >= len {
            return Ok(());
        }
        let left = usize::try_from(self.until.saturating_sub(self.position)).unwrap_or(usize::MAX);
        self.buffer.resize(len.max(CHUNK_BYTES).min(left), 0);
        self.buffer_position = self.position;
        let read = self
            .file
            .read_at(&mut self.buffer, self.position)
            .map_err(DiskError::during("read", &self.path))?;
        self.buffer.truncate(read);
        Ok(())
    }
}
