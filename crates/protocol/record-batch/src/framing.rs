//! Decoders that accept only gzip and LZ4 data in which all Kafka clients find the same records.
//!
//! librdkafka ignores each gzip member after the first one. The Java client ends an LZ4 frame at an
//! empty block, while librdkafka continues. A consumer can skip records because of either.

use std::io::{self, Read};

use flate2::bufread::GzDecoder;
use lz4_flex::frame::FrameDecoder;

use crate::binary::Reader;

// Fields of the LZ4 frame format, version 1.6.
const LZ4_MAGIC: u32 = 0x184D_2204;
const HAS_INDEPENDENT_BLOCKS: u8 = 1 << 5;
const HAS_BLOCK_CHECKSUMS: u8 = 1 << 4;
const HAS_CONTENT_SIZE: u8 = 1 << 3;
const HAS_CONTENT_CHECKSUM: u8 = 1 << 2;
const IS_UNCOMPRESSED: u32 = 1 << 31;

// Limits of the LZ4 block format, in decompressed bytes.
const MATCH_BYTES_MIN: usize = 4;
const LAST_LITERALS_MIN: usize = 5;
const LAST_MATCH_MARGIN: usize = 12;

/// The forms of compressed data that a reader accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// For stored batches, which may come from another cluster.
    Lenient,
    /// For the batches of producers.
    Strict,
}

/// Reads one gzip member, and fails if other data follows it.
pub(super) struct SingleGzipMember<'a>(GzDecoder<&'a [u8]>);

impl<'a> SingleGzipMember<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Self {
        Self(GzDecoder::new(compressed))
    }
}

impl Read for SingleGzipMember<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.0.read(out)?;
        if len == 0 && !out.is_empty() && !self.0.get_ref().is_empty() {
            return Err(io::Error::other("data follows the first gzip member"));
        }
        Ok(len)
    }
}

/// Reads one LZ4 frame up to its last byte.
pub(super) struct SingleLz4Frame<'a>(FrameDecoder<&'a [u8]>);

impl<'a> SingleLz4Frame<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> io::Result<Self> {
        if lz4_frame_bytes(compressed) != Some(compressed.len()) {
            return Err(io::Error::other("the data is not one valid LZ4 frame with independent blocks"));
        }
        Ok(Self(FrameDecoder::new(compressed)))
    }
}

impl Read for SingleLz4Frame<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        match self.0.read(out)? {
            // The decoder also returns 0 for an empty last block, before it checks the checksum.
            0 => self.0.read(out),
            len => Ok(len),
        }
    }
}

/// Returns the size of the first frame, or `None` if it is incomplete or a client cannot read it.
fn lz4_frame_bytes(compressed: &[u8]) -> Option<usize> {
    let mut reader = Reader::new(compressed);
    let magic = u32::from_le_bytes(reader.take()?);
    let [flags, block_size] = reader.take()?;
    if magic != LZ4_MAGIC || flags & HAS_INDEPENDENT_BLOCKS == 0 {
        return None;
    }
    let bytes_if = |flag: u8, bytes: usize| if flags & flag == 0 { 0 } else { bytes };
    // The header ends with a checksum of one byte.
    reader.take_slice(bytes_if(HAS_CONTENT_SIZE, 8) + 1)?;
    let block_bytes_max = 256_usize << (2 * ((block_size >> 4) & 7));
    let mut follows_empty_block = false;
    while let block @ 1.. = u32::from_le_bytes(reader.take()?) {
        if follows_empty_block {
            return None;
        }
        // A compressed block of one byte has only a token.
        follows_empty_block = block == IS_UNCOMPRESSED || block == 1;
        let data = reader.take_slice(usize::try_from(block & !IS_UNCOMPRESSED).ok()?)?;
        if block & IS_UNCOMPRESSED == 0 {
            check_lz4_block(data, block_bytes_max)?;
        }
        reader.take_slice(bytes_if(HAS_BLOCK_CHECKSUMS, 4))?;
    }
    reader.take_slice(bytes_if(HAS_CONTENT_CHECKSUM, 4))?;
    Some(compressed.len() - reader.len())
}

/// Checks the rules for the end of a block that liblz4 enforces and `lz4_flex` does not. Like
/// liblz4, it measures the margin of the last match from the largest possible end of the block.
fn check_lz4_block(block: &[u8], bytes_max: usize) -> Option<()> {
    let mut reader = Reader::new(block);
    let mut decompressed = 0;
    loop {
        let [token] = reader.take()?;
        let literals = lz4_length(token >> 4, &mut reader)?;
        reader.take_slice(literals)?;
        if reader.is_empty() {
            return (decompressed == 0 || literals >= LAST_LITERALS_MIN).then_some(());
        }
        let match_start = literals.checked_add(decompressed)?;
        let distance = u16::from_le_bytes(reader.take()?);
        if distance == 0 || match_start > bytes_max - LAST_MATCH_MARGIN {
            return None;
        }
        decompressed = lz4_length(token & 15, &mut reader)?.checked_add(match_start + MATCH_BYTES_MIN)?;
    }
}

