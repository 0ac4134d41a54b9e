//! Validates client batches before a leader appends them, like Kafka's `LogValidator`.

use crate::{Batch, BatchError, Compression, RecordStream, TimestampType, framing::Framing};

/// The maximum number of records that an error lists. Validation stops at that count.
const LISTED_RECORDS_MAX: usize = 100;

/// The maximum number of records that a batch can claim for each of its bytes. Codecs reach about
/// two, because all offsets differ. A segment holds 2^31 offsets, so it ends at 16 MiB at the
/// earliest.
const RECORDS_PER_BYTE_MAX: usize = 128;

/// The settings of a topic that apply to its batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchRules {
    /// Maximum size of a batch in bytes, after compression (`max.message.bytes`).
    pub max_bytes: usize,
    /// Maximum size of the decompressed records in bytes. Applies to compressed batches whose
    /// records are validated.
    pub max_decompressed_bytes: usize,
    /// Maximum size of one record of such a batch in bytes (`max.decompressed.message.bytes`).
    pub max_decompressed_record_bytes: usize,
    /// The source of the timestamps (`message.timestamp.type`).
    pub timestamp_type: TimestampType,
    /// Maximum age of a timestamp in ms (`message.timestamp.before.max.ms`).
    pub timestamp_before_max_ms: i64,
    /// How far a timestamp may be in the future, in ms (`message.timestamp.after.max.ms`).
    pub timestamp_after_max_ms: i64,
    /// The parts of the batch to validate.
    pub records: RecordCheck,
}

/// The parts of a batch that are validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordCheck {
    /// The header and the CRC.
    Header,
    /// The header, the CRC and every record.
    Records,
    /// Like `Records`, and every record must have a key. Used for compacted topics.
    Keys,
}

impl Default for BatchRules {
    /// Returns Kafka's default limits, without a check of the records.
    fn default() -> Self {
        Self {
            max_bytes: 1_048_588,
            max_decompressed_bytes: 64 * 1024 * 1024,
            max_decompressed_record_bytes: usize::MAX,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            records: RecordCheck::Header,
        }
    }
}

/// The reason why a client's batch is rejected. Each variant maps to one Kafka error code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    /// CORRUPT_MESSAGE (2), or INVALID_RECORD (87) if the CRC matches.
    #[error(transparent)]
    Corrupt(#[from] BatchError),
    /// MESSAGE_TOO_LARGE (10).
    #[error("the batch is {size} bytes long; `max.message.bytes` is {max}")]
    TooLarge { size: usize, max: usize },
    /// INVALID_RECORD (87).
    #[error("the batch is invalid: {0}")]
    Malformed(&'static str),
    /// INVALID_RECORD (87). Contains the indexes of up to 100 records without a key.
    #[error("records in a compacted topic must have a key, but record {} has none", .0.first().unwrap_or(&0))]
    NullKeys(Vec<usize>),
    /// INVALID_RECORD (87). Kafka accepts such a record, but kafka-python cannot read past it.
    #[error("record {index} of the batch has a header whose name is not UTF-8; put binary data in the value")]
    HeaderName { index: usize },
    /// MESSAGE_TOO_LARGE (10). Clients split such a batch and send the parts.
    #[error("the records exceed {max} bytes after decompression; send smaller batches")]
    DecompressedTooLarge {
        /// The maximum number of bytes.
        max: usize,
    },
    /// INVALID_RECORD (87), as in Kafka. Splitting the batch would not help.
    #[error("a record is {size} bytes long after decompression; `max.decompressed.message.bytes` is {max}")]
    DecompressedRecordTooLarge { size: usize, max: usize },
    /// INVALID_RECORD (87). The batch is valid in all other respects, so
    /// [`Batch::with_max_timestamp`] can correct it.
    #[error("the maximum timestamp of the batch differs from that of its records, which is {actual_ms}")]
    WrongMaxTimestamp { actual_ms: i64 },
    /// INVALID_TIMESTAMP (32).
    #[error("{first}")]
    Timestamp {
        first: InvalidTimestamp,
        /// Up to 100 such records with their indexes. Empty if only the header was checked.
        records: Vec<(usize, InvalidTimestamp)>,
    },
}

/// A timestamp that is too far from the leader's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("timestamp {timestamp_ms} differs from the leader's time {now_ms} by more than {max_ms} ms")]
pub struct InvalidTimestamp {
    timestamp_ms: i64,
    max_ms: i64,
    now_ms: i64,
}

/// The time on the leader's wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderTime {
    /// The time as Unix milliseconds.
    pub ms: i64,
    /// Whether the clock is known to be correct. If not, all timestamps are accepted.
    pub is_confirmed: bool,
}

