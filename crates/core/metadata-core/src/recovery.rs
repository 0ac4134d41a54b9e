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
    Broker, BrokerEpoch, BrokerId, BrokerStatus, CollectTree, DirectoryId, IncarnationId, LeaderEpoch,
    MetadataVersion, Offset, Partition, PartitionEpoch, PartitionId, TierPointer, TierRecovery, Topic,
    TopicId, TopicName, limits::PARTITIONS_PER_TOPIC_MAX,
};
use serde::{Deserialize, Serialize};
use settings::{TopicConfig, broker_config::LOG_CLEANUP_PAUSED};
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

/// The topic setting that deletes all records in object storage.
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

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
    /// Offset of the first record on the disk.
    pub log_start: Offset,
    /// The records below this offset are known to be committed.
    pub high_watermark: Offset,
    /// Offset after the last record.
    pub log_end: Offset,
    /// Leader epoch in which the replica leads. `null` if it does not lead.
    pub leads_in: Option<LeaderEpoch>,
    /// The records in object storage below this offset are known to be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier_start: Option<Offset>,
    /// Whether the log may have wrong records. It is chosen only if no other log exists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inconsistent: bool,
}

/// The logs of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerLogs {
    pub broker_id: BrokerId,
    /// The host of its REST API.
    pub host: String,
    /// The port of its REST API.
    pub port: u16,
    /// The id of the data directory with which it registers.
    pub directory_id: Option<DirectoryId>,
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
    /// The partitions whose known logs may all lack committed records.
    pub outdated_logs: Vec<(TopicName, PartitionId)>,
    /// The topics that have logs but are missing from the metadata. Their logs are left on disk.
    pub unknown_topics: BTreeSet<(TopicName, TopicId)>,
    /// The topics that are deleted in the copy, but were restored after it. They do not expire.
    pub restored_topics: Vec<(TopicName, TopicId)>,
    /// The topics whose `remote.log.delete.on.disable` was reset. Tiered storage is disabled in the
    /// copy, but may have been enabled again after it.
    pub kept_tiers: Vec<TopicName>,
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
    /// Whether `log.cleanup.paused` is set for the cluster.
    pub(crate) fn is_cleanup_paused(&self) -> bool {
        let value = self.broker_configs().cluster_wide().get(LOG_CLEANUP_PAUSED.name());
        LOG_CLEANUP_PAUSED.read(value.map(String::as_str))
    }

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
    /// The replica with the most committed records becomes the only member of each ISR, and leads
    /// when its broker registers. The others follow it. No replica is removed from a partition.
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
        let all_topics = || self.topics().chain(self.deleted_topics.iter().map(|deleted| &deleted.topic));
        let outdated_logs = all_topics().flat_map(|topic| outdated_logs(topic, &logs)).collect();
        let kept_tiers = all_topics().filter(|topic| deletes_tier(topic));
        let kept_tiers = kept_tiers.map(|topic| topic.topic_name.clone()).collect();
        let topics: Vec<Arc<Topic>> = self.topics().cloned().collect();
        for topic in topics {
            let topic = recover_topic(&topic, &mut logs, &mut missing_logs);
            self.evolve(version, &Event::TopicCreated { topic });
        }
        let restored_topics = self.recover_deleted_topics(&mut logs);
        let unknown = logs.into_values().flatten();
        let unknown_topics = unknown.map(|(_, log)| (log.topic_name.clone(), log.topic_id)).collect_tree();
        let responded: BTreeSet<BrokerId> = brokers.iter().map(|broker| broker.broker_id).collect_tree();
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
            kept_tiers,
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
            deleted.lost_disks.clear();
            self.deleted_topics.insert(deleted);
        }
        restored
    }

    /// Replaces the registrations of all brokers. Each process has to register again, and is not
    /// compared with its previous registration, because the copy's record of it may be outdated.
    /// It must return with the disk whose logs have decided the leaders.
    fn expect_brokers(&mut self, version: MetadataVersion, responded: &[BrokerLogs]) {
        let known: Vec<Broker> = self.brokers().cloned().collect();
        let new = responded.iter().filter(|broker| self.broker(broker.broker_id).is_none());
        let new: Vec<Broker> = new.map(new_broker).collect();
        for (position, broker) in (0..).zip(known.into_iter().chain(new)) {
            let logs = responded.iter().find(|logs| logs.broker_id == broker.broker_id);
            let broker = Broker {
                broker_epoch: BrokerEpoch(version.0.saturating_sub(position).cast_signed()),
                incarnation_id: IncarnationId(Uuid::nil()),
                directory_id: logs.and_then(|logs| logs.directory_id),
                directory_stamp: None,
                disk_lost_at: None,
                demotion: None,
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
        demotion: None,
        public_key: None,
        host: logs.host.clone(),
        port: logs.port,
        kafka_port: None,
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        status: BrokerStatus::Offline,
    }
}

/// Returns the partitions that have logs, but none that is known to have all committed records.
fn outdated_logs(topic: &Topic, logs: &LogsByPartition<'_>) -> Vec<(TopicName, PartitionId)> {
    let outdated = topic.partitions.iter().filter(|partition| {
        let Some(found) = logs.get(&(topic.topic_id, partition.id)) else { return false };
        // A later epoch shows that the copy's ISR is obsolete.
        let is_current = |(broker, log): &(BrokerId, &StoredLog)| {
            !log.inconsistent
                && (is_electable(partition, *broker)
                    || log.last_epoch.max(log.leads_in) > Some(partition.leader_epoch))
        };
        let lacks_committed =
            best_log(partition, found).is_some_and(|(_, log)| log.log_end < committed_end(found));
        lacks_committed || !found.iter().any(is_current)
    });
    outdated.map(|partition| (topic.topic_name.clone(), partition.id)).collect()
}

/// Whether a replica had all committed records at the time of the copy.
fn is_electable(partition: &Partition, broker: BrokerId) -> bool {
    partition.isr.contains(&broker) || partition.eligible_leader_replicas.contains(&broker)
}

/// Returns an offset below which records were committed. Only committed records are deleted.
fn committed_end(logs: &[(BrokerId, &StoredLog)]) -> Offset {
    logs.iter().map(|(_, log)| log.high_watermark.max(log.log_start)).max().unwrap_or_default()
}

/// Returns the replica that has the most committed records.
///
/// The epoch of the last record is not enough to find it: a later leader can commit records of an
/// earlier epoch without writing any (Raft, figure 8). The epoch in which a replica leads or can be
/// elected therefore counts too, unless its log is too short, as after the return of an older disk.
fn best_log<'a>(
    partition: &Partition,
    logs: &[(BrokerId, &'a StoredLog)],
) -> Option<(BrokerId, &'a StoredLog)> {
    let committed_end = committed_end(logs);
    let deleted_end = logs.iter().map(|(_, log)| log.log_start).max().unwrap_or_default();
    logs.iter().copied().max_by_key(|(broker, log)| {
        let elected_in = is_electable(partition, *broker).then_some(partition.leader_epoch).max(log.leads_in);
        let epoch = log.last_epoch.max(elected_in.filter(|_| log.log_end >= committed_end));
        // A replica that was created after all records had been deleted has no epoch.
        let last_epoch = log.last_epoch.filter(|_| log.log_end > deleted_end);
        (!log.inconsistent, epoch, last_epoch, log.log_end, log.leads_in, elected_in, log.log_start)
    })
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
    let mut recovered = Topic { partitions, ..topic.clone() };
    if deletes_tier(topic) {
        recovered.configs.remove(DELETE_ON_DISABLE);
    }
    Arc::new(recovered)
}

fn deletes_tier(topic: &Topic) -> bool {
    TopicConfig::new(&topic.configs).deletes_tier()
}

/// Applies the deletions that the brokers know to the pointer of the copy. Returns `None` if the
/// copy has them already. The records of the `best` log always remain.
fn trimmed_tier(
    known: Option<&TierPointer>,
    best: &StoredLog,
    logs: &[(BrokerId, &StoredLog)],
) -> Option<TierPointer> {
    // After an unclean election, a tier can start over below the start that older replicas know.
    let current = logs.iter().filter(|(_, log)| log.last_epoch == best.last_epoch);
    let start = current.filter_map(|(_, log)| log.tier_start).max()?.min(best.log_start);
    if start <= known.map_or(Offset(0), |known| known.start) {
        return None;
    }
    // The objects may be gone, so the pointer keeps them only for records that the log lacks.
    let needed = known.filter(|it| start < it.end && (start < best.log_start || best.log_end < it.end));
    Some(needed.map_or_else(|| TierPointer::empty(start), |known| TierPointer { start, ..*known }))
}

/// Returns `None` if the local logs have all records that the copy has not deleted.
fn tier_recovery(
    partition: &Partition,
    logs: &[(BrokerId, &StoredLog)],
    end_epoch: LeaderEpoch,
) -> Option<TierRecovery> {
    let has_all_logs = partition.replicas.iter().all(|id| logs.iter().any(|(broker, _)| broker == id));
    let log_start = logs.iter().map(|(_, log)| log.log_start).max().filter(|_| has_all_logs);
    let known_start = partition.tier.as_ref().map_or(Offset(0), |pointer| pointer.start);
    // The copy can itself follow a recovery whose manifests were not found yet.
    let first_epoch = partition.tier_recovery.as_ref().map_or(partition.leader_epoch, |it| it.first_epoch);
    let needs_search = log_start.is_none_or(|start| start > known_start);
    needs_search.then_some(TierRecovery { first_epoch, end_epoch, log_start })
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
fn recover_partition(mut partition: Partition, logs: &[(BrokerId, &StoredLog)]) -> Partition {
    let known_epochs = logs.iter().flat_map(|(_, log)| [log.last_epoch, log.leads_in]).flatten();
    let leader_epoch = known_epochs.fold(partition.leader_epoch, LeaderEpoch::max);
    let leader_epoch = LeaderEpoch(leader_epoch.0.saturating_add(EPOCH_STEP));
    let best = best_log(&partition, logs);
    if let Some(trimmed) = best.and_then(|(_, best)| trimmed_tier(partition.tier.as_deref(), best, logs)) {
        partition.tier = Some(Box::new(trimmed));
    }
    let mut recovered = Partition {
        leader: None,
        leader_epoch,
        tier_recovery: tier_recovery(&partition, logs, leader_epoch).map(Box::new),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0.saturating_add(EPOCH_STEP)),
        reassignment: None,
        commit_point: None,
        ..partition
    };
    // Keep every broker that has a log as a replica: the copy may predate a reassignment, and
    // brokers delete replicas that are not assigned to them.
    for (broker, _) in logs {
        if !recovered.replicas.contains(broker) {
            recovered.replicas.push(*broker);
        }
    }
    if let Some((best, _)) = best {
        recovered.isr = vec![best];
        recovered.eligible_leader_replicas = Vec::new();
    }
    recovered
}

#[cfg(test)]
mod tests;
