//! The size of tiered partitions, for metrics and commands.

use replica::Replica;

use super::range::TierRange;
use crate::partition::{
    Partition,
    state::{PartitionState, Running},
};

/// The size of a tiered partition. Only its leader knows it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierSize {
    /// The size of the records in object storage, in bytes.
    pub copied_bytes: u64,
    /// The size of the segments that have not been copied yet, in bytes.
    pub waiting_bytes: u64,
}

impl Partition {
    /// Returns the size of the partition in object storage. `None` if it is not tiered, if this
    /// replica does not lead, or until its first check.
    pub fn tier_size(&self) -> Option<TierSize> {
        self.lock().tier_size()
    }

    pub(super) fn set_copied_bytes(&self, bytes: u64) {
        if let Ok(running) = self.lock().running() {
            running.copied_bytes = Some(bytes);
        }
    }
}

impl PartitionState {
    pub(crate) fn tier_size(&mut self) -> Option<TierSize> {
        let tier = TierRange::of(&self.desired);
        let Ok(Running { log, replica: Replica::Leader(_), copied_bytes, .. }) = self.running() else {
            return None;
        };
        let copied_bytes = copied_bytes.filter(|_| tier.is_used())?;
        let waiting_bytes = if tier.copies { log.size_from(tier.copied_end(log.log_start())) } else { 0 };
        Some(TierSize { copied_bytes, waiting_bytes })
    }
}
