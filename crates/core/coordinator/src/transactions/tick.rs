//! Timer-driven work: timeouts and expiry.

use common::Now;

use super::{
    Action, TransactionDecision, TransactionRecord, Transactions, Verdict,
    transactional::{ParkedRequest, State},
};
use crate::TransactionalId;

/// The maximum number of ids per tick. If more are due, the next tick follows immediately.
const IDS_PER_TICK: usize = 1_000;

/// The delay before retrying an abort that failed because there was no spare producer id, in ms.
const ABORT_PAUSE_MS: i64 = 1_000;

impl Transactions {
    /// Aborts transactions that have timed out, answers requests that were parked for too long, and
    /// removes expired ids.
    pub fn tick(&mut self, now: Now) -> TransactionDecision {
        let mut decision = TransactionDecision::default();
        for _ in 0..IDS_PER_TICK {
            let Some(id) = self.timers.pop_due(now.monotonic_ms) else { break };
            let Some(entry) = self.ids.get_mut(&id) else { continue };
            match &mut entry.state {
                State::Ongoing { deadline_ms, .. } => {
                    *deadline_ms = now.monotonic_ms.saturating_add(ABORT_PAUSE_MS);
                    let report = Action::ReportTimeout(id.clone(), entry.timeout_ms);
                    // Without a spare producer id, the abort is retried after the delay.
                    if self.end_transaction(&mut decision, &id, Verdict::Abort, true, now).is_ok() {
                        decision.actions.push(report);
                    }
                }
                State::Ending { .. } => {
                    let is_due = |parked: &mut ParkedRequest| parked.deadline_ms <= now.monotonic_ms;
                    let due: Vec<_> = entry.parked.extract_if(.., is_due).collect();
                    for request in due {
                        self.serve(&mut decision, request, now);
                    }
                }
                State::Empty | State::Ended(_) => self.remove_if_expired(&mut decision, &id, now),
            }
            self.set_timer(&id, now);
        }
        decision
    }

    fn remove_if_expired(&mut self, decision: &mut TransactionDecision, id: &TransactionalId, now: Now) {
        let expiration_ms = self.config.transactional_id_expiration_ms;
        if self.ids.get(id).is_some_and(|entry| entry.has_expired(expiration_ms, now)) {
            self.remove(id);
            decision.records.push(TransactionRecord { transactional_id: id.clone(), value: None });
        }
    }
}
