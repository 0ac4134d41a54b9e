//! `POST /api/v1/groups/{group}/ack`: acknowledges, rejects, renews or releases polled records.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    Json,
    extract::{FromRequest, Request, State},
    response::{IntoResponse, Response},
};
use group_service::requests;
use http_api::group_reading::AckRequest;
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};

use super::sender::sender_of;
use crate::context::Context;

/// Handles `ACK_GROUP`.
pub(crate) async fn ack(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    requests::check_name(&group_id)?;
    let (received, body) = request.into_parts();
    let sender = sender_of(&context, group_id, permissions, &received);
    let request = Request::from_parts(received, body);
    let JsonBody(request): JsonBody<AckRequest> = JsonBody::from_request(request, &()).await?;
    Ok(Json(sender.ack(request).await?).into_response())
}
