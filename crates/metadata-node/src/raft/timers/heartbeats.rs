//! The leader's heartbeats. They keep their interval while the clock of openraft runs slower, so a
//! follower that has not received the new factor yet does not start an election.

use std::{sync::atomic::Ordering, time::Duration};

use openraft::{ServerState, async_runtime::watch::WatchReceiver as _};
use runtime::StopSignal;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::slowdown::{LEADER_STALL_MAX, Slowdown, is_leader_silent};
use crate::raft::{
    consensus::{Consensus, ConsensusInner},
    leader::is_only_voter,
};

/// How often a node that does not lead checks whether its delays have expired.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

/// Sends heartbeats whenever this node leads, until the node stops.
pub(in crate::raft) async fn run(consensus: Consensus, stop: StopSignal) {
    let inner = &*consensus.inner;
    let follow_role = async {
        let mut server = inner.raft.server_metrics();
        loop {
            let leads = server.borrow_and_update().state == ServerState::Leader;
            let work = async { if leads { lead(inner).await } else { expire_delays(inner).await } };
            let changed = server.wait_until(|server| (server.state == ServerState::Leader) != leads);
            tokio::select! {
                biased;
                changed = changed => if changed.is_err() { return },
                () = work => return,
            }
            inner.timers.is_silent.store(false, Ordering::Relaxed);
        }
    };
    stop.or(follow_role).await;
    // If the core has ended, the task that watches it reports the reason.
    stop.requested().await;
}

async fn expire_delays(inner: &ConsensusInner) {
    inner.timers.session_clock.run_for(None);
    loop {
        sleep(EXPIRY_INTERVAL).await;
        inner.timers.update(|_, _| {});
    }
}

/// Sends heartbeats, and measures the delays of a majority and of this process. Returns if the core
/// has ended.
async fn lead(inner: &ConsensusInner) {
    let timers = &*inner.timers;
    let interval = timers.configured().heartbeat;
    // The first heartbeat that a majority has not acknowledged.
    let mut awaited = None;
    // This is a sum of intervals, so that stalls of this process do not count.
    let mut unanswered = Duration::ZERO;
    let confirm = || timers.session_clock.run_for(Some(timers.configured().election_max));
    confirm();
    loop {
        timers.update(Slowdown::lead);
        let now = Instant::now();
        let since = *awaited.get_or_insert(now);
        let is_silent = is_leader_silent(unanswered, timers.election_timeout());
        timers.is_silent.store(is_silent, Ordering::Relaxed);
        if !is_silent && inner.raft.trigger().heartbeat().await.is_err() {
            return;
        }
        let next = now + interval;
        match timeout_at(next, acknowledged(inner, since)).await {
            Ok(Some(sent)) => {
                confirm();
                // After lost heartbeats, the delay of this one can include the end of the outage.
                if unanswered <= timers.rpc_timeout() {
                    record_delay(inner, sent);
                }
                awaited = None;
                unanswered = Duration::ZERO;
                timers.is_silent.store(false, Ordering::Relaxed);
                sleep_until(next).await;
            }
            Ok(None) => return,
            Err(_) => unanswered += interval,
        }
        if next.elapsed() > LEADER_STALL_MAX {
            timers.update(|slowdown, _| slowdown.forget());
            // The delay of a heartbeat from before the stall would include the stall.
            awaited = None;
        } else {
            record_delay(inner, next);
        }
    }
}

/// Waits until a majority has acknowledged a message that was sent at `since` or later, and returns
/// the time of that message. Returns `None` if the core has ended.
async fn acknowledged(inner: &ConsensusInner, since: Instant) -> Option<Instant> {
    let mut data = inner.raft.data_metrics();
    while !is_only_voter(&inner.raft) {
        let sent = data.borrow_and_update().last_quorum_acked.map(|at| at.real());
        if sent >= Some(since) {
            return sent;
        }
        data.changed().await.ok()?;
    }
    Some(since)
}

/// Records the time since `due` as a delay. A sole voter cannot lose its leadership.
fn record_delay(inner: &ConsensusInner, due: Instant) {
    if !is_only_voter(&inner.raft) {
        inner.timers.update(|slowdown, now| slowdown.record_delay(now, now.duration_since(due)));
    }
}
