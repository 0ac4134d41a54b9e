//! The header of a batch: 61 bytes before the records.

use std::fmt;

use common::{LeaderEpoch, Offset};

use crate::{BatchError, Compression, ProducerId, ProducerStamp, binary::Reader};

pub const HEADER_BYTES: usize = 61;

/// Size of the base offset and the length, which the length field does not count.
pub(crate) const LENGTH_PREFIX_BYTES: usize = 12;

/// Size of the fields that Kafka's CRC does not cover: base offset, length, leader epoch, magic and
/// the CRC itself.
pub(crate) const HEADER_BYTES_OUTSIDE_CRC: usize = 21;

/// The only supported format version.
const MAGIC: i8 = 2;

/// The minimum value of the length field, which is that of an empty batch.
const LENGTH_MIN: i32 = 49;

/// The source of the timestamps in a partition (`message.timestamp.type`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer sets a timestamp for each record.
    #[default]
    CreateTime,
    /// The leader sets one timestamp for the whole batch.
    LogAppendTime,
}

/// The flags of a batch, as a bit field.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Attributes(pub i16);

impl Attributes {
    const COMPRESSION: i16 = 0x07;
    const LOG_APPEND_TIME: i16 = 0x08;
    const TRANSACTIONAL: i16 = 0x10;
    const CONTROL: i16 = 0x20;
    const DELETE_HORIZON: i16 = 0x40;

    /// Returns the codec of the records.
    pub fn compression(self) -> Result<Compression, BatchError> {
        Compression::from_code(self.0 & Self::COMPRESSION)
    }

    /// Returns the source of the timestamps.
    pub fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether the batch contains control records, which consumers do not receive.
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the base timestamp field contains the time after which compaction may remove
    /// tombstones (KIP-534).
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }

    /// Sets the codec of the records.
    #[must_use]
    pub fn with_compression(self, compression: Compression) -> Self {
        Self(self.0 & !Self::COMPRESSION | compression.code())
    }

    /// Marks the timestamp as set by the leader.
    #[must_use]
    pub fn with_log_append_time(self) -> Self {
        Self(self.0 | Self::LOG_APPEND_TIME)
    }

    /// Marks the batch as part of a transaction.
    #[must_use]
    pub fn with_transactional(self) -> Self {
        Self(self.0 | Self::TRANSACTIONAL)
    }

    /// Marks the batch as a control batch.
    #[must_use]
    pub fn with_control(self) -> Self {
        Self(self.0 | Self::CONTROL)
    }

    /// Marks the base timestamp field as a delete horizon.
    #[must_use]
    pub fn with_delete_horizon(self) -> Self {
        Self(self.0 | Self::DELETE_HORIZON)
    }

    /// Marks the base timestamp field as a timestamp.
    #[must_use]
    pub fn without_delete_horizon(self) -> Self {
        Self(self.0 & !Self::DELETE_HORIZON)
    }
}

impl fmt::Debug for Attributes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#06x}", self.0)
    }
}

