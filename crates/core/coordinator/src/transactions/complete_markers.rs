//! The markers that end a transaction in its partitions.

use common::{LeaderEpoch, Now};

use super::{
    Action, ProducerIdentity, TransactionDecision, TransactionPartition, Transactions, Verdict,
    transactional::State,
};
use crate::TransactionalId;

/// A marker for one partition. Writing it a second time also succeeds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marker {
    pub transactional_id: TransactionalId,
    pub producer: ProducerIdentity,
    /// Whether to commit or abort.
    pub verdict: Verdict,
    pub partition: TransactionPartition,
    /// The leader epoch of the coordinator. A partition rejects epochs lower than the highest that
    /// it has seen.
    pub coordinator_epoch: LeaderEpoch,
    /// `TransactionVersion` of WriteTxnMarkers v2. With 2, the epoch of the marker belongs to this
    /// transaction only. A partition then rejects the marker if a transaction with this epoch is
    /// open. With 0, the marker has the epoch of the client.
    pub transaction_version: i16,
    /// The time of the decision, in ms since 1970. It is different for each decision of a
    /// transactional id. `None` if the marker is postponed.
    pub decided_timestamp_ms: Option<i64>,
}

impl Marker {
    /// Whether the transaction has ended without this marker, because its topic was deleted.
    pub fn is_postponed(&self) -> bool {
        self.decided_timestamp_ms.is_none()
    }
}

/// Reports markers that are replicated, or whose topic was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteMarkers {
    pub markers: Vec<Marker>,
    /// Whether their topics are deleted but can be restored. The coordinator then returns the
    /// markers as postponed ones. Report those when they are replicated or their topic is purged.
    pub postpones: bool,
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
            // If the marker belongs to an earlier coordinator, a copy from this coordinator may
            // still be in flight.
            if marker.coordinator_epoch != self.coordinator_epoch {
                continue;
            }
            if marker.is_postponed() {
                // While a transaction ends, the time of its record identifies its markers.
                if entry.remove_postponed(marker) && !matches!(entry.state, State::Ending { .. }) {
                    self.store(decision, id, now);
                } else {
                    self.memory.update(id, entry);
                }
                continue;
            }
            let State::Ending { verdict, owed, .. } = &mut entry.state else { continue };
            // The marker may belong to an earlier transaction.
            if marker.decided_timestamp_ms != Some(entry.updated_ms) || !owed.remove(&marker.partition) {
                continue;
            }
            let ended = owed.is_empty().then_some(State::Ended(*verdict));
            if request.postpones {
                decision.actions.push(Action::WriteMarker(entry.postpone(marker)));
            }
            if let Some(ended) = ended {
                entry.state = ended;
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
