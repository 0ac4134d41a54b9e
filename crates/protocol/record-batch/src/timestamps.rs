//! Computes the maximum timestamp of a batch from its records.
//!
//! Retention and searches by time use the maximum timestamp in the header. Clients set it, and some
//! set a wrong one: old versions of sarama leave it at -1, and librdkafka writes 0 for records
//! without a timestamp. The validation of the records finds each wrong value. Topics without it
//! read the records only if the header is contradictory or implausible.

use crate::{
    Batch, BatchError, BatchHeader, Compression, HEADER_BYTES, InvalidBatch, LeaderTime, TimestampType,
};

/// An uncompressed batch is checked on arrival if its maximum timestamp is older than this, in ms.
const PLAUSIBLE_AGE_MS: i64 = 3_600_000;

impl BatchHeader {
    /// Whether the maximum timestamp of a client's batch must be computed from its records.
    pub fn needs_timestamp_check(&self, now: impl Into<LeaderTime>) -> bool {
        let is_old = || now.into().ms.saturating_sub(self.max_timestamp_ms) > PLAUSIBLE_AGE_MS;
        let is_compressed = self.attributes.compression() != Ok(Compression::None);
        // The base timestamp is the timestamp of the first record.
        self.understates_max_timestamp()
            || (self.base_timestamp_ms < 0 && self.max_timestamp_ms != -1)
            || (!is_compressed && is_old())
    }

    /// Whether a stored batch has records that are newer than the maximum timestamp in its header.
    /// Batches that were appended before this check was introduced can have such a header.
    pub fn understates_max_timestamp(&self) -> bool {
        self.max_timestamp_ms < self.base_timestamp_ms
            && self.record_count > 0
            && !self.attributes.has_delete_horizon()
            && !self.attributes.is_control()
            && self.attributes.timestamp_type() == TimestampType::CreateTime
    }

    /// Returns the header with the maximum timestamp of the records, if the header understates it
    /// and the records can be read. Otherwise, returns the header unchanged.
    pub fn with_corrected_max_timestamp(&self, batch: &Batch<'_>, max_bytes: usize) -> Self {
        let max = self.understates_max_timestamp().then(|| compute_max_timestamp(batch, max_bytes));
        match max {
            Some(Ok(max_ms)) => Self { max_timestamp_ms: self.max_timestamp_ms.max(max_ms), ..*self },
            _ => *self,
        }
    }
}

/// Returns the maximum timestamp of the records in ms; -1 if all of them are negative.
pub fn compute_max_timestamp(batch: &Batch<'_>, max_bytes: usize) -> Result<i64, BatchError> {
    let mut records = batch.stream(max_bytes)?;
    let mut max_ms = -1;
    while let Some(record) = records.next_outline() {
        max_ms = record?.timestamp_ms.max(max_ms);
    }
    Ok(max_ms)
}

/// Copies a client's batch with the correct maximum timestamp. Returns `None` if the header is
/// already correct. At most `max_bytes` are decompressed.
///
/// # Errors
/// Returns an error if the records are damaged or exceed `max_bytes`.
pub fn correct_max_timestamp(batch: &Batch<'_>, max_bytes: usize) -> Result<Option<Vec<u8>>, InvalidBatch> {
    // A new CRC would hide existing damage.
    batch.check_crc()?;
    let max_ms = compute_max_timestamp(batch, max_bytes).map_err(InvalidBatch::of_records)?;
    Ok((batch.header().max_timestamp_ms != max_ms).then(|| batch.with_max_timestamp(max_ms)))
}