impl From<i64> for LeaderTime {
    /// Treats `ms` as the time of a clock that is known to be correct.
    fn from(ms: i64) -> Self {
        Self { ms, is_confirmed: true }
    }
}

/// Validates a client's batch.
pub fn validate(
    batch: &Batch<'_>,
    rules: &BatchRules,
    now: impl Into<LeaderTime>,
) -> Result<(), InvalidBatch> {
    let now = now.into();
    check_size(batch, rules)?;
    batch.check_crc()?;
    if rules.records == RecordCheck::Header {
        return validate_header(batch, rules, now);
    }
    check_header_fields(batch).map_err(InvalidBatch::Malformed)?;
    let mut records = batch.stream_with(rules.max_decompressed_bytes, Framing::Strict)?;
    let max_timestamp_ms = check_records(&mut records, rules, now)?;
    if max_timestamp_ms == batch.header().max_timestamp_ms {
        Ok(())
    } else {
        Err(InvalidBatch::WrongMaxTimestamp { actual_ms: max_timestamp_ms })
    }
}

/// Validates only the header of a client's batch.
pub fn validate_header(
    batch: &Batch<'_>,
    rules: &BatchRules,
    now: impl Into<LeaderTime>,
) -> Result<(), InvalidBatch> {
    check_size(batch, rules)?;
    let header = batch.header();
    header.attributes.compression()?;
    check_header_fields(batch).map_err(InvalidBatch::Malformed)?;
    if rules.timestamp_type == TimestampType::CreateTime {
        check_timestamp(header.max_timestamp_ms, rules, now.into())
            .map_err(|first| InvalidBatch::Timestamp { first, records: Vec::new() })?;
    }
    Ok(())
}

fn check_size(batch: &Batch<'_>, rules: &BatchRules) -> Result<(), InvalidBatch> {
    let size = batch.header().size_bytes();
    if size > rules.max_bytes { Err(InvalidBatch::TooLarge { size, max: rules.max_bytes }) } else { Ok(()) }
}

