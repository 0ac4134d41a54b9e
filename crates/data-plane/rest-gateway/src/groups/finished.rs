//! `GET /api/v1/groups/{group}/finished` and `GET /api/v1/share-states`: the progress of share
//! groups beyond their offsets.

use std::{collections::BTreeMap, sync::Arc};

use access::ResourceType;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use common::{Offset, PartitionId};
use coordinator::{GroupType, api::DescribeGroup};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    Problem,
    group_reading::{FinishedRecords, ListedShareState, ShareStateList, UnfinishedRange},
    paths,
};
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use share::{DeliveryState, ShareState};
use tokio::time::Instant;

use super::{
    requests::call_group,
    shared_offsets::{CONCURRENT_REQUESTS, load_share_group, partitions},
};
use crate::{
    context::Context,
    forward::{CoordinatorRequest, not_available},
};

/// List the finished records of a share group
///
/// The response covers the dead letters that were redriven, and the partitions in which records
/// were finished out of order. Topics that the user may not see are omitted.
#[utoipa::path(
    get,
    path = paths::GROUP_FINISHED,
    tag = "groups",
    operation_id = "listFinishedRecords",
    params(("group" = String, Path, description = "The group's id")),
    responses(
        (status = 200, body = Vec<FinishedRecords>),
        (status = 404, description = "The group does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "A coordinator is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list_finished(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let local = || async {
        let mut finished = load(&context, &group_id).await?;
        finished.retain(|it| !it.ranges.is_empty() && permissions.sees(ResourceType::Topic, &it.topic));
        Ok(Json(finished).into_response())
    };
    Ok(CoordinatorRequest::for_group(&context, &group_id, &received).run(local).await?)
}

async fn load(context: &Context, group_id: &str) -> Result<Vec<FinishedRecords>, Problem> {
    let group = call_group(context, group_id, DescribeGroup { group_id: group_id.into() }).await?;
    if group.group_type != GroupType::Share {
        return Ok(Vec::new());
    }
    let consumed = partitions(context, &load_share_group(context, group_id).await?.topics);
    let dead_letters = context.shares.dead_letter_topic(group_id);
    // The name of the topic, and whether the offsets of the group include the partition.
    let mut states = BTreeMap::new();
    context.image.read(|metadata| {
        if let Some(topic) = dead_letters.and_then(|name| metadata.topic(&name)) {
            for partition in &topic.partitions {
                states.insert((topic.topic_id, partition.id), (topic.topic_name.to_string(), false));
            }
        }
        // The name of a deleted topic can belong to another one by now.
        for (_, topic_id, partition) in consumed {
            if let Some(topic) = metadata.topic_by_id(topic_id) {
                states.insert((topic_id, PartitionId(partition)), (topic.topic_name.to_string(), true));
            }
        }
    });
    let loaded = stream::iter(states).map(|((topic_id, partition), (topic, has_offset))| async move {
        let state = context.shares.share_state(group_id, topic_id, partition, Instant::now()).await;
        let state = state.map_err(|code| {
            not_available(format!("the state of group `{group_id}` is not available: {code}"))
        })?;
        let state =
            state.filter(|state| !has_offset || state.batches.iter().any(|it| it.state.is_finished()));
        Ok(FinishedRecords {
            topic,
            partition,
            ranges: state.as_ref().map(finished_ranges).unwrap_or_default(),
            unfinished: Vec::new(),
        })
    });
    loaded.buffered(CONCURRENT_REQUESTS).try_collect().await
}

fn finished_ranges(state: &ShareState) -> Vec<[Offset; 2]> {
    let before = state.start.filter(|start| start.0 > 0).map(|start| [Offset(0), Offset(start.0 - 1)]);
    let later = state.batches.iter().filter(|batch| batch.state.is_finished());
    before.into_iter().chain(later.map(|batch| [batch.first, batch.last])).collect()
}

fn unfinished_ranges(state: &ShareState) -> Vec<UnfinishedRange> {
    let ranges =
        state.batches.iter().filter(|batch| !batch.state.is_finished()).map(|batch| UnfinishedRange {
            first: batch.first,
            last: batch.last,
            delivery_count: batch.delivery_count,
            rejected: batch.state == DeliveryState::Archiving,
        });
    ranges.filter(|range| range.rejected || range.delivery_count > 0).collect()
}

/// List the share group states of this broker
///
/// Backups combine the lists of all brokers. They include the redriven dead letters of deleted
/// groups. Groups and topics that the user may not see are omitted.
#[utoipa::path(
    get,
    path = paths::SHARE_STATES,
    tag = "groups",
    operation_id = "listShareStates",
    responses((status = 200, body = ShareStateList)),
)]
pub(crate) async fn list_share_states(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    permissions: Permissions,
) -> Json<ShareStateList> {
    let stored = context.shares.share_states.states().await;
    let states = stored.values().flatten().filter_map(|(key, state)| {
        let topic = context.image.read(|it| Some(it.topic_by_id(key.topic_id)?.topic_name.to_string()))?;
        let is_visible =
            permissions.sees_group(&key.group_id) && permissions.sees(ResourceType::Topic, &topic);
        let ranges = finished_ranges(state);
        let unfinished = unfinished_ranges(state);
        let has_progress = !ranges.is_empty() || !unfinished.is_empty();
        (is_visible && has_progress).then(|| ListedShareState {
            group_id: key.group_id.to_string(),
            is_dead_letter_topic: context.shares.dead_letter_topic(&key.group_id).as_ref() == Some(&topic),
            records: FinishedRecords { topic, partition: PartitionId(key.partition), ranges, unfinished },
        })
    });
    Json(ShareStateList { state_partitions: stored.keys().copied().collect(), states: states.collect() })
}
