//! Requests to the groups that this broker coordinates, and the problems that they return.

use std::{collections::BTreeMap, fmt};

use common::{PartitionId, pool::Requester, topic_name::CONSUMER_OFFSETS_TOPIC};
use coordinator::{
    GroupError, GroupType,
    api::{
        Call, DescribeGroup, FetchedTopic, GroupDescription, OffsetFetch, ShareGroupDescribe,
        ShareGroupDescription,
    },
};
use coordinator_runtime::{
    CoordinatorError,
    routing::{CoordinatorRoute, not_available},
};
use http_api::{ErrorCode, Problem};
use kafka_client::TopicPartition;
use runtime::connections::current_client;

use crate::service::GroupService;

/// Returns the client of the current request, which is charged for the state that it creates.
pub(crate) fn requester() -> Requester {
    let (owner, class) = current_client();
    Requester { owner, class }
}

/// Checks that the group id can be used in a URL path.
///
/// `.` and `..` are removed from paths, even if they are percent-encoded (RFC 3986, 5.2.4). With
/// such an id, the coordinator would receive a different path from the one that the client sent.
pub fn check_name(group_id: &str) -> Result<(), Problem> {
    if !matches!(group_id, "." | "..") {
        return Ok(());
    }
    let detail = format!("path: the group id `{group_id}` cannot be part of a path; use a Kafka client");
    Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "group").with("value", group_id))
}

/// Creates `__consumer_offsets` if it does not exist, for requests that can create a group.
pub async fn ensure_topic(service: &GroupService) -> Result<(), Problem> {
    service.groups.topic().ensure().await.map_err(|error| not_available(error.to_string()))
}

/// Sends a request to a group that this broker coordinates.
pub(crate) async fn call_group<T, C>(service: &GroupService, group_id: &str, request: C) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    call_group_for(requester(), service, group_id, request).await
}

/// Like [`call_group`], for a task that has no connection of the client.
pub(crate) async fn call_group_for<T, C>(
    requester: Requester,
    service: &GroupService,
    group_id: &str,
    request: C,
) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    let reply = service.groups.call(requester, group_id, request).await;
    let reply = reply.map_err(|error| not_available(group_detail(group_id, error)))?;
    reply.map_err(|error| from_group_error(group_id, &error))
}

/// Like [`call_group`], for changes that must not be made twice. If the result is unknown, it
/// returns COMMIT_UNKNOWN, so that the request is not retried.
pub(crate) async fn change_group<T, C>(
    service: &GroupService,
    group_id: &str,
    request: C,
) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    let reply = service.groups.call(requester(), group_id, request).await;
    let reply = reply.map_err(|error| match error {
        CoordinatorError::InDoubt => outcome_unknown(group_id, &error.to_string()),
        CoordinatorError::NotAvailable
        | CoordinatorError::Loading
        | CoordinatorError::NotCoordinator
        | CoordinatorError::Producer(_) => not_available(group_detail(group_id, error)),
    })?;
    reply.map_err(|error| from_group_error(group_id, &error))
}

/// Returns the problem for a group that does not exist.
pub(crate) fn unknown_group(group_id: &str) -> Problem {
    let detail = format!("group `{group_id}` does not exist");
    Problem::new(ErrorCode::UnknownGroup, detail).with("groupId", group_id)
}

fn group_detail(group_id: &str, error: impl fmt::Display) -> String {
    format!("group `{group_id}`: {error}")
}

/// Returns the problem for a change whose result is unknown.
pub fn outcome_unknown(group_id: &str, reason: &str) -> Problem {
    let detail = format!("group `{group_id}` may or may not have been changed: {reason}");
    Problem::new(ErrorCode::CommitUnknown, detail).with("groupId", group_id)
}

/// Converts an error of the group coordinator.
pub(crate) fn from_group_error(group_id: &str, error: &GroupError) -> Problem {
    match error {
        GroupError::GroupIdNotFound => unknown_group(group_id),
        GroupError::NonEmptyGroup | GroupError::UnknownMemberId | GroupError::RebalanceInProgress => {
            not_empty(group_id)
        }
        GroupError::GroupMemoryExhausted { max } | GroupError::OffsetMemoryExhausted { max } => {
            Problem::new(ErrorCode::Overloaded, group_detail(group_id, error)).with("bound", *max)
        }
        other => Problem::new(ErrorCode::InvalidRequest, group_detail(group_id, other)),
    }
}

/// Returns the problem for a group that has members.
pub(crate) fn not_empty(group_id: &str) -> Problem {
    let detail = format!("group `{group_id}` has members; stop them first");
    Problem::new(ErrorCode::GroupNotEmpty, detail).with("groupId", group_id)
}

/// Returns the way to the coordinator of a group.
pub fn route<'a>(
    service: &'a GroupService,
    group_id: &'a str,
    is_forwarded: bool,
) -> Result<CoordinatorRoute<'a>, Problem> {
    check_name(group_id)?;
    Ok(CoordinatorRoute {
        topic: service.groups.topic(),
        image: &service.image,
        broker_id: service.broker_id,
        kind: "group",
        id: group_id,
        unknown: unknown_group,
        is_forwarded,
    })
}

/// If this broker cannot load `partition` of `__consumer_offsets`, adds the reason to a
/// COORDINATOR_NOT_AVAILABLE problem. `None` stands for any partition.
pub fn add_load_error(service: &GroupService, partition: Option<PartitionId>, problem: Problem) -> Problem {
    let mut load_errors = service.groups.load_errors().into_iter();
    match load_errors.find(|(failed, _)| partition.is_none_or(|partition| partition == *failed)) {
        Some((partition, error)) if problem.code == ErrorCode::CoordinatorNotAvailable => {
            let detail = &problem.detail;
            let detail = format!("{detail}: {CONSUMER_OFFSETS_TOPIC}-{partition} cannot be loaded: {error}");
            not_available(detail).with(Problem::CANNOT_BE_LOADED, partition.0)
        }
        _ => problem,
    }
}

/// Returns the members of a share group and the partitions that it has consumed.
pub(crate) async fn load_share_group(
    service: &GroupService,
    group_id: &str,
) -> Result<ShareGroupDescription, Problem> {
    let mut group = call_group(service, group_id, ShareGroupDescribe { group_id: group_id.into() }).await?;
    for topic in &mut group.topics {
        topic.name = service.image.current_name(topic.topic_id, &topic.name);
    }
    Ok(group)
}

/// Returns a group that this broker coordinates, with its offsets.
pub(crate) async fn load_group(
    service: &GroupService,
    group_id: &str,
) -> Result<(GroupDescription, Vec<FetchedTopic>), Problem> {
    let group = call_group(service, group_id, DescribeGroup { group_id: group_id.into() }).await?;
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
    Ok((group, call_group(service, group_id, all).await?))
}

pub(crate) fn committed_offsets(committed: Vec<FetchedTopic>) -> BTreeMap<TopicPartition, i64> {
    let mut offsets = BTreeMap::new();
    for topic in committed {
        for partition in topic.partitions {
            if let Ok(Some(value)) = partition.result {
                let key = TopicPartition::new(topic.name.as_str(), PartitionId(partition.partition));
                offsets.insert(key, value.offset.0);
            }
        }
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_ids_that_change_a_path_are_rejected() {
        for group_id in [".", ".."] {
            assert_eq!(check_name(group_id).unwrap_err().code, ErrorCode::InvalidParameter);
        }
        for group_id in ["...", "a", "a/..", "%2e", "\n"] {
            assert!(check_name(group_id).is_ok(), "{group_id}");
        }
    }
}
