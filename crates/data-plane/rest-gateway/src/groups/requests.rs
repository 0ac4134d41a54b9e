//! Requests to the groups that this broker coordinates, and the problems that they return.

use std::fmt;

use common::pool::Requester;
use coordinator::{GroupError, api::Call};
use coordinator_runtime::CoordinatorError;
use http_api::{ErrorCode, Problem};
use runtime::connections::current_client;

use crate::{context::Context, forward::not_available};

/// Returns the client of the current request, which is charged for the state that it creates.
pub(super) fn requester() -> Requester {
    let (owner, class) = current_client();
    Requester { owner, class }
}

/// Checks that the group id can be used in a URL path.
///
/// `.` and `..` are removed from paths, even if they are percent-encoded (RFC 3986, 5.2.4). With
/// such an id, the coordinator would receive a different path from the one that the client sent.
pub(crate) fn check_name(group_id: &str) -> Result<(), Problem> {
    if !matches!(group_id, "." | "..") {
        return Ok(());
    }
    let detail = format!("path: the group id `{group_id}` cannot be part of a path; use a Kafka client");
    Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "group").with("value", group_id))
}

/// Creates `__consumer_offsets` if it does not exist, for requests that can create a group.
pub(super) async fn ensure_topic(context: &Context) -> Result<(), Problem> {
    context.groups.topic().ensure().await.map_err(|error| not_available(error.to_string()))
}

/// Sends a request to a group that this broker coordinates.
pub(super) async fn call_group<T, C>(context: &Context, group_id: &str, request: C) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    call_group_for(requester(), context, group_id, request).await
}

/// Like [`call_group`], for a task that has no connection of the client.
pub(super) async fn call_group_for<T, C>(
    requester: Requester,
    context: &Context,
    group_id: &str,
    request: C,
) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    let reply = context.groups.call(requester, group_id, request).await;
    let reply = reply.map_err(|error| not_available(group_detail(group_id, error)))?;
    reply.map_err(|error| from_group_error(group_id, &error))
}

/// Like [`call_group`], for changes that must not be made twice. If the result is unknown, it
/// returns COMMIT_UNKNOWN, so that the request is not retried.
pub(super) async fn change_group<T, C>(context: &Context, group_id: &str, request: C) -> Result<T, Problem>
where
    C: Call<Reply = Result<T, GroupError>>,
{
    let reply = context.groups.call(requester(), group_id, request).await;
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
pub(crate) fn outcome_unknown(group_id: &str, reason: &str) -> Problem {
    let detail = format!("group `{group_id}` may or may not have been changed: {reason}");
    Problem::new(ErrorCode::CommitUnknown, detail).with("groupId", group_id)
}

/// Converts an error of the group coordinator.
pub(super) fn from_group_error(group_id: &str, error: &GroupError) -> Problem {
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
pub(super) fn not_empty(group_id: &str) -> Problem {
    let detail = format!("group `{group_id}` has members; stop them first");
    Problem::new(ErrorCode::GroupNotEmpty, detail).with("groupId", group_id)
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
