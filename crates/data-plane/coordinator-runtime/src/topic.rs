//! The internal topics in which coordinators store their state. Each one is created when a client
//! first looks up a coordinator. An administrator can create it in advance with a different
//! partition count or replication factor.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use common::{
    BrokerId, CollectTree, PartitionId, Topic,
    limits::PARTITIONS_PER_TOPIC_MAX,
    topic_name::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC},
};
use http_api::TopicInfo;
use metadata_cache::{
    broker_config::{BrokerConfig, LiveConfig},
    controller_handle::ControllerHandle,
    image::SharedImage,
};
use metadata_client::{MetadataClient, api};
use settings::broker_config;
use tokio::{sync::Mutex, time::timeout};

use crate::topic_creator::{CoordinatorTopicError, TopicCreator, created_or_exists};

/// How long a client request waits for the topic to be created.
const CREATE_WAIT: Duration = Duration::from_secs(5);

/// How long a client request waits for current metadata.
const CATCH_UP_WAIT: Duration = Duration::from_secs(3);

/// The name of an internal topic, and the options for creating it. They do not change while a
/// broker runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicOptions {
    pub name: &'static str,
    pub partitions: i32,
    /// The replication factor. It is capped at the number of brokers.
    pub replication_factor: i16,
    /// `min.insync.replicas`. It is capped at the replication factor. The default for topics
    /// applies if it is `None`, or if the cap would lower it to 1.
    pub min_insync_replicas: Option<i16>,
    /// `unclean.leader.election.enable`. The default for topics applies if it is `None`.
    pub unclean_leader_election: Option<bool>,
    /// The number of brokers in `services.json`.
    pub configured_brokers: usize,
    pub segment_bytes: i32,
}

impl TopicOptions {
    /// Returns the options of `__consumer_offsets`. `configured_brokers` is the number of brokers
    /// in `services.json`.
    pub fn of_groups(config: &BrokerConfig, configured_brokers: usize) -> Self {
        Self {
            name: CONSUMER_OFFSETS_TOPIC,
            partitions: Self::limit_partitions(config.get(broker_config::OFFSETS_TOPIC_NUM_PARTITIONS)),
            replication_factor: Self::limit_replicas(
                config.get(broker_config::OFFSETS_TOPIC_REPLICATION_FACTOR),
            ),
            min_insync_replicas: None,
            unclean_leader_election: None,
            configured_brokers,
            segment_bytes: config.get(broker_config::OFFSETS_TOPIC_SEGMENT_BYTES),
        }
    }

    /// Returns the options of `__transaction_state`.
    pub fn of_transactions(config: &BrokerConfig, configured_brokers: usize) -> Self {
        Self {
            name: TRANSACTION_STATE_TOPIC,
            partitions: Self::limit_partitions(
                config.get(broker_config::TRANSACTION_STATE_LOG_NUM_PARTITIONS),
            ),
            replication_factor: Self::limit_replicas(
                config.get(broker_config::TRANSACTION_STATE_LOG_REPLICATION_FACTOR),
            ),
            min_insync_replicas: Some(Self::limit_replicas(
                config.get(broker_config::TRANSACTION_STATE_LOG_MIN_ISR),
            )),
            // A transaction whose decision is lost could commit in only some of its partitions.
            unclean_leader_election: Some(false),
            configured_brokers,
            segment_bytes: config.get(broker_config::TRANSACTION_STATE_LOG_SEGMENT_BYTES),
        }
    }

    /// Caps a configured number of partitions at the maximum for a topic.
    pub fn limit_partitions(partitions: i32) -> i32 {
        partitions.min(i32::try_from(PARTITIONS_PER_TOPIC_MAX).unwrap_or(i32::MAX))
    }

    /// Converts a replica count. Values that overflow `i16` are clamped, which in effect means all
    /// brokers.
    pub fn limit_replicas(replicas: i32) -> i16 {
        i16::try_from(replicas).unwrap_or(i16::MAX)
    }
}

/// Returns the maximum size of a record in an internal topic.
pub(crate) fn record_bytes_max(config: &LiveConfig, image: &SharedImage, topic: &str) -> usize {
    let topic = image.read(|state| state.topic(topic).cloned());
    let current = |topic: &Arc<Topic>| config.of_topic(topic).max_message_bytes;
    topic.as_ref().map_or(usize::MAX, |topic| usize::try_from(current(topic)).unwrap_or(usize::MAX))
}

/// A handle to an internal topic. Cheap to clone.
#[derive(Debug, Clone)]
pub struct CoordinatorTopic {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    creator: TopicCreator,
    options: TopicOptions,
    image: SharedImage,
    /// Held while the topic is being created, so that concurrent callers share one request.
    creating: Mutex<()>,
}

impl CoordinatorTopic {
    /// Creates a handle for the topic, with the options for creating it.
    pub fn new(
        broker_id: BrokerId,
        options: TopicOptions,
        image: SharedImage,
        link: ControllerHandle,
        metadata: MetadataClient,
    ) -> Self {
        let creator = TopicCreator { broker_id, link, metadata };
        Self { shared: Arc::new(Shared { creator, options, image, creating: Mutex::new(()) }) }
    }

