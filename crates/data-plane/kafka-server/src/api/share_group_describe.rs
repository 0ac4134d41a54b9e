//! ShareGroupDescribe (77), version 1: returns share groups with their members (KIP-932).

use std::sync::Arc;

use coordinator::api::{
    ShareGroupDescribe, ShareGroupDescription, ShareMemberDescription, TopicPartitions as Partitions,
};
use kafka_wire::messages::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    share_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions},
};

use super::shared::{
    RequestContext,
    operations::{self, if_requested},
};
use crate::errors;

pub(super) async fn handle(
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
