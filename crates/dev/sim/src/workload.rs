//! A run's clients, and the checks on everything they observe.
//!
//! Each writer increments a number that no other client writes, and readers request linearizable
//! reads. A read must therefore return at least the highest number that was acknowledged or read
//! before it began, and at most the last number that was sent.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use access::quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue};
use http_api::{
    query::{Consistency, ReadQuery},
    quotas::{AlterQuotasRequest, QuotaInfo, QuotaList},
    routes,
};
use metadata_client::{Call, MetadataClient, api};
use tokio::{sync::watch, time::sleep};

use crate::faults::PlannedFault;

/// The pause after a failed request.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The phases of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Faults,
    /// All faults have ended.
    Repaired,
    /// Clients write nothing new.
    Last,
}

/// The requests of all clients and their results. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct History {
    state: Arc<Mutex<HistoryState>>,
    phase: Arc<watch::Sender<Phase>>,
    /// The name of the client that uses this clone.
    client: &'static str,
}

#[derive(Debug, Default)]
struct HistoryState {
    /// The numbers that clients write, keyed by user name. Each is stored as that user's quota.
    numbers: BTreeMap<String, Number>,
    progress: Progress,
    /// The names of the clients that have yet to report their result.
    running_clients: BTreeSet<&'static str>,
    violation: Option<String>,
    /// The faults that have begun.
    faults: Vec<PlannedFault>,
}

/// A number that one writer increases.
#[derive(Debug, Clone, Copy, Default)]
struct Number {
    /// The last number that was sent.
    sent: u64,
    /// The highest number that was acknowledged or read.
    known: u64,
}

/// Counts of successful requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The number of acknowledged writes of each writer.
    pub(crate) writes: BTreeMap<u16, u64>,
    pub(crate) reads: u64,
    /// The number of records that were acknowledged before the repair.
    pub(crate) records_during_faults: usize,
    /// Whether records were written and read after the repair.
    pub(crate) has_records: bool,
    /// The number of acknowledged records, once all records were checked.
    pub(crate) records: Option<usize>,
}

impl Progress {
    /// Whether every writer and at least one reader have succeeded since `earlier`.
    pub(crate) fn is_complete_since(&self, earlier: &Self, writers: u16) -> bool {
        let count = |progress: &Self, writer| progress.writes.get(&writer).copied().unwrap_or(0);
        self.reads > earlier.reads && (1..=writers).all(|writer| count(self, writer) > count(earlier, writer))
    }
}

impl History {
    fn state(&self) -> MutexGuard<'_, HistoryState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    pub(crate) async fn wait_for(&self, phase: Phase) {
        let mut phases = self.phase.subscribe();
        // The sender exists as long as this history.
        let _ = phases.wait_for(|current| *current >= phase).await;
    }

    /// Whether a phase or a later one has begun.
    pub(crate) fn has_begun(&self, phase: Phase) -> bool {
        *self.phase.borrow() >= phase
    }

    pub(crate) fn add_fault(&self, fault: PlannedFault) {
        self.state().faults.push(fault);
    }

    pub(crate) fn faults(&self) -> Vec<PlannedFault> {
        self.state().faults.clone()
    }

    /// Reports a violation. Only the first one counts.
    pub(crate) fn report_violation(&self, violation: String) {
        self.state().violation.get_or_insert(violation);
    }

    /// Records the number of records that were acknowledged before the repair.
    pub(crate) fn records_survived_faults(&self, acknowledged: usize) {
        self.state().progress.records_during_faults = acknowledged;
    }

    /// Records were written and read after the repair.
    pub(crate) fn records_resumed(&self) {
        self.state().progress.has_records = true;
    }

    /// All records have been checked.
    pub(crate) fn records_checked(&self, acknowledged: usize) {
        self.state().progress.records = Some(acknowledged);
    }

    /// Returns the history for a new client, which must call [`Self::client_finished`] at its end.
    pub(crate) fn add_client(&self, name: &'static str) -> Self {
        self.state().running_clients.insert(name);
        Self { client: name, ..self.clone() }
    }

    /// Returns the name of a client that has not finished.
    pub(crate) fn running_client(&self) -> Option<&'static str> {
        self.state().running_clients.first().copied()
    }

    /// Records that a client has finished. An error describes a violated guarantee.
    pub(crate) fn client_finished(&self, result: Result<(), String>) {
        if let Err(violation) = result {
            self.report_violation(violation);
        }
        self.state().running_clients.remove(self.client);
    }

    pub(crate) fn progress(&self) -> Progress {
        self.state().progress.clone()
    }

    /// Returns the first wrong response.
    pub(crate) fn violation(&self) -> Option<String> {
        self.state().violation.clone()
    }

    fn send(&self, user: &str, number: u64) {
        self.state().numbers.entry(user.to_owned()).or_default().sent = number;
    }

    fn acknowledge(&self, writer: u16, user: &str, number: u64) {
        let mut state = self.state();
        let entry = state.numbers.entry(user.to_owned()).or_default();
        entry.known = entry.known.max(number);
        *state.progress.writes.entry(writer).or_default() += 1;
    }

    /// Returns the lowest numbers that a read starting now may return.
    fn known(&self) -> BTreeMap<String, u64> {
        self.state().numbers.iter().map(|(user, number)| (user.clone(), number.known)).collect()
    }

    /// Checks a read's result against `known`, which was captured when the read began.
    fn check(&self, known: &BTreeMap<String, u64>, list: &QuotaList) {
        let mut state = self.state();
        let state = &mut *state;
        state.progress.reads += 1;
        let found: BTreeMap<&str, u64> = list.quotas.iter().filter_map(quota).collect();
        for (user, number) in &mut state.numbers {
            let read = found.get(user.as_str()).copied().unwrap_or(0);
            let expected = known.get(user).copied().unwrap_or(0);
            if read < expected {
                state.violation.get_or_insert_with(|| {
                    format!(
                        "a linearizable read returned {read} for {user}, but {expected} was known before \
                         it began"
                    )
                });
            } else if read > number.sent {
                let sent = number.sent;
                state.violation.get_or_insert_with(|| {
                    format!("a read returned {read} for {user}, but the last number that was sent is {sent}")
                });
            }
            number.known = number.known.max(read);
        }
    }
}

