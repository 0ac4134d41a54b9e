//! AlterConfigs (33), versions 0 to 2: replaces all settings of a topic, a group, a broker or all
//! brokers. Settings that the request does not contain are reset to their defaults, except for
//! `read.only`.

use std::sync::Arc;

use kafka_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse,
    alter_configs::{AlterConfigsResource, AlterConfigsResourceResponse},
};
use settings::{Configs, topic_config::READ_ONLY};

use super::{
    prelude::*,
    shared::{
        Refusal,
        configs::missing_value,
        error_fields,
        request_items::{duplicate_item, find_duplicates},
    },
};
use crate::rights::CONFIGS_DENIED;

impl Api for AlterConfigsRequest {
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

async fn handle(context: Arc<RequestContext>, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let mut response = AlterConfigsResponse::default();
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
    let settings = resource.configs.iter().map(|config| config.name.as_str());
    let target =
        context.server.resource_to_alter(resource.resource_type, &resource.resource_name, settings)?;
    let configs = resource.configs.iter().map(|config| match &config.value {
        Some(value) => Ok((config.name.clone(), value.clone())),
        None => Err(missing_value(&config.name)),
    });
    let mut configs: Configs = configs.collect::<Result<_, _>>()?;
    // Mirrors and restores set this. A client that omits it must not make the topic writable.
    if let Some((name, value)) = context.server.own_configs(&target).remove_entry(READ_ONLY) {
        configs.entry(name).or_insert(value);
    }
    context.set_configs(&target, configs, |_| true, validate_only).await
}

fn authorize(mut request: AlterConfigsRequest, guard: &Guard<'_>) -> Verdict<AlterConfigsRequest> {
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