/// Reads the rest of a length that begins in one half of a token.
fn lz4_length(half: u8, reader: &mut Reader<'_>) -> Option<usize> {
    let mut length = usize::from(half);
    let mut continues = half == 15;
    while continues {
        let [byte] = reader.take()?;
        length = length.checked_add(usize::from(byte))?;
        continues = byte == u8::MAX;
    }
    Some(length)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use common::Offset;
    use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};

    use crate::{
        Batch, BatchBuilder, BatchHeader, BatchRules, Compression, HEADER_BYTES, RecordCheck,
        builder::encode_batch, validate,
    };

    const END_MARK: &[u8] = &[0; 4];
    const EMPTY_BLOCKS: [&[u8]; 2] = [&[0, 0, 0, 0x80], &[1, 0, 0, 0, 0]];

    fn batch(codec: Compression) -> Vec<u8> {
        BatchBuilder::new(codec).record(1, None, Some(b"value")).build(Offset(0)).unwrap()
    }

    fn records() -> Vec<u8> {
        batch(Compression::None).split_off(HEADER_BYTES)
    }

    fn is_valid(codec: Compression, parts: &[&[u8]]) -> bool {
        let bytes = encode_batch(BatchHeader::parse(&batch(codec)).unwrap(), &parts.concat()).unwrap();
        let rules = BatchRules { records: RecordCheck::Records, ..BatchRules::default() };
        validate(&Batch::split_first(&bytes).unwrap().0, &rules, 1).is_ok()
    }

    fn lz4(info: FrameInfo) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(&records()).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn a_producer_must_send_one_gzip_member() {
        let gzip = |bytes: &[u8]| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(bytes).unwrap();
            encoder.finish().unwrap()
        };
        let records = records();
        assert!(is_valid(Compression::Gzip, &[&gzip(&records)]));
        for split in 0..=records.len() {
            let (first, second) = records.split_at(split);
            assert!(!is_valid(Compression::Gzip, &[&gzip(first), &gzip(second)]), "{split}");
        }
    }

    #[test]
    fn a_producer_must_send_one_complete_lz4_frame() {
        let frame = lz4(FrameInfo::new());
        let unfinished = frame.strip_suffix(END_MARK).unwrap();
        assert!(is_valid(Compression::Lz4, &[&frame]));
        assert!(!is_valid(Compression::Lz4, &[unfinished]));
        assert!(!is_valid(Compression::Lz4, &[&frame, &frame]));
        assert!(!is_valid(Compression::Lz4, &[&lz4(FrameInfo::new().block_mode(BlockMode::Linked))]));
        for empty in EMPTY_BLOCKS {
            assert!(is_valid(Compression::Lz4, &[unfinished, empty, END_MARK]));
            let hidden_block = &unfinished[7..];
            assert!(!is_valid(Compression::Lz4, &[unfinished, empty, hidden_block, END_MARK]));
        }
    }

    #[test]
    fn an_lz4_block_must_end_with_five_literals() {
        let header = &lz4(FrameInfo::new())[..7];
        let batch = BatchBuilder::new(Compression::None).record(1, None, Some(&[0; 12])).build(Offset(0));
        // Six bytes precede the value, and the number of headers is a 13th zero.
        let records = batch.unwrap().split_off(HEADER_BYTES);
        for literals in 0..=8_u8 {
            let zeros = vec![0; literals.into()];
            let block = [&[0x78 - literals], &records[..7], &[1, 0, literals << 4], &zeros[..]].concat();
            let size = u32::try_from(block.len()).unwrap().to_le_bytes();
            let is_accepted = is_valid(Compression::Lz4, &[header, &size, &block, END_MARK]);
            assert_eq!(is_accepted, literals >= 5, "{literals}");
        }
    }

    #[test]
    fn a_match_must_not_start_near_the_end_of_a_full_lz4_block() {
        let block = b"\x40abcd\x04\x00\x50efghi";
        assert!(super::check_lz4_block(block, 16).is_some());
        assert!(super::check_lz4_block(block, 15).is_none());
    }

    #[test]
    fn the_framing_of_snappy_needs_a_positive_version() {
        let framed = batch(Compression::Snappy).split_off(HEADER_BYTES);
        for version in -1..=2_i32 {
            let parts: [&[u8]; 3] = [&framed[..8], &version.to_be_bytes(), &framed[12..]];
            assert_eq!(is_valid(Compression::Snappy, &parts), version > 0, "{version}");
        }
    }

    #[test]
    fn the_length_of_a_record_has_at_most_five_bytes() {
        let records = records();
        for padding in 0..8 {
            let length = [&[records[0] | 0x80], &[0x80; 8][..padding], &[0]].concat();
            assert_eq!(is_valid(Compression::None, &[&length, &records[1..]]), length.len() <= 5);
        }
    }

    #[test]
    fn the_optional_fields_of_an_lz4_frame_are_checked() {
        let info = FrameInfo::new().content_size(Some(records().len() as u64)).content_checksum(true);
        assert!(is_valid(Compression::Lz4, &[&lz4(info.clone().block_checksums(true))]));
        let frame = lz4(info);
        let (blocks, end) = frame.split_at(frame.len() - 8);
        assert!(is_valid(Compression::Lz4, &[blocks, EMPTY_BLOCKS[0], end]));
        assert!(!is_valid(Compression::Lz4, &[blocks, EMPTY_BLOCKS[0], END_MARK, b"junk"]));
    }
}
