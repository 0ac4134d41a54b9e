//! Measures and frees the memory of producers. The owner of all logs decides how much each keeps.

use super::Log;
use crate::derived::EvictionScope;

/// Upper bounds for the bytes of a producer, and of any other entry, in a checkpoint.
const STORED_PRODUCER_BYTES: usize = 256;
const STORED_ENTRY_BYTES: usize = 24;

/// A checkpoint is not rewritten to save fewer bytes than this.
const STALE_BYTES_MIN: usize = 1_024;

impl Log {
    /// Returns the number of known producers, and of those that only have a guard or a refusal.
    pub fn producer_entries(&self) -> usize {
        self.derived.producers.len() + self.guards.len()
    }

    /// Returns the number of aborted transactions. They stay as long as their records.
    pub fn aborted_count(&self) -> usize {
        self.derived.transactions.all_aborted().len()
    }

    /// Returns the number of entries that [`evict_producers`](Self::evict_producers) can remove.
    pub fn evictable_producers(&self, scope: EvictionScope) -> usize {
        self.derived.producers.evictable(scope).count() + self.guards.unused()
    }

    /// Removes `count` entries: the oldest producers, and then all guards that no request uses. A
    /// checkpoint may be [due](Self::checkpoint_due) afterwards.
    pub fn evict_producers(&mut self, scope: EvictionScope, count: usize) {
        if self.derived.producers.evict(scope, count) < count {
            self.guards.remove_unused();
        }
        // The last checkpoint stays in memory, and a restart would load its producers again.
        let needed_bytes = self.producer_count() * STORED_PRODUCER_BYTES
            + (self.aborted_count() + self.epochs().len()) * STORED_ENTRY_BYTES;
        if self.context.checkpoint.current().derived.len() > needed_bytes + STALE_BYTES_MIN {
            self.recovery.appended(usize::try_from(self.options.checkpoint_bytes).unwrap_or(usize::MAX));
        }
    }
}
