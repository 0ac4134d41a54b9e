//! DescribeConfigs: the settings that a broker applies to a topic, and the source of each value.

use std::collections::BTreeMap;

use common::{BrokerId, CollectTree};
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeConfigsRequest,
        describe_configs::{DescribeConfigsResource, DescribeConfigsResourceResult},
    },
};

use crate::cluster::{Cluster, ClusterError};

/// `ConfigResource.Type` of topics.
const TOPIC: i8 = 2;

/// The settings that one broker applies to a topic. Brokers can have different defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicConfigs {
    pub broker: BrokerId,
    /// The values of each setting, the effective one first.
    pub values: BTreeMap<String, Vec<ConfigValue>>,
}

/// A value of a setting, and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigValue {
    pub value: String,
    /// Where it is set.
    pub source: ConfigSource,
}

/// Where a value is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// In the topic's configuration.
    Topic,
    /// In the cluster metadata, for this broker.
    Broker,
    /// In the cluster metadata, for all brokers.
    Cluster,
    /// In the broker's startup configuration.
    Startup,
    /// Nowhere; the built-in default applies.
    Default,
}

impl ConfigSource {
    /// Converts Kafka's numeric code (`DescribeConfigsResponse.ConfigSource`).
    fn from_code(code: i8) -> Option<Self> {
        Some(match code {
            1 => Self::Topic,
            2 => Self::Broker,
            3 => Self::Cluster,
            4 => Self::Startup,
            5 => Self::Default,
            _ => return None,
        })
    }
}

impl Cluster {
    /// Returns a topic's settings as applied by one of its partition leaders. If no partition has a
    /// leader, queries another broker. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if the topic does not exist or the broker does not respond.
    pub async fn topic_configs(&self, topic: &str) -> Result<TopicConfigs, ClusterError> {
        let mut retries = self.retries();
        loop {
            let known_generation = self.generation();
            match self.request_topic_configs(topic).await {
                Err(error) => {
                    retries.wait_after(error).await?;
                    // If this fails, the next attempt fails as well and returns an error.
                    let _ = self.refresh([topic], known_generation).await;
                }
                found => return found,
            }
        }
    }

    async fn request_topic_configs(&self, topic: &str) -> Result<TopicConfigs, ClusterError> {
        let known = self.look_up(topic).await?;
        let leader = known.partitions.iter().find_map(|partition| partition.leader);
        let any = || self.metadata().brokers.into_keys().next();
        let Some(broker) = leader.map(|leader| leader.broker).or_else(any) else {
            return Err(ClusterError::NoBroker { errors: Vec::new() });
        };
        let resource = DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.to_owned(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            include_synonyms: true,
            include_documentation: false,
        };
        let response = self.connection(broker).await?.call(&request).await?;
        let result = response.results.into_iter().next();
        let code = result.as_ref().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |result| result.error_code);
        match result {
            Some(result) if code.is_none() => {
                Ok(TopicConfigs { broker, values: result.configs.into_iter().map(values).collect_tree() })
            }
            result => {
                let action = format!("reading the settings of topic `{topic}`");
                let message = result.and_then(|result| result.error_message);
                Err(ClusterError::Refused { action, code, message })
            }
        }
    }
}

/// Returns the name and the values of a setting. Omits secret values and unknown sources.
///
/// Apache Kafka reports no synonym for some effective values, such as a `retention.ms` that is
/// derived from `log.retention.hours`.
fn values(config: DescribeConfigsResourceResult) -> (String, Vec<ConfigValue>) {
    let value = |value: Option<String>, source| {
        Some(ConfigValue { value: value?, source: ConfigSource::from_code(source)? })
    };
    let mut values: Vec<ConfigValue> =
        config.synonyms.into_iter().filter_map(|synonym| value(synonym.value, synonym.source)).collect();
    if let Some(effective) = value(config.value, config.config_source)
        && values.first() != Some(&effective)
    {
        values.insert(0, effective);
    }
    (config.name, values)
}

#[cfg(test)]
mod tests {
    use std::{future::ready, slice};

    use kafka_wire::{
        ApiKey,
        messages::{
            DescribeConfigsResponse,
            describe_configs::{DescribeConfigsResult, DescribeConfigsSynonym},
        },
    };
    use uuid::Uuid;

    use super::*;
    use crate::{
        cluster::ClusterOptions,
        mock_broker::{MockBroker, ReceivedRequest, metadata},
    };

    fn respond(request: &ReceivedRequest) -> DescribeConfigsResponse {
        let requested: DescribeConfigsRequest = request.read();
        let resource = requested.resources.into_iter().next().unwrap();
        let synonym = |value: &str, source| DescribeConfigsSynonym {
            name: "retention.ms".to_owned(),
            value: Some(value.to_owned()),
            source,
        };
        let retention = DescribeConfigsResourceResult {
            name: "retention.ms".to_owned(),
            value: Some("1".to_owned()),
            config_source: 1,
            synonyms: vec![synonym("1", 1), synonym("2", 99), synonym("3", 5)],
            ..DescribeConfigsResourceResult::default()
        };
        let without_synonyms = DescribeConfigsResourceResult {
            name: "segment.ms".to_owned(),
            value: Some("4".to_owned()),
            config_source: 5,
            ..DescribeConfigsResourceResult::default()
        };
        let result = DescribeConfigsResult {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: vec![retention, without_synonyms],
            ..DescribeConfigsResult::default()
        };
        DescribeConfigsResponse { results: vec![result], ..DescribeConfigsResponse::default() }
    }

    #[tokio::test]
    async fn values_are_returned_by_precedence_with_their_sources() {
        let broker = MockBroker::start(|request| {
            let brokers = slice::from_ref(&request.broker);
            ready(match request.header.key {
                ApiKey::ApiVersions => {
                    request.respond_versions(&[(ApiKey::Metadata, 12), (ApiKey::DescribeConfigs, 4)])
                }
                ApiKey::Metadata => request.respond(&metadata(brokers, ("t", Uuid::from_u128(1)), &[(1, 0)])),
                _ => request.respond(&respond(&request)),
            })
        })
        .await;
        let cluster = Cluster::new([broker.address.clone()], ClusterOptions::default());
        let configs = cluster.topic_configs("t").await.unwrap();
        assert_eq!(configs.broker, BrokerId(1));
        let value = |value: &str, source| ConfigValue { value: value.to_owned(), source };
        let retention = vec![value("1", ConfigSource::Topic), value("3", ConfigSource::Default)];
        let segment = vec![value("4", ConfigSource::Default)];
        let expected = [("retention.ms".to_owned(), retention), ("segment.ms".to_owned(), segment)];
        assert_eq!(configs.values, expected.into());
    }
}
