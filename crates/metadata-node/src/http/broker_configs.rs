//! Cluster-wide and per-broker settings.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::BrokerId;
use http_api::{
    Problem,
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    paths,
    query::{ReadQuery, WriteQuery},
};
use http_server::JsonBody;
use metadata_core::Command;
use settings::SettingFamily;

use super::{
    api::Api,
    brokers::unknown_broker,
    params::{PathParams, QueryParams},
    problem_response::ApiResult,
    proposer::Proposer,
    responses::{ReadProblems, WriteProblems},
};

/// Get the cluster-wide broker settings
///
/// These settings apply to every broker that does not override them.
#[utoipa::path(
    get, operation_id = "getClusterBrokerConfigs", path = paths::BROKER_CONFIGS, tag = "brokers",
    params(ReadQuery),
    responses((status = 200, body = BrokerConfigsInfo), ReadProblems)
)]
pub(super) async fn get_cluster_configs(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    Ok(Json(configs_info(&api, None)))
}

/// Change the cluster-wide broker settings
///
/// Changes apply, without a restart, to every broker that does not override them. `null` removes a
/// setting.
#[utoipa::path(
    patch, operation_id = "alterClusterBrokerConfigs", path = paths::BROKER_CONFIGS, tag = "brokers",
    params(WriteQuery),
    request_body = AlterBrokerConfigsRequest,
    responses((status = 200, body = BrokerConfigsInfo), WriteProblems)
)]
pub(super) async fn alter_cluster_configs(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    JsonBody(request): JsonBody<AlterBrokerConfigsRequest>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    let configs = SettingFamily::Broker.changes_without_units(request.configs);
    proposer.propose(Command::AlterBrokerConfigs { broker_id: None, configs }).await?;
    Ok(Json(configs_info(&api, None)))
}

/// Get the settings of a broker
///
/// Returns only this broker's own settings, not the cluster-wide ones.
#[utoipa::path(
    get, operation_id = "getBrokerConfigs", path = paths::CONFIGS_OF_BROKER, tag = "brokers",
    params(ReadQuery, ("id" = BrokerId, Path)),
    responses(
        (status = 200, body = BrokerConfigsInfo),
        (status = 404, description = "No such broker",
         body = Problem, content_type = "application/problem+json"),
        ReadProblems,
    )
)]
pub(super) async fn get_broker_configs(
    State(api): State<Arc<Api>>,
    PathParams(id): PathParams<BrokerId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    if api.consensus.read(|state| state.broker(id).is_none()) {
        return Err(unknown_broker(id));
    }
    Ok(Json(configs_info(&api, Some(id))))
}

/// Change the settings of a broker
///
/// Changes apply without a restart, and take precedence over the settings with which the broker was
/// started. `null` removes a setting.
#[utoipa::path(
    patch, operation_id = "alterBrokerConfigs", path = paths::CONFIGS_OF_BROKER, tag = "brokers",
    params(WriteQuery, ("id" = BrokerId, Path)), request_body = AlterBrokerConfigsRequest,
    responses(
        (status = 200, body = BrokerConfigsInfo),
        (status = 404, description = "No such broker",
         body = Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
pub(super) async fn alter_broker_configs(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    PathParams(id): PathParams<BrokerId>,
    JsonBody(request): JsonBody<AlterBrokerConfigsRequest>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    let configs = SettingFamily::Broker.changes_without_units(request.configs);
    proposer.propose(Command::AlterBrokerConfigs { broker_id: Some(id), configs }).await?;
    Ok(Json(configs_info(&api, Some(id))))
}

/// Returns the current settings. After a write, they already reflect the change.
fn configs_info(api: &Api, broker_id: Option<BrokerId>) -> BrokerConfigsInfo {
    api.consensus.read(|state| {
        let kept = state.broker_configs();
        let configs = match broker_id {
            None => kept.cluster_wide().clone(),
            Some(id) => kept.broker(id).cloned().unwrap_or_default(),
        };
        BrokerConfigsInfo { broker_id, configs, metadata_version: state.version() }
    })
}
