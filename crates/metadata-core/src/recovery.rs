//! Recovery of the metadata after most metadata nodes have lost their databases.
//!
//! The best copy of the metadata can be older than the logs of the brokers. The logs therefore
//! determine which replicas lead, and all versions and epochs resume above any that brokers and
//! clients may have seen.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
};

use access::scram::ScramCredential;
use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, IncarnationId, LeaderEpoch, MetadataVersion, Offset,
    Partition, PartitionEpoch, PartitionId, Topic, TopicId, TopicName, limits::PARTITIONS_PER_TOPIC_MAX,
};
use serde::{Deserialize, Serialize};
use settings::broker_config::LOG_CLEANUP_PAUSED;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Event, Record, State, evolve::position};

/// The margin added to the highest known version. The lost metadata may have been newer than the
/// copy. Versions are log indexes, and even a busy key-value store adds fewer entries than this in
/// a year.
const VERSION_STEP: u64 = 1 << 40;

/// The start of the year 9999, in Unix milliseconds.
const NEVER_MS: u64 = 253_370_764_800_000;

/// The margin added to a partition's highest known epochs.
const EPOCH_STEP: i32 = 100_000;

/// Whether the metadata was recovered between two of its versions.
pub fn is_recovered_between(earlier: MetadataVersion, later: MetadataVersion) -> bool {
    // The recovery may have started from a version below `earlier`.
    later.0.saturating_sub(earlier.0) > VERSION_STEP / 2
}

/// A log on a broker's disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoredLog {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// ID of the topic.
    pub topic_id: TopicId,
    /// Partition id.
    pub partition: PartitionId,
    /// Leader epoch of the last record. `null` if the log has never contained a record.
    pub last_epoch: Option<LeaderEpoch>,
    /// Offset after the last record.
    pub log_end: Offset,
    /// Leader epoch in which the replica leads. `null` if it does not lead.
    pub leads_in: Option<LeaderEpoch>,
}

impl StoredLog {
    /// The sort key for a partition's replicas. The replica with the highest key has all committed
    /// records.
    fn progress(&self) -> (Option<LeaderEpoch>, Offset, Option<LeaderEpoch>) {
        (self.last_epoch, self.log_end, self.leads_in)
    }
}

/// The logs of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerLogs {
    /// The id of the broker.
    pub broker_id: BrokerId,
    /// The host of its REST API.
    pub host: String,
    /// The port of its REST API.
    pub port: u16,
    /// All logs on its disk.
    pub logs: Vec<StoredLog>,
}

/// The replicas of each partition that have a log.
type LogsByPartition<'a> = BTreeMap<(TopicId, PartitionId), Vec<(BrokerId, &'a StoredLog)>>;

/// The recovered metadata.
#[derive(Debug, Clone)]
pub struct RecoveredMetadata {
    /// The state. All brokers are OFFLINE until they register again.
    pub state: State,
    /// The brokers whose logs are unknown, with the number of their replicas. They may have newer
    /// records than the new leaders.
    pub silent_brokers: BTreeMap<BrokerId, usize>,
    /// The partitions without a log on any known disk.
    pub missing_logs: Vec<(TopicName, PartitionId)>,
    /// The partitions whose known logs all belong to replicas that were out of sync.
    pub outdated_logs: Vec<(TopicName, PartitionId)>,
    /// The topics that have logs but are missing from the metadata. Their logs are left on disk.
    pub unknown_topics: BTreeSet<(TopicName, TopicId)>,
    /// The topics that are deleted in the copy, but were restored after it. They do not expire.
    pub restored_topics: Vec<(TopicName, TopicId)>,
}

impl RecoveredMetadata {
    /// Sets `log.cleanup.paused`. Outdated settings then delete no records until an operator has
    /// checked them.
    pub fn pause_cleanup(&mut self) {
        let mut configs = self.state.broker_configs().cluster_wide().clone();
        configs.insert(LOG_CLEANUP_PAUSED.name().to_owned(), "true".to_owned());
        self.state.evolve(self.state.version, &Event::BrokerConfigsChanged { broker_id: None, configs });
    }
}

