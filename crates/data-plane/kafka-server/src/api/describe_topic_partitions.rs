//! DescribeTopicPartitions (75), version 0: describes topics in pages, with the eligible leader
//! replicas (KIP-966).

use std::sync::Arc;

use common::{ListenerName, Topic, TopicName};
use kafka_wire::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    describe_topic_partitions::{
        DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic, ResponseCursor,
        TopicRequest,
    },
};
use metadata_core::State;

use super::{metadata, prelude::*, shared::operations};

/// Maximum number of partitions in a response, as in Kafka (`max.request.partition.size.limit`).
const PARTITIONS_MAX: usize = 2_000;

impl Api for DescribeTopicPartitionsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Topic(Operation::Describe), "Describe on the topics");
    const COST: Cost<Self> = Cost::LISTING;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let limit = usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, PARTITIONS_MAX);
    let (from_topic, from_partition) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.as_str(), usize::try_from(cursor.partition_index).unwrap_or(0)),
        None => ("", 0),
    };
    context.server.image.read(|state| {
        let mut names: Vec<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        if names.is_empty() {
            names = state.topics_from(from_topic).map(|topic| topic.topic_name.as_str()).collect();
        }
        let mut page = Page {
            response: DescribeTopicPartitionsResponse::default(),
            listener: context.listener(),
            left: limit,
        };
        for name in names.into_iter().filter(|name| *name >= from_topic) {
            let first = if name == from_topic { from_partition } else { 0 };
            if !page.add(state, name, first) {
                break;
            }
        }
        page.response
    })
}

struct Page<'a> {
    response: DescribeTopicPartitionsResponse,
    /// The listener to which the client is connected.
    listener: &'a ListenerName,
    /// Number of partitions that still fit into the page.
    left: usize,
}

impl Page<'_> {
    /// Adds a topic, starting with partition `first`. Returns `false` if the page is full. The
    /// cursor then marks the start of the next page.
    fn add(&mut self, state: &State, name: &str, first: usize) -> bool {
        let Some(topic) = state.topic(name) else {
            self.response.topics.push(unknown_topic(name));
            return true;
        };
        if self.left == 0 {
            self.set_cursor(name, first);
            return false;
        }
        let partitions = topic.partitions.iter().skip(first).take(self.left);
        let partitions = partitions.map(|it| partition(state, it, self.listener)).collect();
        let described = describe_topic(topic, partitions);
        let next = first + described.partitions.len();
        self.left -= described.partitions.len();
        self.response.topics.push(described);
        if next < topic.partitions.len() {
            self.set_cursor(name, next);
            return false;
        }
        true
    }

    fn set_cursor(&mut self, name: &str, partition: usize) {
        let partition_index = i32::try_from(partition).unwrap_or(i32::MAX);
        self.response.next_cursor = Some(ResponseCursor { topic_name: name.to_owned(), partition_index });
    }
}

fn describe_topic(
    topic: &Topic,
    partitions: Vec<DescribeTopicPartitionsResponsePartition>,
) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        name: Some(topic.topic_name.as_str().to_owned()),
        topic_id: topic.topic_id.0,
        is_internal: topic.topic_name.is_internal(),
        partitions,
        topic_authorized_operations: operations::ON_TOPIC,
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

fn unknown_topic(name: &str) -> DescribeTopicPartitionsResponseTopic {
    let is_invalid = TopicName::new(name).is_err();
    DescribeTopicPartitionsResponseTopic {
        error_code: if is_invalid {
            ErrorCode::INVALID_TOPIC_EXCEPTION
        } else {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        },
        name: Some(name.to_owned()),
        topic_authorized_operations: operations::NOT_REQUESTED,
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

fn partition(
    state: &State,
    partition: &common::Partition,
    listener: &ListenerName,
) -> DescribeTopicPartitionsResponsePartition {
    let described = metadata::describe_partition(state, partition, listener);
    DescribeTopicPartitionsResponsePartition {
        error_code: described.error_code,
        partition_index: described.partition_index,
        leader_id: described.leader_id,
        leader_epoch: described.leader_epoch,
        replica_nodes: described.replica_nodes,
        isr_nodes: described.isr_nodes,
        eligible_leader_replicas: Some(partition.eligible_leader_replicas.iter().map(|id| id.0).collect()),
        last_known_elr: Some(Vec::new()),
        offline_replicas: described.offline_replicas,
    }
}

fn authorize(
    mut request: DescribeTopicPartitionsRequest,
    guard: &Guard<'_>,
) -> Verdict<DescribeTopicPartitionsRequest> {
    let mut refused = Vec::new();
    if request.topics.is_empty() {
        // The response's cursor must not name a hidden topic, so pass the handler an explicit
        // list of visible topics.
        let state = guard.state();
        let names = state.topics().map(|topic| topic.topic_name.as_str());
        let visible = names.filter(|name| guard.sees_topic(name));
        request.topics = visible.map(|name| TopicRequest { name: name.to_owned() }).collect();
    } else {
        request.topics.retain(|topic| {
            let is_allowed = guard.topic(Operation::Describe, &topic.name);
            if !is_allowed {
                refused.push(DescribeTopicPartitionsResponseTopic {
                    error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                    name: Some(topic.name.clone()),
                    topic_authorized_operations: operations::NOT_REQUESTED,
                    ..Default::default()
                });
            }
            is_allowed
        });
    }
    if request.topics.is_empty() {
        // Respond here, because the handler would treat an empty list as all topics.
        let topics = refused;
        return Verdict::Refused(DescribeTopicPartitionsResponse { topics, ..Default::default() });
    }
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            for topic in &mut response.topics {
                let name = topic.name.as_deref().unwrap_or_default();
                guard.limit(&mut topic.topic_authorized_operations, ResourceType::Topic, name);
            }
            response.topics.extend(refused);
        }),
    )
}
