//! Options of a producer.

use std::time::Duration;

use record_batch::Compression;

/// When a record counts as written: `acks`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Acks {
    /// When all in-sync replicas have stored it.
    #[default]
    All,
    /// When the leader has stored it.
    Leader,
    /// When it has been written to the socket. The broker sends no response. If the broker does not
    /// read the request within `request.timeout.ms`, the connection is closed.
    None,
}

impl Acks {
    pub(super) fn code(self) -> i16 {
        match self {
            Self::All => -1,
            Self::Leader => 1,
            Self::None => 0,
        }
    }
}

/// Producer options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    /// `acks`.
    pub acks: Acks,
    /// `enable.idempotence`: batches carry sequence numbers, so that retries do not create
    /// duplicates. Requires [`Acks::All`]. Without idempotence, a retry may duplicate or reorder
    /// batches.
    pub enable_idempotence: bool,
    /// `compression.type`.
    pub compression: Compression,
    /// How long a batch waits for more records: `linger.ms`.
    pub linger: Duration,
    /// The maximum size of a batch before compression: `batch.size`. A larger record gets its own
    /// batch.
    pub batch_bytes: usize,
    /// The maximum size of a request, and thus of a record: `max.request.size`.
    pub request_bytes_max: usize,
    /// The memory available for records awaiting a result: `buffer.memory`.
    /// [`super::Producer::send`] waits while the buffer is full.
    pub buffer_bytes: usize,
    /// The maximum number of requests in flight per broker:
    /// `max.in.flight.requests.per.connection`. Brokers detect duplicates among the last five
    /// batches of a producer.
    pub max_in_flight: usize,
    /// How long to retry a record before it fails: `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            enable_idempotence: true,
            compression: Compression::None,
            linger: Duration::ZERO,
            batch_bytes: 64 << 10,
            request_bytes_max: 1 << 20,
            buffer_bytes: 32 << 20,
            max_in_flight: 5,
            delivery_timeout: Duration::from_secs(120),
        }
    }
}

impl ProducerOptions {
    /// Whether batches have sequence numbers.
    pub(super) fn is_idempotent(&self) -> bool {
        self.enable_idempotence && self.acks == Acks::All
    }
}
