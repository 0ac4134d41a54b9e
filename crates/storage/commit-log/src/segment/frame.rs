//! An entry of a `.frames` file. It is 32 bytes long, big-endian:
//!
//! | position | bytes | content |
//! |---|---|---|
//! | 0 | 4 | position of the batch in `.log`; in entry 0, the epoch before the segment |
//! | 4 | 4 | size of the batch |
//! | 8 | 4 | last offset of the batch minus the base offset of the segment |
//! | 12 | 4 | number of bytes of `.log` that were durable when the entry was created |
//! | 16 | 8 | maximum timestamp of the segment up to and including this batch |
//! | 24 | 4 | CRC-32C of the 61-byte headers of all batches up to and including this one |
//! | 28 | 4 | CRC-32C of `frame v1`, segment base offset (8), entry number (4) and bytes 0 to 27 |
//!
//! The entries serve as offset index and time index. Since each batch has an entry, lookups are
//! exact. The chained checksum protects the header fields that Kafka's CRC does not cover. The
//! durable size distinguishes bit rot from a torn tail after a crash. It is zero in entry 0,
//! which can have an [`OwnerTag`] in its place.

use common::Offset;
use record_batch::binary::Reader;

use crate::journal::LogId;

/// Size of an entry.
pub(super) const FRAME_BYTES: usize = 32;

const CHECKED_BYTES: usize = 28;

/// A salt included in each checksum, so that neither foreign data nor another format version is
/// accepted as a frame.
const SALT: &[u8; 8] = b"frame v1";

/// Identifies the log that appended to a segment. Unlike a size, it has its highest bit set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OwnerTag(pub(super) u32);

impl OwnerTag {
    const BIT: u32 = 1 << 31;

    pub(crate) fn of(log: LogId) -> Option<Self> {
        log.has_marks().then(|| Self(crc32c::crc32c(&log.0.to_be_bytes()) | Self::BIT))
    }

    pub(super) fn decode(word: u32) -> Option<Self> {
        (word >= Self::BIT).then_some(Self(word))
    }
}

/// See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) position: u32,
    pub(crate) size: u32,
    pub(crate) last_delta: u32,
    pub(crate) synced: u32,
    pub(crate) max_timestamp_ms: i64,
    pub(crate) header_check: u32,
}

impl Frame {
    /// Position after the batch.
    pub(crate) fn end_position(&self) -> u64 {
        u64::from(self.position) + u64::from(self.size)
    }

    /// Whether this can be the frame after `before`.
    pub(super) fn follows(&self, before: &Self) -> bool {
        u64::from(self.position) == before.end_position()
            && self.last_delta > before.last_delta
            && self.max_timestamp_ms >= before.max_timestamp_ms
    }

    pub(super) fn encode(&self, base: Offset, index: u32) -> [u8; FRAME_BYTES] {
        let mut out = [0; FRAME_BYTES];
        let (checked, check) = out.split_at_mut(CHECKED_BYTES);
        let words = [self.position, self.size, self.last_delta, self.synced].map(u32::to_be_bytes);
        let timestamp = self.max_timestamp_ms.to_be_bytes();
        let chain = self.header_check.to_be_bytes();
        let fields = words.as_flattened().iter().chain(&timestamp).chain(&chain);
        checked.iter_mut().zip(fields).for_each(|(to, from)| *to = *from);
        check.copy_from_slice(&checksum(base, index, checked).to_be_bytes());
        out
    }

    /// Decodes entry `index` of the segment. Returns `None` if it is damaged.
    pub(super) fn decode(bytes: &[u8], base: Offset, index: u32) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let frame = Self {
            position: reader.u32().map(|position| if index == 0 { 0 } else { position })?,
            size: reader.u32()?,
            last_delta: reader.u32()?,
            synced: reader.u32().map(|word| if index == 0 && word >= OwnerTag::BIT { 0 } else { word })?,
            max_timestamp_ms: reader.i64()?,
            header_check: reader.u32()?,
        };
        (checksum(base, index, bytes.get(..CHECKED_BYTES)?) == reader.u32()?).then_some(frame)
    }
}

fn checksum(base: Offset, index: u32, checked: &[u8]) -> u32 {
    let salt = crc32c::crc32c(SALT);
    let place = crc32c::crc32c_append(salt, &base.0.to_be_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(place, &index.to_be_bytes()), checked)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: Frame =
        Frame { position: 1, size: 2, last_delta: 3, synced: 4, max_timestamp_ms: 5, header_check: 6 };

    #[test]
    fn flipped_bits_and_other_positions_are_detected() {
        let bytes = FRAME.encode(Offset(7), 8);
        assert_eq!(Frame::decode(&bytes, Offset(7), 8), Some(FRAME));
        assert_eq!(Frame::decode(&bytes, Offset(8), 8), None);
        assert_eq!(Frame::decode(&bytes, Offset(7), 9), None);
        assert_eq!(Frame::decode(&[0; FRAME_BYTES], Offset(0), 0), None);
        for bit in 0..FRAME_BYTES * 8 {
            let mut bytes = bytes;
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Frame::decode(&bytes, Offset(7), 8), None, "bit {bit}");
        }
    }
}
