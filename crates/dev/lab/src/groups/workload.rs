//! Groups for simulations: [`GroupWorkload`] and [`ShareGroupWorkload`].

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use drill::topics::log_ends;
use kafka_client::{Address, TopicPartition};

use super::{
    group::{Group, GroupKind},
    member::SharedHistory,
    rest_group::RestGroup,
};

/// The number of members at the start.
const FIRST_MEMBERS: usize = 2;

/// A consumer group whose members join, leave and crash. Dropping it stops all members.
pub struct GroupWorkload {
    group: Group,
    random: fastrand::Rng,
}

impl GroupWorkload {
    /// Starts a group that reads a topic with `partitions` partitions, using a randomly chosen
    /// protocol.
    pub fn start(bootstrap: Vec<Address>, topic: &str, partitions: usize) -> Self {
        let mut random = fastrand::Rng::new();
        let kind = random.choice(GroupKind::ALL).unwrap_or(GroupKind::Consumer);
        let mut group = Group::new(kind, bootstrap, topic, partition_ids(partitions));
        for _ in 0..FIRST_MEMBERS {
            group.add_member(&mut random);
        }
        Self { group, random }
    }

    /// Adds, stops, crashes or restarts a random member.
    pub async fn change_members(&mut self) {
        self.group.change_members(&mut self.random).await;
    }

    /// Crashes a static member, starts a rebalance, and starts the member again.
    pub async fn restart_static_member_in_rebalance(&mut self) {
        self.group.restart_static_member_in_rebalance(&mut self.random).await;
    }

    /// Waits until the group is stable and has consumed all current records, then checks its
    /// history.
    ///
    /// # Errors
    /// Returns an error if the group makes no progress for `patience`, if a member failed with a
    /// fatal error, or if a guarantee was violated.
    pub async fn finish(self, patience: Duration) -> Result<(), String> {
        let Group { kind, topic, partitions, history, .. } = &self.group;
        let failed = |problem: String| format!("{} group: {problem}", kind.name());
        let fatal_error = history.lock().fatal_errors.first().cloned();
        if let Some(error) = fatal_error {
            return Err(failed(format!("a member failed: {error}")));
        }
        self.group.wait_until_stable().await.map_err(failed)?;
        let ends = log_ends(&self.group.connect(), topic, partitions).await;
        let ends = ends.map_err(|error| failed(error.to_string()))?;
        check_history(history, &ends, patience).await.map_err(failed)
    }
}

/// A share group whose readers use the REST API. Dropping it stops them.
pub struct ShareGroupWorkload(RestGroup);

impl ShareGroupWorkload {
    /// Starts to read a topic with this number of partitions. `brokers` contains the base URLs of
    /// all brokers.
    pub fn start(bootstrap: Vec<Address>, brokers: &[String], topic: &str, partitions: usize) -> Self {
        Self(RestGroup::start(bootstrap, brokers, topic, partition_ids(partitions)))
    }

    /// Waits until the group has received all current records, then checks its history.
    ///
    /// Reader errors are not checked, because a broker that has no connection to the controllers
    /// may not know the topic.
    ///
    /// # Errors
    /// Returns an error if the group makes no progress for `patience`, or if a guarantee was
    /// violated.
    pub async fn finish(self, patience: Duration) -> Result<(), String> {
        let Self(group) = self;
        let failed = |problem: String| format!("share group: {problem}");
        let ends = log_ends(&group.connect(), &group.topic, &group.partitions).await;
        let ends = ends.map_err(|error| failed(error.to_string()))?;
        check_history(&group.history, &ends, patience).await.map_err(failed)
    }
}

fn partition_ids(count: usize) -> Vec<PartitionId> {
    (0..i32::try_from(count).unwrap_or(i32::MAX)).map(PartitionId).collect()
}

/// Waits until all records before `ends` are consumed, then checks the guarantees.
async fn check_history(
    history: &SharedHistory,
    ends: &BTreeMap<TopicPartition, Offset>,
    patience: Duration,
) -> Result<(), String> {
    history.wait_until_consumed(ends, patience).await?;
    let violations = history.lock().violations();
    for (guarantee, violations) in violations {
        if let Some(violation) = violations.first() {
            return Err(format!("{guarantee}: {violation}"));
        }
    }
    Ok(())
}