impl State {
    /// Creates the state from the records of a metadata copy. The copy may lack users' secrets.
    /// Passwords and tokens without secrets are omitted.
    ///
    /// # Errors
    /// Describes why the records are invalid.
    pub fn from_copy(records: impl IntoIterator<Item = Record>) -> Result<Self, String> {
        let mut records = records.into_iter();
        let Some(Record::Header { cluster_id, version, feature_level, .. }) = records.next() else {
            return Err("the first record is not a header".to_owned());
        };
        let mut state = Self::new(cluster_id);
        state.evolve(version, &Event::FeatureLevelChanged { level: feature_level });
        for (position, mut record) in (1..).zip(records) {
            if let Record::User { user, .. } = &mut record {
                user.credentials.retain(ScramCredential::is_complete);
                user.tokens.retain(|_, token| token.is_complete());
            }
            state.restore::<Infallible>(position, record).map_err(|error| error.to_string())?;
        }
        state.check_entities()?;
        Ok(state)
    }

    /// Prepares a copy of the metadata for a new quorum. `seen` is the highest version that a
    /// broker has seen, and `brokers` are those that responded. `first_producer_id` is random,
    /// because the last producer id used is unknown.
    ///
    /// The replica with the most recent log becomes the only member of each ISR, and leads when its
    /// broker registers. The others follow it. No replica is removed from a partition.
    ///
    /// # Errors
    /// Describes the violated invariant if the copy and the logs contradict each other.
    pub fn recover(
        mut self,
        seen: MetadataVersion,
        first_producer_id: i64,
        brokers: &[BrokerLogs],
    ) -> Result<RecoveredMetadata, String> {
        let version = MetadataVersion(self.version.max(seen).0.saturating_add(VERSION_STEP));
        self.expect_brokers(version, brokers);
        self.producer_ids.next = first_producer_id;
        let mut logs = LogsByPartition::new();
        for broker in brokers {
            for log in &broker.logs {
                logs.entry((log.topic_id, log.partition)).or_default().push((broker.broker_id, log));
            }
        }
        let mut missing_logs = Vec::new();
        let outdated_logs = self.topics().flat_map(|topic| outdated_logs(topic, &logs)).collect();
        let topics: Vec<Arc<Topic>> = self.topics().cloned().collect();
        for topic in topics {
            let topic = recover_topic(&topic, &mut logs, &mut missing_logs);
            self.evolve(version, &Event::TopicCreated { topic });
        }
        let restored_topics = self.recover_deleted_topics(&mut logs);
        let unknown = logs.into_values().flatten();
        let unknown_topics = unknown.map(|(_, log)| (log.topic_name.clone(), log.topic_id)).collect();
        let responded: BTreeSet<BrokerId> = brokers.iter().map(|broker| broker.broker_id).collect();
        let mut silent_brokers = BTreeMap::new();
        let partitions = self.topics().flat_map(|topic| &topic.partitions);
        for replica in partitions.flat_map(|partition| &partition.replicas) {
            if !responded.contains(replica) {
                *silent_brokers.entry(*replica).or_default() += 1;
            }
        }
        self.check_entities()?;
        Ok(RecoveredMetadata {
            state: self,
            silent_brokers,
            missing_logs,
            outdated_logs,
            unknown_topics,
            restored_topics,
        })
    }

    /// A deletion may have been undone after the copy, so the logs also decide for deleted topics.
    /// Returns those that were led again, and keeps them until an operator decides.
    fn recover_deleted_topics(&mut self, logs: &mut LogsByPartition<'_>) -> Vec<(TopicName, TopicId)> {
        let mut restored = Vec::new();
        let topics: Vec<_> = self.deleted_topics.iter().cloned().collect();
        for mut deleted in topics {
            let id = deleted.topic.topic_id;
            let was_led_again = |partition: &Partition| {
                let mut found = logs.get(&(id, partition.id)).into_iter().flatten();
                found.any(|(_, log)| log.last_epoch.max(log.leads_in) > Some(partition.leader_epoch))
            };
            if deleted.topic.partitions.iter().any(was_led_again) {
                deleted.restorable_until_ms = NEVER_MS;
                restored.push((deleted.topic.topic_name.clone(), id));
            }
            // The topic may have been purged, so missing logs are not reported.
            deleted.topic = recover_topic(&deleted.topic, logs, &mut Vec::new());
            self.deleted_topics.insert(deleted);
        }
        restored
    }

