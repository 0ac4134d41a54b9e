//! [`TopicCreator`]: asks the controller to create internal topics.

use std::collections::BTreeMap;

use common::{BrokerId, TopicName};
use http_api::{ErrorCode, TopicInfo, internal_topics::CreateInternalTopicRequest};
use metadata_cache::controller_handle::ControllerHandle;
use metadata_client::{CallError, MetadataClient, api};
use thiserror::Error;

/// Creates internal topics on behalf of this broker.
#[derive(Debug, Clone)]
pub(crate) struct TopicCreator {
    pub(crate) broker_id: BrokerId,
    pub(crate) link: ControllerHandle,
    pub(crate) metadata: MetadataClient,
}

impl TopicCreator {
    /// Creates a topic with these settings.
    ///
    /// # Errors
    /// Returns [`CoordinatorTopicError`], including when the topic already exists.
    pub(crate) async fn create(
        &self,
        name: &'static str,
        num_partitions: i32,
        replication_factor: i16,
        configs: BTreeMap<String, String>,
    ) -> Result<TopicInfo, CoordinatorTopicError> {
        let broker_epoch = self.link.status().broker_epoch.ok_or(CoordinatorTopicError::NotRegistered)?;
        let request = CreateInternalTopicRequest {
            broker_id: self.broker_id,
            broker_epoch,
            topic_name: TopicName::new(name).expect("the name is valid"),
            num_partitions,
            replication_factor,
            configs,
        };
        let call = api::create_internal_topic(&request).sent_by(self.link.controller_proof());
        let info = self.metadata.call(&call).await?;
        tracing::info!(
            event = "coordinator.topic",
            partitions = num_partitions,
            replicas = replication_factor,
            "created {name}"
        );
        Ok(info)
    }
}

/// Ignores the error if another broker has already created the topic.
pub(crate) fn created_or_exists(
    created: Result<TopicInfo, CoordinatorTopicError>,
) -> Result<(), CoordinatorTopicError> {
    match created {
        Err(CoordinatorTopicError::Refused(CallError::Problem(problem)))
            if problem.code == ErrorCode::TopicAlreadyExists =>
        {
            Ok(())
        }
        created => created.map(drop),
    }
}

/// The reason why the topic is not available.
#[derive(Debug, Error)]
pub enum CoordinatorTopicError {
    #[error("this broker is not registered with a controller yet")]
    NotRegistered,
    /// The controller rejected the request, usually because too few brokers are registered.
    #[error("cannot create the internal topic: {0}")]
    Refused(#[from] CallError),
    #[error("the coordinator's internal topic is being created; retry")]
    NotReady,
}
