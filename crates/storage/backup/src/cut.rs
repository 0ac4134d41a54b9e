//! The cut: a backup's end offset in each partition, plus all groups' offsets, which are read
//! first.
//!
//! The order of the steps makes the backup consistent without stopping writes:
//!
//! 1. Read the names of the topics, the metadata, the keys, and the state of the features.
//! 2. Delay transaction markers and the records that brokers write themselves. Await earlier ones.
//! 3. Read the offsets of all consumer groups, and refresh the state of the features.
//! 4. Read the high watermarks. No group offset is above them, because step 3 came first.
//!    Topics with [positions](TopicRole::Positions) come first, for the same reason.
//! 5. Release the markers. The records are copied later.
//! 6. Read the topics again. A new partition can hold the results of consumed records.
//! 7. Read the ends of the topics with [definitions](TopicRole::Definitions).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{Offset, PartitionId, pool::BACKUP_CLIENT_ID};
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    future::{join, join_all},
    stream,
};
use http_api::{
    BrokerInfo, TopicInfo,
    backups::{HOLD_MS_MAX, HoldMarkersRequest},
    kv::KeyList,
};
use kafka_client::{
    Address, Cluster, ClusterOptions, CommittedOffsets, ConfigSource, ConfigValue, IsolationLevel, Leader,
    OffsetSpec, TopicConfigs, TopicPartition, cluster::Metadata,
};
use metadata_client::{CallError, api};
use metadata_core::Record;
use serde_json::value::RawValue;
use settings::{Configs, TopicConfig, broker_config, topic_config};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::{
    BackupError,
    controllers::{Controllers, LEADER_TIMEOUT, topic_names},
    defaults::{BrokerDefaults, RECORD_SETTINGS},
    feature::{ExportSource, Features, PartitionRanges, StateExport, state_topics},
    group_offsets::{GroupOffset, MissingGroups},
    state_topics::{StateTopic, TopicRole, is_internal_topic},
};

/// How many times to try to read all offsets while the markers are held back.
const ATTEMPTS: usize = 3;

/// The delay between attempts. Most elections finish within this time.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How long to repeat a cut while a broker or a leader is unavailable. It covers the default
/// session timeout of a broker and the election after it.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before a broker whose metadata is outdated is asked again.
const METADATA_PAUSE: Duration = Duration::from_millis(100);

/// The number of groups and topics that are read concurrently.
pub(crate) const CONCURRENT_REQUESTS: usize = 16;

/// Apache Kafka defaults from which DistributedMQ deliberately differs. These values are copied
/// only if an operator has set them explicitly.
const KAFKA_DEFAULTS: [(&str, &str); 4] = [
    ("file.delete.delay.ms", "60000"),
    ("min.insync.replicas", "1"),
    ("remote.copy.lag.bytes", "-1"),
    ("remote.copy.lag.ms", "0"),
];

/// A cluster that is backed up, restored or mirrored.
#[derive(Debug, Clone)]
pub struct Source {
    /// The brokers.
    pub cluster: Cluster,
    /// The controllers. `None` for Apache Kafka and other brokers: the backup then has no users and
    /// ACLs, and a transaction may be complete in some partitions and open in others.
    pub controllers: Option<Controllers>,
}

/// The state of a cluster at one point in time.
#[derive(Debug)]
pub(crate) struct Cut {
    pub(crate) cluster_id: Option<String>,
    pub(crate) has_whole_transactions: bool,
    /// The records of a metadata snapshot.
    pub(crate) metadata: Option<Vec<Box<RawValue>>>,
    /// The defaults of the brokers that differ from the cluster-wide ones.
    pub(crate) broker_defaults: Configs,
    /// The key-value store. Included only when all topics are backed up.
    pub(crate) keys: Option<KeyList>,
    pub(crate) groups: BTreeMap<String, CommittedOffsets>,
    pub(crate) feature_lines: Vec<GroupOffset>,
    pub(crate) warnings: Vec<String>,
    /// Why some groups or their progress could not be read.
    pub(crate) missing_groups: Option<String>,
    pub(crate) topics: Vec<CutTopic>,
}