    /// Replaces the registrations of all brokers. Each process has to register again, and is not
    /// compared with its previous registration, because the copy's record of it may be outdated.
    fn expect_brokers(&mut self, version: MetadataVersion, responded: &[BrokerLogs]) {
        let known: Vec<Broker> = self.brokers().cloned().collect();
        let new = responded.iter().filter(|broker| self.broker(broker.broker_id).is_none());
        let new: Vec<Broker> = new.map(new_broker).collect();
        for (position, broker) in (0..).zip(known.into_iter().chain(new)) {
            let broker = Broker {
                broker_epoch: BrokerEpoch(version.0.saturating_sub(position).cast_signed()),
                incarnation_id: IncarnationId(Uuid::nil()),
                directory_id: None,
                directory_stamp: None,
                disk_lost_at: None,
                status: BrokerStatus::Offline,
                ..broker
            };
            self.evolve(version, &Event::BrokerRegistered { broker });
        }
    }
}

/// Creates an entry for a broker that is missing from the copy.
fn new_broker(logs: &BrokerLogs) -> Broker {
    Broker {
        broker_id: logs.broker_id,
        broker_epoch: BrokerEpoch(0),
        incarnation_id: IncarnationId(Uuid::nil()),
        directory_id: None,
        directory_stamp: None,
        disk_lost_at: None,
        public_key: None,
        host: logs.host.clone(),
        port: logs.port,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        status: BrokerStatus::Offline,
    }
}

/// Returns the partitions that have logs, but none that is known to have all committed records.
fn outdated_logs(topic: &Topic, logs: &LogsByPartition<'_>) -> Vec<(TopicName, PartitionId)> {
    let outdated = topic.partitions.iter().filter(|partition| {
        // A later epoch shows that the copy's ISR is obsolete.
        let is_current = |(broker, log): &(BrokerId, &StoredLog)| {
            partition.isr.contains(broker)
                || partition.eligible_leader_replicas.contains(broker)
                || log.last_epoch.max(log.leads_in) > Some(partition.leader_epoch)
        };
        logs.get(&(topic.topic_id, partition.id)).is_some_and(|found| !found.iter().any(is_current))
    });
    outdated.map(|partition| (topic.topic_name.clone(), partition.id)).collect()
}

/// Takes the logs of a topic from `logs`, and adds its partitions without any to `missing_logs`.
fn recover_topic(
    topic: &Topic,
    logs: &mut LogsByPartition<'_>,
    missing_logs: &mut Vec<(TopicName, PartitionId)>,
) -> Arc<Topic> {
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for partition in with_new_partitions(topic, logs) {
        let found = logs.remove(&(topic.topic_id, partition.id)).unwrap_or_default();
        if found.is_empty() {
            missing_logs.push((topic.topic_name.clone(), partition.id));
        }
        partitions.push(recover_partition(partition, &found));
    }
    Arc::new(Topic { partitions, ..topic.clone() })
}

/// Returns the partitions of a topic, including those that were added after the copy and have logs.
fn with_new_partitions(topic: &Topic, logs: &LogsByPartition<'_>) -> Vec<Partition> {
    let mut partitions = topic.partitions.clone();
    let of_topic = (topic.topic_id, PartitionId(0))..=(topic.topic_id, PartitionId(i32::MAX));
    let last = logs.range(of_topic).next_back().and_then(|((_, partition), _)| position(*partition));
    let last = last.filter(|last| *last < PARTITIONS_PER_TOPIC_MAX);
    let Some(first) = topic.partitions.first() else { return partitions };
    for id in partitions.len()..=last.unwrap_or(0) {
        let Ok(id) = i32::try_from(id) else { break };
        let holders = logs.get(&(topic.topic_id, PartitionId(id))).into_iter().flatten();
        let mut replicas: Vec<BrokerId> = holders.map(|(broker, _)| *broker).collect();
        if replicas.is_empty() {
            replicas.clone_from(&first.replicas);
        }
        let isr = replicas.clone();
        partitions.push(Partition { id: PartitionId(id), replicas, isr, ..Partition::default() });
    }
    partitions
}

/// Selects the replica that will lead. If no log was found, the replicas recorded in the copy
/// remain candidates.
fn recover_partition(partition: Partition, logs: &[(BrokerId, &StoredLog)]) -> Partition {
    let known_epochs = logs.iter().flat_map(|(_, log)| [log.last_epoch, log.leads_in]).flatten();
    let leader_epoch = known_epochs.fold(partition.leader_epoch, LeaderEpoch::max);
    let mut recovered = Partition {
        leader: None,
        leader_epoch: LeaderEpoch(leader_epoch.0.saturating_add(EPOCH_STEP)),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0.saturating_add(EPOCH_STEP)),
        reassignment: None,
        ..partition
    };
    // Keep every broker that has a log as a replica: the copy may predate a reassignment, and
    // brokers delete replicas that are not assigned to them.
    for (broker, _) in logs {
        if !recovered.replicas.contains(broker) {
            recovered.replicas.push(*broker);
        }
    }
    if let Some((best, _)) = logs.iter().max_by_key(|(_, log)| log.progress()) {
        recovered.isr = vec![*best];
        recovered.eligible_leader_replicas = Vec::new();
    }
    recovered
}

