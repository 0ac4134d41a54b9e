//! Decoders that accept only gzip and LZ4 data in which all Kafka clients find the same records.
//!
//! librdkafka ignores each gzip member after the first one. The Java client ends an LZ4 frame at an
//! empty block, while librdkafka continues. A consumer can skip records because of either.

use std::{
    hash::Hasher as _,
    io::{self, Read},
};

use flate2::bufread::GzDecoder;
use twox_hash::XxHash32;

use crate::{binary::Reader, scratch::BlockBuffer};

// Fields of the LZ4 frame format, version 1.6.
const LZ4_MAGIC: u32 = 0x184D_2204;
const VERSION_1: u8 = 1 << 6;
const HAS_INDEPENDENT_BLOCKS: u8 = 1 << 5;
const HAS_BLOCK_CHECKSUMS: u8 = 1 << 4;
const HAS_CONTENT_SIZE: u8 = 1 << 3;
const HAS_CONTENT_CHECKSUM: u8 = 1 << 2;
const IS_UNCOMPRESSED: u32 = 1 << 31;

// Limits of the LZ4 block format, in decompressed bytes.
const MATCH_BYTES_MIN: usize = 4;
const LAST_LITERALS_MIN: usize = 5;
const LAST_MATCH_MARGIN: usize = 12;
const LZ4_RATIO_MAX: usize = 255;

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

/// Reads an LZ4 frame with independent blocks. Its methods return `None` for invalid data.
///
/// The frame decoder of `lz4_flex` clears the announced block size for each frame, often 4 MiB.
pub(super) struct Lz4Blocks<'a> {
    rest: Reader<'a>,
    is_strict: bool,
    has_block_checksums: bool,
    pub(super) block_bytes_max: usize,
    announced_bytes: Option<u64>,
    content_bytes: u64,
    content_hash: Option<XxHash32>,
}

impl<'a> Lz4Blocks<'a> {
    pub(super) fn new(compressed: &'a [u8], framing: Framing) -> Option<Self> {
        let descriptor = compressed.strip_prefix(&LZ4_MAGIC.to_le_bytes())?;
        let mut rest = Reader::new(descriptor);
        let [flags, block_size @ (0x40 | 0x50 | 0x60 | 0x70)] = rest.take()? else { return None };
        let has = |flag: u8| flags & flag != 0;
        let announced_bytes =
            if has(HAS_CONTENT_SIZE) { Some(u64::from_le_bytes(rest.take()?)) } else { None };
        let descriptor = descriptor.get(..descriptor.len() - rest.len())?;
        let [_, checksum, ..] = XxHash32::oneshot(0, descriptor).to_le_bytes();
        let optional = HAS_BLOCK_CHECKSUMS | HAS_CONTENT_SIZE | HAS_CONTENT_CHECKSUM;
        let is_valid = flags & !optional == VERSION_1 | HAS_INDEPENDENT_BLOCKS && rest.take()? == [checksum];
        is_valid.then(|| Self {
            rest,
            is_strict: framing == Framing::Strict,
            has_block_checksums: has(HAS_BLOCK_CHECKSUMS),
            block_bytes_max: 256 << (2 * (block_size >> 4)),
            announced_bytes,
            content_bytes: 0,
            content_hash: has(HAS_CONTENT_CHECKSUM).then(|| XxHash32::with_seed(0)),
        })
    }

    /// Decompresses the next block. Returns its size, or 0 at the end.
    pub(super) fn next_block(&mut self, out: &mut BlockBuffer) -> Option<usize> {
        let block = match self.next_u32() {
            None => return (!self.is_strict).then_some(0),
            Some(0) => return self.finish(),
            Some(block) => block,
        };
        let bytes_max = self.block_bytes_max;
        let data = self.rest.take_slice(usize::try_from(block & !IS_UNCOMPRESSED).ok()?)?;
        if data.len() > bytes_max
            || (self.has_block_checksums && self.next_u32()? != XxHash32::oneshot(0, data))
        {
            return None;
        }
        let len = if block & IS_UNCOMPRESSED == 0 {
            let room =
                if self.is_strict { check_lz4_block(data, bytes_max)? } else { data.len() * LZ4_RATIO_MAX };
            lz4_flex::block::decompress_into(data, out.first(room.min(bytes_max))).ok()?
        } else {
            out.first(data.len()).copy_from_slice(data);
            data.len()
        };
        if len == 0 && self.is_strict {
            return if self.next_u32()? == 0 { self.finish() } else { None };
        }
        self.content_bytes += len as u64;
        if let Some(hash) = &mut self.content_hash {
            hash.write(out.first(len));
        }
        Some(len)
    }

    /// Checks the frame after its end mark.
    fn finish(&mut self) -> Option<usize> {
        let is_valid = self.announced_bytes.is_none_or(|bytes| bytes == self.content_bytes)
            && self.content_hash.take().is_none_or(|hash| self.next_u32() == Some(hash.finish_32()))
            && (self.rest.is_empty() || !self.is_strict);
        is_valid.then_some(0)
    }

    fn next_u32(&mut self) -> Option<u32> {
        self.rest.take().map(u32::from_le_bytes)
    }
}

/// Checks the rules for the end of a block that liblz4 enforces and `lz4_flex` does not. Like
/// liblz4, it measures the margin of the last match from the largest possible end of the block.
/// Returns the decompressed size.
fn check_lz4_block(block: &[u8], bytes_max: usize) -> Option<usize> {
    let mut reader = Reader::new(block);
    let mut decompressed = 0;
    loop {
        let [token] = reader.take()?;
        let literals = lz4_length(token >> 4, &mut reader)?;
        reader.take_slice(literals)?;
        if reader.is_empty() {
            let is_valid = decompressed == 0 || literals >= LAST_LITERALS_MIN;
            return literals.checked_add(decompressed).filter(|_| is_valid);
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
    use std::io::{ErrorKind, Read as _, Write as _};

    use common::Offset;
    use lz4_flex::frame::{BlockMode, FrameDecoder, FrameEncoder, FrameInfo};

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
        // Otherwise the encoder adds the content size to the header.
        encoder.flush().unwrap();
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
    fn damaged_lz4_frames_have_the_same_result_as_in_the_library() {
        let checked = FrameInfo::new().content_size(Some(records().len() as u64)).content_checksum(true);
        for frame in [FrameInfo::new(), checked.clone(), checked.block_checksums(true)].map(lz4) {
            for bit in 0..8 * frame.len() {
                let mut flipped = frame.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                for damaged in [&flipped, &frame[..bit / 8]] {
                    let mut plain = Vec::new();
                    let result = FrameDecoder::new(damaged).read_to_end(&mut plain);
                    let expected = result.as_ref().ok().map(|_| &plain[..]);
                    let stored = Compression::Lz4.decompress(damaged, 1 << 20).ok();
                    // Unlike in the library, a stored frame may end early, or with an empty block.
                    let lacks_end = result.is_err_and(|error| error.kind() == ErrorKind::UnexpectedEof)
                        || damaged.windows(4).any(|it| it == EMPTY_BLOCKS[0]);
                    let is_tolerated = lacks_end && stored.as_deref() == Some(&plain[..]);
                    assert!(stored.as_deref() == expected || is_tolerated, "{bit}: {stored:?}, {expected:?}");
                    assert!(expected.is_some() || !is_valid(Compression::Lz4, &[damaged]), "{bit}");
                }
            }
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
