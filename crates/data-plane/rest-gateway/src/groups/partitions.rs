//! `POST /api/v1/groups/{group}/partitions`: the requests that brokers send to each other for
//! polls, acknowledgements and dead letters.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    extract::{FromRequest, Request, State},
    response::Response,
};
use http_api::group_reading::GroupPartitionsRequest;
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};

use super::sender::{json, sender_of};
use crate::context::Context;

/// Handles `LEAD_GROUP_PARTITIONS`.
pub(crate) async fn partitions(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    let (received, body) = request.into_parts();
    let sender = sender_of(&context, group_id, permissions, &received);
    let request = Request::from_parts(received, body);
    let JsonBody(request): JsonBody<GroupPartitionsRequest> = JsonBody::from_request(request, &()).await?;
    Ok(json(sender.serve(request).await?))
}
