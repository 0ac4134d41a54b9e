//! The settings of a share group that apply to its partitions.

use crate::{DeliveryState, state_batch::STATE_BATCHES_MAX};

/// The settings of a share group, with Kafka's names and defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareConfig {
    /// `share.delivery.count.limit`: a record is archived after this number of deliveries.
    pub delivery_count_limit: i16,
    /// `share.record.lock.duration.ms`: how long a consumer has to acknowledge a record.
    pub record_lock_duration_ms: i64,
    /// `share.partition.max.record.locks`: the maximum number of records that consumers can hold at
    /// once.
    pub record_locks_max: i64,
    /// The window stops growing once it has this many runs.
    pub runs_max: usize,
    /// The maximum number of ranges in the stored state. Consumers can finish their records one by
    /// one. Therefore, each held record counts as a range.
    pub stored_ranges_max: usize,
    /// Whether a record becomes a dead letter before it is archived.
    pub has_dead_letters: bool,
}

impl Default for ShareConfig {
    fn default() -> Self {
        Self {
            delivery_count_limit: 5,
            record_lock_duration_ms: 30_000,
            record_locks_max: 2_000,
            runs_max: 4_000,
            // Use half of the limit, because a write with an unknown outcome may have stored as
            // many ranges again.
            stored_ranges_max: STATE_BATCHES_MAX / 2,
            has_dead_letters: false,
        }
    }
}

impl ShareConfig {
    /// Returns the next state of a record that is not delivered again.
    pub(super) fn archived(&self) -> DeliveryState {
        if self.has_dead_letters { DeliveryState::Archiving } else { DeliveryState::Archived }
    }
}
