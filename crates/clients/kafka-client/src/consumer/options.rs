//! Options of a consumer.

use std::time::Duration;

use common::Offset;

use crate::offsets::OffsetSpec;

/// Consumer options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct ConsumerOptions {
    /// How long a broker may wait for `fetch.min.bytes` to accumulate: `fetch.max.wait.ms`.
    pub fetch_max_wait: Duration,
    /// `fetch.min.bytes`.
    pub fetch_min_bytes: usize,
    /// The maximum size of a response: `fetch.max.bytes`. The consumer buffers up to about twice
    /// this size per broker. The first batch may be larger (KIP-74), up to
    /// [`ConnectionOptions::response_bytes_max`](crate::ConnectionOptions::response_bytes_max).
    pub fetch_max_bytes: usize,
    /// The maximum size per partition in a response: `max.partition.fetch.bytes`. Here too, the
    /// first batch may be larger.
    pub partition_fetch_max_bytes: usize,
    /// Lowers the limit of the connections for a response with such a batch, in bytes.
    pub response_bytes_max: usize,
    /// Which transactional records are visible: `isolation.level`.
    pub isolation_level: IsolationLevel,
    /// Whether to verify the checksums of batches: `check.crcs`.
    pub check_crcs: bool,
    /// The maximum decompressed size of a batch, in bytes. This bounds CPU time, not memory use.
    pub batch_bytes_max: usize,
    /// The maximum size of a record after decompression, in bytes.
    pub record_bytes_max: usize,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            fetch_max_wait: Duration::from_millis(500),
            fetch_min_bytes: 1,
            fetch_max_bytes: 16 << 20,
            partition_fetch_max_bytes: 1 << 20,
            response_bytes_max: usize::MAX,
            isolation_level: IsolationLevel::ReadUncommitted,
            check_crcs: true,
            batch_bytes_max: 1 << 30,
            record_bytes_max: 128 << 20,
        }
    }
}

/// Which transactional records are visible to a consumer: `isolation.level`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum IsolationLevel {
    /// All records, including those of open and aborted transactions.
    #[default]
    ReadUncommitted,
    /// Only committed transactional records and non-transactional records, up to the first open
    /// transaction.
    ReadCommitted,
}

impl IsolationLevel {
    /// The value used on the wire.
    pub(crate) fn code(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

/// Where to start reading a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartAt {
    Offset(Offset),
    /// At an offset looked up with ListOffsets. If all records are older than the requested
    /// timestamp, reading starts at the end of the log.
    Listed(OffsetSpec),
}
