//! The markers that end a transaction in its partitions.

use common::Now;

use super::{Action, CompleteMarkers, TransactionDecision, Transactions, transactional::State};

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
