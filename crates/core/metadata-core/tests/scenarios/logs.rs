//! A minimal simulation of partition logs that reveals lost records: the number of acknowledged
//! records, and how many of them each replica has.

use std::collections::BTreeMap;

use common::{BrokerId, MinInsyncReplicas, Partition, PartitionId, Topic, TopicId};
use metadata_core::{AppliedCommand, Command, Event, Proposal, State};
use proptest::{prelude::*, test_runner::TestCaseError};
use settings::{TopicConfig, broker_config::topic_defaults};

#[derive(Default)]
pub(crate) struct Logs(BTreeMap<(TopicId, PartitionId), Log>);

/// The log of one partition.
#[derive(Default)]
struct Log {
    /// The number of acknowledged records, without those that an unclean election has lost.
    acknowledged: u64,
    /// The number of these records that each replica has, from the start of the log. Replicas
    /// without an entry have none.
    replicated: BTreeMap<BrokerId, u64>,
}

impl Logs {
    /// Applies a command: first the writes of brokers that do not know it yet, then the writes
    /// after it.
    pub(crate) fn apply(
        &mut self,
        before: &State,
        proposal: &Proposal,
        applied: &AppliedCommand,
        after: &State,
    ) -> Result<(), TestCaseError> {
        let restarted = restarted_broker(before, proposal, applied);
        let mut losses = 0;
        let is_deleted = |topic: &TopicId, state: &State| state.deleted_topics().get(*topic).is_some();
        self.0.retain(|(topic, _), _| after.topic_by_id(*topic).is_some() || is_deleted(topic, after));
        for ((topic, _), log) in &mut self.0 {
            if let Some(restarted) = restarted.filter(|_| is_deleted(topic, before)) {
                log.restart(restarted);
            }
        }
        for topic in after.topics() {
            let former = before.topic_by_id(topic.topic_id);
            for partition in &topic.partitions {
                let log = self.0.entry((topic.topic_id, partition.id)).or_default();
                let id = usize::try_from(partition.id.0).unwrap();
                if let Some((topic, former)) = former.and_then(|it| Some((it, it.partitions.get(id)?))) {
                    let restarted =
                        restarted.or_else(|| withdrawn_replica(&proposal.command, former, partition));
                    log.write_before_change(min_insync(before, topic), former, restarted);
                    let loses = log.change(former, partition, &proposal.command, |leader| {
                        let wiped = restarted
                            .is_some_and(|(id, remaining)| id == leader && remaining != RemainingLog::All);
                        let unclean = allows_unclean_elections(before, topic);
                        may_lose(unclean, former, leader, wiped, &proposal.command, after)
                    });
                    losses += usize::from(loses);
                }
                if is_deleted(&topic.topic_id, before) {
                    log.restore(partition, allows_unclean_elections(before, topic));
                }
                log.check(partition)?;
                log.acknowledge(partition, min_insync(after, topic));
            }
        }
        let counted = applied.unclean_elections(&proposal.command);
        prop_assert!(losses <= counted, "{} of {} losses counted: {:?}", counted, losses, proposal);
        Ok(())
    }
}

/// The effective `min.insync.replicas` of a topic.
fn min_insync(state: &State, topic: &Topic) -> MinInsyncReplicas {
    TopicConfig::of(topic, &topic_defaults(&[state.broker_configs().cluster_wide()])).min_insync
}

/// The effective `unclean.leader.election.enable` of a topic.
fn allows_unclean_elections(state: &State, topic: &Topic) -> bool {
    TopicConfig::of(topic, &topic_defaults(&[state.broker_configs().cluster_wide()]))
        .unclean_leader_election_enable
}

/// The part of its logs that a broker still has after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RemainingLog {
    All,
    /// The disk is an older copy: only the start of each log is left.
    Start,
    /// The disk was replaced.
    Nothing,
}

/// The broker that registered a new process, and the part of its logs that is left.
fn restarted_broker(
    before: &State,
    proposal: &Proposal,
    applied: &AppliedCommand,
) -> Option<(BrokerId, RemainingLog)> {
    let Command::RegisterBroker { directory_stamps, .. } = &proposal.command else { return None };
    applied.changes.iter().find_map(|change| match &*change.event {
        Event::BrokerRegistered { broker } => {
            let former = before.broker(broker.broker_id)?;
            let restarted = former.incarnation_id != broker.incarnation_id;
            let lost = former.directory_id.is_some() && former.directory_id != broker.directory_id;
            let has_last = former.directory_stamp.is_none_or(|last| directory_stamps.contains(&last));
            let remaining = match (lost, has_last || directory_stamps.is_empty()) {
                (true, _) => RemainingLog::Nothing,
                (false, false) => RemainingLog::Start,
                (false, true) => RemainingLog::All,
            };
            restarted.then_some((broker.broker_id, remaining))
        }
        _ => None,
    })
}

