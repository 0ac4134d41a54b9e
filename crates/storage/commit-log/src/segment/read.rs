//! Reads batches from a segment and validates each one before it is returned.

use common::Offset;
use record_batch::{Batch, HEADER_BYTES};

use super::{Frame, Segment, Span};
use crate::{
    error::{Damage, DiskError, IndexError, LogError},
    open_files::OpenFiles,
};

/// Number of bytes to read and validate at a time. A chunk of this size fits in the CPU cache.
const CHECK_BYTES: usize = 256 * 1024;

/// Consecutive batches of a segment, with the frames that are needed to validate them.
#[derive(Debug, Clone)]
pub(crate) struct LocatedBatches {
    span: Span,
    frames: Vec<Frame>,
}

impl LocatedBatches {
    pub(crate) fn position(&self) -> u64 {
        self.span.position
    }

    /// Returns the offset after the last batch.
    pub(crate) fn end(&self) -> Offset {
        self.span.end
    }

    pub(crate) fn size(&self) -> usize {
        self.span.len
    }
}

impl Segment {
    /// Finds batches like [`Segment::span`], and loads their frames.
    pub(crate) fn locate(
        &self,
        files: &OpenFiles,
        from: Offset,
        limit: Offset,
        max_bytes: usize,
    ) -> Result<Option<LocatedBatches>, IndexError> {
        let Some(span) = self.span(files, from, limit, max_bytes)? else { return Ok(None) };
        Ok(Some(LocatedBatches { span, frames: self.frames(files, span.first, span.until)? }))
    }

    /// Reads the located batches. Validates the position, the header and the CRC of each batch, and
    /// returns an error if one is damaged.
    pub(crate) fn read(&self, files: &OpenFiles, located: &LocatedBatches) -> Result<Vec<u8>, LogError> {
        let file = self.open_log(files)?;
        let path = self.log_path();
        let mut bytes = vec![0; located.size()];
        let mut read = 0;
        let Span { header_check: check, from, first: index, .. } = located.span;
        let mut chain = Chain { check, from, index };
        let mut checked = 0;
        let mut frames = located.frames.as_slice();
        while let Some(rest) = bytes.get_mut(read..).filter(|rest| !rest.is_empty()) {
            let len = rest.len().min(CHECK_BYTES);
            let chunk = rest.get_mut(..len).unwrap_or_default();
            let got = file
                .read_at(chunk, located.position() + read as u64)
                .map_err(DiskError::during("read", &path))?;
            read += got;
            while let Some((frame, others)) = frames.split_first() {
                let until = checked + usize::try_from(frame.size).unwrap_or(usize::MAX);
                if until > read {
                    break;
                }
                self.check(bytes.get(checked..until).unwrap_or_default(), frame, &mut chain)?;
                (checked, frames) = (until, others);
            }
            if got < len {
                let reason = format!("the file ends at position {}", located.position() + read as u64);
                return Err(self.damage(chain.from, frames, reason).into());
            }
        }
        Ok(bytes)
    }

    /// Reads the located batches before the damage. Also returns their end offset.
    pub(crate) fn read_before(
        &self,
        files: &OpenFiles,
        located: &LocatedBatches,
        damage: &Damage,
    ) -> Result<Option<(Vec<u8>, Offset)>, LogError> {
        let mut valid = located.clone();
        valid.frames.retain(|frame| self.end_of(frame) <= damage.range.start);
        let Some(last) = valid.frames.last() else { return Ok(None) };
        valid.span.end = self.end_of(last);
        valid.span.len = usize::try_from(last.end_position() - valid.span.position).unwrap_or(0);
        Ok(Some((self.read(files, &valid)?, valid.span.end)))
    }

    /// Returns the offset after the batch that this frame describes.
    pub(super) fn end_of(&self, frame: &Frame) -> Offset {
        self.base + i64::from(frame.last_delta) + 1
    }

