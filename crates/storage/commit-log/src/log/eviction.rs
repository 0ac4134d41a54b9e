//! Measures and frees the memory of producers. The owner of all logs decides how much each keeps.

use common::Offset;

use super::Log;
use crate::derived::RequestProducer;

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
    pub fn evictable_producers(&self, end: Offset) -> usize {
        self.derived.producers.evictable(end).count() + self.guards.unused()
    }

    /// Removes `count` entries: the oldest producers whose last batch is below `end`, and then all
    /// guards that no request uses. Single-request producers and open transactions stay. A
    /// checkpoint may be [due](Self::checkpoint_due) afterwards.
    pub fn evict_producers(&mut self, end: Offset, count: usize) {
        if self.derived.producers.evict(end, count) < count {
            self.guards.remove_unused();
        }
        self.replace_stale_checkpoint();
    }

    /// Returns the single-request producers.
    pub fn request_producers(&self) -> impl Iterator<Item = RequestProducer> {
        self.derived.producers.requests()
    }

    /// Removes single-request producers. A checkpoint may be due afterwards.
    pub fn evict_requests(&mut self, requests: impl Iterator<Item = RequestProducer>) {
        for request in requests {
            self.derived.producers.evict_request(request);
        }
        self.replace_stale_checkpoint();
    }

    fn replace_stale_checkpoint(&mut self) {
        // The last checkpoint stays in memory, and a restart would load its producers again.
        let needed_bytes = self.producer_count() * STORED_PRODUCER_BYTES
            + (self.aborted_count() + self.epochs().len()) * STORED_ENTRY_BYTES;
        if self.context.checkpoint.current().derived.len() > needed_bytes + STALE_BYTES_MIN {
            self.recovery.appended(usize::try_from(self.options.checkpoint_bytes).unwrap_or(usize::MAX));
        }
    }
}