/// The fields of a header. They are parsed but not validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record. Set by the leader.
    pub base_offset: Offset,
    /// Number of bytes after the length field; at least 49.
    pub length: i32,
    /// Epoch of the leader that appended the batch. Set by the leader.
    pub leader_epoch: LeaderEpoch,
    /// CRC-32C of all bytes from the attributes to the end.
    pub crc: u32,
    pub attributes: Attributes,
    /// Offset of the last record minus the base offset. It does not change when compaction removes
    /// records.
    pub last_offset_delta: i32,
    /// The timestamp, in ms, that record timestamps are relative to. See
    /// [`Attributes::has_delete_horizon`].
    pub base_timestamp_ms: i64,
    /// Largest timestamp of the records, in ms.
    pub max_timestamp_ms: i64,
    /// The producer id; -1 if the producer is not idempotent. See [`BatchHeader::producer`].
    pub producer_id: i64,
    /// Epoch of the producer; -1 if there is none.
    pub producer_epoch: i16,
    /// Sequence number of the first record; -1 if there is none.
    pub base_sequence: i32,
    pub record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let truncated = BatchError::Truncated { needed: HEADER_BYTES, have: bytes.len() };
        let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or_else(|| truncated.clone())?;
        let mut reader = Reader::new(header);
        let mut fields = || {
            Some((
                reader.i64()?,
                reader.i32()?,
                reader.i32()?,
                reader.i8()?,
                Self {
                    base_offset: Offset(0),
                    length: 0,
                    leader_epoch: LeaderEpoch(0),
                    crc: reader.u32()?,
                    attributes: Attributes(reader.i16()?),
                    last_offset_delta: reader.i32()?,
                    base_timestamp_ms: reader.i64()?,
                    max_timestamp_ms: reader.i64()?,
                    producer_id: reader.i64()?,
                    producer_epoch: reader.i16()?,
                    base_sequence: reader.i32()?,
                    record_count: reader.i32()?,
                },
            ))
        };
        let (base_offset, length, leader_epoch, magic, rest) = fields().ok_or(truncated)?;
        if magic != MAGIC {
            return Err(BatchError::UnsupportedMagic(magic));
        }
        if length < LENGTH_MIN {
            return Err(BatchError::InvalidLength(length));
        }
        Ok(Self { base_offset: Offset(base_offset), length, leader_epoch: LeaderEpoch(leader_epoch), ..rest })
    }

    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut out = [0; HEADER_BYTES];
        let mut rest = out.as_mut_slice();
        let mut put = |bytes: &[u8]| {
            if let Some((field, tail)) = std::mem::take(&mut rest).split_at_mut_checked(bytes.len()) {
                field.copy_from_slice(bytes);
                rest = tail;
            }
        };
        put(&self.base_offset.0.to_be_bytes());
        put(&self.length.to_be_bytes());
        put(&self.leader_epoch.0.to_be_bytes());
        put(&MAGIC.to_be_bytes());
        put(&self.crc.to_be_bytes());
        put(&self.attributes.0.to_be_bytes());
        put(&self.last_offset_delta.to_be_bytes());
        put(&self.base_timestamp_ms.to_be_bytes());
        put(&self.max_timestamp_ms.to_be_bytes());
        put(&self.producer_id.to_be_bytes());
        put(&self.producer_epoch.to_be_bytes());
        put(&self.base_sequence.to_be_bytes());
        put(&self.record_count.to_be_bytes());
        out
    }

    /// Returns the CRC-32C of a batch with this header and `payload`.
    pub fn compute_crc(&self, payload: &[u8]) -> u32 {
        let header = self.encode();
        crc32c::crc32c_append(
            crc32c::crc32c(header.get(HEADER_BYTES_OUTSIDE_CRC..).unwrap_or_default()),
            payload,
        )
    }

    /// Returns the size of the whole batch.
    pub fn size_bytes(&self) -> usize {
        LENGTH_PREFIX_BYTES + usize::try_from(self.length).unwrap_or(0)
    }

    /// Returns the offset of the last record, which compaction may have removed.
    pub fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// Returns the offset after the batch.
    pub fn next_offset(&self) -> Offset {
        self.last_offset() + 1
    }

    /// Returns the time in ms after which compaction may remove the batch's tombstones and markers,
    /// if it is set (KIP-534).
    pub fn delete_horizon_ms(&self) -> Option<i64> {
        self.attributes.has_delete_horizon().then_some(self.base_timestamp_ms)
    }

    /// Returns an error if an offset is negative or exceeds the range of offsets.
    pub fn check_offsets(&self) -> Result<(), BatchError> {
        let fits = self.base_offset.0 >= 0
            && self.last_offset_delta >= 0
            && self.base_offset.0.checked_add(i64::from(self.last_offset_delta) + 1).is_some();
        if fits {
            Ok(())
        } else {
            Err(BatchError::OffsetOutOfRange { base: self.base_offset, delta: self.last_offset_delta })
        }
    }

    /// Returns the producer's id, epoch and sequence number, if the producer is idempotent.
    pub fn producer(&self) -> Option<ProducerStamp> {
        (self.producer_id >= 0).then_some(ProducerStamp {
            id: ProducerId(self.producer_id),
            epoch: self.producer_epoch,
            base_sequence: self.base_sequence,
        })
    }
}
