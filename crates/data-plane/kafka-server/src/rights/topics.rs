//! APIs that name topics. The client gets an error for each refused topic.

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use kafka_wire::{
    ErrorCode,
    messages::{
        CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
        DescribeProducersRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest,
        create_partitions::CreatePartitionsTopicResult,
        create_topics::CreatableTopicResult,
        delete_records::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult},
        delete_topics::{DeletableTopicResult, DeleteTopicState},
        describe_producers::{PartitionResponse, TopicResponse},
        list_offsets::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
        offset_for_leader_epoch::{EpochEndOffset, OffsetForLeaderTopicResult},
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// First version of DeleteTopics that can identify topics by id.
const TOPIC_IDS_SINCE: i16 = 6;

impl Guarded for ListOffsetsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.name));
        self.topics = allowed;
        let partition = |partition_index| ListOffsetsPartitionResponse {
            partition_index,
            error_code: DENIED,
            timestamp: -1,
            offset: -1,
            ..ListOffsetsPartitionResponse::default()
        };
        let refused = denied.into_iter().map(|topic| ListOffsetsTopicResponse {
            name: topic.name,
            partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for OffsetForLeaderEpochRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        // Most clients lack this permission and do not need it, so its absence is not reported as a
        // denial.
        if guard
            .permissions()
            .with_gate(|gate| gate.sees(Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME))
        {
            return allowed(self);
        }
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.topic));
        self.topics = allowed;
        let partition =
            |partition| EpochEndOffset { error_code: DENIED, partition, leader_epoch: -1, end_offset: -1 };
        let refused = denied.into_iter().map(|topic| OffsetForLeaderTopicResult {
            topic: topic.topic,
            partitions: topic.partitions.into_iter().map(|it| partition(it.partition)).collect(),
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for DescribeProducersRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.name));
        self.topics = allowed;
        let partition = |partition_index| PartitionResponse {
            partition_index,
            error_code: DENIED,
            ..PartitionResponse::default()
        };
        let refused = denied.into_iter().map(|topic| TopicResponse {
            name: topic.name,
            partitions: topic.partition_indexes.into_iter().map(partition).collect(),
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for DeleteRecordsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Delete, &topic.name));
        self.topics = allowed;
        let partition = |partition_index| DeleteRecordsPartitionResult {
            partition_index,
            low_watermark: -1,
            error_code: DENIED,
        };
        let refused = denied.into_iter().map(|topic| DeleteRecordsTopicResult {
            name: topic.name,
            partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for CreatePartitionsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Alter, &topic.name));
        self.topics = allowed;
        let refused = denied.into_iter().map(|topic| CreatePartitionsTopicResult {
            name: topic.name,
            error_code: DENIED,
            ..CreatePartitionsTopicResult::default()
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.results.extend(refused)))
    }
}

impl Guarded for CreateTopicsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.permissions().may_create_topic(&topic.name));
        self.topics = allowed;
        let refused = denied.into_iter().map(|topic| CreatableTopicResult {
            name: topic.name,
            error_code: DENIED,
            error_message: Some("missing Create permission on the topic or the cluster".to_owned()),
            num_partitions: -1,
            replication_factor: -1,
            configs: None,
            ..CreatableTopicResult::default()
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                for topic in response.topics.iter_mut().filter(|topic| topic.error_code.is_none()) {
                    // As in Kafka, the client can create the topic, but cannot see its settings.
                    if !guard.permissions().sees_configs(&topic.name) {
                        topic.topic_config_error_code = DENIED;
                        (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, None);
                    }
                }
                response.topics.extend(refused);
            }),
        )
    }
}

impl Guarded for DeleteTopicsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let mut refused = Vec::new();
        let mut is_allowed = |topic: &DeleteTopicState| {
            let found = match &topic.name {
                Some(name) => Some(name.clone()),
                // An unknown id gets its own error from the handler.
                None => guard.topic_name(topic.topic_id),
            };
            let Some(name) = found else { return true };
            if guard.permissions().may_delete_topic(&name) {
                return true;
            }
            let is_visible = guard.sees_topic(&name);
            let is_missing = is_visible && guard.state().topic(&name).is_none();
            refused.push(DeletableTopicResult {
                name: (is_visible || topic.name.is_some()).then_some(name),
                topic_id: topic.topic_id,
                error_code: if is_missing { ErrorCode::UNKNOWN_TOPIC_OR_PARTITION } else { DENIED },
                ..DeletableTopicResult::default()
            });
            false
        };
        if guard.version() < TOPIC_IDS_SINCE {
            self.topic_names.retain(|name| {
                is_allowed(&DeleteTopicState { name: Some(name.clone()), ..DeleteTopicState::default() })
            });
        } else {
            self.topics.retain(is_allowed);
        }
        Verdict::Allowed(self, Box::new(|response, _| response.responses.extend(refused)))
    }
}
