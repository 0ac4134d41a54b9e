//! The memory that the decompression of one batch may use.
//!
//! A few kilobytes can require hundreds of megabytes. The limit belongs to the process, so that no
//! reader can forget it.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The lowest limit: the largest window that zstd uses below level 20.
const BYTES_MIN: usize = 8 << 20;

static BYTES_MAX: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Limits the size of a decompressed record, and of the buffer of a codec. Call it at the start of
/// the process.
pub fn limit_buffers(bytes: usize) {
    BYTES_MAX.store(bytes.max(BYTES_MIN), Ordering::Relaxed);
}

/// Returns the size that [`limit_buffers`] has set, or `usize::MAX`.
pub fn buffer_bytes_max() -> usize {
    BYTES_MAX.load(Ordering::Relaxed)
}

/// Returns the highest level of zstd whose tables fit. Those of level 22 need 770 MiB.
pub(super) fn zstd_level_max() -> i32 {
    match buffer_bytes_max() >> 20 {
        ..48 => 7,
        48..96 => 12,
        96..768 => 19,
        _ => 22,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use common::Offset;

    use super::*;
    use crate::{
        Batch, BatchBuilder, BatchError, Compression, HEADER_BYTES, ProducerId, ProducerStamp, RecordCopy,
        RecordHeader, builder::encode_batch,
    };

    /// Returns a batch with records of these sizes, whose frame requests a window of 2^`log` bytes.
    fn zstd_batch(log: u32, sizes: &[usize]) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for size in sizes {
            builder.record(0, Some(b"key"), Some(&vec![7; *size]));
        }
        let plain = builder.build(Offset(0)).unwrap();
        let mut header = *Batch::split_first(&plain).unwrap().0.header();
        header.attributes = header.attributes.with_compression(Compression::Zstd);
        let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(log).unwrap();
        encoder.write_all(&plain[HEADER_BYTES..]).unwrap();
        encode_batch(header, &encoder.finish().unwrap()).unwrap()
    }

    fn count_records(bytes: &[u8]) -> Result<usize, BatchError> {
        let mut records = Batch::split_first(bytes)?.0.stream(usize::MAX)?;
        let mut count = 0;
        while records.next().transpose()?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    #[test]
    fn large_windows_and_records_stay_within_the_limit() {
        limit_buffers(BYTES_MIN);
        assert_eq!(count_records(&zstd_batch(27, &[1 << 20; 2])), Ok(2), "most of the window is unused");
        assert_eq!(count_records(&zstd_batch(23, &[1 << 20; 9])), Ok(9));
        let too_much = BatchError::DecompressedTooLarge { codec: Compression::Zstd, limit: BYTES_MIN };
        assert_eq!(count_records(&zstd_batch(27, &[1 << 20; 9])), Err(too_much));
        let large = zstd_batch(23, &[1, BYTES_MIN]);
        assert!(matches!(count_records(&large), Err(BatchError::RecordTooLarge { limit: BYTES_MIN, .. })));

        let header = RecordHeader { key: b"reason", value: None };
        let producer = ProducerStamp { id: ProducerId(1), epoch: 0, base_sequence: 0 };
        let copy = RecordCopy { offset: Offset(1), timestamp_ms: 5, added_headers: &[header], producer };
        let copied = copy.build(&Batch::split_first(&large).unwrap().0, usize::MAX).unwrap();
        let payload = Batch::split_first(&copied).unwrap().0.payload(usize::MAX).unwrap();
        let record = payload.records().next().unwrap().unwrap();
        assert_eq!((record.timestamp_ms, record.key), (5, Some(&b"key"[..])));
        assert!(record.value == Some(&vec![7; BYTES_MIN][..]) && record.headers.iter().eq([header]));
    }
}
