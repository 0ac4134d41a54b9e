//! The time that a rebalance takes until every member has its partitions.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use drill::DrillError;
use futures_util::FutureExt as _;
use kafka_client::{
    ChangeKind, Cluster, GroupMember, GroupOptions, GroupProtocol, TopicPartition, group::Partitions,
};
use tokio::{
    sync::{oneshot, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::cluster::{BenchCluster, DEADLINE};

/// Pause before one more member joins. It exceeds the period during which a coordinator treats a
/// group as changing.
const QUIET_PERIOD: Duration = Duration::from_secs(6);

/// A rebalance to measure.
pub(super) struct Rebalance<'a> {
    pub(super) topic: &'a str,
    pub(super) protocol: GroupProtocol,
    pub(super) members: usize,
    pub(super) partitions: usize,
}

/// Running members and their assignments.
struct RunningGroup {
    options: GroupOptions,
    cluster: Cluster,
    assignments: watch::Sender<Vec<Partitions>>,
    /// Dropping a sender stops the member.
    stop: Vec<oneshot::Sender<()>>,
    tasks: JoinSet<()>,
}

impl Rebalance<'_> {
    /// Starts all members at once. Measures from the last start until every member has its
    /// partitions.
    pub(super) async fn start_all(&self, cluster: &BenchCluster) -> Result<Duration, DrillError> {
        let mut group = self.create_group(cluster).await?;
        for _ in 0..self.members {
            group.add_member();
        }
        let begun = Instant::now();
        group.wait_until_balanced(self.members, self.partitions).await?;
        let duration = begun.elapsed();
        group.stop().await;
        Ok(duration)
    }

    /// Adds one member to a group that has been stable for a while.
    pub(super) async fn join_one_more(&self, cluster: &BenchCluster) -> Result<Duration, DrillError> {
        let mut group = self.create_group(cluster).await?;
        for _ in 1..self.members {
            group.add_member();
        }
        group.wait_until_balanced(self.members - 1, self.partitions).await?;
        sleep(QUIET_PERIOD).await;
        let begun = Instant::now();
        group.add_member();
        group.wait_until_balanced(self.members, self.partitions).await?;
        let duration = begun.elapsed();
        group.stop().await;
        Ok(duration)
    }

    async fn create_group(&self, cluster: &BenchCluster) -> Result<RunningGroup, DrillError> {
        let client = cluster.connect();
        client.topic(self.topic).await?;
        let group_id = format!("bench-groups-{}", uuid::Uuid::new_v4().simple());
        let options = GroupOptions::new(group_id, [self.topic.to_owned()], self.protocol);
        let assignments = watch::Sender::default();
        let stop = Vec::new();
        Ok(RunningGroup { options, cluster: client, assignments, stop, tasks: JoinSet::new() })
    }
}

impl RunningGroup {
    fn add_member(&mut self) {
        let position = self.stop.len();
        let (stop, stopped) = oneshot::channel();
        self.stop.push(stop);
        self.assignments.send_modify(|assignments| assignments.push(Partitions::new()));
        let member = GroupMember::join(self.cluster.clone(), self.options.clone());
        self.tasks.spawn(run_member(member, position, self.assignments.clone(), stopped).boxed());
    }

    /// Waits until each partition has one owner, and the assignments of the members differ by at
    /// most one partition.
    async fn wait_until_balanced(&self, members: usize, partitions: usize) -> Result<(), DrillError> {
        let mut assignments = self.assignments.subscribe();
        let min = partitions / members;
        let is_balanced = |assignments: &Vec<Partitions>| {
            let distinct = || assignments.iter().flatten().collect::<BTreeSet<&TopicPartition>>();
            assignments.len() == members
                && assignments.iter().map(BTreeSet::len).sum::<usize>() == partitions
                && assignments.iter().all(|assigned| (min..=min + 1).contains(&assigned.len()))
                && distinct().len() == partitions
        };
        match timeout(DEADLINE, assignments.wait_for(is_balanced)).await {
            Ok(Ok(_)) => Ok(()),
            _ => {
                let sizes: Vec<usize> = self.assignments.borrow().iter().map(BTreeSet::len).collect();
                Err(DrillError::failed(format!(
                    "the group is not balanced; partitions per member: {sizes:?}"
                )))
            }
        }
    }

    /// Makes all members leave, so that the next group does not wait for them.
    async fn stop(mut self) {
        self.stop.clear();
        while self.tasks.join_next().await.is_some() {}
    }
}

async fn run_member(
    mut member: GroupMember,
    position: usize,
    assignments: watch::Sender<Vec<Partitions>>,
    mut stopped: oneshot::Receiver<()>,
) {
    loop {
        let change = tokio::select! {
            change = member.next() => change,
            // The sender is never used, only dropped.
            _ = &mut stopped => break,
        };
        let Ok(change) = change else { return };
        assignments.send_modify(|assignments| {
            let Some(assigned) = assignments.get_mut(position) else { return };
            match change.kind {
                ChangeKind::Assigned => assigned.extend(change.partitions.iter().cloned()),
                ChangeKind::Revoked | ChangeKind::Lost => {
                    assigned.retain(|partition| !change.partitions.contains(partition));
                }
            }
        });
    }
    // If the request is lost, the session timeout removes the member.
    let _ = member.leave().await;
}
