//! `GET /api/v1/groups/{group}`: describes a group with its members, offsets and lag.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use access::ResourceType;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse, Response},
};
use coordinator::{
    GroupType,
    api::{DescribeGroup, FetchedTopic, GroupDescription, MemberDescription, OffsetFetch},
};
use http_api::{
    Problem,
    groups::{AssignedTopic, GroupInfo, GroupMember, GroupOffset, GroupSummary, StreamsStatus},
    paths,
};
use http_server::{PathParams, ProblemResponse, QueryParams};
use kafka_wire::consumer_protocol::parse_assignment;
use runtime::clock;
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::IntoParams;

use super::{blocked, lag, requests, shared_offsets, state_text, streams, workers};
use crate::{context::Context, forward::CoordinatorRequest};

/// Maximum number of partitions for which the time lag is exact. Very large groups report a lower
/// bound for the remaining partitions.
const TIME_LAG_PARTITIONS_MAX: usize = 1_000;

/// How long to wait for the offsets of a share group. On timeout, its lag is unknown.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Parameters of the requests that describe a group or a job queue.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DescribeQuery {
    /// Ignored, because every response contains `explanation`. Any value, or none, is accepted.
    #[expect(dead_code, reason = "the parameter changes nothing")]
    explain: Option<String>,
}

