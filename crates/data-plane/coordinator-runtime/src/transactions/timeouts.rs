//! The transactional ids whose transactions have recently timed out.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use coordinator::TransactionalId;
use http_api::evidence::TransactionTimeouts;
use runtime::{clock::as_ms, lock::abort_if_poisoned};
use tokio::time::Instant;

const IDS_MAX: usize = 100;

/// A run ends after this time and twice the timeout without another one.
const GAP: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Timeouts(Mutex<BTreeMap<TransactionalId, Run>>);

#[derive(Debug)]
struct Run {
    count: u64,
    timeout: Duration,
    first: Instant,
    last: Instant,
}

impl Run {
    fn continues(&self) -> bool {
        self.last.elapsed() < GAP + 2 * self.timeout
    }
}

impl Timeouts {
    pub(super) fn note(&self, id: TransactionalId, timeout_ms: i32) {
        tracing::info!(
            event = "transaction.timed_out",
            transactional_id = ?id.as_str(),
            timeout_ms,
            "aborting a transaction that has exceeded its transaction.timeout.ms"
        );
        let mut runs = abort_if_poisoned(self.0.lock());
        runs.retain(|_, run| run.continues());
        if runs.len() < IDS_MAX || runs.contains_key(&id) {
            let (now, timeout) = (Instant::now(), Duration::from_millis(timeout_ms.unsigned_abs().into()));
            let (count, first) = runs.get(&id).map_or((1, now), |run| (run.count + 1, run.first));
            runs.insert(id, Run { count, timeout, first, last: now });
        }
    }

    pub(super) fn list(&self) -> Vec<TransactionTimeouts> {
        let runs = abort_if_poisoned(self.0.lock());
        let runs = runs.iter().filter(|(_, run)| run.continues()).map(|(id, run)| TransactionTimeouts {
            transactional_id: id.as_str().to_owned(),
            count: run.count,
            for_ms: as_ms(run.first.elapsed() + run.timeout),
            timeout_ms: as_ms(run.timeout),
        });
        runs.collect()
    }
}
