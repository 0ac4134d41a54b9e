//! DescribeConfigs for brokers and groups.

use std::collections::BTreeMap;

use common::CollectTree;
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeConfigsRequest,
        describe_configs::{DescribeConfigsResource, DescribeConfigsResourceResult},
    },
};

use crate::{Cluster, ClusterError, Connection};

/// `ConfigResource.Type` of brokers.
const BROKER: i8 = 4;

/// `ConfigResource.Type` of groups.
const GROUP: i8 = 32;

/// `ConfigSource` of a value that is set for one group.
const GROUP_SOURCE: i8 = 8;

impl Cluster {
    /// Returns a setting of the first broker that responds, or `None` if it has no such setting.
    ///
    /// # Errors
    /// Returns an error if a broker refuses, or if none responds.
    pub async fn broker_setting(&self, name: &str) -> Result<Option<String>, ClusterError> {
        let mut failure = ClusterError::NoBroker { errors: Vec::new() };
        for broker in self.refresh_all().await?.brokers.into_keys() {
            let resource = DescribeConfigsResource {
                resource_type: BROKER,
                resource_name: broker.to_string(),
                configuration_keys: Some(vec![name.to_owned()]),
            };
            let described = async { describe(&*self.connection(broker).await?, "broker", resource).await };
            match described.await {
                Err(error) if error.is_retriable() => failure = error,
                found => return Ok(found?.into_iter().find(|it| it.name == name).and_then(|it| it.value)),
            }
        }
        Err(failure)
    }

    /// Returns the settings of a group, except those that it inherits.
    ///
    /// # Errors
    /// Returns an error if the broker refuses or does not respond.
    pub async fn group_settings(&self, group: &str) -> Result<BTreeMap<String, String>, ClusterError> {
        let resource = DescribeConfigsResource {
            resource_type: GROUP,
            resource_name: group.to_owned(),
            configuration_keys: None,
        };
        let configs = describe(&*self.any().await?, "group", resource).await?;
        let own = configs.into_iter().filter(|config| config.config_source == GROUP_SOURCE);
        Ok(own.filter_map(|config| Some((config.name, config.value?))).collect_tree())
    }
}

async fn describe(
    connection: &Connection,
    kind: &str,
    resource: DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, ClusterError> {
    let action = format!("reading the settings of {kind} `{}`", resource.resource_name);
    let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
    match connection.call(&request).await?.results.into_iter().next() {
        Some(result) if result.error_code.is_none() => Ok(result.configs),
        Some(result) => {
            Err(ClusterError::Refused { action, code: result.error_code, message: result.error_message })
        }
        None => Err(ClusterError::Refused { action, code: ErrorCode::UNKNOWN_SERVER_ERROR, message: None }),
    }
}
