//! Quotas of users, client ids and addresses.

use std::sync::Arc;

use access::{ResourceType, binding::CLUSTER_NAME};
use auth::Permissions;
use axum::{Json, extract::State};
use http_api::{
    query::ReadQuery,
    quotas::{AlterQuotasRequest, QuotaInfo, QuotaList},
};
use http_server::JsonBody;
use metadata_core::Command;

use super::{
    api::Api, params::QueryParams, problem_response::ApiResult, proposer::Proposer,
    shown_settings::shown_after,
};

/// Handles `LIST_QUOTAS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<QuotaList>> {
    api.wait_for_consistency(query.consistency).await?;
    Ok(Json(api.consensus.read(|state| {
        let quotas = state.access().quotas().iter().map(QuotaInfo::from);
        QuotaList { quotas: quotas.collect(), metadata_version: state.version() }
    })))
}

/// Handles `ALTER_QUOTAS`.
pub(super) async fn alter(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    JsonBody(request): JsonBody<AlterQuotasRequest>,
) -> ApiResult<Json<QuotaList>> {
    let AlterQuotasRequest { entity, limits } = request;
    let is_shown = shown_after(&limits, &permissions, ResourceType::Cluster, CLUSTER_NAME);
    let command = Command::AlterQuotas { entity: entity.clone(), limits };
    let (_, metadata_version) = proposer.propose(command).await?;
    let mut limits = api.consensus.read(|state| state.access().quotas().get(&entity).cloned());
    if let Some(limits) = &mut limits {
        limits.retain(|key, _| is_shown(key));
    }
    let quotas = limits.map(|limits| QuotaInfo { entity, limits }).into_iter().collect();
    Ok(Json(QuotaList { quotas, metadata_version }))
}
