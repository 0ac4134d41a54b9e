//! Idempotent producers and the sequence numbers of their batches (KIP-98).

use std::fmt;

use serde::Serialize;

/// The id of an idempotent producer, assigned by InitProducerId. Ids are non-negative; batches from
/// non-idempotent producers have no id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct ProducerId(pub i64);

impl ProducerId {
    /// The first id of the range that InitProducerId never assigns. Each id in this range belongs
    /// to one REST request with an idempotency key.
    const OF_REQUESTS: i64 = 1 << 62;

    /// Returns the id for a request that writes one batch per partition. `number` is a hash that
    /// identifies the request.
    pub fn of_request(number: u64) -> Self {
        Self(Self::OF_REQUESTS | i64::try_from(number >> 2).unwrap_or(i64::MAX))
    }

    /// Whether the id belongs to a single REST request. Such a producer writes only one batch per
    /// partition.
    pub fn is_of_request(self) -> bool {
        self.0 >= Self::OF_REQUESTS
    }
}

impl fmt::Display for ProducerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The producer fields of a batch (KIP-98).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerStamp {
    pub id: ProducerId,
    /// The producer epoch. A producer with a higher epoch fences the older ones.
    pub epoch: i16,
    /// Sequence number of the first record; -1 in control batches, which have none.
    pub base_sequence: i32,
}
