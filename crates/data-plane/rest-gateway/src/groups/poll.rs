//! `POST /api/v1/groups/{group}/poll`: reads records as a share group, without being a member.

use std::sync::Arc;

use auth::Permissions;
use axum::{extract::State, http::request::Parts, response::Response};
use group_service::requests;
use http_api::group_reading::PollRequest;
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};

use super::sender::{json, sender_of};
use crate::context::Context;

/// Handles `POLL_GROUP`.
pub(crate) async fn poll(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    JsonBody(request): JsonBody<PollRequest>,
) -> Result<Response, ProblemResponse> {
    requests::check_name(&group_id)?;
    let sender = sender_of(&context, group_id, permissions, &received);
    drop(received);
    Ok(json(sender.poll(request).await?))
}
