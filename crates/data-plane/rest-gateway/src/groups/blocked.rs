//! Finds out why the dead letters of a group are not written. Only the partition leaders know it.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use http_api::{groups::GroupOffset, paths};
use http_server::NoQueryParams;

use super::shared_offsets::find_leaders;
use crate::context::Context;

/// List the share groups whose dead letters this broker cannot write
#[utoipa::path(
    get,
    path = paths::STORAGE_BLOCKED_GROUPS,
    tag = "storage",
    operation_id = "listBlockedGroups",
    responses((status = 200, description = "The reasons by group id", body = BTreeMap<String, String>)),
)]
pub(crate) async fn list_blocked(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
) -> Json<BTreeMap<String, String>> {
    Json(context.shares.blocked_groups())
}

/// Returns a reason why a share group's dead letters are not written. Pending ones count as lag.
pub(super) async fn find_reason(
    context: &Context,
    group_id: &str,
    offsets: &[GroupOffset],
) -> Option<String> {
    if let Some(reason) = context.shares.blocked_groups().remove(group_id) {
        return Some(reason);
    }
    let leaders = find_leaders(context, offsets.iter().filter(|offset| offset.lag > Some(0)));
    let (responses, _) = context
        .records
        .peers
        .ask_all::<BTreeMap<String, String>>(leaders, paths::STORAGE_BLOCKED_GROUPS)
        .await;
    responses.into_iter().find_map(|(_, mut reasons)| reasons.remove(group_id))
}
