//! APIs for consumer groups and their offsets.

use access::{Operation, ResourceType};
use kafka_wire::{
    ErrorCode,
    messages::{
        ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
        DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, FindCoordinatorResponse,
        ListGroupsRequest, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
        OffsetFetchResponse, consumer_group_describe,
        delete_groups::DeletableGroupResult,
        describe_groups,
        find_coordinator::Coordinator,
        offset_delete::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic},
        offset_fetch::{
            OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponseGroup,
            OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
            OffsetFetchResponseTopics,
        },
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// The offset returned for a partition that has no committed offset.
const NO_OFFSET: i64 = -1;

/// First version of OffsetFetch that contains several groups.
const GROUPS_SINCE: i16 = 8;

/// `CoordinatorType` of transactions.
const TRANSACTION: i8 = 1;

/// `CoordinatorType` of share group state, which only brokers use.
const SHARE_STATE: i8 = 2;

/// First version of FindCoordinator that contains several keys.
const KEYS_SINCE: i16 = 4;

impl Guarded for DescribeGroupsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.groups.into_iter().partition(|id| guard.group(Operation::Describe, id));
        self.groups = allowed;
        let refused = |group_id| describe_groups::DescribedGroup {
            error_code: DENIED,
            group_id,
            ..describe_groups::DescribedGroup::default()
        };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                for group in &mut response.groups {
                    guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
                }
                response.groups.extend(refused);
            }),
        )
    }
}

impl Guarded for ConsumerGroupDescribeRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
        self.group_ids = allowed;
        let refused = |group_id| consumer_group_describe::DescribedGroup {
            error_code: DENIED,
            group_id,
            ..consumer_group_describe::DescribedGroup::default()
        };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                for group in &mut response.groups {
                    let is_visible = group.members.iter().all(|member| {
                        let assigned = member.assignment.topic_partitions.iter();
                        let assigned = assigned.chain(&member.target_assignment.topic_partitions);
                        let mut names =
                            assigned.map(|topic| &topic.topic_name).chain(&member.subscribed_topic_names);
                        names.all(|name| guard.sees_topic(name))
                    });
                    if !is_visible {
                        *group = consumer_group_describe::DescribedGroup {
                            error_code: TOPIC_DENIED,
                            group_id: std::mem::take(&mut group.group_id),
                            ..consumer_group_describe::DescribedGroup::default()
                        };
                        continue;
                    }
                    guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
                }
                response.groups.extend(refused);
            }),
        )
    }
}

impl Guarded for ListGroupsRequest {
    fn guard(self, _: &Guard<'_>) -> Verdict<Self> {
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                response.groups.retain(|group| guard.permissions().sees_group(&group.group_id))
            }),
        )
    }
}

impl Guarded for DeleteGroupsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.groups_names.into_iter().partition(|id| guard.group(Operation::Delete, id));
        self.groups_names = allowed;
        let refused = |group_id| DeletableGroupResult {
            group_id,
            error_code: DENIED,
            error_message: Some("missing Delete permission on the group".to_owned()),
        };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(self, Box::new(|response, _| response.results.extend(refused)))
    }
}

impl Guarded for FindCoordinatorRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let key_type = self.key_type;
        let error_code = match key_type {
            TRANSACTION => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            SHARE_STATE => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            _ => DENIED,
        };
        let is_allowed = |key: &String| match key_type {
            TRANSACTION => guard.transactional_id(Operation::Describe, key),
            SHARE_STATE => guard.cluster(Operation::ClusterAction),
            _ => guard.group(Operation::Describe, key),
        };
        if guard.version() < KEYS_SINCE {
            if is_allowed(&self.key) {
                return allowed(self);
            }
            return Verdict::Refused(FindCoordinatorResponse {
                error_code,
                node_id: -1,
                port: -1,
                ..FindCoordinatorResponse::default()
            });
        }
        let (allowed, denied): (Vec<_>, Vec<_>) = self.coordinator_keys.into_iter().partition(is_allowed);
        self.coordinator_keys = allowed;
        let refused = |key| Coordinator { key, node_id: -1, port: -1, error_code, ..Coordinator::default() };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(self, Box::new(|response, _| response.coordinators.extend(refused)))
    }
}

