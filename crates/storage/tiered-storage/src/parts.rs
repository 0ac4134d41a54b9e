//! Parts of a log object that are read with one request.

use std::ops::Range;

use bytes::Bytes;
use commit_log::tier::{IndexEntry, LogObjectFooter, TRAILER_BYTES, Trailer};
use object_storage::ObjectStorage;
use runtime::blocking;

use crate::{TierError, manifest::TierObject};

/// Consecutive index entries of a log object. Each entry has a checksum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectPart {
    entries: Vec<IndexEntry>,
    /// The position after the last batch.
    end: u64,
}

impl ObjectPart {
    /// Returns the part that begins with index entry `index`. It is at most `bytes_max` long, but
    /// contains at least one entry.
    pub fn at(footer: &LogObjectFooter, index: usize, bytes_max: u64) -> Option<Self> {
        let rest = footer.index.get(index..)?;
        let start = rest.first()?.position;
        let ends = rest.iter().skip(1).map(|entry| entry.position).chain([footer.data_bytes]);
        let fitting = ends.take_while(|end| end.saturating_sub(start) <= bytes_max).count();
        let entries: Vec<_> = rest.iter().take(fitting.max(1)).copied().collect();
        let end = rest.get(entries.len()).map_or(footer.data_bytes, |next| next.position);
        Some(Self { entries, end })
    }

    /// The number of index entries.
    pub fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// The positions of the batches in the object.
    pub fn range(&self) -> Range<u64> {
        self.entries.first().map_or(self.end, |first| first.position)..self.end
    }

    pub fn size_bytes(&self) -> usize {
        let range = self.range();
        usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX)
    }

    /// Reads the batches from the object `name`, and [checks](Self::check) them on another thread.
    pub(crate) async fn download(&self, storage: &ObjectStorage, name: &str) -> Result<Bytes, TierError> {
        let batches = storage.get_range(name, self.range()).await?;
        let part = self.clone();
        let name = name.to_owned();
        blocking::run(move || part.check(&name, &batches).map(|()| batches)).await
    }

    /// Checks that `bytes` are the batches that were written.
    ///
    /// # Errors
    /// Returns [`TierError::Damaged`].
    pub fn check(&self, name: &str, bytes: &[u8]) -> Result<(), TierError> {
        let start = self.range().start;
        let ends = self.entries.iter().skip(1).map(|entry| entry.position).chain([self.end]);
        let is_unchanged = |(entry, end): (&IndexEntry, u64)| {
            let range = entry.position.checked_sub(start).zip(end.checked_sub(start));
            let range =
                range.and_then(|(from, to)| Some(usize::try_from(from).ok()?..usize::try_from(to).ok()?));
            range.and_then(|range| bytes.get(range)).map(crc32c::crc32c) == Some(entry.crc32c)
        };
        if bytes.len() == self.size_bytes() && self.entries.iter().zip(ends).all(is_unchanged) {
            return Ok(());
        }
        Err(TierError::damaged(name, format!("checksum mismatch in the bytes starting at position {start}")))
    }
}

/// Parses the bytes after the batches of `object`, and checks that they describe it.
///
/// # Errors
/// Returns [`TierError::Damaged`].
pub fn parse_footer(name: &str, object: &TierObject, bytes: &[u8]) -> Result<LogObjectFooter, TierError> {
    let damaged = |reason: &dyn ToString| TierError::damaged(name, reason.to_string());
    let (footer, trailer) =
        bytes.split_last_chunk::<TRAILER_BYTES>().ok_or_else(|| damaged(&"the footer is missing"))?;
    let trailer = Trailer::parse(trailer, object.bytes).map_err(|error| damaged(&error))?;
    let footer = LogObjectFooter::parse(footer, trailer).map_err(|error| damaged(&error))?;
    let is_ordered = footer.index.is_sorted_by(|one, next| one.position < next.position);
    let begins_at_start = footer.index.first().is_some_and(|first| first.position == 0);
    let ends_in_data = footer.index.last().is_some_and(|last| last.position < footer.data_bytes);
    if (footer.data_bytes, footer.end_offset) != (object.data_bytes, object.end)
        || object.footer_crc32c.is_some_and(|expected| expected != trailer.crc32c)
        || !(is_ordered && begins_at_start && ends_in_data)
    {
        return Err(damaged(&"its records differ from the manifest"));
    }
    Ok(footer)
}
