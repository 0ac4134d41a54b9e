//! `GET /api/v1/groups/{group}/dead`: lists the dead letters of a share group.

use std::sync::Arc;

use auth::Permissions;
use axum::{Json, extract::State};
use group_service::list_dead_letters;
use http_api::dead_letters::{DeadLetters, DeadLettersQuery};
use http_server::{PathParams, ProblemResponse, QueryParams};

use crate::context::Context;

/// Handles `LIST_DEAD_LETTERS`.
pub(crate) async fn list_dead(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    QueryParams(query): QueryParams<DeadLettersQuery>,
    permissions: Permissions,
) -> Result<Json<DeadLetters>, ProblemResponse> {
    Ok(Json(list_dead_letters(&context.group_service, &permissions, &group_id, &query).await?))
}
