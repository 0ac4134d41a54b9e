//! Dead letter topics. A group can name its own. Otherwise, the broker derives the name from a
//! prefix and the group id.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::{WorkOwner, quota::QuotaKey};
use common::{BrokerProof, CollectTree, Topic, TopicName, pool::Owner};
use http_api::{AlterTopicRequest, CreateTopicRequest, ErrorCode, ForwardedUser};
use kafka_wire::messages::{
    ListOffsetsRequest,
    list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
};
use metadata_cache::{broker_config::LiveConfig, image::SharedImage, inherited_denials::InheritedDenials};
use metadata_client::{CallError, MetadataClient, api};
use runtime::budget::KeyedSemaphore;
use settings::{
    broker_config, group_config,
    topic_config::{ACCEPTS_DEAD_LETTERS, DEAD_LETTER_DEFAULTS},
};
use tokio::time::timeout;

use super::owners::LetterOwners;
use crate::ShareStateClient;

/// How long to wait for a new topic to appear in this broker's metadata.
const CREATE_WAIT: Duration = Duration::from_secs(5);

/// Finds and creates topics for dead letters.
#[derive(Debug)]
pub struct DeadLetterTopics {
    config: LiveConfig,
    image: SharedImage,
    metadata: MetadataClient,
    proof: BrokerProof,
    configured_brokers: usize,
    denials: InheritedDenials,
    /// Held while a topic is being created, so that partitions share the request. Each owner has
    /// its own, because the controller can make an owner wait.
    creating: KeyedSemaphore<Option<Owner>>,
}

