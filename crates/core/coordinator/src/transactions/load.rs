//! Loading a coordinator from the records of its partition.

use common::{LeaderEpoch, Now};

use super::{
    Action, TransactionDecision, TransactionRecord, Transactions,
    transactional::{State, Transactional},
};

impl Transactions {
    /// Applies a log record while loading. Call this for all records in log order. Do not replay
    /// the records of this coordinator's own decisions: they are already applied.
    pub fn replay(&mut self, record: TransactionRecord) {
        let TransactionRecord { transactional_id, value } = record;
        self.remove(&transactional_id);
        let Some(value) = value else { return };
        self.evicted_until_ms = self.evicted_until_ms.max(value.evicted_until_ms);
        let mut entry = Transactional::from_value(value, self.config.producer_epoch_max);
        self.memory.update(&transactional_id, &mut entry);
        self.ids.insert(transactional_id, entry);
    }

    /// Starts serving requests as the leader in `coordinator_epoch`, after all records have been
    /// replayed. The markers of all transactions that are ending are written again, and so are
    /// postponed markers.
    pub fn activate(&mut self, coordinator_epoch: LeaderEpoch, now: Now) -> TransactionDecision {
        self.coordinator_epoch = coordinator_epoch;
        let mut decision = TransactionDecision::default();
        let expiration_ms = self.config.transactional_id_expiration_ms;
        for (id, entry) in &mut self.ids {
            if let State::Ongoing { deadline_ms, .. } = &mut entry.state {
                // Even if the wall clock is wrong, the transaction must not stay open for longer
                // than its timeout.
                let timeout_ms = i64::from(entry.timeout_ms.max(0));
                let started_ms = entry.started_ms.unwrap_or(now.unix_ms);
                let left = started_ms.saturating_add(timeout_ms).saturating_sub(now.unix_ms);
                *deadline_ms = now.monotonic_ms.saturating_add(left.clamp(0, timeout_ms));
            }
            let markers =
                entry.markers(id, coordinator_epoch).chain(entry.postponed_markers(id, coordinator_epoch));
            decision.actions.extend(markers.map(Action::WriteMarker));
            if let Some(deadline_ms) = entry.deadline(expiration_ms, now) {
                self.timers.set(id.clone(), deadline_ms);
            }
        }
        decision
    }
}