    fn check(&self, bytes: &[u8], frame: &Frame, chain: &mut Chain) -> Result<(), Damage> {
        let validate = || {
            let (batch, rest) = Batch::split_first(bytes).map_err(|error| error.to_string())?;
            if !rest.is_empty() || batch.header().next_offset() != self.end_of(frame) {
                return Err(format!("batch {} does not match its index entry", chain.index));
            }
            let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or("the batch has no header")?;
            let check = crc32c::crc32c_append(chain.check, header);
            if check != frame.header_check {
                return Err(format!("the header of batch {} was altered", chain.index));
            }
            batch.check_crc().map_err(|error| error.to_string())
        };
        validate().map_err(|reason| self.damage(chain.from, std::slice::from_ref(frame), reason))?;
        chain.check = frame.header_check;
        chain.from = self.end_of(frame);
        chain.index += 1;
        Ok(())
    }

    fn damage(&self, from: Offset, frames: &[Frame], reason: String) -> Damage {
        let end = frames.last().map_or(self.end, |frame| self.end_of(frame));
        Damage { segment: self.base, range: from..end, reason }
    }

    /// Validates the batches between two offsets.
    pub(crate) fn check_between(
        &self,
        files: &OpenFiles,
        from: Offset,
        until: Offset,
    ) -> Result<Vec<Damage>, LogError> {
        self.check_range(files, from, until, |_| {})
    }

    /// Validates all batches. Passes valid batches to `on_valid`. Continues after damage, to find
    /// all of it.
    pub(crate) fn check_each(
        &self,
        files: &OpenFiles,
        on_valid: impl FnMut(&[u8]),
    ) -> Result<Vec<Damage>, LogError> {
        self.check_range(files, self.base, self.end, on_valid)
    }

    fn check_range(
        &self,
        files: &OpenFiles,
        from: Offset,
        until: Offset,
        mut on_valid: impl FnMut(&[u8]),
    ) -> Result<Vec<Damage>, LogError> {
        let mut damages = Vec::new();
        let mut next = from;
        while next < until {
            let located = match self.locate(files, next, self.end, CHECK_BYTES) {
                Ok(Some(located)) => located,
                Ok(None) => break,
                Err(IndexError::Disk(error)) => return Err(error.into()),
                Err(error @ IndexError::Damaged(_)) => {
                    damages.push(Damage {
                        segment: self.base,
                        range: next..self.end,
                        reason: error.to_string(),
                    });
                    break;
                }
            };
            match self.read(files, &located) {
                Ok(bytes) => {
                    on_valid(&bytes);
                    next = located.end();
                }
                Err(LogError::Damaged(damage)) => {
                    if let Some((bytes, _)) = self.read_before(files, &located, &damage)? {
                        on_valid(&bytes);
                    }
                    next = damage.range.end;
                    damages.push(damage);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(damages)
    }

    pub(crate) fn has_valid_index(&self, files: &OpenFiles) -> bool {
        self.frames(files, 0, self.frame_count()).is_ok()
    }

    /// Reads and validates the batch with this number.
    pub(crate) fn read_one(
        &self,
        files: &OpenFiles,
        index: u32,
    ) -> Result<Result<Vec<u8>, LogError>, IndexError> {
        let before = index.checked_sub(1).map(|before| self.frame(files, before)).transpose()?;
        let frame = self.frame(files, index)?;
        let span = Span {
            first: index,
            until: index.saturating_add(1),
            position: frame.position.into(),
            len: usize::try_from(frame.size).unwrap_or(usize::MAX),
            header_check: before.map_or(0, |before| before.header_check),
            from: before.map_or(self.base, |before| self.end_of(&before)),
            end: self.end_of(&frame),
        };
        let located = LocatedBatches { span, frames: vec![frame] };
        Ok(self.read(files, &located))
    }
}

/// The progress of validating consecutive batches.
struct Chain {
    check: u32,
    from: Offset,
    index: u32,
}
