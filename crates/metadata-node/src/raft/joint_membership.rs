//! Completes interrupted membership changes.
//!
//! A change of the voters takes two entries. After the first one, the membership is joint: each
//! decision needs a majority of the old voters and a majority of the new ones. openraft writes the
//! second entry only while the request is running, so a timeout or an election would leave the
//! quorum less tolerant of failures.

use std::{collections::BTreeSet, time::Duration};

use openraft::{ChangeMembers, async_runtime::watch::WatchReceiver as _};
use runtime::StopSignal;
use tokio::time::{sleep, timeout};

use super::{consensus::Consensus, members::KEEP_REMOVED_VOTERS};

/// The pause before each attempt. An attempt fails while the first entry is not committed.
const PAUSE: Duration = Duration::from_millis(100);

/// Completes joint memberships while this node leads, until it stops.
pub(super) async fn run(consensus: Consensus, stop: StopSignal) {
    let watch = async {
        let mut metrics = consensus.inner.raft.server_metrics();
        loop {
            while needs_completion(&consensus) {
                complete(&consensus).await;
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    };
    stop.or(watch).await;
    // If the Raft core has failed, the channel closes before the node stops.
    stop.requested().await;
}

fn needs_completion(consensus: &Consensus) -> bool {
    let metrics = consensus.inner.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    metrics.state.is_leader() && metrics.membership_config.membership().get_joint_config().len() > 1
}

async fn complete(consensus: &Consensus) {
    sleep(PAUSE).await;
    // A request that is still running holds the lock, and completes its own change.
    let _one_by_one = consensus.inner.membership_lock.lock().await;
    if !needs_completion(consensus) {
        return;
    }
    let no_change = ChangeMembers::AddVoterIds(BTreeSet::new());
    let completed = consensus.inner.raft.change_membership(no_change, KEEP_REMOVED_VOTERS);
    if let Ok(Ok(_)) = timeout(consensus.inner.timers.wait_max(), completed).await {
        tracing::info!(event = "raft.change_completed", "completed an interrupted change of the quorum");
    }
}
