//! Share group APIs. The handlers of ShareFetch and ShareAcknowledge check the permission for each
//! topic.

use access::{Operation, ResourceType};
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
        DeleteShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest, ShareAcknowledgeRequest,
        ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse, ShareGroupDescribeRequest,
        ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
        alter_share_group_offsets::{
            AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
        },
        delete_share_group_offsets::DeleteShareGroupOffsetsResponseTopic,
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponseGroup,
            DescribeShareGroupOffsetsResponsePartition, DescribeShareGroupOffsetsResponseTopic,
        },
        share_group_describe::DescribedGroup,
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// The offset of a partition that the client may not see.
const UNKNOWN_OFFSET: i64 = -1;

impl Guarded for ShareFetchRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.group(Operation::Read, self.group_id.as_deref().unwrap_or_default()) {
            return allowed(self);
        }
        Verdict::Refused(ShareFetchResponse { error_code: DENIED, ..ShareFetchResponse::default() })
    }
}

impl Guarded for ShareAcknowledgeRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.group(Operation::Read, self.group_id.as_deref().unwrap_or_default()) {
            return allowed(self);
        }
        Verdict::Refused(ShareAcknowledgeResponse {
            error_code: DENIED,
            ..ShareAcknowledgeResponse::default()
        })
    }
}

impl Guarded for ShareGroupHeartbeatRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        let mut names = self.subscribed_topic_names.iter().flatten();
        let error_code = if !guard.group(Operation::Read, &self.group_id) {
            DENIED
        } else if !names.all(|name| guard.topic(Operation::Describe, name)) {
            TOPIC_DENIED
        } else {
            return allowed(self);
        };
        Verdict::Refused(ShareGroupHeartbeatResponse { error_code, ..ShareGroupHeartbeatResponse::default() })
    }
}

impl Guarded for ShareGroupDescribeRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
        self.group_ids = allowed;
        let refuse =
            |error_code, group_id| DescribedGroup { error_code, group_id, ..DescribedGroup::default() };
        let refused: Vec<_> = denied.into_iter().map(|group_id| refuse(DENIED, group_id)).collect();
        Verdict::Allowed(
            self,
            Box::new(move |response, guard| {
                for group in &mut response.groups {
                    let is_visible = group.members.iter().all(|member| {
                        let assigned =
                            member.assignment.topic_partitions.iter().map(|topic| &topic.topic_name);
                        let mut names = assigned.chain(&member.subscribed_topic_names);
                        names.all(|name| guard.sees_topic(name))
                    });
                    if !is_visible {
                        *group = refuse(TOPIC_DENIED, std::mem::take(&mut group.group_id));
                        continue;
                    }
                    guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
                }
                response.groups.extend(refused);
            }),
        )
    }
}

/// Removes the topics whose offsets the client may not see. Returns the errors for them. A request
/// that names no topics is for all topics, and hidden ones are omitted from the response.
fn refuse_named_topics(
    guard: &Guard<'_>,
    topics: Option<&mut Vec<DescribeShareGroupOffsetsRequestTopic>>,
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    let Some(topics) = topics else { return Vec::new() };
    let (allowed, denied): (Vec<_>, Vec<_>) = std::mem::take(topics)
        .into_iter()
        .partition(|topic| guard.topic(Operation::Describe, &topic.topic_name));
    *topics = allowed;
    let partition = |partition_index| DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: UNKNOWN_OFFSET,
        error_code: TOPIC_DENIED,
        ..DescribeShareGroupOffsetsResponsePartition::default()
    };
    let refused = denied.into_iter().map(|topic| DescribeShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..DescribeShareGroupOffsetsResponseTopic::default()
    });
    refused.collect()
}

impl Guarded for DescribeShareGroupOffsetsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (mut allowed, denied): (Vec<_>, Vec<_>) =
            self.groups.into_iter().partition(|group| guard.group(Operation::Describe, &group.group_id));
        let refused_topics: Vec<_> =
            allowed.iter_mut().map(|group| refuse_named_topics(guard, group.topics.as_mut())).collect();
        self.groups = allowed;
        let refused = denied.into_iter().map(|group| DescribeShareGroupOffsetsResponseGroup {
            group_id: group.group_id,
            error_code: DENIED,
            ..DescribeShareGroupOffsetsResponseGroup::default()
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                // The groups are in the same order as in the request.
                for (group, topics) in response.groups.iter_mut().zip(refused_topics) {
                    group.topics.retain(|topic| guard.sees_topic(&topic.topic_name));
                    group.topics.extend(topics);
                }
                response.groups.extend(refused);
            }),
        )
    }
}

impl Guarded for AlterShareGroupOffsetsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        if !guard.group(Operation::Read, &self.group_id) {
            return Verdict::Refused(AlterShareGroupOffsetsResponse {
                error_code: DENIED,
                ..AlterShareGroupOffsetsResponse::default()
            });
        }
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.topic_name));
        self.topics = allowed;
        let partition = |partition_index| AlterShareGroupOffsetsResponsePartition {
            partition_index,
            error_code: TOPIC_DENIED,
            ..AlterShareGroupOffsetsResponsePartition::default()
        };
        let refused = denied.into_iter().map(|topic| AlterShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
            ..AlterShareGroupOffsetsResponseTopic::default()
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.responses.extend(refused)))
    }
}

impl Guarded for DeleteShareGroupOffsetsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        if !guard.group(Operation::Delete, &self.group_id) {
            return Verdict::Refused(DeleteShareGroupOffsetsResponse {
                error_code: DENIED,
                ..DeleteShareGroupOffsetsResponse::default()
            });
        }
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.topic_name));
        self.topics = allowed;
        let refused = denied.into_iter().map(|topic| DeleteShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            error_code: TOPIC_DENIED,
            ..DeleteShareGroupOffsetsResponseTopic::default()
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.responses.extend(refused)))
    }
}
