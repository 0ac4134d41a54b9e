//! [`AdaptiveTimers`]: the timeouts of one node at present.

use std::{
    future::Future,
    pin::pin,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use common::NodeId;
use runtime::{RunningClock, clock::as_ms, lock::abort_if_poisoned};
use tokio::time::{Instant, timeout};

use super::{
    clock::{RaftClock, RaftInstant},
    session_clock::SessionClock,
    slowdown::Slowdown,
};
use crate::raft::config::Timings;

/// The timers of one node.
#[derive(Debug)]
pub(crate) struct AdaptiveTimers {
    timings: Timings,
    /// Lock order: the slowdown first, then the clock.
    slowdown: Mutex<Slowdown>,
    clock: RaftClock,
    pub(in crate::raft) session_clock: SessionClock,
    /// See [`Self::is_silent`].
    pub(super) is_silent: AtomicBool,
    /// The number of requests from a leader that have been waiting for this node's database for
    /// longer than a heartbeat interval.
    overdue_responses: AtomicUsize,
}

/// Counts an overdue response until it is dropped, even if the request is canceled.
struct OverdueResponse<'a>(&'a AtomicUsize);

impl Drop for OverdueResponse<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl AdaptiveTimers {
    pub(in crate::raft) fn new(timings: Timings, running: RunningClock) -> Self {
        Self {
            timings,
            slowdown: Mutex::new(Slowdown::new(timings.election_max)),
            session_clock: SessionClock::new(running.clone()),
            clock: RaftClock::new(running),
            is_silent: AtomicBool::new(false),
            overdue_responses: AtomicUsize::new(0),
        }
    }

    pub(in crate::raft) fn configured(&self) -> &Timings {
        &self.timings
    }

    /// Reads the clock of openraft.
    pub(in crate::raft) fn now(&self) -> RaftInstant {
        self.clock.now()
    }

    /// Advances the clock of openraft by one lease. Call this only while elections are off, because
    /// it does not wake openraft's timers.
    pub(in crate::raft) fn skip_lease(&self) {
        self.clock.advance(self.timings.election_max);
    }

    /// The factor by which the timeouts are longer than configured. It is 1 in a healthy quorum.
    pub(in crate::raft) fn factor(&self) -> u32 {
        self.now().factor()
    }

    /// The longest election timeout at present. It is also the leader's lease.
    pub(in crate::raft) fn election_timeout(&self) -> Duration {
        self.timings.election_max * self.factor()
    }

    /// See [`Timings::rpc_timeout`].
    pub(in crate::raft) fn rpc_timeout(&self) -> Duration {
        self.timings.rpc_timeout(self.factor())
    }

    /// See [`Timings::wait_max`].
    pub(in crate::raft) fn wait_max(&self) -> Duration {
        self.timings.wait_max(self.factor())
    }

    /// Whether this leader must not send heartbeats at present, because it has lost its majority.
    pub(in crate::raft) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// Adopts the factor in a message from the leader.
    pub(in crate::raft) fn follow(&self, factor: u32) {
        self.update(|slowdown, now| slowdown.follow(now, factor));
    }

    /// Records the factor in a candidate's request for a vote.
    pub(in crate::raft) fn record_candidate(&self, factor: u32) {
        self.update(|slowdown, now| slowdown.record_factor(now, factor));
    }

    /// Records a response to a vote or pre-vote request that this node sent at `sent`.
    pub(in crate::raft) fn record_vote_response(&self, peer: NodeId, sent: Instant) {
        self.update(|slowdown, now| slowdown.record_vote_response(now, peer, sent));
    }

    pub(in crate::raft) fn record_vote_failure(&self, peer: NodeId) {
        self.update(|slowdown, _| slowdown.record_vote_failure(peer));
    }

    /// Waits for this node's response to a request from the leader.
    pub(in crate::raft) async fn respond_to_leader<T>(&self, response: impl Future<Output = T>) -> T {
        let mut response = pin!(response);
        if let Ok(response) = timeout(self.timings.heartbeat, &mut response).await {
            return response;
        }
        self.overdue_responses.fetch_add(1, Ordering::Relaxed);
        let _overdue = OverdueResponse(&self.overdue_responses);
        response.await
    }

    /// Whether the leader is waiting for this node. A slow vote or truncation also delays the
    /// response to a heartbeat, and the leader sends the next one only after that response.
    pub(in crate::raft) fn is_leader_waiting(&self) -> bool {
        self.overdue_responses.load(Ordering::Relaxed) > 0
    }

    /// Changes the slowdown, and applies its factor to the clock.
    pub(super) fn update(&self, change: impl FnOnce(&mut Slowdown, Instant)) {
        let mut slowdown = abort_if_poisoned(self.slowdown.lock());
        let now = Instant::now();
        change(&mut slowdown, now);
        let factor = slowdown.factor(now);
        let previous = self.clock.set_factor(factor);
        drop(slowdown);
        let timeout_ms = as_ms(self.timings.election_max * factor);
        if factor > previous {
            tracing::warn!(
                event = "raft.timeout_raised",
                timeout_ms,
                factor,
                "the quorum is slow; raising the election timeout. Check the CPU, the databases and the \
                 network of the metadata nodes"
            );
        } else if factor < previous {
            tracing::info!(
                event = "raft.timeout_lowered",
                timeout_ms,
                factor,
                "lowering the election timeout"
            );
        }
    }
}