impl Batch<'_> {
    /// Returns a copy with another maximum timestamp and a new CRC. Check the old CRC first.
    pub fn with_max_timestamp(&self, max_timestamp_ms: i64) -> Vec<u8> {
        let payload = self.bytes().get(HEADER_BYTES..).unwrap_or_default();
        let mut header = BatchHeader { max_timestamp_ms, ..*self.header() };
        header.crc = header.compute_crc(payload);
        [&header.encode()[..], payload].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BatchBuilder;
    use common::Offset;

    const NOW: i64 = 1_700_000_000_000;
    const LIMIT: usize = 1 << 20;

    /// Builds a batch whose header contains the maximum timestamp `max_ms`, regardless of its
    /// records.
    fn batch_with_max(codec: Compression, times: &[i64], base_ms: i64, max_ms: i64) -> Vec<u8> {
        let mut builder = BatchBuilder::new(codec);
        for time_ms in times {
            builder.record(*time_ms, None, Some(b"value"));
        }
        let mut bytes = builder.build(Offset(0)).unwrap();
        let mut header = *Batch::split_first(&bytes).unwrap().0.header();
        assert_eq!(header.base_timestamp_ms, base_ms, "the timestamps of the records are relative to it");
        header.max_timestamp_ms = max_ms;
        header.crc = header.compute_crc(&bytes[HEADER_BYTES..]);
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
        bytes
    }

    fn corrected(bytes: &[u8]) -> Option<i64> {
        let (batch, _) = Batch::split_first(bytes).unwrap();
        assert!(batch.header().needs_timestamp_check(NOW));
        let corrected = correct_max_timestamp(&batch, LIMIT).unwrap()?;
        let (corrected, _) = Batch::split_first(&corrected).unwrap();
        corrected.check_crc().unwrap();
        let records = |batch: &Batch<'_>| {
            let payload = batch.payload(LIMIT).unwrap();
            payload.records().map(|record| record.unwrap().timestamp_ms).collect::<Vec<_>>()
        };
        assert_eq!(records(&corrected), records(&batch), "only the header changes");
        Some(corrected.header().max_timestamp_ms)
    }

    #[test]
    fn incorrect_maximum_timestamps_are_corrected() {
        for codec in [Compression::None, Compression::Gzip, Compression::Lz4] {
            // Old versions of sarama send this.
            assert_eq!(corrected(&batch_with_max(codec, &[NOW, NOW + 5, NOW + 2], NOW, -1)), Some(NOW + 5));
            // librdkafka sends this for records without a timestamp, and for timestamps before
            // 1970.
            assert_eq!(corrected(&batch_with_max(codec, &[-1, -1], -1, 0)), Some(-1));
            assert_eq!(corrected(&batch_with_max(codec, &[-500_000], -500_000, 0)), Some(-1));
        }
        // Consistent, but implausible.
        assert_eq!(corrected(&batch_with_max(Compression::None, &[5, NOW], 5, 7)), Some(NOW));
        assert_eq!(corrected(&batch_with_max(Compression::None, &[5, 7], 5, 7)), None, "old records");
    }

    #[test]
    fn plausible_headers_are_not_checked() {
        for codec in [Compression::None, Compression::Gzip] {
            let bytes = batch_with_max(codec, &[NOW - 2, NOW], NOW - 2, NOW);
            let (batch, _) = Batch::split_first(&bytes).unwrap();
            assert!(!batch.header().needs_timestamp_check(NOW + 10));
        }
        let old = batch_with_max(Compression::Gzip, &[5, 7], 5, 7);
        assert!(!Batch::split_first(&old).unwrap().0.header().needs_timestamp_check(NOW));
        let without_time = batch_with_max(Compression::Gzip, &[-1], -1, -1);
        assert!(!Batch::split_first(&without_time).unwrap().0.header().needs_timestamp_check(NOW));
    }

    #[test]
    fn a_new_crc_does_not_hide_damage() {
        let mut bytes = batch_with_max(Compression::None, &[NOW], NOW, -1);
        *bytes.last_mut().unwrap() ^= 1;
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        assert!(matches!(
            correct_max_timestamp(&batch, LIMIT),
            Err(InvalidBatch::Corrupt(BatchError::CrcMismatch { .. }))
        ));
    }
}
