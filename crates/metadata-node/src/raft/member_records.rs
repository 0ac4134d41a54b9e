//! Member records. The leader records each member's storage id, start count (see
//! [`super::admission`]) and `services.json` address in the membership.

use std::{collections::BTreeMap, time::Duration};

use common::CollectTree;
use openraft::{ChangeMembers, Precondition, async_runtime::watch::WatchReceiver as _};
use runtime::StopSignal;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::{
    consensus::Consensus,
    members::KEEP_REMOVED_VOTERS,
    net::PeerReport,
    types::{Member, RaftId},
};

/// How long to collect reports, so that one entry can record several members.
const COLLECT_TIME: Duration = Duration::from_millis(30);

/// Records the reports of peers until the node stops.
pub(super) async fn run(consensus: Consensus, mut reports: mpsc::Receiver<PeerReport>, stop: StopSignal) {
    let mut reported: BTreeMap<RaftId, (Uuid, Option<u64>)> = BTreeMap::new();
    reported
        .insert(consensus.inner.identity.raft_id(), (consensus.storage_id(), Some(consensus.inner.starts)));
    let mut hints = consensus.watch_leader();
    loop {
        let next = async {
            tokio::select! {
                Some(report) = reports.recv() => Some((report.id, (report.storage_id, report.starts))),
                _ = hints.changed() => None,
            }
        };
        let Some(next) = stop.or(next).await else { return };
        reported.extend(next);
        if unrecorded(&consensus, &reported).is_empty() {
            continue;
        }
        if stop.or(tokio::time::sleep(COLLECT_TIME)).await.is_none() {
            return;
        }
        while let Ok(PeerReport { id, storage_id, starts }) = reports.try_recv() {
            reported.insert(id, (storage_id, starts));
        }
        let _one_by_one = consensus.inner.membership_lock.lock().await;
        // This change must not re-add a member that was removed in the meantime.
        let based_on = *consensus.inner.raft.server_metrics().borrow_watched().membership_config.log_id();
        let members = unrecorded(&consensus, &reported);
        if members.is_empty() {
            continue;
        }
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: based_on };
        let ids: Vec<u64> = members.keys().map(|id| id.node().0).collect();
        // If the change fails because leadership was lost or another change is in progress, the
        // next RPC repeats the report.
        let change = ChangeMembers::SetNodes(members);
        match consensus.inner.raft.change_membership_if(change, KEEP_REMOVED_VOTERS, [unchanged]).await {
            Ok(_) => {
                tracing::info!(
                    event = "raft.members_recorded",
                    nodes = ?ids,
                    "recorded the databases and addresses of members"
                )
            }
            Err(error) => tracing::debug!(event = "raft.members_not_recorded", nodes = ?ids, %error),
        }
    }
}

/// On the leader: the members whose reports are newer than their membership records.
fn unrecorded(
    consensus: &Consensus,
    reported: &BTreeMap<RaftId, (Uuid, Option<u64>)>,
) -> BTreeMap<RaftId, Member> {
    if !consensus.leader().is_self {
        return BTreeMap::new();
    }
    let metrics = consensus.inner.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let members = metrics.membership_config.membership().nodes();
    members
        .filter_map(|(id, recorded)| {
            let url = consensus.inner.founders.get(&id.node()).unwrap_or(&recorded.url).clone();
            let (reported_id, reported_starts) = reported.get(id).copied().unzip();
            let storage_id = recorded.storage_id.or(reported_id);
            // A start count is valid only for the database that reported it.
            let starts = reported_starts.flatten().filter(|_| storage_id == reported_id);
            let known = Member { url, storage_id, starts: recorded.starts.max(starts) };
            (known != *recorded).then_some((*id, known))
        })
        .collect_tree()
}
