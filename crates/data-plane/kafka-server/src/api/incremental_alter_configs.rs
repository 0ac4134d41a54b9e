//! IncrementalAlterConfigs (44), versions 0 and 1: changes individual settings of a topic, a group,
//! a broker or all brokers, and log levels. APPEND and SUBTRACT work on lists. APPEND ignores
//! values that the list already contains.

use std::{collections::BTreeSet, sync::Arc};

use common::CollectTree;
use kafka_wire::messages::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    incremental_alter_configs::{AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig},
};
use settings::{Configs, Setting};

use super::{
    prelude::*,
    shared::{
        Refusal,
        configs::{BROKER_LOGGER, missing_value},
        error_fields,
        request_items::{duplicate_item, find_duplicates},
    },
};
use crate::rights::CONFIGS_DENIED;

/// `AlterConfigOp.OpType` that resets a setting to its default.
const DELETE: i8 = 1;

impl Api for IncrementalAlterConfigsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Topic(Operation::AlterConfigs),
        "AlterConfigs on the topic, the group or the cluster",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut response = IncrementalAlterConfigsResponse::default();
    let key = |resource: &AlterConfigsResource| (resource.resource_type, resource.resource_name.clone());
    let duplicates = find_duplicates(request.resources.iter().map(key));
    for resource in request.resources {
        let altered = if duplicates.contains(&key(&resource)) {
            Err(duplicate_item())
        } else {
            alter(&context, &resource, request.validate_only).await
        };
        let (error_code, error_message) = error_fields(altered);
        response.responses.push(AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
        });
    }
    response
}

async fn alter(
    context: &RequestContext,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refusal> {
    if resource.resource_type == BROKER_LOGGER {
        return context.alter_loggers(&resource.resource_name, &resource.configs, validate_only);
    }
    let settings = resource.configs.iter().map(|config| config.name.as_str());
    let target =
        context.server.resource_to_alter(resource.resource_type, &resource.resource_name, settings)?;
    let mut configs = context.server.own_configs(&target);
    for change in &resource.configs {
        // As in Kafka, deleting is idempotent. Tools also delete settings that only Kafka has.
        if change.config_operation == DELETE && !target.has_setting(&change.name) {
            continue;
        }
        apply(&mut configs, target.setting(&change.name)?, change)?;
    }
    let is_named = |name: &str| resource.configs.iter().any(|change| change.name.as_str() == name);
    context.set_configs(&target, configs, is_named, validate_only).await
}

/// Applies one change. Operations use Kafka's codes (`AlterConfigOp.OpType`).
fn apply(configs: &mut Configs, setting: &Setting, change: &AlterableConfig) -> Result<(), Refusal> {
    let name = change.name.as_str();
    let operation = change.config_operation;
    if operation == DELETE {
        configs.remove(name);
        return Ok(());
    }
    let Some(value) = &change.value else { return Err(missing_value(name)) };
    if operation == 0 {
        configs.insert(name.to_owned(), value.clone());
        return Ok(());
    }
    if !setting.kind.is_list() {
        let message = format!("`{name}` is not a list; use SET or DELETE instead of APPEND or SUBTRACT");
        return Err(Refusal::new(ErrorCode::INVALID_CONFIG, message));
    }
    let words = |text: &str| -> Vec<String> {
        text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
    };
    let mut list = words(configs.get(name).map_or(setting.default, String::as_str));
    let mut kept: BTreeSet<String> = list.iter().cloned().collect_tree();
    for word in words(value) {
        match operation {
            2 if kept.insert(word.clone()) => list.push(word),
            2 => {}
            3 => {
                kept.remove(&word);
            }
            other => {
                let message = format!("operation {other} does not exist");
                return Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
            }
        }
    }
    list.retain(|word| kept.contains(word));
    configs.insert(name.to_owned(), list.join(","));
    Ok(())
}

fn authorize(
    mut request: IncrementalAlterConfigsRequest,
    guard: &Guard<'_>,
) -> Verdict<IncrementalAlterConfigsRequest> {
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let configs = resource.configs.iter().map(|config| (config.name.as_str(), config.value.as_deref()));
        let code = guard.refuse_config_change(resource.resource_type, &resource.resource_name, configs);
        refused.extend(code.map(|error_code| AlterConfigsResourceResponse {
            error_code,
            error_message: Some(CONFIGS_DENIED.to_owned()),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        }));
        code.is_none()
    });
    Verdict::Allowed(request, Box::new(|response, _| response.responses.extend(refused)))
}

#[cfg(test)]
mod tests {
    use settings::topic_config;

    use super::*;

    fn apply_all(own: &[(&str, &str)], changes: &[(&str, i8, Option<&str>)]) -> Result<String, ErrorCode> {
        let mut configs = own.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        for (name, config_operation, value) in changes {
            let value = value.map(str::to_owned);
            let change = AlterableConfig { name: (*name).into(), config_operation: *config_operation, value };
            let setting = topic_config::setting(name).unwrap();
            apply(&mut configs, setting, &change).map_err(|refusal| refusal.code)?;
        }
        Ok(format!("{configs:?}"))
    }

    #[test]
    fn append_and_subtract_change_lists_without_duplicates() {
        let policy = "cleanup.policy";
        let compact = (policy, 2, Some("compact"));
        assert_eq!(apply_all(&[], &[compact]).unwrap(), r#"{"cleanup.policy": "delete,compact"}"#);
        assert_eq!(apply_all(&[], &[compact, compact]), apply_all(&[], &[compact]));
        let without = apply_all(&[], &[compact, (policy, 3, Some("delete"))]);
        assert_eq!(without.unwrap(), r#"{"cleanup.policy": "compact"}"#);
        assert_eq!(apply_all(&[("retention.ms", "5")], &[("retention.ms", 1, None)]).unwrap(), "{}");
    }

    #[test]
    fn invalid_changes_are_rejected() {
        let reject = |operation, value| apply_all(&[], &[("retention.ms", operation, value)]);
        assert_eq!(reject(0, None), Err(ErrorCode::INVALID_REQUEST));
        assert_eq!(reject(2, Some("1")), Err(ErrorCode::INVALID_CONFIG));
    }
}
