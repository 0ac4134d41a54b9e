//! Early elections when the leader's process has ended.
//!
//! Normally, a follower waits for the leader's lease to expire and then for an election timeout,
//! about half a second in total. But when a process dies, the operating system closes its
//! connections within milliseconds. So each follower holds a connection to the leader
//! ([`metadata_client::PeerWatch`]). If it breaks and the leader's port refuses connections, or
//! another process responds there, the follower ignores the lease of that leader and requests a
//! pre-vote.
//!
//! This is safe, because it only shortens a wait. Votes, terms and logs are compared as always, so
//! each term has at most one leader, and that leader has every committed entry. The lease only
//! keeps a working leader from being disturbed. Reads use ReadIndex instead, and the writes of a
//! deposed leader fail without a quorum.
//!
//! If the leader is alive despite these signs, the worst result is one unnecessary election. Even
//! that requires a majority to have lost the leader. A broken connection, a paused process or a
//! network failure does not make the leader's port refuse connections, so none of them triggers an
//! early election.

use std::time::Duration;

use common::NodeId;
use http_api::raft::RaftEventKind;
use metadata_client::{PeerLost, PeerWatch, PeerWatchOptions};
use openraft::{async_runtime::watch::WatchReceiver as _, raft::TransferLeaderRequest};
use runtime::StopSignal;

use super::{
    LeaderAddress, LeaderHint,
    consensus::Consensus,
    types::{RaftId, TypeConfig},
};

/// Followers start their elections one after another in the order of their ids, so that they do not
/// split the vote. This pause is enough for a pre-vote, a vote and its commit to disk on a busy
/// machine. The first follower does not wait. In a slow quorum, this pause and the next one grow
/// with the election timeout.
const ELECTION_STAGGER: Duration = Duration::from_millis(60);
/// The pause between two attempts. The other followers may detect the failure a little later.
const ELECTION_RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The number of attempts. After that, the ordinary timeouts apply.
const ELECTION_ATTEMPTS_MAX: u32 = 12;
/// The pause before retrying a failed attempt to watch the leader.
const WATCH_RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The retry pause for a leader that has announced its shutdown.
const LEAVING_RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Watches the leader until the node stops.
pub(super) async fn run(consensus: Consensus, stop: StopSignal) {
    let watch = PeerWatch::new(PeerWatchOptions::default());
    let mut hints = consensus.watch_leader();
    let id = consensus.node_id();
    loop {
        let hint = hints.borrow_and_update().clone();
        let leader = hint.leader.clone().filter(|leader| leader.id != id);
        let watched = async {
            match &leader {
                None => std::future::pending().await,
                Some(leader) => watch.lost(&leader.url, None).await,
            }
        };
        let lost = tokio::select! {
            lost = watched => lost,
            changed = hints.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            () = stop.requested() => return,
        };
        let Some(leader) = leader else { continue };
        let pause = match lost {
            lost if lost.has_process_ended() => {
                let early = elect_early(&consensus, &hint, &leader, &lost);
                if stop.or(early).await.is_none() {
                    return;
                }
                WATCH_RETRY_PAUSE
            }
            PeerLost::Left { .. } => LEAVING_RETRY_PAUSE,
            lost => {
                tracing::debug!(event = "raft.leader_unwatched", leader = %leader.id, %lost);
                WATCH_RETRY_PAUSE
            }
        };
        tokio::select! {
            changed = hints.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause) => hints.mark_unchanged(),
            () = stop.requested() => return,
        }
    }
}

/// Ignores the lease of a leader whose process has ended, and requests pre-votes until there is a
/// new leader.
async fn elect_early(consensus: &Consensus, hint: &LeaderHint, leader: &LeaderAddress, lost: &PeerLost) {
    let raft = &consensus.inner.raft;
    let mut hints = consensus.watch_leader();
    let (vote, rank) = {
        let metrics = raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: Vec<NodeId> =
            membership.voter_ids().map(RaftId::node).filter(|voter| *voter != leader.id).collect();
        let rank = voters.iter().position(|voter| *voter == consensus.node_id());
        (metrics.vote, rank)
    };
    if !vote.committed || vote.leader_id.voted_for.node() != leader.id || vote.leader_id.term != hint.term.0 {
        return;
    }
    // The transfer target is the dead leader itself, so the request's only effect on this node is
    // to end the lease.
    let end_lease = TransferLeaderRequest::<TypeConfig>::new(vote, vote.leader_id.voted_for, None);
    if raft.handle_transfer_leader(end_lease).await.is_err() {
        return;
    }
    let reason = Some(lost.to_string());
    consensus.inner.elections.record(RaftEventKind::LeaderLost, hint.term, Some(leader.id), reason);
    let Some(rank) = rank else { return };
    if !consensus.inner.store.is_working() {
        return;
    }
    tracing::info!(
        event = "raft.early_election",
        leader = %leader.id,
        %lost,
        "the leader's process has ended; starting an election"
    );
    consensus.inner.raft_metrics.early_elections.inc();
    let elected =
        |now: &LeaderHint| now.leader.is_some() && (now.term, &now.leader) != (hint.term, &hint.leader);
    let timers = &consensus.inner.timers;
    let turn = ELECTION_STAGGER * u32::try_from(rank).unwrap_or(u32::MAX).min(8);
    let mut term = hint.term;
    let mut pause = turn;
    for _ in 0..ELECTION_ATTEMPTS_MAX {
        if tokio::time::timeout(pause * timers.factor(), hints.wait_for(elected)).await.is_ok() {
            return;
        }
        let now = hints.borrow().term;
        if now == term {
            // The trigger would also work while elections are off, such as before the admission.
            if raft.runtime_config().is_elect_enabled() && raft.trigger().elect(true).await.is_err() {
                return;
            }
            pause = ELECTION_RETRY_PAUSE;
        } else {
            // Another election has started. Wait for its result. If the votes were split, the
            // stagger separates the next elections.
            term = now;
            pause = ELECTION_STAGGER + turn;
        }
    }
}
