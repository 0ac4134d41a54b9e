//! The settings of consumer groups. A group can have settings before it exists, because the
//! controller does not track groups.

use std::sync::Arc;

use access::ResourceType;
use auth::Permissions;
use axum::{Json, extract::State};
use http_api::{
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
    query::ReadQuery,
};
use http_server::JsonBody;
use metadata_core::{Command, Rejection};
use settings::{
    group_config::{DEAD_LETTER_OWNER, ERRORS_DEADLETTERQUEUE_TOPIC_NAME, InvalidGroupConfig, without_owner},
    services_json::AuthorizationMode,
};

use super::{
    api::Api,
    params::{PathParams, QueryParams},
    problem_response::ApiResult,
    proposer::Proposer,
    shown_settings::shown_after,
};

/// Handles `LIST_GROUP_CONFIGS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<Vec<GroupConfigsInfo>>> {
    api.wait_for_consistency(query.consistency).await?;
    let all = api.consensus.read(|state| {
        let info = |(group_id, configs): (&str, &settings::Configs)| GroupConfigsInfo {
            group_id: group_id.to_owned(),
            configs: without_owner(configs),
            metadata_version: state.version(),
        };
        state.group_configs().iter().map(info).collect()
    });
    Ok(Json(all))
}

/// Handles `GET_GROUP_CONFIGS`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    PathParams(group_id): PathParams<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<GroupConfigsInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    Ok(Json(configs_info(&api, group_id)))
}

/// Handles `ALTER_GROUP_CONFIGS`.
pub(super) async fn alter(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    permissions: Permissions,
    PathParams(group_id): PathParams<String>,
    JsonBody(request): JsonBody<AlterGroupConfigsRequest>,
) -> ApiResult<Json<GroupConfigsInfo>> {
    for (name, value) in &request.configs {
        permissions.require_group_config(name, value.as_deref())?;
    }
    let mut configs = settings::SettingFamily::Group.changes_without_units(request.configs);
    if configs.contains_key(DEAD_LETTER_OWNER) {
        return Err(Rejection::from(InvalidGroupConfig::Unknown(DEAD_LETTER_OWNER.to_owned())).into());
    }
    if let Some(topic) = configs.get(ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name()) {
        let has_topic = topic.as_ref().is_some_and(|name| !name.trim().is_empty());
        // An anonymous owner from before the switch to `enforce` would lose its permissions.
        let is_enforced = api.authorizer.mode() == AuthorizationMode::Enforce;
        let owner =
            proposer.work_owner().filter(|it| has_topic && (is_enforced || !it.principal.is_anonymous()));
        configs.insert(DEAD_LETTER_OWNER.to_owned(), owner.and_then(|it| serde_json::to_string(&it).ok()));
    }
    let is_shown = shown_after(&configs, &permissions, ResourceType::Group, &group_id);
    let command = Command::AlterGroupConfigs { group_id: group_id.clone(), configs };
    proposer.propose(command).await?;
    let mut info = configs_info(&api, group_id);
    info.configs.retain(|name, _| is_shown(name));
    Ok(Json(info))
}

/// Returns the current settings. After a write, they already reflect the change.
fn configs_info(api: &Api, group_id: String) -> GroupConfigsInfo {
    api.consensus.read(|state| {
        let configs = state.group_configs().get(&group_id).map(without_owner).unwrap_or_default();
        GroupConfigsInfo { group_id, configs, metadata_version: state.version() }
    })
}