impl Guarded for OffsetDeleteRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        if !guard.group(Operation::Delete, &self.group_id) {
            return Verdict::Refused(OffsetDeleteResponse {
                error_code: DENIED,
                ..OffsetDeleteResponse::default()
            });
        }
        let (allowed, denied): (Vec<_>, Vec<_>) =
            self.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.name));
        self.topics = allowed;
        let refused = denied.into_iter().map(|topic| OffsetDeleteResponseTopic {
            name: topic.name,
            partitions: topic
                .partitions
                .into_iter()
                .map(|partition| OffsetDeleteResponsePartition {
                    partition_index: partition.partition_index,
                    error_code: TOPIC_DENIED,
                })
                .collect(),
        });
        let refused: Vec<_> = refused.collect();
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for ConsumerGroupHeartbeatRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        let refuse = |error_code, message: &str| -> Verdict<Self> {
            Verdict::Refused(ConsumerGroupHeartbeatResponse {
                error_code,
                error_message: Some(message.to_owned()),
                ..ConsumerGroupHeartbeatResponse::default()
            })
        };
        if !guard.group(Operation::Read, &self.group_id) {
            return refuse(DENIED, "missing Read permission on the group");
        }
        // The handler restricts which topics a regular expression can match.
        let mut names = self.subscribed_topic_names.iter().flatten();
        if !names.all(|name| guard.topic(Operation::Describe, name)) {
            return refuse(TOPIC_DENIED, "missing Describe permission on the topics");
        }
        allowed(self)
    }
}

/// Removes the topics whose offsets the client may not see. Returns the errors for them.
fn refuse_topics(
    guard: &Guard<'_>,
    topics: &mut Vec<OffsetFetchRequestTopics>,
) -> Vec<OffsetFetchResponseTopics> {
    let is_allowed = |topic: &OffsetFetchRequestTopics| {
        let by_id = guard.topic_name(topic.topic_id);
        let name = if topic.topic_id.is_nil() { Some(topic.name.as_str()) } else { by_id.as_deref() };
        name.is_none_or(|name| guard.topic(Operation::Describe, name))
    };
    let (allowed, denied): (Vec<_>, Vec<_>) = std::mem::take(topics).into_iter().partition(is_allowed);
    *topics = allowed;
    let partition = |partition_index| OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: -1,
        error_code: TOPIC_DENIED,
        ..OffsetFetchResponsePartitions::default()
    };
    let refuse = |topic: OffsetFetchRequestTopics| OffsetFetchResponseTopics {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    };
    denied.into_iter().map(refuse).collect()
}

/// Whether a response that lists all of a group's topics may include this topic.
fn is_visible(guard: &Guard<'_>, topic: &OffsetFetchResponseTopics) -> bool {
    if topic.topic_id.is_nil() {
        return guard.sees_topic(&topic.name);
    }
    guard.topic_name(topic.topic_id).is_some_and(|name| guard.sees_topic(&name))
}

/// Checks OffsetFetch versions below [`GROUPS_SINCE`].
fn guard_single_group(mut request: OffsetFetchRequest, guard: &Guard<'_>) -> Verdict<OffsetFetchRequest> {
    if !guard.group(Operation::Describe, &request.group_id) {
        return Verdict::Refused(OffsetFetchResponse {
            error_code: DENIED,
            ..OffsetFetchResponse::default()
        });
    }
    let Some(topics) = request.topics.take() else {
        let finish = |response: &mut OffsetFetchResponse, guard: &Guard<'_>| {
            response.topics.retain(|topic| guard.sees_topic(&topic.name));
        };
        return Verdict::Allowed(request, Box::new(finish));
    };
    let (allowed, denied): (Vec<_>, Vec<_>) =
        topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.name));
    request.topics = Some(allowed);
    let partition = |partition_index| OffsetFetchResponsePartition {
        partition_index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: -1,
        error_code: TOPIC_DENIED,
        ..OffsetFetchResponsePartition::default()
    };
    let refused = denied.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

impl Guarded for OffsetFetchRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.version() < GROUPS_SINCE {
            return guard_single_group(self, guard);
        }
        let is_allowed = |group: &OffsetFetchRequestGroup| guard.group(Operation::Describe, &group.group_id);
        let (mut allowed, denied): (Vec<_>, Vec<_>) = self.groups.into_iter().partition(is_allowed);
        // The errors of each group. `None`: the request is for all topics of the group.
        let refused: Vec<_> = allowed
            .iter_mut()
            .map(|group| group.topics.as_mut().map(|topics| refuse_topics(guard, topics)))
            .collect();
        self.groups = allowed;
        let refuse = |group: OffsetFetchRequestGroup| OffsetFetchResponseGroup {
            group_id: group.group_id,
            error_code: DENIED,
            ..OffsetFetchResponseGroup::default()
        };
        let denied: Vec<_> = denied.into_iter().map(refuse).collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                // The response lists the groups in request order.
                for (group, refused) in response.groups.iter_mut().zip(refused) {
                    match refused {
                        Some(refused) => group.topics.extend(refused),
                        None => group.topics.retain(|topic| is_visible(guard, topic)),
                    }
                }
                response.groups.extend(denied);
            }),
        )
    }
}
