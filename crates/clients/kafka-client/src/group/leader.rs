//! The leader of a classic group: assigns the partitions and detects when the topics change.

use std::collections::BTreeMap;

use common::CollectTree;
use kafka_wire::messages::{join_group::JoinGroupResponseMember, sync_group::SyncGroupRequestAssignment};
use tokio::time::sleep;

use super::{
    Assignor,
    assignor::{self, Members},
    subscription::{Subscription, encode_assignment},
};
use crate::cluster::Cluster;

/// The information that the leader needs for the assignment.
#[derive(Debug)]
pub(super) struct GroupLeader {
    members: Members,
    /// The number of partitions of each subscribed topic. Topics that do not exist are omitted.
    counts: BTreeMap<String, i32>,
}

impl GroupLeader {
    /// Decodes the subscriptions and requests the metadata of their topics.
    pub(super) async fn load(cluster: &Cluster, members: &[JoinGroupResponseMember]) -> Self {
        let subscriptions =
            members.iter().map(|member| (member.member_id.clone(), Subscription::decode(&member.metadata)));
        let mut leader = Self { members: subscriptions.collect_tree(), counts: BTreeMap::new() };
        leader.counts = leader.count_partitions(cluster).await;
        leader
    }

    /// The encoded assignment of each member.
    pub(super) fn assignments(&self, assignor: Assignor) -> Vec<SyncGroupRequestAssignment> {
        let assignments = assignor::assign(assignor, &self.members, &self.counts).into_iter();
        let assignments = assignments.map(|(member_id, assignment)| {
            let assignment = encode_assignment(&assignment);
            SyncGroupRequestAssignment { member_id, assignment }
        });
        assignments.collect()
    }

    /// Returns when a topic's partition count changes, polling every `metadata.max.age.ms`.
    pub(super) async fn wait_for_new_partitions(&self, cluster: &Cluster) {
        loop {
            sleep(cluster.options().metadata_max_age).await;
            if self.count_partitions(cluster).await != self.counts {
                return;
            }
        }
    }

    async fn count_partitions(&self, cluster: &Cluster) -> BTreeMap<String, i32> {
        let topics =
            || self.members.values().flat_map(|subscription| &subscription.topics).map(String::as_str);
        let known_generation = cluster.generation();
        // If the refresh fails, fall back to the cached metadata.
        let _ = cluster.refresh(topics(), known_generation).await;
        let counts = topics().filter_map(|topic| {
            let partitions = cluster.known_topic(topic)?.partitions.len();
            Some((topic.to_owned(), i32::try_from(partitions).unwrap_or(i32::MAX)))
        });
        counts.collect_tree()
    }
}
