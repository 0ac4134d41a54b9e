//! The invariants of the state. Tests check them after each command, and snapshots must satisfy
//! them.

use std::collections::BTreeSet;

use common::{
    Broker, BrokerId, CollectTree, Partition, Topic,
    limits::{BROKERS_MAX, PARTITIONS_MAX, PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX, TOPICS_MAX},
};
use settings::{broker_config, topic_config};

use super::{Delta, PartitionIndex, State};
use crate::{
    command::{FEATURE_LEVEL_INITIAL, FEATURE_LEVEL_MAX},
    election::ElectionRules,
    reassignment::{complete, settled},
};

/// Returns an error with a message unless the condition is true.
macro_rules! ensure {
    ($holds:expr, $($text:tt)+) => {
        if !$holds {
            return Err(format!($($text)+));
        }
    };
}

impl State {
    /// Checks all invariants of the state and its indexes. This takes time proportional to the size
    /// of the state.
    ///
    /// 1. This build knows the feature level, and the next producer id is not negative.
    /// 2. Broker epochs are unique Raft indexes up to the version. Broker ids are not negative.
    /// 3. Partition `i` is at index `i`. It has at least one replica, and all replicas are on
    ///    different registered brokers.
    /// 4. The ISR and the eligible replicas are disjoint subsets of the replicas, in the same
    ///    order. No replica is eligible while the ISR is large enough for the high watermark to
    ///    advance.
    /// 5. A partition has a leader if and only if an ISR member or an eligible replica is ONLINE.
    ///    If the topic allows unclean elections, any other replica counts as well, unless a move is
    ///    adding it. The leader is in the ISR, and then all members of the ISR are ONLINE.
    /// 6. During a move, the original replicas come first, followed by the new ones. A move that is
    ///    still recorded is not yet complete.
    /// 7. Topic names do not collide, and topic ids are unique. All settings are valid. Broker
    ///    settings belong to registered brokers. Group settings are within the limits of the broker
    ///    settings.
    /// 8. All values are within [`common::limits`] and [`access::limits`]. ACLs, credentials and
    ///    quotas are valid.
    /// 9. A deleted topic does not exist, and there are not too many of them.
    /// 10. Every index and digest matches the data.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.check_entities()?;
        self.check_indexes()
    }

    /// Checks invariants 1 to 9, for a state whose indexes were just built.
    pub(crate) fn check_entities(&self) -> Result<(), String> {
        let level = self.features.level;
        let levels = FEATURE_LEVEL_INITIAL..=FEATURE_LEVEL_MAX;
        ensure!(levels.contains(&level), "feature level is {level}; this build supports {levels:?}");
        ensure!(self.producer_ids.next >= 0, "next producer id {} is negative", self.producer_ids.next);
        self.check_brokers()?;
        self.check_broker_configs()?;
        self.check_group_configs()?;
        self.access.check()?;
        self.deleted_topics.check(|id| self.topic_by_id(id).is_some())?;
        let topics = self.topics.len();
        let partitions = self.partitions.total();
        ensure!(topics <= TOPICS_MAX, "{topics} topics exceed the maximum of {TOPICS_MAX}");
        ensure!(
            partitions <= PARTITIONS_MAX,
            "{partitions} partitions exceed the maximum of {PARTITIONS_MAX}"
        );
        self.topics().try_for_each(|topic| self.check_topic(topic))
    }

    fn check_brokers(&self) -> Result<(), String> {
        let count = self.brokers.len();
        ensure!(count <= BROKERS_MAX, "{count} brokers exceed the maximum of {BROKERS_MAX}");
        let mut epochs = BTreeSet::new();
        for Broker { broker_id, broker_epoch, .. } in self.brokers() {
            ensure!(broker_id.0 >= 0, "broker id {broker_id} is negative");
            let known = u64::try_from(broker_epoch.0).is_ok_and(|epoch| epoch <= self.version.0);
            ensure!(known, "broker {broker_id}: epoch {broker_epoch} is not 0 to version {}", self.version);
            ensure!(
                epochs.insert(*broker_epoch),
                "broker {broker_id}: another broker also has epoch {broker_epoch}"
            );
        }
        Ok(())
    }

    fn check_broker_configs(&self) -> Result<(), String> {
        let configs = &self.broker_configs;
        let valid = |configs, for_one| broker_config::validate(configs, for_one).map_err(|it| it.to_string());
        valid(configs.cluster_wide(), false)?;
        configs.brokers().try_for_each(|(id, configs)| {
            ensure!(self.broker(id).is_some(), "broker {id} has settings but is not registered");
            ensure!(!configs.is_empty(), "broker {id} has an entry without settings");
            valid(configs, true)
        })
    }

    fn check_group_configs(&self) -> Result<(), String> {
        self.group_configs.check()?;
        self.group_configs
            .validate(self.broker_configs.cluster_wide())
            .map_err(|conflict| conflict.to_string())
    }

    fn check_topic(&self, topic: &Topic) -> Result<(), String> {
        let name = &topic.topic_name;
        let partitions = topic.partitions.len();
        ensure!(
            (1..=PARTITIONS_PER_TOPIC_MAX).contains(&partitions),
            "topic {name} has {partitions} partitions, not 1 to {PARTITIONS_PER_TOPIC_MAX}"
        );
        let other = self.topics.colliding(name);
        ensure!(other.is_none(), "topics {name} and {other:?} collide");
        let found = self.topic_by_id(topic.topic_id).map(|found| &found.topic_name);
        ensure!(found == Some(name), "topic id {} of {name} resolves to {found:?}", topic.topic_id);
        topic_config::validate(&topic.configs).map_err(|error| format!("topic {name}: {error}"))?;
        for (position, partition) in topic.partitions.iter().enumerate() {
            let id = partition.id.0;
            ensure!(
                usize::try_from(id) == Ok(position),
                "topic {name}: partition {id} is at index {position}"
            );
            self.check_partition(partition, ElectionRules::of(self, topic))
                .map_err(|error| format!("topic {name} partition {id}: {error}"))?;
        }
        Ok(())
    }

    fn check_partition(&self, partition: &Partition, rules: ElectionRules) -> Result<(), String> {
        let Partition { leader, leader_epoch, partition_epoch, replicas, isr, .. } = partition;
        ensure!((1..=2 * REPLICATION_FACTOR_MAX).contains(&replicas.len()), "{} replicas", replicas.len());
        ensure!(leader_epoch.0 >= 0 && partition_epoch.0 >= 0, "an epoch is negative: {partition:?}");
        for (position, replica) in replicas.iter().enumerate() {
            ensure!(self.broker(*replica).is_some(), "replica {replica} is not registered");
            ensure!(
                !replicas.iter().skip(position + 1).any(|other| other == replica),
                "broker {replica} has two replicas"
            );
        }
        let eligible = &partition.eligible_leader_replicas;
        for (what, members) in [("ISR", isr), ("eligible", eligible)] {
            let mut rest = replicas.iter();
            let ordered = members.iter().all(|member| rest.any(|replica| replica == member));
            ensure!(ordered, "{what} {members:?} is not a subset of replicas {replicas:?} in the same order");
        }
        ensure!(!eligible.iter().any(|id| isr.contains(id)), "eligible {eligible:?} and ISR {isr:?} overlap");
        let min_isr = partition.min_isr(rules.min_insync);
        ensure!(
            eligible.is_empty() || partition.is_under_min_isr(rules.min_insync),
            "replicas {eligible:?} are eligible, but the ISR {isr:?} has at least {min_isr} members"
        );
        let is_online = |id: &&BrokerId| self.brokers.is_online(**id);
        match leader {
            Some(leader) => {
                ensure!(isr.contains(leader), "leader {leader} is not in the ISR {isr:?}");
                let offline = isr.iter().find(|member| !is_online(member));
                ensure!(
                    offline.is_none(),
                    "the leader is {leader}, but ISR member {offline:?} is not ONLINE"
                );
            }
            None => {
                let unclean = if rules.unclean { settled(partition) } else { &[] };
                let possible_leader = isr.iter().chain(eligible).chain(unclean).find(is_online);
                ensure!(
                    possible_leader.is_none(),
                    "the partition has no leader, but {possible_leader:?} can lead: {partition:?}"
                );
            }
        }
        check_move(partition, rules)
    }

    /// Checks invariant 10.
    fn check_indexes(&self) -> Result<(), String> {
        let mut partitions = PartitionIndex::default();
        for topic in self.topics() {
            let mut delta = Delta::default();
            topic.partitions.iter().for_each(|partition| delta.add(topic.topic_id, partition));
            partitions.apply(&topic.topic_name, delta);
        }
        ensure!(
            partitions == self.partitions,
            "partition index: {:?}\nrebuilt: {partitions:?}",
            self.partitions
        );
        ensure!(self.topics.indexes_hold(), "topic indexes differ from rebuilt ones");
        ensure!(self.brokers.indexes_hold(), "broker digest differs from a rebuilt one");
        ensure!(self.group_configs.indexes_hold(), "digest of groups' settings differs from a rebuilt one");
        ensure!(self.access.indexes_hold(), "indexes of ACLs, users or quotas differ from rebuilt ones");
        ensure!(self.requests.indexes_hold(), "request indexes differ from rebuilt ones");
        Ok(())
    }
}

fn check_move(partition: &Partition, rules: ElectionRules) -> Result<(), String> {
    let Some(moving) = partition.reassignment.as_deref() else { return Ok(()) };
    let target = &moving.target;
    let settled = settled(partition);
    ensure!((1..=REPLICATION_FACTOR_MAX).contains(&target.len()), "the target has {} replicas", target.len());
    let distinct: BTreeSet<_> = target.iter().collect_tree();
    ensure!(distinct.len() == target.len(), "the target {target:?} contains a duplicate replica");
    let difference = |ids: &[BrokerId], others: &[BrokerId]| {
        ids.iter().copied().filter(|id| !others.contains(id)).collect::<Vec<_>>()
    };
    ensure!(
        moving.adding == difference(target, settled),
        "{moving:?} does not match the added replicas of {settled:?}"
    );
    ensure!(
        moving.removing == difference(settled, target),
        "{moving:?} does not match the removed replicas of {settled:?}"
    );
    ensure!(
        partition.replicas.ends_with(&moving.adding),
        "the replicas added by {moving:?} are not last in {partition:?}"
    );
    let mut completed = partition.clone();
    complete(&mut completed, rules);
    ensure!(completed == *partition, "the reassignment is complete but still recorded: {partition:?}");
    Ok(())
}
