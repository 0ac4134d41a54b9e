//! Watching the leader of the quorum.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{CollectTree, NodeId, Term};
use openraft::{ServerState, async_runtime::watch::WatchReceiver as _};
use runtime::{StopSignal, TaskKind, Tasks, clock};
use tokio::sync::watch;

use super::{
    LeaderAddress, LeaderHint,
    elections::ElectionLog,
    machine::{StateHandle, StateMachine},
    metrics::RaftMetrics,
    progress::{MemberProgress, ProgressTracker},
    timers::AdaptiveTimers,
    types::{RaftId, TypeConfig},
};

/// The inputs of the task that watches the leader.
pub(super) struct LeaderWatcher {
    pub(super) id: RaftId,
    pub(super) raft: openraft::Raft<TypeConfig, StateMachine>,
    pub(super) applied: Arc<StateHandle>,
    /// The URLs in `services.json`. They take precedence over the URLs in the membership.
    pub(super) founders: BTreeMap<NodeId, String>,
    pub(super) raft_metrics: Arc<RaftMetrics>,
    pub(super) elections: Arc<ElectionLog>,
    pub(super) progress: Arc<ProgressTracker>,
    pub(super) timers: Arc<AdaptiveTimers>,
}

/// Starts the task that watches the leader, and returns the channel with the known leader.
pub(super) fn watch(watcher: LeaderWatcher, tasks: &Tasks) -> watch::Receiver<LeaderHint> {
    let (sender, hint) = watch::channel(LeaderHint::default());
    tasks.spawn(TaskKind::Raft, "raft.leader", |stop| run(watcher, sender, stop));
    hint
}

/// Publishes the leader that openraft reports until the node stops.
async fn run(watcher: LeaderWatcher, hints: watch::Sender<LeaderHint>, stop: StopSignal) {
    let LeaderWatcher { id, raft, applied, founders, raft_metrics, elections, progress, timers } = watcher;
    // A leader without contact with a majority for longer than this is no longer treated as the
    // leader. It is twice the lease, so that a leader survives a short stall.
    let quorum_timeout = 2 * timers.configured().election_max;
    let mut server = raft.server_metrics();
    let mut applied_term = applied.watch_term();
    loop {
        let silence = time_since_quorum_contact(&raft, &timers);
        let (hint, leads) = {
            let applied_term = *applied_term.borrow_and_update();
            let metrics = server.borrow_and_update();
            let term = metrics.vote.leader_id.term;
            let leads = metrics.state == ServerState::Leader;
            // A leader is established after it has applied an entry of its own term. It has then
            // also applied everything that was acknowledged before.
            let is_self = leads && applied_term == term && silence <= quorum_timeout;
            let leader = metrics.current_leader.filter(|leader| *leader != id || is_self);
            let address = leader.and_then(|leader| {
                let recorded = || Some(&metrics.membership_config.membership().get_node(&leader)?.url);
                let url = founders.get(&leader.node()).or_else(recorded)?;
                Some(LeaderAddress { id: leader.node(), url: url.as_str().into() })
            });
            (LeaderHint { leader: address, term: Term(term), is_self }, leads)
        };
        elections.record_leader(&hints.borrow(), &hint, leads);
        let changed = hints.send_if_modified(|known| {
            let changed = *known != hint;
            if changed {
                *known = hint.clone();
            }
            changed
        });
        if leads {
            member_progress(&raft, &progress);
        } else {
            progress.clear();
        }
        if changed && let Some(leader) = &hint.leader {
            raft_metrics.leader_changes.inc();
            tracing::info!(
                event = "raft.leader",
                leader = %leader.id,
                term = %hint.term,
                is_self = hint.is_self,
                "the quorum has a leader"
            );
        }
        let alive = tokio::select! {
            () = tokio::time::sleep(quorum_timeout / 4), if leads => true,
            changed = server.changed() => changed.is_ok(),
            changed = applied_term.changed() => changed.is_ok(),
            () = stop.requested() => return,
        };
        if !alive {
            // The core has ended. The task that watches the core reports the reason.
            hints.send_modify(|hint| {
                hint.leader = None;
                hint.is_self = false;
            });
            return stop.requested().await;
        }
    }
}

/// Returns the progress of each member that has responded to this leader, and the time in Unix
/// milliseconds at which the member was last caught up.
pub(super) fn member_progress(
    raft: &openraft::Raft<TypeConfig, StateMachine>,
    progress: &ProgressTracker,
) -> BTreeMap<NodeId, (MemberProgress, Option<u64>)> {
    let now_ms = clock::unix_ms();
    let data = raft.data_metrics();
    let data = data.borrow_watched();
    let last_index = data.last_log.as_ref().map_or(0, |last| last.index);
    let matched = |id: &RaftId| {
        let matched = data.replication.as_ref().and_then(|replication| replication.get(id));
        matched.and_then(Option::as_ref).map_or(0, |matched| matched.index)
    };
    let answered = data.heartbeat.iter().flatten().filter_map(|(id, at)| Some((id, at.as_ref()?)));
    let members: BTreeMap<NodeId, MemberProgress> = answered
        .map(|(id, at)| {
            let answered_ms = now_ms.saturating_sub(clock::as_ms(at.real().elapsed()));
            (id.node(), MemberProgress { matched: matched(id), answered_ms })
        })
        .collect_tree();
    let caught_up = progress.update(now_ms, last_index, &members);
    members.into_iter().map(|(id, member)| (id, (member, caught_up.get(&id).copied()))).collect_tree()
}

/// Returns how long this leader has had no contact with a majority (Check Quorum, Raft thesis 6.2).
///
/// openraft lets such a leader keep its role. But that leader must not act as the controller,
/// because it receives no heartbeats and would fence live brokers. A sole voter is a majority on
/// its own.
///
/// The result can be compared with the configured timeouts: it is the real time, including stalls,
/// divided by the factor that the acknowledged message carried. A leader that was paused can
/// therefore not extend its lease by raising the factor afterwards. A lower factor counts at
/// once, because the followers may already use it.
pub(super) fn time_since_quorum_contact(
    raft: &openraft::Raft<TypeConfig, StateMachine>,
    timers: &AdaptiveTimers,
) -> Duration {
    let acked = raft.data_metrics().borrow_watched().last_quorum_acked;
    match acked {
        Some(at) if !is_only_voter(raft) => at.real().elapsed() / at.factor().min(timers.factor()),
        _ => Duration::ZERO,
    }
}

/// Whether the quorum has a single voter.
pub(super) fn is_only_voter(raft: &openraft::Raft<TypeConfig, StateMachine>) -> bool {
    raft.server_metrics().borrow_watched().membership_config.membership().voter_ids().nth(1).is_none()
}
