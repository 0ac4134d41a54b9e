//! [`Freshness`]: an upper bound on the age of the applied state, and linearizable reads.
//!
//! Suppose that this node began a ReadIndex at its own time `t` and has applied the index. Then its
//! state includes everything that was acknowledged before `t`. The bound is the time since `t`. It
//! does not compare clocks of different machines.
//!
//! One task issues all ReadIndex requests. Reads that arrive while one is in flight share the next,
//! so the number of requests does not grow with the number of readers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use runtime::{StopSignal, TaskKind, Tasks, clock};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use crate::raft::{Consensus, LeaderHint, ReadError};

/// The interval between ReadIndex requests while clients are reading.
const ACTIVE_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between ReadIndex requests while the store is in use but no client is reading.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of ReadIndex attempts for a read with a staleness bound. The read fails if
/// every attempt takes longer than the bound.
const ATTEMPTS_MAX: usize = 3;

/// The results of the most recent ReadIndex requests.
#[derive(Debug, Clone, Default)]
struct Proof {
    /// When the last successful ReadIndex started.
    proven_at: Option<Instant>,
    /// When the last failed ReadIndex started, and its error.
    failed: Option<(Instant, ReadError)>,
}

/// Tracks how stale the applied state can be. Cheap to clone; clones share one state.
#[derive(Debug, Clone)]
pub(super) struct Freshness {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    proof: watch::Sender<Proof>,
    /// Notified when a read waits for the next ReadIndex.
    request: Notify,
    origin: Instant,
    /// The time of the last read, in ms since `origin`, or 0 if there has been none.
    last_read_ms: AtomicU64,
}

impl Freshness {
    pub(super) fn start(consensus: Consensus, tasks: &Tasks) -> Self {
        let shared = Arc::new(Shared {
            proof: watch::Sender::new(Proof::default()),
            request: Notify::new(),
            origin: Instant::now(),
            last_read_ms: AtomicU64::new(0),
        });
        let task = Arc::clone(&shared);
        tasks.spawn(TaskKind::Coordinator, "kv.freshness", |stop| run(consensus, task, stop));
        Self { shared }
    }

    /// Waits until the applied state is at most `age_max` old. With zero, it includes everything
    /// that was acknowledged before the call.
    pub(super) async fn wait(&self, age_max: Duration) -> Result<(), ReadError> {
        let mut proofs = self.shared.proof.subscribe();
        let first_call = Instant::now();
        for _ in 0..ATTEMPTS_MAX {
            let called_at = Instant::now();
            let is_fresh = |proven_at: Instant| called_at.duration_since(proven_at) <= age_max;
            if !age_max.is_zero() && proofs.borrow_and_update().proven_at.is_some_and(is_fresh) {
                return Ok(());
            }
            self.shared.request.notify_one();
            let is_later = |at: Option<Instant>| at.is_some_and(|at| at >= called_at);
            let decided = proofs
                .wait_for(|proof| {
                    is_later(proof.proven_at) || is_later(proof.failed.as_ref().map(|(at, _)| *at))
                })
                .await;
            // The sender is dropped only with the last clone of `self`.
            let Ok(proof) = decided.map(|proof| proof.clone()) else { return Err(ReadError::ShuttingDown) };
            match proof.failed {
                Some((at, error)) if !is_later(proof.proven_at) && at >= called_at => return Err(error),
                // The ReadIndex itself can take longer than `age_max`.
                _ if age_max.is_zero() || proof.proven_at.is_some_and(|at| at.elapsed() <= age_max) => {
                    return Ok(());
                }
                _ => {}
            }
        }
        let waited_ms = clock::as_ms(first_call.elapsed());
        Err(ReadError::NotCurrent { hint: LeaderHint::default(), waited_ms })
    }

    /// Returns an upper bound on the age of the applied state in ms, or `None` if it is unknown.
    /// Call this before reading the state.
    pub(super) fn age_ms(&self) -> Option<u64> {
        let now_ms = clock::as_ms(self.shared.origin.elapsed()).max(1);
        self.shared.last_read_ms.store(now_ms, Ordering::Relaxed);
        let proven_at = self.shared.proof.borrow().proven_at?;
        // Rounded up, because it is an upper bound.
        Some(clock::as_ms(proven_at.elapsed()).saturating_add(1))
    }
}

impl Shared {
    /// Waits until the next ReadIndex is due. `is_used`: whether the store has ever changed.
    async fn next(&self, is_used: impl Fn() -> bool) {
        let mut interval = ACTIVE_INTERVAL;
        loop {
            if timeout(interval, self.request.notified()).await.is_ok() {
                return;
            }
            let last_read_ms = self.last_read_ms.load(Ordering::Relaxed);
            let since_read = clock::as_ms(self.origin.elapsed()).saturating_sub(last_read_ms);
            let is_active = last_read_ms > 0 && since_read < clock::as_ms(IDLE_INTERVAL);
            if is_active || (interval > ACTIVE_INTERVAL && is_used()) {
                return;
            }
            interval = IDLE_INTERVAL;
        }
    }
}

async fn run(consensus: Consensus, shared: Arc<Shared>, stop: StopSignal) {
    let is_used = || consensus.read_keys(|kv, _| kv.revision().0 > 0);
    while stop.or(shared.next(is_used)).await.is_some() {
        let started = Instant::now();
        let Some(result) = stop.or(consensus.linearizable()).await else { return };
        shared.proof.send_modify(|proof| match result {
            Ok(()) => proof.proven_at = Some(started),
            Err(error) => proof.failed = Some((started, error)),
        });
    }
}