#[cfg(test)]
mod tests {
    use common::ClusterId;

    use super::*;
    use crate::{Command, Proposal};

    const TOPIC: TopicId = TopicId(Uuid::from_u128(7));

    fn name(topic: &str) -> TopicName {
        TopicName::new(topic).unwrap()
    }

    /// A broker with logs of partitions: (id, last epoch, end).
    fn broker(id: i32, logs: &[(i32, i32, i64)]) -> BrokerLogs {
        let log = |(partition, epoch, end): &(i32, i32, i64)| StoredLog {
            topic_name: name("orders"),
            topic_id: TOPIC,
            partition: PartitionId(*partition),
            last_epoch: Some(LeaderEpoch(*epoch)),
            log_end: Offset(*end),
            leads_in: None,
        };
        let logs = logs.iter().map(log).collect();
        BrokerLogs { broker_id: BrokerId(id), host: "localhost".to_owned(), port: 8081, logs }
    }

    /// A copy with the brokers 1 to 3 and the topic `orders`, which has one partition on 1 and 2.
    fn copy() -> State {
        let mut state = State::new(ClusterId("test".to_owned()));
        for id in 1..=3 {
            let registered = Broker {
                broker_epoch: BrokerEpoch(id.into()),
                directory_id: Some(common::DirectoryId(Uuid::from_u128(1))),
                status: BrokerStatus::Online,
                ..new_broker(&broker(id, &[]))
            };
            state.evolve(MetadataVersion(9), &Event::BrokerRegistered { broker: registered });
        }
        let replicas = vec![BrokerId(1), BrokerId(2)];
        let partition = Partition {
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(4),
            isr: replicas.clone(),
            replicas,
            ..Partition::default()
        };
        let topic = Topic {
            topic_name: name("orders"),
            topic_id: TOPIC,
            replication_factor: 2,
            configs: BTreeMap::new(),
            partitions: vec![partition],
        };
        state.evolve(MetadataVersion(9), &Event::TopicCreated { topic: Arc::new(topic) });
        state.check_invariants().unwrap();
        state
    }

    /// Registers a broker as a new process with another disk.
    fn register(state: &mut State, id: i32) {
        let command = Command::RegisterBroker {
            broker_id: BrokerId(id),
            incarnation_id: IncarnationId(Uuid::from_u128(5)),
            host: "localhost".to_owned(),
            port: 8081,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            directory_id: Some(common::DirectoryId(Uuid::from_u128(2))),
            public_key: None,
            directory_stamps: Vec::new(),
            previous_is_gone: false,
        };
        let proposal =
            Proposal { time_ms: 1, author: "test".into(), principal: None, request_id: None, command };
        let index = MetadataVersion(state.version().0 + 1);
        state.apply(index, &proposal).result.unwrap();
        state.check_invariants().unwrap();
    }

    #[test]
    fn the_replica_with_the_most_recent_log_leads() {
        let brokers = [broker(1, &[(0, 4, 90)]), broker(2, &[(0, 6, 80)]), broker(3, &[])];
        let recovered = copy().recover(MetadataVersion(20), 5_000, &brokers).unwrap();
        assert!(recovered.silent_brokers.is_empty() && recovered.missing_logs.is_empty());
        let mut state = recovered.state;
        state.check_invariants().unwrap();
        assert!(state.version().0 > 100_000_000_000, "brokers that did not respond can have newer versions");
        register(&mut state, 1);
        assert_eq!(state.topic("orders").unwrap().partitions[0].leader, None, "it lacks records");
        register(&mut state, 2);
        let partition = &state.topic("orders").unwrap().partitions[0];
        assert_eq!((partition.leader, &partition.isr), (Some(BrokerId(2)), &vec![BrokerId(2)]));
        assert!(partition.leader_epoch > LeaderEpoch(6), "clients ignore lower epochs");
    }

