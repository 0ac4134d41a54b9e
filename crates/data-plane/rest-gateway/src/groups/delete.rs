//! `DELETE /api/v1/groups/{group}`: deletes an empty group and its offsets.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, request::Parts},
    response::{IntoResponse, Response},
};
use group_service::delete_group;
use http_server::{NoQueryParams, PathParams, ProblemResponse};

use crate::{context::Context, forward::CoordinatorRequest};

/// Handles `DELETE_GROUP`.
pub(crate) async fn delete(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let coordinator_request =
        CoordinatorRequest::for_group(&context, &group_id, &received).non_idempotent(true);
    let local = || async {
        delete_group(&context.group_service, &group_id).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    };
    Ok(coordinator_request.run(local).await?)
}
