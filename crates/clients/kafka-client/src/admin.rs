//! Creating and deleting topics. Any broker accepts these requests and forwards them to the
//! controller.

use std::{collections::BTreeMap, time::Duration};

use kafka_wire::{
    ErrorCode,
    messages::{
        CreateTopicsRequest, DeleteTopicsRequest,
        create_topics::{CreatableTopic, CreatableTopicConfig},
        delete_topics::DeleteTopicState,
    },
};

use crate::cluster::{Cluster, ClusterError};

/// How long brokers may take to create or delete a topic.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The last version of DeleteTopics that takes a plain list of topic names.
const DELETE_BY_NAMES: i16 = 5;

/// A topic to create.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    /// The number of partitions; `None` for the cluster's default.
    pub partitions: Option<i32>,
    /// The number of replicas per partition; `None` for the cluster's default.
    pub replication_factor: Option<i16>,
    /// Topic settings, keyed by their Kafka names.
    pub configs: BTreeMap<String, String>,
}

impl Cluster {
    /// Creates a topic.
    ///
    /// # Errors
    /// Returns an error if the cluster refuses. After a timeout or a lost connection, the topic may
    /// still have been created.
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<(), ClusterError> {
        let configs = topic
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.name.clone(),
                num_partitions: topic.partitions.unwrap_or(-1),
                replication_factor: topic.replication_factor.unwrap_or(-1),
                configs: configs.collect(),
                ..CreatableTopic::default()
            }],
            timeout_ms: timeout_ms(),
            validate_only: false,
        };
        let response = self.any().await?.call(&request).await?;
        let result = response.topics.into_iter().find(|result| result.name == topic.name);
        let (code, message) = result.map_or((ErrorCode::UNKNOWN_SERVER_ERROR, None), |result| {
            (result.error_code, result.error_message)
        });
        check_code(format!("creating topic `{}`", topic.name), code, message)
    }

    /// Deletes a topic and all of its records.
    ///
    /// # Errors
    /// Returns an error if the cluster refuses. After a timeout or a lost connection, the topic may
    /// still have been deleted.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClusterError> {
        let connection = self.any().await?;
        let states = [DeleteTopicState { name: Some(name.to_owned()), ..DeleteTopicState::default() }];
        let mut request = DeleteTopicsRequest { timeout_ms: timeout_ms(), ..DeleteTopicsRequest::default() };
        let version = connection.versions().highest_common::<DeleteTopicsRequest>(i16::MAX);
        if version.is_some_and(|version| version > DELETE_BY_NAMES) {
            request.topics = states.to_vec();
        } else {
            request.topic_names = vec![name.to_owned()];
        }
        let response = connection.call(&request).await?;
        let result = response.responses.into_iter().find(|result| result.name.as_deref() == Some(name));
        let (code, message) = result.map_or((ErrorCode::UNKNOWN_SERVER_ERROR, None), |result| {
            (result.error_code, result.error_message)
        });
        check_code(format!("deleting topic `{name}`"), code, message)
    }
}

fn timeout_ms() -> i32 {
    i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX)
}

fn check_code(action: String, code: ErrorCode, message: Option<String>) -> Result<(), ClusterError> {
    if code.is_none() { Ok(()) } else { Err(ClusterError::Refused { action, code, message }) }
}
