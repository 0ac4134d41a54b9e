//! Deletes an empty group and its offsets.

use coordinator::{GroupState, api::DeleteGroup};
use http_api::{ErrorCode, Problem};
use shares::share_offsets::{OWNER_TIMEOUT, check_no_pending_letters};
use tokio::time::Instant;

use crate::{
    requests::{self, load_share_group},
    service::GroupService,
};

/// Deletes a group that this broker coordinates.
///
/// # Errors
/// Returns GROUP_NOT_EMPTY if it has members.
pub async fn delete_group(service: &GroupService, group_id: &str) -> Result<(), Problem> {
    delete_states(service, group_id).await?;
    requests::change_group(service, group_id, DeleteGroup { group_id: group_id.into() }).await
}

/// Deletes a share group's partition states before the group itself, which holds the list of them.
/// The request can therefore be retried after a failure. Does nothing for other groups.
async fn delete_states(service: &GroupService, group_id: &str) -> Result<(), Problem> {
    let group = match load_share_group(service, group_id).await {
        Ok(group) if group.state != GroupState::Empty => return Err(requests::not_empty(group_id)),
        Ok(group) => group,
        Err(problem) if problem.code == ErrorCode::UnknownGroup => return Ok(()),
        Err(problem) => return Err(problem),
    };
    let deadline = Instant::now() + OWNER_TIMEOUT;
    check_no_pending_letters(&service.shares, group_id, &group.topics, deadline).await?;
    service.shares.delete_share_states(group_id, &group.topics, deadline).await.map_err(|code| {
        let detail = format!("cannot delete the offsets of group `{group_id}`: {code}");
        Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
    })
}