/// Returns the user and the number that a quota contains.
fn quota(info: &QuotaInfo) -> Option<(&str, u64)> {
    let Some(QuotaTarget::Named(user)) = &info.entity.user else { return None };
    let value = info.limits.get(&QuotaKey::ProducerByteRate)?;
    Some((user, value.thousandths() / 1_000))
}

/// One client process with its own connections.
#[derive(Clone)]
pub(crate) struct Client {
    metadata: MetadataClient,
    history: History,
    pause_ms: u64,
}

impl Client {
    /// Creates a client that pauses up to `pause_ms` between two requests.
    pub(crate) fn new(metadata: MetadataClient, history: History, pause_ms: u64) -> Self {
        Self { metadata, history, pause_ms }
    }

    async fn pause(&self) {
        sleep(Duration::from_millis(fastrand::u64(1..=self.pause_ms.max(1)))).await;
    }

    /// Writes until the last phase.
    pub(crate) async fn write(self, writer: u16) {
        // An unanswered request can take effect at any later time, so the writer then switches to a
        // fresh counter.
        for generation in 1.. {
            let user = format!("writer-{writer}-{generation}");
            let mut number = 1;
            while self.write_number(writer, &user, number).await {
                number += 1;
                self.pause().await;
            }
            if self.history.has_begun(Phase::Last) {
                return;
            }
            sleep(FAILURE_PAUSE).await;
        }
    }

    /// Returns `false` if the writer must stop using this counter.
    async fn write_number(&self, writer: u16, user: &str, number: u64) -> bool {
        if self.history.has_begun(Phase::Last) {
            return false;
        }
        let Ok(value) = u32::try_from(number).map(f64::from) else { return false };
        let Ok(value) = QuotaValue::new(value) else { return false };
        let entity =
            QuotaEntity { user: Some(QuotaTarget::Named(user.to_owned())), ..QuotaEntity::default() };
        let limits = BTreeMap::from([(QuotaKey::ProducerByteRate, Some(value))]);
        self.history.send(user, number);
        match self.metadata.call(&api::alter_quotas(&AlterQuotasRequest { entity, limits })).await {
            Ok(_) => {
                self.history.acknowledge(writer, user, number);
                true
            }
            Err(error) => {
                tracing::debug!("{user} has no result for {number}: {error}");
                false
            }
        }
    }

    /// Reads until the process ends.
    pub(crate) async fn read(self) {
        let query = ReadQuery { consistency: Consistency::Linearizable };
        let call: Call<QuotaList> = Call::to(&routes::LIST_QUOTAS, &[]).query(&query);
        loop {
            let known = self.history.known();
            match self.metadata.call(&call).await {
                Ok(list) => self.history.check(&known, &list),
                Err(error) => tracing::debug!("a read failed: {error}"),
            }
            self.pause().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use common::MetadataVersion;

    use super::*;

    fn list(user: &str, number: f64) -> QuotaList {
        let entity =
            QuotaEntity { user: Some(QuotaTarget::Named(user.to_owned())), ..QuotaEntity::default() };
        let limits = BTreeMap::from([(QuotaKey::ProducerByteRate, QuotaValue::new(number).unwrap())]);
        QuotaList { quotas: vec![QuotaInfo { entity, limits }], metadata_version: MetadataVersion(1) }
    }

    #[test]
    fn stale_and_invented_numbers_are_violations() {
        for (read, is_valid) in [(1.0, false), (2.0, true), (3.0, true), (4.0, false)] {
            let history = History::default();
            history.send("alice", 2);
            history.acknowledge(1, "alice", 2);
            history.send("alice", 3);
            let known = history.known();
            history.check(&known, &list("alice", read));
            assert_eq!(history.violation().is_none(), is_valid, "{read}");
        }
    }

    #[test]
    fn a_number_that_was_read_stays_visible() {
        let history = History::default();
        history.send("alice", 1);
        history.check(&history.known(), &list("alice", 1.0));
        assert_eq!(history.violation(), None);
        history.check(&history.known(), &list("bob", 1.0));
        assert!(history.violation().is_some());
    }
}
