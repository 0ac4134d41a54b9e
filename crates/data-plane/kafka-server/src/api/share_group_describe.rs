//! ShareGroupDescribe (77), version 1: returns share groups with their members (KIP-932).

use std::sync::Arc;

use coordinator::api::{
    ShareGroupDescribe, ShareGroupDescription, ShareMemberDescription, TopicPartitions as Partitions,
};
use kafka_wire::messages::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    share_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions},
};

use super::{
    prelude::*,
    shared::operations::{self, if_requested},
};
use crate::{cost::repeats::distinct, errors};

impl Api for ShareGroupDescribeRequest {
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
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let operations = if_requested(request.include_authorized_operations, operations::ON_GROUP);
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let describe = ShareGroupDescribe { group_id: group_id.as_str().into() };
        let group = match context.call_coordinator(&group_id, describe).await {
            Ok(Ok(group)) => describe_group(&context, group),
            Ok(Err(error)) => DescribedGroup {
                error_code: errors::from_group_error(&error),
                error_message: Some(errors::group_message(&error, &group_id, "share")),
                ..DescribedGroup::default()
            },
            Err(error) => DescribedGroup {
                error_code: errors::from_coordinator_error(error),
                ..DescribedGroup::default()
            },
        };
        groups.push(DescribedGroup { group_id, authorized_operations: operations, ..group });
    }
    ShareGroupDescribeResponse { groups, ..ShareGroupDescribeResponse::default() }
}

fn describe_group(context: &RequestContext, group: ShareGroupDescription) -> DescribedGroup {
    DescribedGroup {
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: "simple".to_owned(),
        members: group.members.into_iter().map(|member| describe_member(context, member)).collect(),
        ..DescribedGroup::default()
    }
}

fn describe_member(context: &RequestContext, member: ShareMemberDescription) -> Member {
    // Deleted topics have no name and are omitted.
    let named = |topic: Partitions| {
        let name = context.server.image.read(|state| {
            state.topic_by_id(topic.topic_id).map(|found| found.topic_name.as_str().to_owned())
        })?;
        Some(TopicPartitions { topic_id: topic.topic_id.0, topic_name: name, partitions: topic.partitions })
    };
    Member {
        member_id: member.member_id.as_str().to_owned(),
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.subscribed_topic_names,
        assignment: Assignment {
            topic_partitions: member.assignment.into_iter().filter_map(named).collect(),
        },
    }
}

fn authorize(
    mut request: ShareGroupDescribeRequest,
    guard: &Guard<'_>,
) -> Verdict<ShareGroupDescribeRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
    request.group_ids = allowed;
    let refuse = |error_code, group_id| DescribedGroup { error_code, group_id, ..DescribedGroup::default() };
    let refused: Vec<_> =
        denied.into_iter().map(|group_id| refuse(ErrorCode::GROUP_AUTHORIZATION_FAILED, group_id)).collect();
    Verdict::Allowed(
        request,
        Box::new(move |response, guard| {
            for group in &mut response.groups {
                let is_visible = group.members.iter().all(|member| {
                    let assigned = member.assignment.topic_partitions.iter().map(|topic| &topic.topic_name);
                    let mut names = assigned.chain(&member.subscribed_topic_names);
                    names.all(|name| guard.sees_topic(name))
                });
                if !is_visible {
                    *group =
                        refuse(ErrorCode::TOPIC_AUTHORIZATION_FAILED, std::mem::take(&mut group.group_id));
                    continue;
                }
                guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
            }
            response.groups.extend(refused);
        }),
    )
}

fn merge_repeats(request: &mut ShareGroupDescribeRequest) {
    distinct(&mut request.group_ids);
}
