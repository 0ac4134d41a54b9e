//! ListConfigResources (74), versions 0 and 1: lists the resources that have settings (KIP-1000,
//! KIP-1142).
//!
//! Version 0 lists client metrics subscriptions, which this broker does not support. Version 1
//! lists the requested types, or all types if the list is empty. It returns only groups that have
//! their own settings.

use std::{collections::BTreeSet, sync::Arc};

use common::CollectTree;
use kafka_wire::messages::{
    ListConfigResourcesRequest, ListConfigResourcesResponse, list_config_resources::ConfigResource,
};

use super::{
    prelude::*,
    shared::configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC},
};

/// The resource types that this broker supports.
const EXISTING_TYPES: [i8; 4] = [TOPIC, BROKER, BROKER_LOGGER, GROUP];

/// First version that contains the requested types.
const TYPES_SINCE: i16 = 1;

impl Api for ListConfigResourcesRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::DescribeConfigs), "DescribeConfigs on the cluster");
    const COST: Cost<Self> = Cost::LISTING;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let mut response = ListConfigResourcesResponse::default();
    let mut requested: BTreeSet<i8> = request.resource_types.into_iter().collect_tree();
    if context.version() < TYPES_SINCE {
        return response;
    }
    if requested.is_empty() {
        requested = EXISTING_TYPES.into();
    }
    if !requested.iter().all(|kind| EXISTING_TYPES.contains(kind) || *kind == CLIENT_METRICS) {
        response.error_code = ErrorCode::UNSUPPORTED_VERSION;
        return response;
    }
    let resource = |resource_type, resource_name| ConfigResource { resource_name, resource_type };
    context.server.image.read(|state| {
        if requested.contains(&TOPIC) {
            let topics = state.topics().map(|topic| resource(TOPIC, topic.topic_name.as_str().to_owned()));
            response.config_resources.extend(topics);
        }
        for kind in [BROKER, BROKER_LOGGER].into_iter().filter(|kind| requested.contains(kind)) {
            let brokers = state.brokers().map(|broker| resource(kind, broker.broker_id.to_string()));
            response.config_resources.extend(brokers);
        }
        if requested.contains(&GROUP) {
            let groups = state.group_configs().iter().map(|(id, _)| resource(GROUP, id.to_owned()));
            response.config_resources.extend(groups);
        }
    });
    response
}

fn authorize(request: ListConfigResourcesRequest, guard: &Guard<'_>) -> Verdict<ListConfigResourcesRequest> {
    if guard.cluster(Operation::DescribeConfigs) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(ListConfigResourcesResponse { error_code, ..Default::default() })
}
