//! `GET /api/v1/groups/{group}/finished` and `GET /api/v1/share-states`: the progress of share
//! groups beyond their offsets.

use std::sync::Arc;

use access::ResourceType;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse as _, Response},
};
use group_service::list_finished_records;
use http_api::group_reading::ShareStateList;
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use shares::finished::list_states;

use crate::{context::Context, forward::CoordinatorRequest};

/// Handles `LIST_FINISHED_RECORDS`.
pub(crate) async fn list_finished(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let local = || async {
        let mut finished = list_finished_records(&context.group_service, &group_id).await?;
        finished.retain(|it| !it.ranges.is_empty() && permissions.sees(ResourceType::Topic, &it.topic));
        Ok(Json(finished).into_response())
    };
    Ok(CoordinatorRequest::for_group(&context, &group_id, &received).run(local).await?)
}

/// Handles `LIST_SHARE_STATES`.
pub(crate) async fn list_share_states(
    State(context): State<Arc<Context>>,
    _: NoQueryParams,
    permissions: Permissions,
) -> Json<ShareStateList> {
    Json(list_states(&context.shares, &permissions).await)
}
