//! `GET /api/v1/groups/{group}`: describes a group with its members, offsets and lag.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse, Response},
};
use group_service::describe_group;
use http_api::query::DescribeQuery;
use http_server::{PathParams, ProblemResponse, QueryParams};

use crate::{context::Context, forward::CoordinatorRequest};

/// Handles `GET_GROUP`.
pub(crate) async fn describe(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: QueryParams<DescribeQuery>,
    permissions: Permissions,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let coordinator_request = CoordinatorRequest::for_group(&context, &group_id, &received);
    let local = || async {
        Ok(Json(describe_group(&context.group_service, &permissions, &group_id).await?).into_response())
    };
    Ok(coordinator_request.run(local).await?)
}
