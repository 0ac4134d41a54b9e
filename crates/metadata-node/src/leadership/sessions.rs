//! Broker sessions and last heartbeats. Both are scoped to a term: heartbeats from an earlier term
//! do not extend sessions. Time during which this node is paused or cut off does not count towards
//! session timeouts, because it cannot receive heartbeats then.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use common::{BrokerEpoch, BrokerId, BrokerStatus, MetadataVersion, Mutant, Term};
use metadata_core::{State, sessions::BrokerSessions};
use runtime::{clock, lock::abort_if_poisoned};
use tokio::time::Instant;

use crate::raft::{Consensus, SessionClock};

/// A broker that has failed is expected to return for this many session timeouts. By default, that
/// is 15 s, so a stop of the whole cluster still ends before `--shutdown-wait-ms`.
const SESSIONS_UNTIL_ABSENT: u32 = 5;

/// Tracks the sessions of all brokers.
///
/// Lock order: the applied state first, then the sessions. Neither lock is held across an `await`.
pub(super) struct SessionTracker {
    /// The clock of [`BrokerSessions`].
    clock: SessionClock,
    inner: Mutex<TermSessions>,
}

struct TermSessions {
    /// The term to which the sessions belong.
    term: Term,
    sessions: BrokerSessions,
    /// The last heartbeat of each broker, for the REST API.
    heartbeats: BTreeMap<BrokerId, HeartbeatRecord>,
    /// The brokers that have asked to shut down, with the epoch of their last request.
    stopping: BTreeMap<BrokerId, BrokerEpoch>,
    /// The time of the last heartbeat of each broker. It remains after the end of the session.
    heard_at: BTreeMap<BrokerId, Duration>,
}

/// A received heartbeat. Times are Unix milliseconds of the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HeartbeatRecord {
    /// When the heartbeat arrived.
    pub(crate) at_ms: u64,
    pub(crate) metadata_version: Option<MetadataVersion>,
    /// When the broker was last caught up with the newest metadata.
    pub(crate) caught_up_ms: Option<u64>,
    /// The newest metadata version when the heartbeat arrived.
    newest: MetadataVersion,
}

impl HeartbeatRecord {
    /// Creates the record that follows `last`. As in Kafka, if a broker has reached the version
    /// that was newest at its previous heartbeat, it counts as caught up as of that heartbeat.
    fn after(
        last: Option<Self>,
        at_ms: u64,
        metadata_version: Option<MetadataVersion>,
        newest: MetadataVersion,
    ) -> Self {
        let caught_up_ms = match last {
            _ if metadata_version.is_some_and(|version| version >= newest) => Some(at_ms),
            Some(last) if metadata_version.is_some_and(|version| version >= last.newest) => Some(last.at_ms),
            last => last.and_then(|last| last.caught_up_ms),
        };
        Self { at_ms, metadata_version, caught_up_ms, newest }
    }
}

impl SessionTracker {
    pub(super) fn new(session_timeout: Duration, clock: SessionClock) -> Self {
        let sessions = BrokerSessions::new(session_timeout);
        let inner = TermSessions {
            term: Term(0),
            sessions,
            heartbeats: BTreeMap::new(),
            stopping: BTreeMap::new(),
            heard_at: BTreeMap::new(),
        };
        Self { clock, inner: Mutex::new(inner) }
    }

    /// Starts `term` if it has not started yet, and gives each live broker a full session. The
    /// handler of the first heartbeat may call this before the leader's task does.
    pub(super) fn start_term(&self, term: Term, consensus: &Consensus) {
        if self.lock().term < term {
            consensus.read(|state| {
                let mut inner = self.lock();
                if inner.term < term {
                    inner.term = term;
                    inner.heartbeats.clear();
                    inner.stopping.clear();
                    inner.heard_at.clear();
                    let start =
                        if Mutant::ExpireSessions.is_active() { Duration::ZERO } else { self.clock.now() };
                    inner.sessions.activate(start, state.brokers());
                }
            });
        }
    }

    /// Ends the current term. The next call of [`Self::start_term`] restarts all sessions, even in
    /// the same term.
    pub(super) fn end_term(&self) {
        self.lock().term = Term::default();
    }