/// Describe a group
///
/// `stateText` describes what the group is doing and which members it waits for. `lag` is measured
/// in records and `lagMs` in milliseconds. `explanation` gives the reason for high lag, or for a
/// streams group that is not ready. Topics that the user may not see are omitted.
#[utoipa::path(
    get,
    path = paths::GROUP,
    tag = "groups",
    operation_id = "getGroup",
    params(("group" = String, Path, description = "The group's id"), DescribeQuery),
    responses(
        (status = 200, body = GroupInfo),
        (status = 404, description = "The group does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The coordinator is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn describe(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: QueryParams<DescribeQuery>,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let coordinator_request = CoordinatorRequest::for_group(&context, &group_id, &received);
    let local = || async {
        let (group, mut offsets) = load_group(&context, &group_id).await?;
        offsets.retain(|topic| permissions.sees(ResourceType::Topic, topic.name.as_str()));
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        let progress = load_progress(&context, &permissions, &group_id, &group, offsets, deadline);
        let (mut members, offsets) = progress.await?;
        let statuses = if group.group_type == GroupType::Streams {
            streams::load_details(&context, &permissions, &group_id, &mut members).await?
        } else {
            Vec::new()
        };
        Ok(Json(info(&context, &group_id, group, members, offsets, statuses).await).into_response())
    };
    Ok(coordinator_request.run(local).await?)
}

/// Returns a group that this broker coordinates, with its offsets.
pub(super) async fn load_group(
    context: &Context,
    group_id: &str,
) -> Result<(GroupDescription, Vec<FetchedTopic>), Problem> {
    let group = requests::call_group(context, group_id, DescribeGroup { group_id: group_id.into() }).await?;
    if group.group_type == GroupType::Share {
        // The progress of share groups is stored elsewhere.
        return Ok((group, Vec::new()));
    }
    let all = OffsetFetch {
        group_id: group_id.into(),
        member_id: None,
        member_epoch: -1,
        topics: None,
        require_stable: false,
    };
    Ok((group, requests::call_group(context, group_id, all).await?))
}

/// Returns the members of a group that this broker coordinates, and its partitions, with the lag
/// not yet filled in. Omits topics that the user may not see. Waits until `deadline` for a share
/// group's offsets.
async fn load_progress(
    context: &Context,
    permissions: &Permissions,
    group_id: &str,
    group: &GroupDescription,
    committed: Vec<FetchedTopic>,
    deadline: Instant,
) -> Result<(Vec<GroupMember>, Vec<GroupOffset>), Problem> {
    if group.group_type != GroupType::Share {
        let members = to_members(group.members.clone(), permissions);
        let offsets = merge_partitions(committed, &members);
        return Ok((members, offsets));
    }
    let mut shared = shared_offsets::load_share_group(context, group_id).await?;
    shared.topics.retain(|topic| permissions.sees(ResourceType::Topic, topic.name.as_str()));
    let offsets = shared_offsets::progress(context, group_id, &shared.topics, deadline).await;
    Ok((shared_offsets::to_members(context, shared.members, permissions), offsets))
}

async fn info(
    context: &Context,
    group_id: &str,
    group: GroupDescription,
    members: Vec<GroupMember>,
    mut offsets: Vec<GroupOffset>,
    statuses: Vec<StreamsStatus>,
) -> GroupInfo {
    let state_text = state_text::describe(&group);
    lag::fill_in(context, &mut offsets, TIME_LAG_PARTITIONS_MAX).await;
    let is_shared = group.group_type == GroupType::Share;
    let (blocked, workers) = if is_shared {
        tokio::join!(
            blocked::find_reason(context, group_id, &offsets),
            workers::measure(context, group_id, &offsets)
        )
    } else {
        (None, None)
    };
    let mut info = GroupInfo {
        summary: GroupSummary {
            group_id: group_id.to_owned(),
            group_type: group.group_type.as_str().to_owned(),
            state: group.state.as_str().to_owned(),
            protocol_type: group.protocol_type,
            coordinator_id: context.broker_id,
        },
        state_text,
        protocol: group.protocol_name,
        generation: group.generation_id,
        leader: group.leader.map(|id| id.as_str().to_owned()),
        members,
        lag: offsets.iter().filter_map(|offset| offset.lag).sum(),
        offsets,
        workers,
        statuses,
        explanation: None,
    };
    info.explanation = Some(match blocked {
        Some(reason) => explain::groups::explain_blocked(group_id, &reason),
        None => explain::groups::explain(&info, clock::unix_ms()),
    });
    info
}

/// Converts the members of a group and parses their assignments. Omits topics that the user may not
/// see.
pub(super) fn to_members(members: Vec<MemberDescription>, permissions: &Permissions) -> Vec<GroupMember> {
    let members = members.into_iter().map(|member| {
        // Other protocol types have their own formats.
        let assigned = parse_assignment(&member.assignment).unwrap_or_default();
        let visible = assigned.into_iter().filter(|(topic, _)| permissions.sees(ResourceType::Topic, topic));
        let assignment =
            visible.map(|(topic, partitions)| AssignedTopic { topic: topic.to_owned(), partitions });
        GroupMember {
            member_id: member.member_id.as_str().to_owned(),
            instance_id: member.group_instance_id.map(|id| id.as_str().to_owned()),
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assignment.collect(),
            streams: None,
        }
    });
    members.collect()
}

/// Merges committed offsets and assignments into one list of partitions, in order.
fn merge_partitions(committed: Vec<FetchedTopic>, members: &[GroupMember]) -> Vec<GroupOffset> {
    let mut partitions: BTreeMap<(String, i32), GroupOffset> = BTreeMap::new();
    let new_offset =
        |topic: &str, partition| GroupOffset { topic: topic.to_owned(), partition, ..GroupOffset::default() };
    for topic in committed {
        for fetched in topic.partitions {
            let Ok(Some(value)) = fetched.result else { continue };
            let name = topic.name.as_str();
            let offset = partitions
                .entry((name.to_owned(), fetched.partition))
                .or_insert_with(|| new_offset(name, fetched.partition));
            offset.offset = Some(value.offset.0);
            offset.metadata = value.metadata;
            offset.committed_at = Some(value.commit_timestamp_ms);
            offset.unchanged_since = fetched.unchanged_since_ms;
        }
    }
    for member in members {
        for topic in &member.assignment {
            for partition in &topic.partitions {
                let offset = partitions
                    .entry((topic.topic.clone(), *partition))
                    .or_insert_with(|| new_offset(&topic.topic, *partition));
                offset.member_id = Some(member.member_id.clone());
            }
        }
    }
    partitions.into_values().collect()
}
