//! The state of an assigned partition.

use std::sync::Arc;

use common::{Offset, PartitionId};
use tokio::time::Instant;

/// A partition that the consumer reads.
#[derive(Debug)]
pub(super) struct AssignedPartition {
    pub(super) topic: Arc<str>,
    pub(super) partition: PartitionId,
    pub(super) position: Offset,
    pub(super) is_fetching: bool,
    /// Whether the partition is stopped because of an error. The next seek resumes it.
    pub(super) is_stopped: bool,
    /// Whether to fetch this partition separately, because a multi-partition response was too
    /// large.
    pub(super) fetch_alone: bool,
    pub(super) retry_at: Option<Instant>,
    /// Set while fetches are failing.
    pub(super) failure: Option<FailureState>,
}

impl AssignedPartition {
    pub(super) fn is(&self, topic: &str, partition: PartitionId) -> bool {
        &*self.topic == topic && self.partition == partition
    }
}

/// Consecutive failures of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct FailureState {
    pub(super) since: Instant,
    pub(super) count: u32,
}
