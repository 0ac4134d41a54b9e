//! `GET /api/v1/metadata/controller`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    response::{AppendHeaders, IntoResponse},
};
use http_api::{
    ErrorCode, headers,
    query::{Consistency, ReadQuery},
};

use super::{
    api::Api,
    params::QueryParams,
    problem_response::{ApiResult, ProblemResponse},
};

/// Handles `GET_CONTROLLER`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<impl IntoResponse> {
    // The leader is not part of the applied state, so this also works during recovery.
    if query.consistency == Consistency::Linearizable {
        api.wait_for_consistency(query.consistency).await?;
    }
    let hint = api.consensus.leader();
    if hint.leader.is_none()
        && let Some(problem) = api.store.problem()
    {
        return Err(ProblemResponse::from_code(ErrorCode::StorageUnavailable, problem));
    }
    let controller = super::api::controller_info(&hint)
        .ok_or_else(|| ProblemResponse::not_controller(api.node_id, &hint))?;
    // From the client's machine, the controller's URL may lead to another cluster.
    let quorum_id = api.consensus.read(metadata_core::State::quorum_id);
    Ok((AppendHeaders(quorum_id.map(|id| (headers::QUORUM_ID, id.to_string()))), Json(controller)))
}
