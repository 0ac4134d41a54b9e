//! `POST /api/v1/groups/{group}/offsets`: resets the offsets of a group without members. By
//! default, this is a dry run. The response shows the result for each partition in both cases.

use std::sync::Arc;

use access::Operation;
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::request::Parts,
    response::{IntoResponse, Response},
};
use group_service::{requests, reset_group};
use http_api::groups::{ResetGroupRequest, ResetGroupResponse};
use http_server::{AuditNote, JsonBody, NoQueryParams, PathParams, ProblemResponse};

use crate::{context::Context, forward::CoordinatorRequest};

/// Handles `RESET_GROUP`.
pub(crate) async fn reset(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    audit: AuditNote,
    JsonBody(request): JsonBody<ResetGroupRequest>,
) -> Result<Response, ProblemResponse> {
    audit.omit_if(request.dry_run);
    audit.add("to", serde_json::json!(request.to));
    // Checked first, so that errors do not reveal which topics exist.
    for topic in request.topics.iter().flatten() {
        permissions.require_topic(Operation::Read, &topic.topic)?;
        audit.add("topic", &topic.topic);
    }
    if request.topics.is_some() {
        // A reset can create the group, which may be the first one in the cluster.
        requests::ensure_topic(&context.group_service).await?;
    }
    let coordinator_request = CoordinatorRequest::for_group(&context, &group_id, &received)
        .with_json(&request)
        .non_idempotent(!request.dry_run);
    let local = || async {
        let partitions = reset_group(&context.group_service, &permissions, &group_id, &request).await?;
        let group_id = group_id.clone();
        let dry_run = request.dry_run;
        Ok(Json(ResetGroupResponse { group_id, dry_run, partitions }).into_response())
    };
    Ok(coordinator_request.run(local).await?)
}
