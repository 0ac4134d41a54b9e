//! `/api/v1/metadata/features`: the feature level of the cluster.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{
    ErrorCode, Problem,
    features::{FeatureLevel, SetFeatureLevelRequest},
    query::ReadQuery,
};
use http_server::JsonBody;
use metadata_core::{Command, command::FEATURE_LEVEL_MAX};

use super::{api::Api, params::QueryParams, problem_response::ApiResult, proposer::Proposer};

/// Handles `GET_FEATURE_LEVEL`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<FeatureLevel>> {
    api.wait_for_consistency(query.consistency).await?;
    let (level, metadata_version) = api.consensus.read(|state| (state.feature_level(), state.version()));
    Ok(Json(FeatureLevel { level, max_level: FEATURE_LEVEL_MAX, metadata_version }))
}

/// Handles `SET_FEATURE_LEVEL`.
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    JsonBody(request): JsonBody<SetFeatureLevelRequest>,
) -> ApiResult<Json<FeatureLevel>> {
    let level = request.level;
    let current = api.consensus.read(metadata_core::State::feature_level);
    if level > current && level <= FEATURE_LEVEL_MAX {
        let older = api.controller.find_older_processes(level).await;
        if !older.is_empty() {
            let detail = format!(
                "feature level {level} must be supported by all processes: {}. Upgrade and start them, or \
                 remove them from the cluster",
                older.join(", ")
            );
            return Err(Problem::new(ErrorCode::InvalidFeatureLevel, detail).with("field", "level").into());
        }
    }
    let command = Command::SetFeatureLevel { level, level_max: FEATURE_LEVEL_MAX };
    let (_, metadata_version) = proposer.propose(command).await?;
    Ok(Json(FeatureLevel { level, max_level: FEATURE_LEVEL_MAX, metadata_version }))
}
