//! Monitors long-running transactions, which block `read_committed` consumers and log compaction.

use std::sync::Arc;

use common::Offset;
use replica::Replica;

use crate::partition::{
    Partition, PartitionName, partition_map::PartitionMap, producer_memory::RETRIES_MS, state::Running,
};

/// Transactions that stay open longer than this (in ms) are reported. As in Kafka, the value is the
/// default `transaction.max.timeout.ms` plus five minutes.
const LATE_MS: i64 = 20 * 60_000;

/// The open transaction with the lowest first offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OldestTransaction {
    first: Offset,
    /// The time at which this replica first detected it, on the monotonic clock.
    since_ms: i64,
    is_reported: bool,
}

impl OldestTransaction {
    /// Returns how long the transaction has been open.
    pub(crate) fn open_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.since_ms).max(0)
    }

    /// Whether the coordinator should have ended the transaction long ago.
    pub(crate) fn is_late(&self, now_ms: i64) -> bool {
        self.open_ms(now_ms) >= LATE_MS
    }
}

/// The oldest transaction of each partition that has an open one.
#[derive(Debug, Default)]
pub struct OpenTransactions(pub(super) PartitionMap<Option<OldestTransaction>>);

impl OpenTransactions {
    /// Returns the first offset of a transaction that its coordinator should have ended long ago.
    /// Only the leader reports it.
    pub fn late(&self, partition: &Partition) -> Option<Offset> {
        let oldest = self.oldest(partition)?;
        partition.peek().running().ok()?.replica.as_leader()?;
        oldest.is_late(partition.services.monotonic_ms()).then_some(oldest.first)
    }

    pub(crate) fn oldest(&self, partition: &Partition) -> Option<OldestTransaction> {
        self.0.read(partition, |oldest| *oldest)
    }

    /// Records the oldest transaction, and logs a warning if it has been open for too long.
    pub(super) fn watch(&self, partition: &Arc<Partition>, running: &Running, now_ms: i64) {
        let Some(open) = running.log.oldest_transaction() else {
            return self.0.remove(partition.name().id());
        };
        let known = self.oldest(partition).filter(|known| known.first == open.first);
        let new = OldestTransaction { first: open.first, since_ms: now_ms, is_reported: false };
        let mut oldest = known.unwrap_or(new);
        if oldest.is_late(now_ms) && !oldest.is_reported && matches!(running.replica, Replica::Leader(_)) {
            oldest.is_reported = true;
            tracing::warn!(
                event = "partition.transaction_late", partition = %partition.name(), producer = %open.producer,
                epoch = open.epoch, offset = %open.first,
                "a transaction is still open; find the cause with `kafka-transactions.sh find-hanging`",
            );
        }
        self.0.update(partition, |known| *known = Some(oldest));
    }
}

impl Running {
    /// Allows consumers to read past lost batches if no other replica can restore them. Returns
    /// whether that changes what they can read.
    pub(crate) fn accept_final_loss(
        &mut self,
        partition: &PartitionName,
        replicas: usize,
        now_ms: i64,
    ) -> bool {
        let Replica::Leader(leader) = &self.replica else { return false };
        let is_alone = leader.isr().len() <= 1;
        let had_time = now_ms.saturating_sub(self.in_role_since_ms) >= RETRIES_MS;
        let is_final = self.log.awaits_restore() && is_alone && (replicas <= 1 || had_time);
        if is_final {
            tracing::warn!(
                event = "partition.loss_accepted", %partition,
                "no replica can restore the lost records; some transaction markers may have been lost",
            );
            self.log.accept_loss();
        }
        is_final
    }
}

#[cfg(test)]
mod tests {
    use commit_log::{TransactionVersion::V1, disk::sim::SimDisk};
    use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
    use replica::Acks;

    use super::*;
    use crate::{
        serve::prepare::ClientBatch,
        testing::{SyncNow as _, leader},
    };

    fn partition_with_transaction() -> Arc<Partition> {
        let partition = leader(&SimDisk::new(), &[]);
        let producer = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
        let guard = partition.transaction_guard(producer, V1).unwrap();
        let mut builder = BatchBuilder::default().producer(producer).transactional();
        let batch = builder.record(0, None, None).build(Offset(0)).unwrap();
        let prepared = ClientBatch::new(&partition, &batch.into()).prepare().unwrap();
        partition.produce_prepared(prepared, Acks::All, guard.as_ref()).unwrap();
        while partition.flush() {}
        partition
    }

    #[test]
    fn a_late_transaction_is_reported_with_its_first_offset() {
        let partition = partition_with_transaction();
        let now_ms = partition.services().now().monotonic_ms;
        for (since_ms, late) in [(now_ms, None), (now_ms - LATE_MS, Some(Offset(0)))] {
            let mut state = partition.lock();
            let running = state.running().unwrap();
            let open = OpenTransactions::default();
            open.watch(&partition, running, since_ms);
            drop(state);
            assert_eq!(open.late(&partition), late);
        }
    }

    #[test]
    fn a_transaction_is_late_after_twenty_minutes() {
        let partition = partition_with_transaction();
        let open = OpenTransactions::default();
        let mut state = partition.lock();
        let running = state.running().unwrap();
        for (now_ms, is_late) in [(500, false), (1_500, false), (500 + LATE_MS, true)] {
            open.watch(&partition, running, now_ms);
            let oldest = open.oldest(&partition).unwrap();
            assert_eq!((oldest.open_ms(now_ms), oldest.is_late(now_ms)), (now_ms - 500, is_late));
            assert_eq!(oldest.is_reported, is_late);
        }
    }
}