    #[test]
    fn logs_that_the_copy_does_not_know_are_kept() {
        // Since the copy, the replica on broker 1 has moved to the new broker 4, and the topic has
        // another partition.
        let mut newest = broker(4, &[(0, 7, 100), (1, 7, 10)]);
        let unknown = StoredLog { topic_id: TopicId(Uuid::from_u128(8)), ..newest.logs[0].clone() };
        newest.logs.push(StoredLog { topic_name: name("new"), ..unknown });
        let brokers = [broker(1, &[]), broker(2, &[(0, 7, 99)]), newest];
        let recovered = copy().recover(MetadataVersion(9), 5_000, &brokers).unwrap();
        let topic = recovered.state.topic("orders").unwrap();
        assert_eq!(topic.partitions[0].replicas, [BrokerId(1), BrokerId(2), BrokerId(4)]);
        assert_eq!(topic.partitions[0].isr, [BrokerId(4)]);
        assert_eq!((topic.partitions.len(), &topic.partitions[1].replicas), (2, &vec![BrokerId(4)]));
        assert_eq!(recovered.unknown_topics, [(name("new"), TopicId(Uuid::from_u128(8)))].into());
        recovered.state.check_invariants().unwrap();
    }

    #[test]
    fn brokers_that_do_not_respond_are_reported() {
        let recovered = copy().recover(MetadataVersion(9), 5_000, &[broker(2, &[])]).unwrap();
        assert_eq!(recovered.silent_brokers, [(BrokerId(1), 1)].into());
        assert_eq!(recovered.missing_logs, [(name("orders"), PartitionId(0))]);
    }

    #[test]
    fn copies_without_secrets_can_be_used() {
        let state = copy();
        let records: Vec<Record> = state.records().collect();
        let copied = State::from_copy(records.clone()).unwrap();
        assert_eq!(copied.digest(), state.digest());
        assert!(State::from_copy(records.into_iter().skip(1)).is_err());
    }

    #[test]
    fn the_first_quorum_id_survives_snapshots_and_a_recovery() {
        let [first, second] = [1, 2].map(|id| common::QuorumId(Uuid::from_u128(id)));
        let mut state = State::new(ClusterId("test".to_owned()));
        for (index, quorum_id) in [(MetadataVersion(1), first), (MetadataVersion(2), second)] {
            let (_, events) = state.decide(index, &Command::AssignQuorumId { quorum_id }).unwrap();
            events.iter().for_each(|event| state.evolve(index, event));
        }
        let state = State::from_records(state.records().map(Ok::<_, Infallible>)).unwrap();
        let recovered = State::from_copy(state.records()).unwrap().recover(MetadataVersion(2), 0, &[]);
        assert_eq!(recovered.unwrap().state.quorum_id(), Some(first));
    }

    #[test]
    fn a_topic_that_was_restored_after_the_copy_keeps_its_new_records() {
        let recover = |brokers: &[BrokerLogs]| {
            let mut state = copy();
            let deleted = Event::TopicDeleted {
                topic_name: name("orders"),
                topic_id: TOPIC,
                restorable_until_ms: Some(50),
            };
            state.evolve(MetadataVersion(9), &deleted);
            let recovered = state.recover(MetadataVersion(9), 5_000, brokers).unwrap();
            recovered.state.check_invariants().unwrap();
            assert!(recovered.unknown_topics.is_empty());
            (recovered.state.deleted_topics().get(TOPIC).unwrap().clone(), recovered.restored_topics)
        };
        let (deleted, restored) = recover(&[broker(1, &[(0, 4, 10)])]);
        assert_eq!((deleted.restorable_until_ms, restored.len()), (50, 0));

        let (deleted, restored) = recover(&[broker(1, &[(0, 4, 10)]), broker(3, &[(0, 7, 90), (1, 0, 5)])]);
        assert_eq!((deleted.restorable_until_ms, restored.len()), (NEVER_MS, 1));
        let isrs: Vec<_> = deleted.topic.partitions.iter().map(|partition| partition.isr.clone()).collect();
        assert_eq!(isrs, [[BrokerId(3)], [BrokerId(3)]]);
        assert!(deleted.topic.partitions[0].leader_epoch > LeaderEpoch(7));
    }

    #[test]
    fn a_partition_without_the_log_of_an_in_sync_replica_is_reported() {
        for (holder, epoch, outdated) in [(3, 4, 1), (3, 5, 0), (2, 4, 0)] {
            let brokers = [broker(1, &[]), broker(holder, &[(0, epoch, 2)])];
            let recovered = copy().recover(MetadataVersion(9), 0, &brokers).unwrap();
            assert_eq!(recovered.outdated_logs.len(), outdated, "{holder}, {epoch}");
        }
    }
}
