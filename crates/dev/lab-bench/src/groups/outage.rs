//! The time during which members cannot commit after their coordinator was killed.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use common::Offset;
use drill::DrillError;
use futures_util::FutureExt as _;
use kafka_client::{ChangeKind, GroupMember, GroupOptions, GroupProtocol, TopicPartition, group::Partitions};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    cluster::{BenchCluster, DEADLINE, OFFSETS_TOPIC},
    samples::Samples,
};

/// Number of members. Each has one partition.
const MEMBERS: usize = 10;

/// Pause between two commits of a member.
const COMMIT_INTERVAL: Duration = Duration::from_millis(10);

/// Start and end of each member's last acknowledged commit.
type LastCommits = Vec<Option<(Instant, Instant)>>;

/// Kills the coordinator of a group repeatedly, and measures how long it takes each time until all
/// members have committed again.
pub(super) async fn measure_outages(
    cluster: &mut BenchCluster,
    protocol: GroupProtocol,
    samples: &mut Samples,
) -> Result<(), DrillError> {
    let topic = cluster.create_topic(MEMBERS).await?;
    let group_id = cluster.group_ids().await?.next().unwrap_or_default();
    let client = cluster.connect();
    client.topic(&topic).await?;
    let last_commits = watch::Sender::new(vec![None; MEMBERS]);
    let mut members = JoinSet::new();
    for position in 0..MEMBERS {
        let options = GroupOptions::new(&group_id, [topic.clone()], protocol);
        let member = GroupMember::join(client.clone(), options);
        members.spawn(commit_continuously(member, position, last_commits.clone()).boxed());
    }
    while samples.needs_more() {
        wait_for_commits(&last_commits, Instant::now()).await?;
        let coordinator = client.coordinator(&group_id).await.map_err(DrillError::failed)?;
        let fault = Instant::now();
        cluster.kill(coordinator).await?;
        samples.add(wait_for_commits(&last_commits, Instant::now()).await?.duration_since(fault));
        cluster.restart(coordinator, &[OFFSETS_TOPIC]).await?;
    }
    Ok(())
}

/// Waits until each member has completed a commit that started at `since` or later. Returns the
/// time at which the last of these commits completed.
async fn wait_for_commits(
    last_commits: &watch::Sender<LastCommits>,
    since: Instant,
) -> Result<Instant, DrillError> {
    let all_committed =
        |commits: &LastCommits| commits.iter().all(|last| last.is_some_and(|(begun, _)| begun >= since));
    let mut receiver = last_commits.subscribe();
    match timeout(DEADLINE, receiver.wait_for(all_committed)).await {
        Ok(Ok(commits)) => {
            let last = commits.iter().flatten().map(|(_, ended)| *ended).max();
            last.ok_or_else(|| DrillError::failed("the group has no members"))
        }
        _ => Err(DrillError::failed(format!("not all members committed within {} s", DEADLINE.as_secs()))),
    }
}

/// Commits the same offset repeatedly while the member has partitions.
async fn commit_continuously(
    mut member: GroupMember,
    position: usize,
    last_commits: watch::Sender<LastCommits>,
) {
    let mut assigned = Partitions::new();
    loop {
        tokio::select! {
            change = member.next() => {
                let Ok(change) = change else { return };
                match change.kind {
                    ChangeKind::Assigned => assigned.extend(change.partitions.iter().cloned()),
                    ChangeKind::Revoked | ChangeKind::Lost => {
                        assigned.retain(|partition| !change.partitions.contains(partition));
                    }
                }
            }
            () = sleep(COMMIT_INTERVAL) => {
                let offsets: BTreeMap<TopicPartition, Offset> =
                    assigned.iter().map(|partition| (partition.clone(), Offset(1))).collect();
                let begun = Instant::now();
                if !offsets.is_empty() && member.commit(offsets).await.is_ok() {
                    last_commits.send_modify(|commits| {
                        if let Some(last) = commits.get_mut(position) {
                            *last = Some((begun, Instant::now()));
                        }
                    });
                }
            }
        }
    }
}