    /// Records a heartbeat of a broker's current registration. `metadata_version` is the version
    /// that the broker reported, if any, and `newest` is the controller's current version.
    pub(super) fn record_heartbeat(
        &self,
        broker: BrokerId,
        epoch: BrokerEpoch,
        metadata_version: Option<MetadataVersion>,
        newest: MetadataVersion,
    ) {
        let mut inner = self.lock();
        let now = self.clock.now();
        inner.sessions.heartbeat(now, broker, epoch);
        inner.heard_at.insert(broker, now);
        let last = inner.heartbeats.get(&broker).copied();
        let heartbeat = HeartbeatRecord::after(last, clock::unix_ms(), metadata_version, newest);
        inner.heartbeats.insert(broker, heartbeat);
    }

    /// Records that a broker has asked to shut down. Returns the registered brokers that have asked
    /// in this term. Call this under the read lock of the state.
    pub(super) fn record_shutdown_request(
        &self,
        state: &State,
        (broker, epoch): (BrokerId, BrokerEpoch),
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        let stopping = &mut self.lock().stopping;
        stopping.insert(broker, epoch);
        stopping.retain(|id, epoch| state.broker(*id).is_some_and(|it| it.broker_epoch == *epoch));
        stopping.iter().map(|(id, epoch)| (*id, *epoch)).collect()
    }

    /// Whether a broker has recently become OFFLINE without asking to shut down. Call this under
    /// the read lock of the state.
    pub(super) fn has_recent_failure(&self, state: &State) -> bool {
        let inner = self.lock();
        let now = self.clock.now();
        let silence_max = inner.sessions.session_timeout() * SESSIONS_UNTIL_ABSENT;
        state.brokers().filter(|broker| broker.status == BrokerStatus::Offline).any(|broker| {
            inner.stopping.get(&broker.broker_id) != Some(&broker.broker_epoch)
                && inner.heard_at.get(&broker.broker_id).is_some_and(|at| now < *at + silence_max)
        })
    }

    /// Returns the time since the last heartbeat of `broker` or the start of its session, excluding
    /// time during which this node was paused. `None` if it has no session.
    pub(super) fn silence_of(&self, broker: BrokerId) -> Option<Duration> {
        let last = self.lock().sessions.last_heartbeat(broker)?;
        Some(self.clock.now().saturating_sub(last))
    }

    /// Returns the last heartbeat of `broker` in this term.
    pub(super) fn last_heartbeat(&self, broker: BrokerId) -> Option<HeartbeatRecord> {
        self.lock().heartbeats.get(&broker).copied()
    }

    /// Returns the brokers whose session has expired. Call this under the read lock of the state.
    pub(super) fn expired(&self, state: &State) -> Vec<(BrokerId, BrokerEpoch)> {
        self.lock().sessions.expired(self.clock.now(), state)
    }

    /// Whether [`Self::expired`] can return a broker now.
    pub(super) fn is_due(&self) -> bool {
        self.lock().sessions.next_deadline().is_some_and(|deadline| deadline <= self.clock.now())
    }

    /// Returns the earliest time at which [`Self::is_due`] can be true.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadline = self.lock().sessions.next_deadline()?;
        Some(self.clock.earliest(deadline))
    }

    fn lock(&self) -> MutexGuard<'_, TermSessions> {
        abort_if_poisoned(self.inner.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_with_the_newest_version_of_its_last_heartbeat_was_caught_up_then() {
        let version = |version| Some(MetadataVersion(version));
        let first = HeartbeatRecord::after(None, 100, None, MetadataVersion(5));
        assert_eq!(first.caught_up_ms, None);
        let second = HeartbeatRecord::after(Some(first), 200, version(5), MetadataVersion(6));
        assert_eq!(second.caught_up_ms, Some(100));
        let third = HeartbeatRecord::after(Some(second), 300, version(5), MetadataVersion(9));
        assert_eq!(third.caught_up_ms, Some(100));
        let fourth = HeartbeatRecord::after(Some(third), 400, version(9), MetadataVersion(9));
        assert_eq!((fourth.caught_up_ms, fourth.metadata_version), (Some(400), version(9)));
        // A restarted broker has no metadata yet.
        let fifth = HeartbeatRecord::after(Some(fourth), 500, None, MetadataVersion(9));
        assert_eq!((fifth.caught_up_ms, fifth.metadata_version), (Some(400), None));
    }
}
