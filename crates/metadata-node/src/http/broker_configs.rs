//! Cluster-wide and per-broker settings.

use std::sync::Arc;

use access::{ResourceType, binding::CLUSTER_NAME};
use auth::Permissions;
use axum::{Json, extract::State};
use common::BrokerId;
use http_api::{
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    query::ReadQuery,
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
    shown_settings::shown_after,
};

/// Handles `GET_CLUSTER_BROKER_CONFIGS`.
pub(super) async fn get_cluster_configs(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    Ok(Json(configs_info(&api, None)))
}

/// Handles `ALTER_CLUSTER_BROKER_CONFIGS`.
pub(super) async fn alter_cluster_configs(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    JsonBody(request): JsonBody<AlterBrokerConfigsRequest>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    alter(&api, proposer, &permissions, None, request).await
}

/// Handles `GET_BROKER_CONFIGS`.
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

/// Handles `ALTER_BROKER_CONFIGS`.
pub(super) async fn alter_broker_configs(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    PathParams(id): PathParams<BrokerId>,
    JsonBody(request): JsonBody<AlterBrokerConfigsRequest>,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    alter(&api, proposer, &permissions, Some(id), request).await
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

async fn alter(
    api: &Api,
    proposer: Proposer,
    permissions: &Permissions,
    broker_id: Option<BrokerId>,
    request: AlterBrokerConfigsRequest,
) -> ApiResult<Json<BrokerConfigsInfo>> {
    let configs = SettingFamily::Broker.changes_without_units(request.configs);
    let is_shown = shown_after(&configs, permissions, ResourceType::Cluster, CLUSTER_NAME);
    proposer.propose(Command::AlterBrokerConfigs { broker_id, configs }).await?;
    let mut info = configs_info(api, broker_id);
    info.configs.retain(|name, _| is_shown(name));
    Ok(Json(info))
}
