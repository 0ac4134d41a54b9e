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
            return Err(io::Error::other("the data is not exactly one LZ4 frame with independent blocks"));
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
    let (magic, [flags, _block_size]) = (u32::from_le_bytes(reader.take()?), reader.take()?);
    if magic != LZ4_MAGIC || flags & HAS_INDEPENDENT_BLOCKS == 0 {
        return None;
    }
    let bytes_if = |flag: u8, bytes: usize| if flags & flag == 0 { 0 } else { bytes };
    // The header ends with a checksum of one byte.
    reader.take_slice(bytes_if(HAS_CONTENT_SIZE, 8) + 1)?;
    let mut follows_empty_block = false;
    while let block @ 1.. = u32::from_le_bytes(reader.take()?) {
        if follows_empty_block {
            return None;
        }
        // A compressed block of one byte has only a token.
        follows_empty_block = block == IS_UNCOMPRESSED || block == 1;
        reader.take_slice(usize::try_from(block & !IS_UNCOMPRESSED).ok()?)?;
        reader.take_slice(bytes_if(HAS_BLOCK_CHECKSUMS, 4))?;
    }
    reader.take_slice(bytes_if(HAS_CONTENT_CHECKSUM, 4))?;
    Some(compressed.len() - reader.len())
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
    fn the_optional_fields_of_an_lz4_frame_are_checked() {
        let info = FrameInfo::new().content_size(Some(records().len() as u64)).content_checksum(true);
        assert!(is_valid(Compression::Lz4, &[&lz4(info.clone().block_checksums(true))]));
        let frame = lz4(info);
        let (blocks, end) = frame.split_at(frame.len() - 8);
        assert!(is_valid(Compression::Lz4, &[blocks, EMPTY_BLOCKS[0], end]));
        assert!(!is_valid(Compression::Lz4, &[blocks, EMPTY_BLOCKS[0], END_MARK, b"junk"]));
    }
}