/// Returns the dead letter topic that the group has configured.
fn own_topic(group_id: &str, image: &SharedImage) -> Option<String> {
    let key = group_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME;
    let own = image.read(|state| state.group_configs().get(group_id)?.get(key.name()).cloned())?;
    Some(own.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Returns a group's dead letter topic. `None` means that its records are archived without dead
/// letters.
pub(crate) fn topic_name(group_id: &str, config: &LiveConfig, image: &SharedImage) -> Option<String> {
    if let Some(own) = own_topic(group_id, image) {
        return Some(own);
    }
    let is_automatic = config.get(broker_config::ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE);
    let prefix = config.get(broker_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX);
    is_automatic.then(|| share::dead_letter_topic(&prefix, group_id))
}

/// Returns the settings that brokers give to a topic for dead letters. The defaults are stored too,
/// so that the dead letters stay if the topic stops accepting further ones.
fn required_configs() -> impl Iterator<Item = (String, String)> {
    let configs = DEAD_LETTER_DEFAULTS.into_iter().chain([(ACCEPTS_DEAD_LETTERS, "true")]);
    configs.map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Returns the settings with which brokers create a topic for dead letters, or `None` if they would
/// not create one with this name.
fn dead_letter_configs(name: &str, config: &LiveConfig) -> Option<BTreeMap<String, String>> {
    let prefix = config.get(broker_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX);
    let may_create = config.get(broker_config::ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE);
    (may_create && name.starts_with(&prefix)).then(|| required_configs().collect_tree())
}

/// Returns the settings of a new topic if its name is reserved for dead letters.
pub fn reserved_topic_configs(name: &str, config: &LiveConfig) -> Option<BTreeMap<String, String>> {
    // An empty prefix would match the topics of all applications.
    let has_prefix = !config.get(broker_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX).is_empty();
    dead_letter_configs(name, config).filter(|_| has_prefix)
}

/// Whether all leaders confirm that a topic has never had a record.
async fn is_unused(topic: &Topic, brokers: &ShareStateClient) -> bool {
    for partition in &topic.partitions {
        let latest =
            ListOffsetsPartition { partition_index: partition.id.0, timestamp: -1, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: topic.topic_name.to_string(), partitions: vec![latest] }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() };
        let Some(leader) = partition.leader else { return false };
        let response = brokers.call(leader, &request).await.unwrap_or_default();
        let end = response.topics.first().and_then(|topic| topic.partitions.first());
        if !end.is_some_and(|end| end.error_code.is_none() && end.offset == 0) {
            return false;
        }
    }
    true
}

impl DeadLetterTopics {
    pub fn new(
        config: LiveConfig,
        image: SharedImage,
        metadata: MetadataClient,
        proof: BrokerProof,
        configured_brokers: usize,
        denials: InheritedDenials,
    ) -> Self {
        Self { config, image, metadata, proof, configured_brokers, denials, creating: KeyedSemaphore::new(1) }
    }

    /// Returns a group's dead letter topic, and creates it or completes its settings if necessary.
    /// Returns `None` if the group has none. The topic inherits the DENY ACLs of `source`.
    ///
    /// # Errors
    /// Returns the reason why no dead letter can be written. It may be temporary.
    pub(super) async fn find_or_create(
        &self,
        group_id: &str,
        source: &TopicName,
        owners: &LetterOwners<'_>,
        brokers: &ShareStateClient,
    ) -> Result<Option<Arc<Topic>>, String> {
        let Some(name) = topic_name(group_id, &self.config, &self.image) else { return Ok(None) };
        let topic = match self.find(&name) {
            Some(topic) => topic,
            None => self.create(&name, source, owners).await?,
        };
        if self.config.of_topic(&topic).accepts_dead_letters {
            self.denials.add(source, &name).await?;
            return Ok(Some(topic));
        }
        let is_reserved = reserved_topic_configs(&name, &self.config).is_some();
        // The group has no permission for the topic, so it must not change another application's.
        if !is_reserved
            || topic.configs.contains_key(ACCEPTS_DEAD_LETTERS)
            || !is_unused(&topic, brokers).await
        {
            return Err(format!(
                "topic `{name}` does not accept dead letters; set `{ACCEPTS_DEAD_LETTERS}=true`"
            ));
        }
        self.denials.add(source, &name).await?;
        self.adopt(&topic).await.map(Some)
    }

    /// Adds the missing settings to a topic that a client or an operator has created.
    async fn adopt(&self, topic: &Topic) -> Result<Arc<Topic>, String> {
        let name = topic.topic_name.as_str();
        let missing = required_configs().filter(|(setting, _)| !topic.configs.contains_key(setting));
        let configs = missing.map(|(setting, value)| (setting, Some(value))).collect_tree();
        let request =
            AlterTopicRequest { topic_id: Some(topic.topic_id), configs, ..AlterTopicRequest::default() };
        let changed = self.metadata.call(&api::alter_topic(name, &request).sent_by(self.proof)).await;
        changed.map_err(|error| format!("cannot set `{ACCEPTS_DEAD_LETTERS}` of topic `{name}`: {error}"))?;
        let known = self.image.wait_for(|state| {
            state.topic(name).filter(|topic| topic.configs.contains_key(ACCEPTS_DEAD_LETTERS)).cloned()
        });
        timeout(CREATE_WAIT, known).await.map_err(|_| format!("topic `{name}` is being changed"))
    }

    fn find(&self, name: &str) -> Option<Arc<Topic>> {
        self.image.read(|state| state.topic(name).cloned())
    }

    async fn create(
        &self,
        name: &str,
        source: &TopicName,
        owners: &LetterOwners<'_>,
    ) -> Result<Arc<Topic>, String> {
        let prefix = self.config.get(broker_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX);
        let Some(configs) = dead_letter_configs(name, &self.config) else {
            return Err(format!(
                "topic `{name}` does not exist; create it, or use a name that starts with `{prefix}`"
            ));
        };
        let owner = owners.topic_owner();
        let _creating = self.creating.acquire(owner.map(WorkOwner::pool_owner), 1).await;
        if let Some(topic) = self.find(name) {
            return Ok(topic);
        }
        if let Some((_, reason)) = owners.throttle(QuotaKey::ControllerMutationRate) {
            return Err(format!("cannot create topic `{name}`: {reason}"));
        }
        // In this order, no broker knows the topic without its ACLs.
        self.denials.add(source, name).await?;
        let replicas = self.config.get(broker_config::DEFAULT_REPLICATION_FACTOR);
        let replicas_max = i32::from(self.image.replicas_max(self.configured_brokers));
        let partitions = self.config.get(broker_config::NUM_PARTITIONS);
        let request = CreateTopicRequest {
            topic_name: name.to_owned(),
            num_partitions: Some(partitions.into()),
            replication_factor: Some(replicas.min(replicas_max).into()),
            configs,
            assignments: None,
        };
        let mut call = api::create_topic(&request).sent_by(self.proof);
        // The controller checks the permissions of the broker, and charges the share of the user.
        if let Some(WorkOwner { principal, address, roles, has_stored_login }) = owner.cloned() {
            call = call.on_behalf_of(ForwardedUser { principal, address, roles, has_stored_login });
        }
        match self.metadata.call(&call).await {
            Ok(_) => {
                owners.charge(QuotaKey::ControllerMutationRate, partitions.into());
                tracing::info!(event = "share.dead_letter_topic", topic = name, "created `{name}`");
            }
            // Another broker has created it.
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::TopicAlreadyExists => {}
            Err(error) => return Err(format!("cannot create topic `{name}`: {error}")),
        }
        let known = self.image.wait_for(|state| state.topic(name).cloned());
        timeout(CREATE_WAIT, known).await.map_err(|_| format!("topic `{name}` is being created"))
    }
}
