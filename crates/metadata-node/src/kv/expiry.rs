//! Expiry of sessions and of keys with a time to live. This runs only on the controller.
//!
//! Renewals are kept only in the controller's memory, like broker heartbeats. Only the start and
//! the end of a session are written to the log. A new controller restarts the time to live of each
//! session. Time during which the controller is paused does not count, because it cannot receive
//! renewals.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::{PrincipalName, Revision, SessionId, Term};
use metadata_core::kv::{Deadlines, KvProposal};
use runtime::{StopSignal, TaskKind, Tasks, clock};
use tokio::time::{Instant, sleep, timeout};

use super::lane::Lane;
use crate::raft::{Consensus, SessionClock};

/// The minimum interval between deadline updates from the store. While the store is changing, keys
/// can outlive their time to live by this much or more.
const UPDATE_PAUSE: Duration = Duration::from_millis(20);

/// The interval between updates while nothing changes and no deadline is pending.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// The deadlines on this node. Cheap to clone; all clones share one state.
#[derive(Debug, Clone)]
pub(super) struct Expiry {
    deadlines: Arc<Mutex<Deadlines>>,
    /// The clock against which deadlines are measured.
    clock: SessionClock,
}

impl Expiry {
    pub(super) fn start(consensus: Consensus, lane: Lane, tasks: &Tasks) -> Self {
        let expiry = Self { deadlines: Arc::default(), clock: consensus.session_clock() };
        let task = expiry.clone();
        tasks.spawn(TaskKind::Coordinator, "kv.expiry", |stop| run(consensus, lane, task, stop));
        expiry
    }

    /// Renews a session of `principal`. Returns its time to live in ms, or `None` if it does not
    /// exist. This node must be the controller.
    pub(super) fn renew(
        &self,
        consensus: &Consensus,
        id: SessionId,
        principal: Option<&PrincipalName>,
    ) -> Option<u64> {
        consensus.read_keys(|kv, _| {
            kv.session(id).filter(|session| session.principal.as_ref() == principal)?;
            self.lock().renew(self.clock.now(), id, kv)
        })
    }

    fn lock(&self) -> MutexGuard<'_, Deadlines> {
        // A panic can only lose a deadline, and all deadlines are rebuilt when the next term
        // starts.
        self.deadlines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes expired keys and sessions while this node is the leader. Returns when the node stops.
async fn run(consensus: Consensus, lane: Lane, expiry: Expiry, stop: StopSignal) {
    let mut hints = consensus.watch_leader();
    let mut term = Term::default();
    while !stop.is_requested() {
        let hint = hints.borrow_and_update().clone();
        if hint.term != term {
            // The end of a session may have been proposed, but not committed. The session then
            // exists in this term, which must accept its renewals. If the node only loses contact
            // with the quorum and returns in the same term, the proposal still takes effect.
            *expiry.lock() = Deadlines::default();
            term = hint.term;
        }
        let ended = hint.ended(&mut hints);
        if hint.is_self {
            tokio::select! {
                () = expire_during_term(&consensus, &lane, &expiry) => {}
                () = ended => {}
                () = stop.requested() => {}
            }
        } else {
            let _ = stop.or(ended).await;
        }
    }
}

/// Proposes the removal of expired keys and sessions until the future is dropped.
async fn expire_during_term(consensus: &Consensus, lane: &Lane, expiry: &Expiry) {
    let mut revisions = consensus.watch_revision();
    let mut known = Position::restart(consensus, expiry);
    loop {
        let (command, next) = consensus.read_keys(|kv, history| {
            let now = expiry.clock.now();
            let mut deadlines = expiry.lock();
            match history.since(known.revision, kv.revision(), "", usize::MAX) {
                Some(recent) => deadlines.record(now, &recent.changes),
                None => deadlines.add_keys(now, kv),
            }
            if known.session_changes != kv.session_changes() {
                deadlines.add_sessions(now, kv);
            }
            known = Position { revision: kv.revision(), session_changes: kv.session_changes() };
            (deadlines.expire(now, kv), deadlines.next())
        });
        if let Some(command) = command {
            let proposal = KvProposal {
                time_ms: clock::unix_ms(),
                author: format!("controller:{}", consensus.node_id()),
                principal: None,
                sender: None,
                request_id: None,
                is_final: false,
                kv: command,
            };
            // After a failure, the same keys and sessions are due again a second later.
            if let Err(error) = lane.propose(proposal, Instant::now() + consensus.wait_max()).await {
                tracing::debug!(event = "kv.not_expired", %error, "expired keys were not deleted");
            }
            continue;
        }
        sleep(UPDATE_PAUSE).await;
        let remaining = next.map_or(IDLE_PAUSE, |next| next.saturating_sub(expiry.clock.now()));
        let _ = timeout(remaining.min(IDLE_PAUSE), revisions.changed()).await;
        revisions.mark_unchanged();
    }
}

/// The store position that the deadlines reflect.
struct Position {
    revision: Revision,
    session_changes: u64,
}

impl Position {
    /// Restarts the time to live of all sessions and keys.
    fn restart(consensus: &Consensus, expiry: &Expiry) -> Self {
        // The copy shares its data with the store. Neither the store nor the deadlines are locked
        // while all keys are read, because a renewal would block writes while waiting for the
        // deadlines.
        let kv = consensus.read_keys(|kv, _| kv.clone());
        let keys = Deadlines::of_keys(expiry.clock.now(), &kv);
        expiry.lock().restart(expiry.clock.now(), &kv, keys);
        Self { revision: kv.revision(), session_changes: kv.session_changes() }
    }
}