/// A topic at the time of the cut.
#[derive(Debug)]
pub(crate) struct CutTopic {
    pub(crate) name: String,
    pub(crate) id: Uuid,
    pub(crate) replication_factor: usize,
    pub(crate) configs: BTreeMap<String, String>,
    /// The effective settings, which can be inherited from cluster-wide defaults.
    pub(crate) config: TopicConfig,
    /// Each partition's log start offset and high watermark, or `None` if it has no leader.
    pub(crate) partitions: Vec<Option<(Offset, Offset)>>,
    /// The leader of each partition before the cut.
    pub(crate) leaders: Vec<Option<Leader>>,
}

/// The topics of a backup, and the metadata that describes them.
struct Selection {
    cluster: Metadata,
    metadata: Option<Vec<Box<RawValue>>>,
    /// The partitions with the ids of their topics.
    partitions: BTreeMap<TopicPartition, Uuid>,
}

type Ends = BTreeMap<TopicPartition, Option<Offset>>;

impl Source {
    /// Finds the brokers of a DistributedMQ cluster.
    ///
    /// # Errors
    /// Returns an error if no metadata node responds.
    pub async fn find(controllers: Controllers) -> Result<Self, CallError> {
        let brokers = controllers.metadata.call(&api::brokers()).await?;
        let bootstrap = brokers.iter().flat_map(BrokerInfo::kafka_addresses).map(Address::from);
        let mut options = ClusterOptions::default();
        // With this id, restored groups count against no user's share of the memory.
        BACKUP_CLIENT_ID.clone_into(&mut options.connection.client_id);
        Ok(Self { cluster: Cluster::new(bootstrap, options), controllers: Some(controllers) })
    }

