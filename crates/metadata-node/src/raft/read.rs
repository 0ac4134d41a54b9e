//! Linearizable reads with ReadIndex (Raft thesis 6.4). They use no lease, so they do not depend on
//! clocks.

use std::time::Duration;

use common::Mutant;
use openraft::{
    errors::{LinearizableReadError, RaftError},
    raft::ReadPolicy,
};
use runtime::clock;
use tokio::time::{Instant, timeout_at};

use super::{
    LeaderHint, ReadError,
    consensus::{Consensus, ConsensusInner},
    types::Member,
};

impl Consensus {
    /// Waits until the applied state includes everything that was acknowledged before the call.
    /// Works on the leader and on followers. Fails after
    /// [`Timings::wait_max`](super::config::Timings::wait_max).
    pub(crate) async fn linearizable(&self) -> Result<(), ReadError> {
        let inner = &*self.inner;
        let started = Instant::now();
        let deadline = started + inner.timers.wait_max();
        let mut progress = inner.applied.watch_progress();
        let mut hints = inner.hint.clone();
        loop {
            if let Some(reason) = self.abstention() {
                return Err(ReadError::Storage(reason));
            }
            let hint = hints.borrow_and_update().clone();
            let read_index = tokio::select! {
                read_index = inner.read_index(&hint, deadline) => read_index?,
                // A leader that is paused or cut off does not respond. Retry with its successor.
                Ok(_) = hints.wait_for(|known| known.leader != hint.leader) => continue,
            };
            if let Some(read_index) = read_index {
                let applied = progress.wait_for(|progress| progress.index >= read_index);
                if let Ok(Ok(_)) = timeout_at(deadline, applied).await {
                    return Ok(());
                }
            }
            // The leader may remain the same, for example if only one request has failed.
            let retry_at = deadline.min(Instant::now() + inner.timers.configured().heartbeat);
            let is_stopped = matches!(timeout_at(retry_at, hints.changed()).await, Ok(Err(_)));
            if is_stopped || Instant::now() >= deadline {
                let waited_ms = clock::as_ms(started.elapsed());
                return Err(ReadError::NotCurrent { hint: self.leader(), waited_ms });
            }
        }
    }

    /// Returns a read index for a follower, if this node leads and a quorum confirms it.
    pub(crate) async fn local_read_index(&self) -> Result<Option<u64>, ReadError> {
        self.inner.local_read_index().await
    }
}

impl ConsensusInner {
    async fn local_read_index(&self) -> Result<Option<u64>, ReadError> {
        if Mutant::ReadWithoutQuorum.is_active() {
            return Ok(Some(self.applied.watch_progress().borrow().index));
        }
        // A read would send a heartbeat.
        if self.timers.is_silent() {
            return Ok(None);
        }
        match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(linearizer) => Ok(Some(linearizer.read_log_id().index())),
            Err(RaftError::APIError(
                LinearizableReadError::ForwardToLeader(_) | LinearizableReadError::QuorumNotEnough(_),
            )) => Ok(None),
            Err(RaftError::Fatal(_)) => Err(ReadError::ShuttingDown),
        }
    }

    /// Gets a read index from the leader. Returns `None` if no leader was confirmed.
    async fn read_index(&self, hint: &LeaderHint, deadline: Instant) -> Result<Option<u64>, ReadError> {
        let Some(leader) = &hint.leader else { return Ok(None) };
        if leader.id == self.identity.node_id() {
            return timeout_at(deadline, self.local_read_index()).await.unwrap_or(Ok(None));
        }
        let member = Member::at(leader.url.as_ref());
        let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        let answer = self.peers.client(self.raft_id_of(leader.id), member).read_index(left).await;
        Ok(answer.ok().and_then(|answer| answer.read_index))
    }
}