/// The broker that reported that it lacks committed records of this partition, if this changed
/// anything. The generator creates no other changes in the same command.
fn withdrawn_replica(
    command: &Command,
    former: &Partition,
    partition: &Partition,
) -> Option<(BrokerId, RemainingLog)> {
    match command {
        Command::AlterIsr { broker_id, changes, .. }
            if former != partition && changes.iter().all(|change| change.new_isr.is_empty()) =>
        {
            Some((*broker_id, RemainingLog::Start))
        }
        _ => None,
    }
}

impl Log {
    fn records_of(&self, broker: BrokerId) -> u64 {
        self.replicated.get(&broker).copied().unwrap_or(0)
    }

    /// Writes of a leader that does not know the command yet. It needs all members of the ISR.
    fn write_before_change(
        &mut self,
        min_insync: MinInsyncReplicas,
        former: &Partition,
        restarted: Option<(BrokerId, RemainingLog)>,
    ) {
        if !restarted.is_some_and(|(broker, _)| former.isr.contains(&broker)) {
            self.acknowledge(former, min_insync);
        }
        if let Some(restarted) = restarted {
            self.restart(restarted);
        }
    }

    /// Removes the records that a broker lost with its disk.
    fn restart(&mut self, (broker, remaining): (BrokerId, RemainingLog)) {
        match remaining {
            RemainingLog::Nothing => {
                self.replicated.remove(&broker);
            }
            RemainingLog::Start => {
                self.replicated.entry(broker).and_modify(|has| *has /= 2);
            }
            RemainingLog::All => {}
        }
    }

    /// Adds one record to all members of the ISR if there are enough of them to acknowledge it.
    fn acknowledge(&mut self, partition: &Partition, min_insync: MinInsyncReplicas) {
        if partition.leader.is_some() && partition.isr.len() >= partition.min_isr(min_insync) {
            self.acknowledged += 1;
            self.replicated.extend(partition.isr.iter().map(|member| (*member, self.acknowledged)));
        }
    }

    /// Applies a change of the partition. Returns whether acknowledged records were lost.
    fn change(
        &mut self,
        former: &Partition,
        partition: &Partition,
        command: &Command,
        may_lose: impl Fn(BrokerId) -> bool,
    ) -> bool {
        // Members that the leader adds to the ISR have caught up with it.
        if let (Command::AlterIsr { changes, .. }, Some(leader)) = (command, former.leader)
            && changes.iter().any(|change| !change.new_isr.is_empty())
        {
            let has = self.records_of(leader);
            let joined = partition.isr.iter().filter(|member| !former.isr.contains(member));
            self.replicated.extend(joined.map(|member| (*member, has)));
        }
        // Brokers delete the data of removed replicas.
        self.replicated.retain(|broker, _| partition.replicas.contains(broker));
        if let Some(leader) = partition.leader
            && may_lose(leader)
        {
            let all = self.acknowledged;
            self.acknowledged = self.acknowledged.min(self.records_of(leader));
            let remaining = self.acknowledged;
            self.replicated.values_mut().for_each(|has| *has = (*has).min(remaining));
            return remaining < all;
        }
        false
    }

    /// Restores the partition of a deleted topic.
    fn restore(&mut self, partition: &Partition, unclean: bool) {
        self.replicated.retain(|broker, _| partition.replicas.contains(broker));
        if let Some(leader) = partition.leader.filter(|_| unclean) {
            let remaining = self.acknowledged.min(self.records_of(leader));
            self.acknowledged = remaining;
            self.replicated.values_mut().for_each(|has| *has = (*has).min(remaining));
        }
    }

    fn check(&self, partition: &Partition) -> Result<(), TestCaseError> {
        for id in partition.isr.iter().chain(&partition.eligible_leader_replicas) {
            let has = self.records_of(*id);
            let all = self.acknowledged;
            prop_assert!(has == all, "broker {} has {} of {} records: {:?}", id, has, all, partition);
        }
        Ok(())
    }
}

/// Whether the leader was elected uncleanly, because a command or a setting allows it.
fn may_lose(
    unclean: bool,
    former: &Partition,
    leader: BrokerId,
    wiped: bool,
    command: &Command,
    after: &State,
) -> bool {
    let has_all = former.isr.contains(&leader) || former.eligible_leader_replicas.contains(&leader);
    let set_for_all = || after.broker_configs().cluster_wide().values().any(|value| value == "true");
    let enables = |configs: &BTreeMap<String, Option<String>>| {
        configs.values().any(|value| value.as_deref() == Some("true"))
    };
    let allowed = match command {
        Command::ElectUncleanLeaders { .. } => true,
        Command::AlterTopic { configs, .. } => enables(configs) || set_for_all(),
        Command::AlterBrokerConfigs { configs, .. } => enables(configs),
        Command::AlterIsr { changes, .. } => {
            unclean && changes.iter().all(|change| change.new_isr.is_empty())
        }
        _ => unclean,
    };
    allowed && (wiped || !has_all)
}
