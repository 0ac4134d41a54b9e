//! The markers that end a transaction in its partitions.

use common::LeaderEpoch;

use super::{
    ProducerIdentity, TransactionDecision, TransactionPartition, Transactions, Verdict, transactional::State,
};
use crate::{Now, TransactionalId};

/// A marker for one partition. Writing it a second time also succeeds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marker {
    /// The transactional id.
    pub transactional_id: TransactionalId,
    /// The producer identity that the marker carries.
    pub producer: ProducerIdentity,
    /// Whether to commit or abort.
    pub verdict: Verdict,
    /// The partition.
    pub partition: TransactionPartition,
    /// The leader epoch of the coordinator. A partition rejects epochs lower than the highest that
    /// it has seen.
    pub coordinator_epoch: LeaderEpoch,
    /// `TransactionVersion` of WriteTxnMarkers v2. With 2, the epoch of the marker belongs to this
    /// transaction only. A partition then rejects the marker if a transaction with this epoch is
    /// open. With 0, the marker has the epoch of the client.
    pub transaction_version: i16,
    /// The time of the decision, in ms since 1970. It is different for each decision of a
    /// transactional id.
    pub decided_timestamp_ms: i64,
}

/// Reports markers that are replicated, or whose topic was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteMarkers {
    /// The markers.
    pub markers: Vec<Marker>,
}

impl Transactions {
    /// Completes each transaction whose last marker is written, and handles the requests that
    /// waited for it. Their records are appended in the same batch.
    pub(super) fn complete_markers(
        &mut self,
        decision: &mut TransactionDecision,
        request: &CompleteMarkers,
        now: Now,
    ) {
        for marker in &request.markers {
            let id = &marker.transactional_id;
            let Some(entry) = self.ids.get_mut(id) else { continue };
            let State::Ending { verdict, owed, .. } = &mut entry.state else { continue };
            // The marker may belong to an earlier transaction. If it belongs to an earlier
            // coordinator, a copy from this coordinator may still be in flight.
            if marker.decided_timestamp_ms != entry.updated_ms
                || marker.coordinator_epoch != self.coordinator_epoch
            {
                continue;
            }
            owed.remove(&marker.partition);
            if owed.is_empty() {
                entry.state = State::Ended(*verdict);
                let parked = std::mem::take(&mut entry.parked);
                self.store(decision, id, now);
                for request in parked {
                    self.serve(decision, request, now);
                }
            } else {
                self.memory.update(id, entry);
            }
        }
    }
}
