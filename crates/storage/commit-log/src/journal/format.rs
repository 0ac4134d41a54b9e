//! The format of journal files. `docs/develop/data-files.md` describes it byte by byte.
//!
//! The name of a file contains a random salt, which changes when the file is reused. Each group
//! begins and ends with it. So neither old content nor a client's record can look like a group.

use std::{fmt, ops::Range};

use common::Offset;
use record_batch::binary::Reader;

use crate::derived::EpochLink;

/// Groups begin and end at multiples of this size.
pub(super) const SECTOR_BYTES: usize = 512;

const SALT_BYTES: usize = 8;
const HEADER_BYTES: usize = 36;
const ENTRY_BYTES: usize = 56;

/// Position of the header's checksum, which covers the rest of the header and the entries.
const CHECKSUM: Range<usize> = 8..12;

/// Identifies the directory of a log, also after it was renamed or moved. It is random, so a
/// replica that is created again has another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId(pub u128);

impl LogId {
    /// The bits that have the version in a UUID. Release 0.2.0 used version 4.
    const VERSION_MASK: u128 = 0xf << 76;
    const VERSION: u128 = 8 << 76;

    /// Returns the id of a new log. Ignores four bits of `random`.
    pub const fn new(random: u128) -> Self {
        Self((random & !Self::VERSION_MASK) | Self::VERSION)
    }

    /// Whether all files of the log name it. This holds unless release 0.2.0 created the log.
    pub(crate) fn has_marks(self) -> bool {
        self.0 & Self::VERSION_MASK == Self::VERSION
    }

    /// Returns the line for a `partition.metadata` file. A damaged id would hide the log's entries,
    /// so the line has two copies with a checksum each.
    pub fn to_line(self) -> String {
        let crc = crc32c::crc32c(self.to_string().as_bytes());
        format!("log_id: {self}{crc:08x} {self}{crc:08x}\n")
    }

    /// Finds an intact copy of the id in the content of such a file.
    pub fn find_in(metadata: &[u8]) -> Option<Self> {
        let number = |digits| u128::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
        metadata.windows(40).find_map(|copy| {
            let (id, crc) = copy.split_at(32);
            number(id).filter(|_| number(crc) == Some(crc32c::crc32c(id).into())).map(Self)
        })
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The name of a journal file. Files are written in the order of their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileName {
    pub(super) number: u64,
    pub(super) salt: u64,
}

impl FileName {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (number, salt) = text.strip_suffix(".journal")?.split_once('-')?;
        let name = Self { number: number.parse().ok()?, salt: u64::from_str_radix(salt, 16).ok()? };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:016x}.journal", self.number, self.salt)
    }
}

/// The position of a group among all groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupNumber {
    /// Changes after a restart or an error. Within a run, a group is written only after its
    /// predecessor was synced.
    pub(super) run: u64,
    pub(super) sequence: u64,
}

/// Describes consecutive batches of one segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub log: LogId,
    /// The log's incarnation, which increases with each truncation.
    pub incarnation: u32,
    /// The epoch before the batches.
    pub(crate) link: EpochLink,
    /// Base offset of the segment.
    pub segment: Offset,
    /// The end of the segment before and after the batches.
    pub offsets: Range<Offset>,
    /// Size of the batches.
    pub bytes: u32,
    /// CRC-32C of the batches, including their offsets and epochs.
    pub crc: u32,
}

impl Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.log.0.to_be_bytes());
        out.extend_from_slice(&self.link.0.to_be_bytes());
        out.extend_from_slice(&self.incarnation.to_be_bytes());
        for number in [self.segment.0, self.offsets.start.0, self.offsets.end.0] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.extend_from_slice(&self.bytes.to_be_bytes());
        out.extend_from_slice(&self.crc.to_be_bytes());
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let log = LogId(u128::from_be_bytes(reader.take()?));
        let link = EpochLink(reader.u32()?);
        let incarnation = reader.u32()?;
        let [segment, start, end] = [reader.i64()?, reader.i64()?, reader.i64()?].map(Offset);
        let bytes = reader.u32()?;
        let crc = reader.u32()?;
        // A recovery makes entries obsolete with a higher incarnation, so one must exist.
        let is_valid = Offset(0) <= segment && segment <= start && start < end && incarnation < u32::MAX;
        is_valid.then_some(Self { log, incarnation, link, segment, offsets: start..end, bytes, crc })
    }
}

/// Returns the size of a group without padding.
pub(super) fn group_bytes(entries: usize, batch_bytes: usize) -> usize {
    HEADER_BYTES + entries * ENTRY_BYTES + batch_bytes + SALT_BYTES
}

/// A group whose header and entries are valid. Its batches may be damaged.
#[derive(Debug)]
pub(super) struct GroupHeader {
    pub(super) number: GroupNumber,
    /// Size of the whole group.
    pub(super) bytes: usize,
    pub(super) entries: Vec<Entry>,
}

impl GroupHeader {
    /// Replaces the content of `out` with the group.
    pub(super) fn encode(&self, salt: u64, batches: &[u8], out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&salt.to_be_bytes());
        for number in [0, self.bytes, self.entries.len()] {
            out.extend_from_slice(&u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes());
        }
        out.extend_from_slice(&self.number.run.to_be_bytes());
        out.extend_from_slice(&self.number.sequence.to_be_bytes());
        self.entries.iter().for_each(|entry| entry.encode(out));
        let crc = crc32c::crc32c(out.get(CHECKSUM.end..).unwrap_or_default());
        out.splice(CHECKSUM, crc.to_be_bytes());
        out.extend_from_slice(batches);
        out.resize(self.bytes - SALT_BYTES, 0);
        out.extend_from_slice(&salt.to_be_bytes());
    }

    /// Decodes the group at the start of `file`. The caller checks the salt.
    pub(super) fn decode(file: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(file.get(SALT_BYTES..)?);
        let crc = reader.u32()?;
        let bytes = reader.u32()? as usize;
        let count = reader.u32()? as usize;
        let [run, sequence] = [reader.take()?, reader.take()?].map(u64::from_be_bytes);
        let checked = file.get(..bytes)?.get(CHECKSUM.end..HEADER_BYTES + count * ENTRY_BYTES)?;
        if !bytes.is_multiple_of(SECTOR_BYTES) || crc32c::crc32c(checked) != crc {
            return None;
        }
        let entries: Vec<Entry> = (0..count).map(|_| Entry::decode(&mut reader)).collect::<Option<_>>()?;
        let fits = group_bytes(count, entries.iter().map(|entry| entry.bytes as usize).sum()) <= bytes;
        fits.then_some(Self { number: GroupNumber { run, sequence }, bytes, entries })
    }

    /// Returns the entries, each with the position of its batches in the group.
    pub(super) fn into_entries(self) -> impl Iterator<Item = (Entry, Range<usize>)> {
        let mut end = HEADER_BYTES + self.entries.len() * ENTRY_BYTES;
        self.entries.into_iter().map(move |entry| {
            let start = end;
            end += entry.bytes as usize;
            (entry, start..end)
        })
    }
}

/// Returns the entries of an encoded group with their batches, for a disk that observes writes.
pub fn entries_of_group(group: &[u8]) -> impl Iterator<Item = (Entry, &[u8])> {
    let entries = GroupHeader::decode(group).into_iter().flat_map(GroupHeader::into_entries);
    entries.filter_map(|(entry, position)| Some((entry, group.get(position)?)))
}
