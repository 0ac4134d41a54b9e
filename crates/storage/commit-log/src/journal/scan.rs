//! Reads journal files, and finds their entries and their damage.

use std::{io, ops::Range};

use serde::Serialize;

use super::{
    Entry, Journal,
    format::{FileName, GroupHeader, GroupNumber, SECTOR_BYTES},
    state::FILE_BYTES_MAX,
};
use crate::{disk::read_exact_at, error::DiskError};

/// The content of a journal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JournalReport {
    /// Number of files. A clean shutdown leaves none.
    pub files: usize,
    /// Number of readable groups.
    pub groups: u64,
    /// Number of entries in them.
    pub entries: u64,
    /// Number of places that are damaged although a later group proves that they were synced.
    pub damaged: u64,
    /// Number of other invalid places. A power failure has probably interrupted their write.
    pub torn: u64,
}

/// An entry and the place of its batches.
#[derive(Debug, Clone)]
pub(super) struct StoredEntry {
    pub(super) entry: Entry,
    pub(super) file: FileName,
    pub(super) position: usize,
    /// Whether a later group proves that the entry was synced.
    pub(super) was_synced: bool,
}

/// The result of reading files.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) entries: Vec<StoredEntry>,
    pub(super) report: JournalReport,
    /// The last valid group, with its file and the indexes of its entries.
    last: Option<(GroupNumber, FileName, Range<usize>)>,
    /// Number of invalid places in that group and after it.
    invalid: u64,
}

impl Journal {
    /// Reads these files, which are in ascending order.
    pub(super) fn scan(&self, names: &[FileName]) -> Result<Scan, DiskError> {
        let mut scan = Scan::default();
        for name in names {
            let path = self.path(*name);
            let bytes = self.disk.open_to_read(&path).and_then(|file| {
                let size = usize::try_from(file.size()?).map_err(io::Error::other)?;
                read_exact_at(&*file, 0, size.min(FILE_BYTES_MAX))
            });
            scan.add_file(*name, &bytes.map_err(DiskError::during("read", &path))?);
        }
        scan.report.torn += scan.invalid;
        Ok(scan)
    }
}

impl Scan {
    fn add_file(&mut self, name: FileName, file: &[u8]) {
        self.report.files += 1;
        let salt = name.salt.to_be_bytes();
        let mut position = 0;
        let mut valid_end = 0;
        let mut has_remains = false;
        while let Some(rest) = file.get(position..).filter(|rest| !rest.is_empty()) {
            let is_start = rest.starts_with(&salt);
            if let Some(group) = is_start.then(|| GroupHeader::decode(rest)).flatten() {
                let end = position + group.bytes;
                self.judge_predecessors(name, group.number, position > valid_end);
                self.add_group(name, position, group, rest);
                (position, valid_end, has_remains) = (end, end, false);
            } else {
                has_remains |= is_start || rest.get(..SECTOR_BYTES).is_some_and(|it| it.ends_with(&salt));
                position += SECTOR_BYTES;
            }
        }
        self.invalid += u64::from(has_remains);
    }

    /// A valid group proves that all earlier ones of its run were synced.
    fn judge_predecessors(&mut self, file: FileName, number: GroupNumber, mut follows_gap: bool) {
        let mut invalid = std::mem::take(&mut self.invalid);
        if let Some((last, last_file, entries)) = self.last.take().filter(|last| last.0.run == number.run) {
            self.entries.get_mut(entries).into_iter().flatten().for_each(|entry| entry.was_synced = true);
            // A checkpoint may have freed files between the two.
            let is_adjacent = file.number - last_file.number <= 1;
            follows_gap |= is_adjacent && number.sequence != last.sequence.wrapping_add(1);
        } else {
            self.report.torn += std::mem::take(&mut invalid);
        }
        self.report.damaged += invalid.max(follows_gap.into());
    }

    fn add_group(&mut self, file: FileName, start: usize, group: GroupHeader, bytes: &[u8]) {
        let first = self.entries.len();
        self.last = Some((group.number, file, first..first + group.entries.len()));
        self.report.groups += 1;
        for (entry, batches) in group.into_entries() {
            let position = start + batches.start;
            self.report.entries += 1;
            self.invalid += u64::from(bytes.get(batches).map(crc32c::crc32c) != Some(entry.crc));
            self.entries.push(StoredEntry { entry, file, position, was_synced: false });
        }
    }
}
