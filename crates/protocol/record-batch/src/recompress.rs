//! Converts a client's batch to the codec of its topic (`compression.type`), like Kafka's
//! `LogValidator`. Offsets, timestamps, producer and sequence numbers do not change.

use std::io;

use crate::{
    Batch, BatchRules, Compression, HEADER_BYTES, InvalidBatch, LeaderTime, RecordCheck,
    compressor::Compressor,
    header::LENGTH_PREFIX_BYTES,
    validate::{check_records, validate},
};

/// The codec and the compression level of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TargetCodec {
    /// The codec. [`Compression::None`] stores batches uncompressed.
    pub codec: Compression,
    /// The compression level, within the codec's range. `None` selects the default.
    pub level: Option<i32>,
}

/// Recompresses a batch's records with a different codec.
///
/// An incorrect maximum timestamp is corrected. Memory use is limited to the new batch, which is at
/// most [`BatchRules::max_bytes`], and a small part of the decompressed records.
///
/// # Errors
/// Returns an error if the batch violates a rule, or exceeds [`BatchRules::max_bytes`] with the new
/// codec.
pub fn recompress(
    batch: &Batch<'_>,
    target: TargetCodec,
    rules: &BatchRules,
    now: impl Into<LeaderTime>,
) -> Result<Vec<u8>, InvalidBatch> {
    let now = now.into();
    validate(batch, &BatchRules { records: RecordCheck::Header, ..*rules }, now)?;
    let compression_failed = |error: io::Error| match error.kind() {
        io::ErrorKind::FileTooLarge => too_large(rules),
        _ => InvalidBatch::Malformed("its records cannot be compressed with the topic's codec"),
    };
    let mut header = *batch.header();
    let mut stream = batch.stream(rules.max_decompressed_bytes)?;
    let compressor =
        Compressor::new(target.codec, target.level, rules.max_bytes.saturating_sub(HEADER_BYTES));
    stream.decompressor().copy_to(compressor.map_err(compression_failed)?);
    let max_timestamp_ms = check_records(&mut stream, rules, now)
        .map_err(|error| stream.decompressor().take_copy_error().map_or(error, compression_failed))?;
    let compressed = stream.decompressor().finish_copy().map_err(compression_failed)?;
    let size = HEADER_BYTES + compressed.len();
    header.length = i32::try_from(size - LENGTH_PREFIX_BYTES).map_err(|_| too_large(rules))?;
    header.attributes = header.attributes.with_compression(target.codec);
    header.max_timestamp_ms = max_timestamp_ms;
    header.crc = header.compute_crc(&compressed);
    let mut out = Vec::with_capacity(size);
    out.extend_from_slice(&header.encode());
    out.extend_from_slice(&compressed);
    Ok(out)
}

fn too_large(rules: &BatchRules) -> InvalidBatch {
    InvalidBatch::TooLarge { size: rules.max_bytes.saturating_add(1), max: rules.max_bytes }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, BatchError, ProducerId, ProducerStamp};
    use common::Offset;

    const CODECS: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

    fn fifty_records(codec: Compression) -> Vec<u8> {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 2, base_sequence: 40 };
        let mut builder = BatchBuilder::new(codec).producer(stamp);
        for index in 0..50 {
            builder.record(1_000 + index % 7, Some(b"key"), Some(&[b'x'; 100]));
        }
        builder.build(Offset(0)).unwrap()
    }

    fn convert(bytes: &[u8], codec: Compression, level: Option<i32>) -> Result<Vec<u8>, InvalidBatch> {
        let (batch, _) = Batch::split_first(bytes).unwrap();
        let rules = BatchRules { timestamp_before_max_ms: i64::MAX, ..BatchRules::default() };
        recompress(&batch, TargetCodec { codec, level }, &rules, 2_000)
    }

    #[test]
    fn conversion_between_all_codecs_preserves_the_records() {
        for from in CODECS {
            let bytes = fifty_records(from);
            let (before, _) = Batch::split_first(&bytes).unwrap();
            for to in CODECS {
                let bytes = convert(&bytes, to, None).unwrap();
                let (after, rest) = Batch::split_first(&bytes).unwrap();
                assert!(rest.is_empty());
                after.check_crc().unwrap();
                assert_eq!(after.header().attributes.compression(), Ok(to));
                let old = before.payload(1 << 20).unwrap();
                let new = after.payload(1 << 20).unwrap();
                assert!(old.records().eq(new.records()), "{from} to {to}");
                assert_eq!(after.header().producer(), before.header().producer());
                assert_eq!(after.header().max_timestamp_ms, 1_006);
            }
        }
    }

    #[test]
    fn compression_levels_affect_the_size() {
        let text: Vec<u8> = (0..200_000_u32).flat_map(|n| (n.wrapping_mul(n) % 997).to_be_bytes()).collect();
        let mut builder = BatchBuilder::default();
        builder.record(0, None, Some(&text));
        let plain = builder.build(Offset(0)).unwrap();
        let size = |codec, level| convert(&plain, codec, Some(level)).unwrap().len();
        assert!(size(Compression::Gzip, 9) < size(Compression::Gzip, 1));
        assert!(size(Compression::Zstd, 19) < size(Compression::Zstd, -50));
        assert_eq!(convert(&plain, Compression::Gzip, Some(-1)), convert(&plain, Compression::Gzip, None));
    }

    #[test]
    fn damaged_and_invalid_batches_are_rejected() {
        let mut altered = fifty_records(Compression::Gzip);
        *altered.last_mut().unwrap() ^= 1;
        let error = convert(&altered, Compression::Zstd, None).unwrap_err();
        assert!(matches!(error, InvalidBatch::Corrupt(BatchError::CrcMismatch { .. })), "{error}");

        let mut fewer = fifty_records(Compression::None);
        let mut header = *Batch::split_first(&fewer).unwrap().0.header();
        header.record_count -= 1;
        header.last_offset_delta -= 1;
        header.crc = header.compute_crc(&fewer[HEADER_BYTES..]);
        fewer[..HEADER_BYTES].copy_from_slice(&header.encode());
        let error = convert(&fewer, Compression::Zstd, None).unwrap_err();
        assert!(matches!(error, InvalidBatch::Corrupt(BatchError::InvalidRecord { .. })), "{error}");
    }

    #[test]
    fn decompressed_and_converted_sizes_are_limited() {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        builder.record(0, None, Some(&vec![0; 1 << 20]));
        let bytes = builder.build(Offset(0)).unwrap();
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        let rules = BatchRules { max_decompressed_bytes: 1 << 19, ..BatchRules::default() };
        let target = TargetCodec { codec: Compression::None, level: None };
        let error = recompress(&batch, target, &rules, 0).unwrap_err();
        assert_eq!(error, InvalidBatch::DecompressedTooLarge { max: 1 << 19 });
        let rules = BatchRules { max_bytes: 1 << 19, ..BatchRules::default() };
        let error = recompress(&batch, target, &rules, 0).unwrap_err();
        assert!(matches!(error, InvalidBatch::TooLarge { max: 0x8_0000, .. }), "{error}");
    }
}
