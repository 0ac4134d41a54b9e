//! Metadata and DescribeTopicPartitions.

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, MetadataRequest,
        describe_topic_partitions::{DescribeTopicPartitionsResponseTopic, TopicRequest},
        metadata::{MetadataRequestTopic, MetadataResponseTopic},
    },
};
use settings::broker_config;

use super::{Guard, Guarded, Verdict};
use crate::api::OPERATIONS_NOT_REQUESTED;

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// First version of Metadata in which a client can disable automatic creation.
const ALLOW_AUTO_CREATE_SINCE: i16 = 4;

/// Returns the error for a topic that the client may not see, or may not create.
fn refuse(
    guard: &Guard<'_>,
    topic: &MetadataRequestTopic,
    may_create: bool,
) -> Option<MetadataResponseTopic> {
    let by_id = guard.topic_name(topic.topic_id);
    let is_by_id = !topic.topic_id.is_nil();
    // An unknown id gets its own error from the handler.
    let name = if is_by_id { by_id.as_deref()? } else { topic.name.as_deref()? };
    let is_allowed = guard.topic(Operation::Describe, name)
        && (is_by_id
            || !may_create
            || guard.state().topic(name).is_some()
            || guard.permissions().may_create_topic(name));
    (!is_allowed).then(|| MetadataResponseTopic {
        error_code: DENIED,
        // The response to a lookup by id must not reveal the name, and vice versa.
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        topic_authorized_operations: OPERATIONS_NOT_REQUESTED,
        ..MetadataResponseTopic::default()
    })
}

impl Guarded for MetadataRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let mut refused = Vec::new();
        let may_create = (guard.version() < ALLOW_AUTO_CREATE_SINCE || self.allow_auto_topic_creation)
            && guard.context.server.config.get(broker_config::AUTO_CREATE_TOPICS_ENABLE);
        if let Some(topics) = &mut self.topics {
            topics.retain(|topic| {
                let error = refuse(guard, topic, may_create);
                let is_allowed = error.is_none();
                refused.extend(error);
                is_allowed
            });
        }
        // In version 0, an empty list means all topics.
        let has_only_refused = !refused.is_empty() && self.topics.as_ref().is_some_and(Vec::is_empty);
        Verdict::Allowed(
            self,
            Box::new(move |response, guard| {
                if has_only_refused {
                    response.topics.clear();
                }
                response.topics.retain(|topic| {
                    let name = topic.name.as_deref().unwrap_or_default();
                    !topic.error_code.is_none() || guard.sees_topic(name)
                });
                for topic in &mut response.topics {
                    let name = topic.name.as_deref().unwrap_or_default();
                    guard.limit(&mut topic.topic_authorized_operations, ResourceType::Topic, name);
                }
                guard.limit(&mut response.cluster_authorized_operations, ResourceType::Cluster, CLUSTER_NAME);
                response.topics.extend(refused);
            }),
        )
    }
}

impl Guarded for DescribeTopicPartitionsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let mut refused = Vec::new();
        if self.topics.is_empty() {
            // The response's cursor must not name a hidden topic, so pass the handler an explicit
            // list of visible topics.
            let state = guard.state();
            let names = state.topics().map(|topic| topic.topic_name.as_str());
            let visible = names.filter(|name| guard.sees_topic(name));
            self.topics = visible.map(|name| TopicRequest { name: name.to_owned() }).collect();
        } else {
            self.topics.retain(|topic| {
                let is_allowed = guard.topic(Operation::Describe, &topic.name);
                if !is_allowed {
                    refused.push(DescribeTopicPartitionsResponseTopic {
                        error_code: DENIED,
                        name: Some(topic.name.clone()),
                        topic_authorized_operations: OPERATIONS_NOT_REQUESTED,
                        ..DescribeTopicPartitionsResponseTopic::default()
                    });
                }
                is_allowed
            });
        }
        if self.topics.is_empty() {
            // Respond here, because the handler would treat an empty list as all topics.
            let topics = refused;
            return Verdict::Refused(DescribeTopicPartitionsResponse {
                topics,
                ..DescribeTopicPartitionsResponse::default()
            });
        }
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                for topic in &mut response.topics {
                    let name = topic.name.as_deref().unwrap_or_default();
                    guard.limit(&mut topic.topic_authorized_operations, ResourceType::Topic, name);
                }
                response.topics.extend(refused);
            }),
        )
    }
}
