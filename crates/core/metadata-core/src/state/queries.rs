//! Read-only queries on the state.

use std::sync::Arc;

use common::{
    Broker, BrokerId, ClusterId, MetadataVersion, PartitionId, QuorumId, Topic, TopicId, TopicName,
};

use super::{AccessControl, BrokerConfigs, DeletedTopics, GroupConfigs, State};
use crate::{
    Command, Rejection,
    command::FEATURE_LEVEL_MAX,
    digest::Digest,
    election::{ElectionCandidates, ElectionRules, elect_preferred_leader},
};

impl State {
    pub fn cluster_id(&self) -> &ClusterId {
        &self.cluster_id
    }

    /// The id of the quorum. `None` until a broker with a data directory registers.
    pub fn quorum_id(&self) -> Option<QuorumId> {
        self.quorum_id
    }

    /// The Raft index of the last command that produced an event.
    pub fn version(&self) -> MetadataVersion {
        self.version
    }

    pub fn feature_level(&self) -> u16 {
        self.features.level
    }

    /// Checks that the feature level of the cluster allows a command.
    ///
    /// # Errors
    /// Returns [`Rejection::InvalidFeatureLevel`].
    pub fn check_level(&self, command: &Command) -> Result<(), Rejection> {
        let needed = command.feature_level();
        let level = self.feature_level();
        if needed <= level {
            return Ok(());
        }
        let detail = format!(
            "this command requires feature level {needed}, but the cluster is at level {level}; raise it \
             once all nodes support it"
        );
        Err(Rejection::InvalidFeatureLevel { detail })
    }

    /// Whether this build supports the feature level of the cluster. Otherwise the node must stop,
    /// because it would apply later commands differently from other nodes.
    pub fn is_supported(&self) -> bool {
        self.features.level <= FEATURE_LEVEL_MAX
    }

    /// The first free producer id.
    pub fn next_producer_id(&self) -> i64 {
        self.producer_ids.next
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.by_id(id)
    }

    /// All topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.iter()
    }

    /// The topics sorted by name, beginning at `start`. Use this for pagination.
    pub fn topics_from(&self, start: &str) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.iter_from(start)
    }

    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// The deleted topics that can be restored.
    pub fn deleted_topics(&self) -> &DeletedTopics {
        &self.deleted_topics
    }

    pub fn broker(&self, id: BrokerId) -> Option<&Broker> {
        self.brokers.get(id)
    }

    /// All brokers, sorted by id.
    pub fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter()
    }

    pub fn broker_configs(&self) -> &BrokerConfigs {
        &self.broker_configs
    }

    pub fn group_configs(&self) -> &GroupConfigs {
        &self.group_configs
    }

    /// The ACLs, users and quotas.
    pub fn access(&self) -> &AccessControl {
        &self.access
    }

    pub fn broker_count(&self) -> usize {
        self.brokers.len()
    }

    /// The total number of partitions across all topics. This and the following counts take
    /// constant time.
    pub fn total_partitions(&self) -> usize {
        self.partitions.total()
    }

    /// The number of partitions that `broker` leads.
    pub fn leader_partitions(&self, broker: BrokerId) -> usize {
        self.partitions.leaders(broker)
    }

    /// The number of partitions with a replica on `broker`.
    pub fn replica_partitions(&self, broker: BrokerId) -> usize {
        self.partitions.replicas(broker)
    }

    /// The number of partitions without a leader.
    pub fn offline_partitions(&self) -> usize {
        self.partitions.leaderless()
    }

    /// The number of partitions with replicas outside the ISR.
    pub fn under_replicated_partitions(&self) -> usize {
        self.partitions.under_replicated()
    }

    /// The number of partitions not currently led by their preferred replica.
    pub fn non_preferred_partitions(&self) -> usize {
        self.partitions.non_preferred()
    }

    /// The topics that have partitions with moving replicas, sorted by name. Takes time
    /// proportional to the number of such topics.
    pub fn reassigning_topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.partitions.moving_topics().filter_map(|name| self.topic(name.as_str()))
    }

    /// Returns the partitions whose preferred replica is in sync and ONLINE but is not the leader,
    /// each with that replica. Takes time proportional to the number of partitions not led by their
    /// preferred replica.
    pub fn partitions_for_preferred_election(&self) -> Vec<(TopicName, PartitionId, BrokerId)> {
        let is_online = |id| self.brokers.is_online(id);
        let candidates = ElectionCandidates { brokers: &self.brokers, is_online: &is_online };
        let topics = self.partitions.non_preferred_topics().filter_map(|name| self.topic(name.as_str()));
        let partitions = topics.flat_map(|topic| {
            let rules = ElectionRules::of(self, topic);
            topic.partitions.iter().filter_map(move |partition| {
                let preferred = elect_preferred_leader(partition, rules, candidates)?.leader?;
                Some((topic.topic_name.clone(), partition.id, preferred))
            })
        });
        partitions.collect()
    }

    /// The digest of the whole state. Equal states have equal digests on every node, build and
    /// machine. It is updated with each change and takes constant time. It finds nodes that have
    /// diverged, but does not protect against attackers.
    pub fn digest(&self) -> u64 {
        let digest = Digest::new(0)
            .bytes(self.cluster_id.0.as_bytes())
            .word(self.version.0)
            .word(self.features.level.into())
            .int(self.producer_ids.next)
            .word(self.brokers.digest())
            .word(self.topics.digest())
            .word(self.partitions.digest())
            .word(self.requests.digest());
        let broker_configs = (!self.broker_configs.is_empty()).then(|| self.broker_configs.digest());
        let group_configs = (!self.group_configs.is_empty()).then(|| self.group_configs.digest());
        let access = (!self.access.is_unused()).then(|| self.access.digest());
        let deleted_topics = (!self.deleted_topics.is_empty()).then(|| self.deleted_topics.digest());
        let quorum = self.quorum_id.map(|id| Digest::new(0).bytes(id.0.as_bytes()).finish());
        [broker_configs, group_configs, access, deleted_topics, quorum, self.owners.digest()]
            .into_iter()
            .flatten()
            .fold(digest, Digest::word)
            .finish()
    }
}