fn check_header_fields(batch: &Batch<'_>) -> Result<(), &'static str> {
    let header = batch.header();
    let check = |holds: bool, reason| if holds { Ok(()) } else { Err(reason) };
    check(header.base_offset.0 == 0, "its base offset is not 0")?;
    check(header.record_count > 0, "it has no records")?;
    check(
        usize::try_from(header.record_count)
            .is_ok_and(|count| count / RECORDS_PER_BYTE_MAX < header.size_bytes()),
        "it is too short for its number of records",
    )?;
    check(
        header.last_offset_delta == header.record_count - 1,
        "its last offset delta is not the number of records minus 1",
    )?;
    check(!header.attributes.is_control(), "only the broker may write control batches")?;
    check(!header.attributes.has_delete_horizon(), "only the broker may set a delete horizon")?;
    check(
        header.attributes.timestamp_type() == TimestampType::CreateTime,
        "only the broker may set the timestamp type LogAppendTime",
    )?;
    match header.producer() {
        Some(producer) => {
            check(producer.epoch >= 0, "it has a producer id without an epoch")?;
            check(producer.base_sequence >= 0, "it has a producer id without a sequence")
        }
        None => {
            check(header.producer_id == -1, "its producer id is below -1")?;
            check(!header.attributes.is_transactional(), "it is transactional but has no producer id")
        }
    }
}

fn check_timestamp(timestamp_ms: i64, rules: &BatchRules, now: LeaderTime) -> Result<(), InvalidTimestamp> {
    let now_ms = now.ms;
    let outside = |max_ms| Err(InvalidTimestamp { timestamp_ms, max_ms, now_ms });
    // Clients without a clock send -1, which Kafka accepts.
    if timestamp_ms == -1 || !now.is_confirmed {
        Ok(())
    } else if timestamp_ms.saturating_sub(now_ms) > rules.timestamp_after_max_ms {
        outside(rules.timestamp_after_max_ms)
    } else if now_ms.saturating_sub(timestamp_ms) > rules.timestamp_before_max_ms {
        outside(rules.timestamp_before_max_ms)
    } else {
        Ok(())
    }
}

/// Validates the record count and offsets and, depending on the rules, the keys, header names and
/// timestamps. Returns the maximum timestamp. Memory does not grow with the size of the records.
pub(super) fn check_records(
    records: &mut RecordStream<'_>,
    rules: &BatchRules,
    now: LeaderTime,
) -> Result<i64, InvalidBatch> {
    let checks_timestamps =
        rules.records > RecordCheck::Header && rules.timestamp_type == TimestampType::CreateTime;
    let is_compressed = records.header().attributes.compression()? != Compression::None;
    let mut without_key = Vec::new();
    let mut out_of_range = Vec::new();
    let mut max_timestamp_ms = -1;
    let mut expected_delta = 0_i32;
    while let Some(record) = records.next_outline() {
        let record = record.map_err(InvalidBatch::of_records)?;
        if record.offset_delta != expected_delta {
            return Err(InvalidBatch::Malformed("the offsets of its records have gaps"));
        }
        let size = record.size_bytes;
        let max = rules.max_decompressed_record_bytes;
        if is_compressed && size > max {
            return Err(InvalidBatch::DecompressedRecordTooLarge { size, max });
        }
        let index = || usize::try_from(expected_delta).unwrap_or(usize::MAX);
        if !record.has_utf8_header_names && rules.records > RecordCheck::Header {
            return Err(InvalidBatch::HeaderName { index: index() });
        }
        if rules.records == RecordCheck::Keys && !record.has_key {
            without_key.push(index());
            if without_key.len() == LISTED_RECORDS_MAX {
                break;
            }
        }
        if checks_timestamps && let Err(invalid) = check_timestamp(record.timestamp_ms, rules, now) {
            out_of_range.push((index(), invalid));
            if out_of_range.len() == LISTED_RECORDS_MAX {
                break;
            }
        }
        expected_delta = expected_delta.saturating_add(1);
        max_timestamp_ms = max_timestamp_ms.max(record.timestamp_ms);
    }
    if let Some(&(_, first)) = out_of_range.first() {
        return Err(InvalidBatch::Timestamp { first, records: out_of_range });
    }
    if without_key.is_empty() { Ok(max_timestamp_ms) } else { Err(InvalidBatch::NullKeys(without_key)) }
}

impl InvalidBatch {
    /// Returns the index of each record that has caused the error, with the reason. With these
    /// `record_errors`, a producer can tell them from the valid records of the batch.
    pub fn invalid_records(&self) -> Vec<(usize, String)> {
        let without_key = |index: &usize| (*index, "records in a compacted topic must have a key".to_owned());
        match self {
            Self::NullKeys(records) => records.iter().map(without_key).collect(),
            Self::HeaderName { index } => vec![(*index, "the name of a header is not UTF-8".to_owned())],
            Self::Timestamp { records, .. } => {
                records.iter().map(|(index, invalid)| (*index, invalid.to_string())).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Converts an error in the records of a client's batch.
    pub(super) fn of_records(error: BatchError) -> Self {
        match error {
            BatchError::DecompressedTooLarge { limit, .. } => Self::DecompressedTooLarge { max: limit },
            error => Self::Corrupt(error),
        }
    }
}
