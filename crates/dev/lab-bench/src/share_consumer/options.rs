//! Options of a share consumer.

use std::time::Duration;

/// Share consumer options, with the same names and defaults as in Kafka.
///
/// The visibility of transactional records is controlled by the group's `share.isolation.level`.
#[derive(Debug, Clone)]
pub struct ShareConsumerOptions {
    /// `group.id`.
    pub group_id: String,
    /// `share.acknowledgement.mode`.
    pub acknowledgement_mode: AcknowledgementMode,
    /// `share.acquire.mode`.
    pub acquire_mode: AcquireMode,
    /// The target maximum number of records per response: `max.poll.records`.
    pub max_poll_records: usize,
    /// How long a broker may wait for records: `fetch.max.wait.ms`.
    pub fetch_max_wait: Duration,
    /// `fetch.min.bytes`.
    pub fetch_min_bytes: usize,
    /// The maximum size of a response: `fetch.max.bytes`. The first batch may be larger, up to
    /// [`kafka_client::ConnectionOptions::response_bytes_max`].
    pub fetch_max_bytes: usize,
    /// Whether to verify the checksums of batches: `check.crcs`.
    pub check_crcs: bool,
    /// The maximum decompressed size of a batch, in bytes. This bounds CPU time, not memory use.
    pub batch_bytes_max: usize,
    /// The maximum size of a record after decompression, in bytes.
    pub record_bytes_max: usize,
}

/// How records are acknowledged: `share.acknowledgement.mode`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AcknowledgementMode {
    /// Each call to the consumer accepts all records that the previous call returned. Until then,
    /// the caller can acknowledge them differently.
    #[default]
    Implicit,
    /// The caller acknowledges each record.
    Explicit,
}

/// How strict `max.poll.records` is: `share.acquire.mode`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AcquireMode {
    /// The consumer acquires whole batches, possibly more records than the maximum.
    #[default]
    BatchOptimized,
    /// The consumer never acquires more than the maximum. Brokers before Kafka 4.2 ignore this.
    RecordLimit,
}

impl AcquireMode {
    /// The value used on the wire.
    pub(super) fn code(self) -> i8 {
        match self {
            Self::BatchOptimized => 0,
            Self::RecordLimit => 1,
        }
    }
}

impl ShareConsumerOptions {
    /// Creates options for a group, with Kafka's defaults.
    pub fn new(group_id: impl Into<String>) -> Self {
        Self {
            group_id: group_id.into(),
            acknowledgement_mode: AcknowledgementMode::default(),
            acquire_mode: AcquireMode::default(),
            max_poll_records: 500,
            fetch_max_wait: Duration::from_millis(500),
            fetch_min_bytes: 1,
            fetch_max_bytes: 50 << 20,
            check_crcs: true,
            batch_bytes_max: 1 << 30,
            record_bytes_max: 128 << 20,
        }
    }
}
