//! `GET /api/v1/groups`: lists all groups in the cluster.

use std::sync::Arc;

use auth::Permissions;
use axum::{Json, extract::State, http::HeaderMap};
use group_service::list_groups;
use http_api::groups::{GroupListEntry, GroupsQuery};
use http_server::{ProblemResponse, QueryParams};

use crate::context::Context;

/// Handles `LIST_GROUPS`.
pub(crate) async fn list(
    State(context): State<Arc<Context>>,
    QueryParams(query): QueryParams<GroupsQuery>,
    permissions: Permissions,
    request_headers: HeaderMap,
) -> Result<Json<Vec<GroupListEntry>>, ProblemResponse> {
    Ok(Json(list_groups(&context.group_service, &query, &permissions, &request_headers).await?))
}
