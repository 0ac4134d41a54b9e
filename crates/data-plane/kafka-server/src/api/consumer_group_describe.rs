//! ConsumerGroupDescribe (69), versions 0 and 1: describes groups that use the consumer protocol.
//! The response contains epochs, members, and the current and target assignment of each member
//! (KIP-848).

use std::sync::Arc;

use coordinator::api::{
    ConsumerGroupDescribe, ConsumerGroupDescription, ConsumerMemberDescription, TopicPartitions as Partitions,
};
use kafka_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    consumer_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions},
};

use super::{
    prelude::*,
    shared::operations::{self, if_requested},
};
use crate::{cost::repeats::distinct, errors};

/// First version that returns the protocol of a member.
const MEMBER_TYPE_SINCE: i16 = 1;

/// Member type in older versions.
const UNKNOWN_MEMBER_TYPE: i8 = -1;

impl Api for ConsumerGroupDescribeRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Group(Operation::Describe), "Describe on the group and its topics");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let operations = if_requested(request.include_authorized_operations, operations::ON_GROUP);
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let describe = ConsumerGroupDescribe { group_id: group_id.as_str().into() };
        let group = match context.call_coordinator(&group_id, describe).await {
            Ok(Ok(group)) => describe_group(&context, group),
            Ok(Err(error)) => DescribedGroup {
                error_code: errors::from_group_error(&error),
                error_message: Some(errors::group_message(&error, &group_id, "consumer")),
                ..DescribedGroup::default()
            },
            Err(error) => DescribedGroup {
                error_code: errors::from_coordinator_error(error),
                ..DescribedGroup::default()
            },
        };
        groups.push(DescribedGroup { group_id, authorized_operations: operations, ..group });
    }
    ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
}

fn describe_group(context: &RequestContext, group: ConsumerGroupDescription) -> DescribedGroup {
    DescribedGroup {
        error_code: ErrorCode::NONE,
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor_name,
        members: group.members.into_iter().map(|member| describe_member(context, member)).collect(),
        ..DescribedGroup::default()
    }
}

fn describe_member(context: &RequestContext, member: ConsumerMemberDescription) -> Member {
    let member_type = if context.version() >= MEMBER_TYPE_SINCE {
        i8::from(!member.is_classic)
    } else {
        UNKNOWN_MEMBER_TYPE
    };
    Member {
        member_id: member.member_id.as_str().to_owned(),
        instance_id: member.instance_id.map(|id| id.as_str().to_owned()),
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.subscribed_topic_names,
        subscribed_topic_regex: Some(member.subscribed_topic_regex.unwrap_or_default()),
        assignment: assignment(context, member.assignment),
        target_assignment: assignment(context, member.target_assignment),
        member_type,
    }
}

/// Converts an assignment. Deleted topics are omitted, because their names are unknown.
fn assignment(context: &RequestContext, topics: Vec<Partitions>) -> Assignment {
    let named = |topic: Partitions| {
        let name = context.server.image.read(|state| {
            state.topic_by_id(topic.topic_id).map(|found| found.topic_name.as_str().to_owned())
        })?;
        Some(TopicPartitions { topic_id: topic.topic_id.0, topic_name: name, partitions: topic.partitions })
    };
    Assignment { topic_partitions: topics.into_iter().filter_map(named).collect() }
}

fn authorize(
    mut request: ConsumerGroupDescribeRequest,
    guard: &Guard<'_>,
) -> Verdict<ConsumerGroupDescribeRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
    request.group_ids = allowed;
    let refused = |group_id| DescribedGroup {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        group_id,
        ..DescribedGroup::default()
    };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(
        request,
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
                    *group = DescribedGroup {
                        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                        group_id: std::mem::take(&mut group.group_id),
                        ..DescribedGroup::default()
                    };
                    continue;
                }
                guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
            }
            response.groups.extend(refused);
        }),
    )
}

fn merge_repeats(request: &mut ConsumerGroupDescribeRequest) {
    distinct(&mut request.group_ids);
}