    pub fn name(&self) -> &'static str {
        self.shared.options.name
    }

    /// Returns the partition of a group or transactional id. `None` if the topic does not exist.
    pub fn partition_of(&self, id: &str) -> Option<PartitionId> {
        let partitions = self.partitions()?;
        Some(PartitionId(coordinator::partition_of(id, partitions)))
    }

    /// Returns the number of partitions. `None` if the topic does not exist.
    pub fn partitions(&self) -> Option<i32> {
        let topic = self.shared.image.read(|state| state.topic(self.name()).cloned())?;
        i32::try_from(topic.partitions.len()).ok()
    }

    /// Returns the coordinator of a group or transactional id: the leader of its partition,
    /// according to the local metadata.
    pub fn coordinator_of(&self, id: &str) -> Option<BrokerId> {
        self.leader_of(self.partition_of(id)?)
    }

    /// Returns the leaders of all partitions, according to the local metadata.
    pub fn coordinators(&self) -> BTreeSet<BrokerId> {
        let topic = self.shared.image.read(|state| state.topic(self.name()).cloned());
        topic
            .iter()
            .flat_map(|topic| &topic.partitions)
            .filter_map(|partition| partition.leader)
            .collect_tree()
    }

    /// Whether this broker leads a partition of the topic according to the metadata.
    pub(crate) fn is_led_here(&self, partition: PartitionId) -> bool {
        self.leader_of(partition) == Some(self.shared.creator.broker_id)
    }

    /// Waits until `broker` leads none of these partitions.
    pub(crate) async fn wait_for_move(&self, partitions: &[PartitionId], broker: BrokerId) {
        let moved = self.shared.image.wait_for(|state| {
            let topic = state.topic(self.name())?;
            let is_led_by_broker = |partition: &PartitionId| {
                let index = usize::try_from(partition.0).ok();
                let found = index.and_then(|index| topic.partitions.get(index));
                found.is_some_and(|found| found.leader == Some(broker))
            };
            (!partitions.iter().any(is_led_by_broker)).then_some(())
        });
        moved.await;
    }

    fn leader_of(&self, partition: PartitionId) -> Option<BrokerId> {
        let index = usize::try_from(partition.0).ok()?;
        self.shared.image.read(|state| state.topic(self.name())?.partitions.get(index)?.leader)
    }

    /// Waits until the local metadata includes every change that was acknowledged before the call.
    /// Only then does a missing topic prove that no group or queue exists. Returns `false` if
    /// no quorum responds in time.
    pub async fn catch_up(&self) -> bool {
        let Shared { creator, image, .. } = &*self.shared;
        let call = api::latest_feature_level().sent_by(creator.link.controller_proof());
        let caught_up = async {
            let Ok(latest) = creator.metadata.call(&call).await else { return false };
            if image.version() < latest.metadata_version {
                creator.link.refresh_metadata();
                image.wait_for(|state| (state.version() >= latest.metadata_version).then_some(())).await;
            }
            true
        };
        timeout(CATCH_UP_WAIT, Box::pin(caught_up)).await.unwrap_or(false)
    }

    /// Creates the topic if it does not exist, and waits until its partitions have leaders.
    ///
    /// # Errors
    /// Returns [`CoordinatorTopicError`]. Retry later.
    pub async fn ensure(&self) -> Result<(), CoordinatorTopicError> {
        if self.partitions().is_some() {
            return Ok(());
        }
        timeout(CREATE_WAIT, self.create_and_wait()).await.unwrap_or(Err(CoordinatorTopicError::NotReady))
    }

    async fn create_and_wait(&self) -> Result<(), CoordinatorTopicError> {
        let shared = &self.shared;
        let _creating = shared.creating.lock().await;
        if self.partitions().is_none() {
            let TopicOptions { partitions, replication_factor, configured_brokers, .. } = shared.options;
            let replicas_max = shared.image.replicas_max(configured_brokers);
            created_or_exists(self.create(partitions, replication_factor.min(replicas_max)).await)?;
        }
        let is_led = |partition: &common::Partition| partition.leader.is_some();
        let led = shared.image.wait_for(|state| {
            let topic = state.topic(self.name())?;
            topic.partitions.iter().all(is_led).then_some(())
        });
        led.await;
        Ok(())
    }

    /// Creates the topic with the given partition count and replication factor. The topic settings
    /// are always the same.
    ///
    /// # Errors
    /// Returns [`CoordinatorTopicError`], including when the topic already exists.
    pub async fn create(
        &self,
        num_partitions: i32,
        replication_factor: i16,
    ) -> Result<TopicInfo, CoordinatorTopicError> {
        let Shared { creator, options, .. } = &*self.shared;
        creator
            .create(options.name, num_partitions, replication_factor, self.configs(replication_factor))
            .await
    }

    /// Returns the settings with which the topic is created.
    pub fn configs(&self, replication_factor: i16) -> BTreeMap<String, String> {
        let options = &self.shared.options;
        // A minimum that is lowered to 1 would stay when replicas are added, but the default grows.
        let min_insync_replicas = options
            .min_insync_replicas
            .filter(|min| replication_factor > 1 || *min == 1)
            .map(|min| min.min(replication_factor));
        let configs = [
            ("cleanup.policy", Some("compact".to_owned())),
            ("compression.type", Some("producer".to_owned())),
            ("min.insync.replicas", min_insync_replicas.map(|min| min.to_string())),
            ("segment.bytes", Some(options.segment_bytes.to_string())),
            ("unclean.leader.election.enable", options.unclean_leader_election.map(|it| it.to_string())),
        ];
        configs.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect_tree()
    }
}
