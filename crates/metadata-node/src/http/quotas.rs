//! Quotas of users, client ids and addresses.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{
    paths,
    query::{ReadQuery, WriteQuery},
    quotas::{AlterQuotasRequest, QuotaInfo, QuotaList},
};
use http_server::JsonBody;
use metadata_core::Command;

use super::{
    api::Api,
    params::QueryParams,
    problem_response::ApiResult,
    proposer::Proposer,
    responses::{ReadProblems, WriteProblems},
};

/// List quotas
#[utoipa::path(
    get, operation_id = "listQuotas", path = paths::QUOTAS, tag = "access", params(ReadQuery),
    responses((status = 200, body = QuotaList), ReadProblems)
)]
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

/// Change the quotas of a user, a client id or an address
///
/// `null` removes a quota. The name `<default>` applies to every entity without its own quota.
#[utoipa::path(
    patch, operation_id = "alterQuotas", path = paths::QUOTAS, tag = "access", params(WriteQuery),
    request_body = AlterQuotasRequest,
    responses((status = 200, body = QuotaList, description = "The quotas of this entity"), WriteProblems)
)]
pub(super) async fn alter(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    JsonBody(request): JsonBody<AlterQuotasRequest>,
) -> ApiResult<Json<QuotaList>> {
    let AlterQuotasRequest { entity, limits } = request;
    let command = Command::AlterQuotas { entity: entity.clone(), limits };
    let (_, metadata_version) = proposer.propose(command).await?;
    let limits = api.consensus.read(|state| state.access().quotas().get(&entity).cloned());
    let quotas = limits.map(|limits| QuotaInfo { entity, limits }).into_iter().collect();
    Ok(Json(QuotaList { quotas, metadata_version }))
}