    /// Takes a cut of the topics in `only`, or of all topics if `only` is empty.
    pub(crate) async fn cut(
        &self,
        only: &BTreeSet<String>,
        features: Features<'_>,
        allow_missing_groups: bool,
    ) -> Result<Cut, BackupError> {
        let deadline = Instant::now() + FAILOVER_TIMEOUT;
        let mut late_cuts = 0;
        loop {
            let result = Box::pin(self.try_cut(only, features, allow_missing_groups)).await;
            let is_unavailable = match &result {
                Ok((cut, _)) => cut.topics.iter().any(|topic| topic.partitions.contains(&None)),
                Err(error) => matches!(error, BackupError::Cluster(error) if error.is_retriable()),
            };
            if is_unavailable && Instant::now() < deadline {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            let (cut, is_late) = result?;
            late_cuts += usize::from(is_late);
            if !is_late || late_cuts == ATTEMPTS {
                return Ok(cut);
            }
        }
    }

    async fn select(&self, only: &BTreeSet<String>, state: &[StateTopic]) -> Result<Selection, BackupError> {
        let mut cluster = self.current_metadata(only).await?;
        // Read the snapshot after the topic names, so that it includes all those topics' settings.
        let metadata = match &self.controllers {
            Some(controllers) => Some(controllers.metadata.call(&api::snapshot()).await?),
            None => None,
        };
        let is_requested = |name: &str| only.is_empty() || only.contains(name);
        let is_copied = |name: &str| {
            !is_internal_topic(name)
                || (TopicRole::Positions.find(state, name).is_some() && metadata.is_some())
        };
        if let (Some(controllers), Some(metadata)) = (&self.controllers, &metadata) {
            let mut omitted = topic_names(metadata);
            omitted
                .retain(|it| is_requested(it) && is_copied(it) && !cluster.topics.contains_key(it.as_str()));
            if let Some(hidden) = controllers.find_hidden(omitted).await? {
                return Err(BackupError::Request(format!(
                    "the backup would lack topic `{hidden}`, which you may not describe; use a user with \
                     Read on all topics, or select topics with --topic"
                )));
            }
        }
        cluster.topics.retain(|name, _| is_requested(name) && is_copied(name));
        let is_cut_last = |name: &str| {
            TopicRole::Definitions.find(state, name).is_some()
                && metadata.as_deref().is_some_and(|records| topic_names(records).contains(name))
        };
        if let Some(missing) =
            only.iter().find(|name| !cluster.topics.contains_key(name.as_str()) && !is_cut_last(name))
        {
            return Err(BackupError::Request(format!("topic `{missing}` does not exist")));
        }
        let partitions = cluster.topics.values().flat_map(|topic| {
            topic.partition_ids().map(|id| (TopicPartition::new(topic.name.to_string(), id), topic.id))
        });
        Ok(Selection { partitions: partitions.collect(), cluster, metadata })
    }

    /// Adds the partitions that were created during the cut. Returns whether they may have records.
    async fn add_new_partitions(
        &self,
        only: &BTreeSet<String>,
        state: &[StateTopic],
        selection: &mut Selection,
        ends: &mut Ends,
    ) -> Result<bool, BackupError> {
        let later = self.select(only, state).await?;
        let changed = later.partitions.iter().filter(|(it, id)| selection.partitions.get(it) != Some(id));
        let changed: Vec<TopicPartition> = changed.map(|(partition, _)| partition.clone()).collect();
        if changed.is_empty() {
            return Ok(false);
        }
        let new_ends = self.offsets(&changed, OffsetSpec::Latest).await;
        let mut has_records = false;
        for partition in changed {
            // If a name has passed to another topic, the groups' offsets can belong to either one.
            let is_replaced = selection.partitions.contains_key(&partition);
            let end = new_ends.get(&partition).copied().flatten().filter(|_| !is_replaced);
            has_records |= end != Some(Offset(0));
            ends.insert(partition, end);
        }
        *selection = later;
        Ok(has_records)
    }

    /// Returns a cut, and whether some of its end offsets were read after the hold.
    async fn try_cut(
        &self,
        only: &BTreeSet<String>,
        features: Features<'_>,
        allow_missing: bool,
    ) -> Result<(Cut, bool), BackupError> {
        let state = state_topics(features);
        let mut selection = self.select(only, &state).await?;
        let broker_defaults = self.broker_defaults(&selection.cluster, selection.metadata.as_deref()).await?;
        let leaders = selection.cluster.topics.values().map(|topic| {
            (
                (topic.id, topic.name.clone()),
                topic.partitions.iter().map(|partition| partition.leader).collect(),
            )
        });
        let mut leaders: BTreeMap<_, Vec<_>> = leaders.collect();
        let partitions: Vec<TopicPartition> = selection.partitions.keys().cloned().collect();
        let keys = match self.controllers.as_ref().filter(|_| only.is_empty()) {
            Some(controllers) => Some(controllers.metadata.call(&api::kv::snapshot()).await?),
            None => None,
        };
        let mut missing = MissingGroups::new(allow_missing);
        let source = ExportSource {
            cluster: &self.cluster,
            controllers: self.controllers.as_ref(),
            metadata: selection.metadata.as_deref(),
        };
        let mut exports = Vec::new();
        for feature in features {
            exports.extend(feature.export(source, &mut missing).await?);
        }
        let (groups, mut ends, is_whole) =
            self.read_offsets(&partitions, &state, &mut exports, &mut missing).await?;
        let is_late = self.add_new_partitions(only, &state, &mut selection, &mut ends).await?;
        let Selection { cluster, metadata, partitions } = selection;
        let partitions: Vec<TopicPartition> = partitions.into_keys().collect();
        let starts = self.offsets(&partitions, OffsetSpec::Earliest).await;
        let mut configs = self.configs(metadata.as_deref(), cluster.topics.keys().map(|it| &**it)).await?;
        let defaults = metadata.as_deref().map(topic_defaults).unwrap_or_default();
        let topics = cluster.topics.into_values().map(|topic| {
            let range = |id: PartitionId| {
                let partition = TopicPartition::new(topic.name.to_string(), id);
                let offset = |offsets: &Ends| offsets.get(&partition).copied().flatten();
                let end = offset(&ends)?;
                // Retention may have advanced the log start offset since then.
                Some((offset(&starts)?.min(end), end))
            };
            let configs = configs.remove(&*topic.name).unwrap_or_default();
            let mut effective = defaults.clone();
            effective.extend(configs.clone());
            let mut leaders = leaders.remove(&(topic.id, topic.name.clone())).unwrap_or_default();
            leaders.resize(topic.partitions.len(), None);
            CutTopic {
                name: topic.name.to_string(),
                id: topic.id,
                replication_factor: topic.partitions.first().map_or(1, |partition| partition.replicas.len()),
                configs,
                config: TopicConfig::new(&effective),
                partitions: topic.partition_ids().map(range).collect(),
                leaders,
            }
        });
        let mut topics: Vec<_> = topics.collect();
        for topic in state.iter().filter(|topic| topic.role == TopicRole::Definitions) {
            topics.extend(Box::pin(self.cut_definitions(*topic, metadata.as_deref())).await?);
        }
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        let ranges = ranges(&topics);
        let cut = Cut {
            cluster_id: cluster.cluster_id,
            has_whole_transactions: is_whole && !is_late,
            metadata,
            broker_defaults,
            keys,
            groups,
            warnings: exports.iter().flat_map(|export| export.warnings(&ranges)).collect(),
            feature_lines: exports.into_iter().flat_map(StateExport::into_lines).collect(),
            missing_groups: missing.reason,
            topics,
        };
        Ok((cut, is_late))
    }

    /// Cuts a topic that every backup includes. Call this after all other ends are read: the first
    /// definition can create the topic until then.
    async fn cut_definitions(
        &self,
        StateTopic { name, contents, .. }: StateTopic,
        metadata: Option<&[Box<RawValue>]>,
    ) -> Result<Option<CutTopic>, BackupError> {
        let Some((controllers, metadata)) = self.controllers.as_ref().zip(metadata) else { return Ok(None) };
        let only = BTreeSet::from([name.to_owned()]);
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let Some(found) = existing.into_iter().find(|it| it.topic_name.as_str() == name) else {
            if topic_names(metadata).contains(name) && controllers.find_hidden(only).await?.is_some() {
                return Err(BackupError::Request(format!(
                    "the backup would lack the {contents} of its records; use a user with Read on `{name}`"
                )));
            }
            return Ok(None);
        };
        let known = self.current_metadata(&only).await?;
        let Some(topic) = known.topics.get(name) else { return Ok(None) };
        let partitions: Vec<_> = topic.partition_ids().map(|id| TopicPartition::new(name, id)).collect();
        let ends = self.offsets(&partitions, OffsetSpec::Latest).await;
        let starts = self.offsets(&partitions, OffsetSpec::Earliest).await;
        let range = |partition| Some(((*starts.get(partition)?)?, (*ends.get(partition)?)?));
        Ok(Some(CutTopic {
            name: name.to_owned(),
            id: topic.id,
            replication_factor: topic.partitions.first().map_or(1, |partition| partition.replicas.len()),
            config: TopicConfig::new(&found.configs),
            configs: found.configs,
            partitions: partitions.iter().map(range).collect(),
            leaders: topic.partitions.iter().map(|partition| partition.leader).collect(),
        }))
    }

    /// Returns metadata with all requested topics and partitions that were created before the call.
    /// A broker can be behind the controllers, and the backup would silently omit what it lacks.
    async fn current_metadata(&self, only: &BTreeSet<String>) -> Result<Metadata, BackupError> {
        let Some(controllers) = &self.controllers else { return Ok(self.cluster.refresh_all().await?) };
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut required = controllers.metadata.call(&api::latest_topics()).await?;
        required.retain(|topic| only.is_empty() || only.contains(topic.topic_name.as_str()));
        loop {
            let known = self.cluster.refresh_all().await?;
            let is_known = |topic: &TopicInfo| {
                let found = known.topics.get(topic.topic_name.as_str());
                found.is_some_and(|it| {
                    it.id == topic.topic_id.0 && it.partitions.len() >= topic.num_partitions
                })
            };
            let Some(missing) = required.iter().find(|topic| !is_known(topic)) else { return Ok(known) };
            if Instant::now() >= deadline {
                return Err(BackupError::Request(format!(
                    "a broker has outdated metadata for topic `{}`; check its connection to the controllers",
                    missing.topic_name
                )));
            }
            sleep(METADATA_PAUSE).await;
            // The topic may have been deleted in the meantime.
            let existing = controllers.metadata.call(&api::latest_topics()).await?;
            let existing: BTreeSet<_> = existing.iter().map(|topic| topic.topic_id).collect();
            required.retain(|topic| existing.contains(&topic.topic_id));
        }
    }

    /// Returns the defaults that are missing from the cluster-wide settings in `metadata`. Without
    /// metadata, the settings of the topics include them.
    async fn broker_defaults(
        &self,
        known: &Metadata,
        metadata: Option<&[Box<RawValue>]>,
    ) -> Result<Configs, BackupError> {
        let Some(metadata) = metadata else { return Ok(Configs::new()) };
        let defaults = BrokerDefaults::read(&self.cluster, known).await?;
        Ok(defaults.differences(&topic_defaults(metadata)))
    }

    /// Reads all groups' committed offsets, then the high watermarks. The returned flag is true if
    /// no transaction marker was written in the meantime.
    async fn read_offsets(
        &self,
        partitions: &[TopicPartition],
        state: &[StateTopic],
        exports: &mut [Box<dyn StateExport>],
        missing: &mut MissingGroups,
    ) -> Result<(BTreeMap<String, CommittedOffsets>, Ends, bool), BackupError> {
        let (first, others): (Vec<_>, Vec<_>) =
            partitions.iter().cloned().partition(|it| TopicRole::Positions.find(state, &it.topic).is_some());
        let mut attempt = 1;
        loop {
            let since = Instant::now();
            let is_held = self.hold_markers(HOLD_MS_MAX).await;
            let refresh = async {
                // Whole transactions matter more, so the last attempt has all the time for them.
                if attempt < ATTEMPTS {
                    join_all(exports.iter_mut().map(|export| export.refresh())).await;
                }
            };
            let groups = async {
                // Waiting for a coordinator that is known to be missing would outlast the hold.
                match missing.reason {
                    Some(_) => self.group_offsets(self.cluster.available_group_ids(false).await?).await,
                    None => self.groups().await,
                }
            };
            let (groups, ()) = join(Box::pin(groups), refresh).await;
            let mut ends = self.offsets(&first, OffsetSpec::Latest).await;
            ends.extend(self.offsets(&others, OffsetSpec::Latest).await);
            let in_time = since.elapsed() < Duration::from_millis(HOLD_MS_MAX);
            // Another backup may have ended the hold.
            let is_whole = self.hold_markers(0).await && is_held && in_time;
            // The end offset is unknown during a leader election.
            let has_ends =
                partitions.iter().all(|partition| ends.get(partition).copied().flatten().is_some());
            let is_good = groups.is_ok() && has_ends && (is_whole || self.controllers.is_none());
            if is_good || attempt == ATTEMPTS {
                return Ok((missing.tolerate(groups)?, ends, is_whole));
            }
            attempt += 1;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Holds back transaction markers on all brokers, or releases the hold if `limit_ms` is 0.
    /// Returns whether all brokers confirmed.
    async fn hold_markers(&self, limit_ms: u64) -> bool {
        let Some(controllers) = &self.controllers else { return false };
        let Ok(brokers) = controllers.metadata.call(&api::brokers()).await else { return false };
        let online = brokers.iter().filter(|broker| broker.status != common::BrokerStatus::Offline);
        let request = api::hold_markers(&HoldMarkersRequest { limit_ms });
        let holds = online.map(async |broker| {
            let held = request.send(&controllers.http, &broker.url()).await;
            held.is_ok_and(|held| held.complete)
        });
        join_all(holds).await.into_iter().all(|is_held| is_held)
    }

    /// Returns the committed offsets of all groups.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond or refuses.
    pub async fn groups(&self) -> Result<BTreeMap<String, CommittedOffsets>, BackupError> {
        self.group_offsets(self.cluster.group_ids().await?).await
    }

    /// Returns the committed offsets of these groups.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond or refuses.
    pub async fn group_offsets(
        &self,
        ids: BTreeSet<String>,
    ) -> Result<BTreeMap<String, CommittedOffsets>, BackupError> {
        let groups = Box::pin(self.cluster.committed_offsets_of(ids)).await?;
        Ok(groups.into_iter().filter(|(_, offsets)| !offsets.is_empty()).collect())
    }

    async fn offsets(&self, partitions: &[TopicPartition], spec: OffsetSpec) -> Ends {
        let specs = partitions.iter().map(|partition| (partition.clone(), spec));
        self.cluster.offsets_within(IsolationLevel::ReadUncommitted, specs, LEADER_TIMEOUT).await
    }

    /// Returns the topics' settings, taken from the metadata snapshot if there is one.
    async fn configs<'a>(
        &self,
        metadata: Option<&[Box<RawValue>]>,
        topics: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeMap<String, BTreeMap<String, String>>, BackupError> {
        if let Some(records) = metadata {
            let topic = |record: &RawValue| match serde_json::from_str(record.get()) {
                Ok(Record::Topic { topic }) => Some((topic.topic_name.to_string(), topic.configs.clone())),
                _ => None,
            };
            return Ok(records.iter().filter_map(|record| topic(record)).collect());
        }
        self.topic_configs(topics).await
    }

    /// Returns the settings that topics need in another cluster: their own, and the source's
    /// defaults that differ from DistributedMQ's.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond or refuses.
    pub async fn topic_configs<'a>(
        &self,
        topics: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeMap<String, BTreeMap<String, String>>, BackupError> {
        let names: Vec<String> = topics.map(str::to_owned).collect();
        let read = stream::iter(names).map(async |name| {
            let configs = self.cluster.topic_configs(&name).await?;
            Ok::<_, BackupError>((name, portable_values(configs)))
        });
        read.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
    }
}

fn ranges(topics: &[CutTopic]) -> PartitionRanges {
    let mut ranges = PartitionRanges::new();
    for topic in topics {
        for (id, range) in (0..).map(PartitionId).zip(&topic.partitions) {
            ranges.extend(range.map(|range| (TopicPartition::new(topic.name.clone(), id), range)));
        }
    }
    ranges
}

/// Returns the values that topics inherit from cluster-wide broker settings.
fn topic_defaults(metadata: &[Box<RawValue>]) -> Configs {
    let cluster_wide = metadata.iter().find_map(|record| match serde_json::from_str(record.get()) {
        Ok(Record::BrokerConfigs { broker_id: None, configs }) => Some(configs),
        _ => None,
    });
    broker_config::topic_defaults(&[&cluster_wide.unwrap_or_default()])
}

/// Returns the subset of [`topic_defaults`] that deletes or rejects records.
pub(crate) fn retention_defaults(metadata: &[Box<RawValue>]) -> Configs {
    let mut defaults = topic_defaults(metadata);
    defaults.retain(|name, _| RECORD_SETTINGS.contains(&name.as_str()));
    defaults
}

/// Returns the settings that a topic needs in a DistributedMQ cluster to behave as before.
fn portable_values(configs: TopicConfigs) -> BTreeMap<String, String> {
    let portable = configs.values.into_iter().filter_map(|(name, values)| {
        let effective = values.into_iter().next()?;
        let is_portable = effective.source == ConfigSource::Topic || is_other_default(&name, &effective);
        is_portable.then_some((name, effective.value))
    });
    portable.collect()
}

/// Whether the source's broker default differs from DistributedMQ's.
fn is_other_default(name: &str, inherited: &ConfigValue) -> bool {
    let Some(setting) = topic_config::setting(name) else { return false };
    let is_built_in = inherited.source == ConfigSource::Default
        && KAFKA_DEFAULTS.contains(&(name, inherited.value.as_str()));
    !setting.is_fixed() && !is_built_in && inherited.value != setting.default
}

#[cfg(test)]
mod tests {
    use common::BrokerId;
    use serde_json::value::to_raw_value;

    use super::*;

    #[test]
    fn topics_can_be_compacted_by_default() {
        let record = |broker_id, policy: &str| {
            let configs = [("log.cleanup.policy".to_owned(), policy.to_owned())].into();
            to_raw_value(&Record::BrokerConfigs { broker_id, configs }).unwrap()
        };
        let defaults = topic_defaults(&[record(Some(BrokerId(1)), "delete"), record(None, "compact")]);
        assert!(TopicConfig::new(&defaults).cleanup_policy.compact);
        assert!(topic_defaults(&[]).is_empty());
    }

    #[test]
    fn topics_keep_the_defaults_of_their_brokers() {
        let values = [
            ("cleanup.policy", "compact", ConfigSource::Cluster),
            ("compression.type", "producer", ConfigSource::Startup),
            ("file.delete.delay.ms", "60000", ConfigSource::Default),
            ("made.up", "1", ConfigSource::Topic),
            ("max.message.bytes", "2000000", ConfigSource::Startup),
            ("message.format.version", "3.0-IV1", ConfigSource::Default),
            ("min.insync.replicas", "1", ConfigSource::Default),
            ("remote.copy.lag.ms", "0", ConfigSource::Default),
            // The result of `log.retention.hours=720`.
            ("retention.ms", "2592000000", ConfigSource::Default),
            ("segment.ms", "604800000", ConfigSource::Topic),
        ];
        let values = values.map(|(name, value, source)| {
            (name.to_owned(), vec![ConfigValue { value: value.to_owned(), source }])
        });
        let found = portable_values(TopicConfigs { broker: BrokerId(1), values: values.into() });
        let expected = [
            ("cleanup.policy", "compact"),
            ("made.up", "1"),
            ("max.message.bytes", "2000000"),
            ("retention.ms", "2592000000"),
            ("segment.ms", "604800000"),
        ];
        assert_eq!(found, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    }
}
