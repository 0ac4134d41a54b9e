//! DescribeCluster (60), versions 0 to 2: returns the brokers and the controller, which can be any
//! broker.

use std::sync::Arc;

use access::binding::CLUSTER_NAME;
use common::BrokerStatus;
use kafka_wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse, describe_cluster::DescribeClusterBroker,
};

use super::{
    prelude::*,
    shared::{
        operations::{self, if_requested},
        topics::{choose_controller, wait_for_brokers},
    },
};

/// `EndpointType` of brokers. Type 2 stands for controllers, which do not support Kafka's protocol.
const BROKERS: i8 = 1;

impl Api for DescribeClusterRequest {
    const PERMISSION: Permission = Permission::new(Need::Nothing, "none");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeClusterRequest) -> DescribeClusterResponse {
    let settings = &context.server.settings;
    if request.endpoint_type != BROKERS {
        return DescribeClusterResponse {
            error_code: ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            error_message: Some(
                "only brokers can be described; use the controllers' REST API to get their state".to_owned(),
            ),
            endpoint_type: request.endpoint_type,
            cluster_id: settings.cluster_id.0.clone(),
            controller_id: -1,
            ..DescribeClusterResponse::default()
        };
    }
    wait_for_brokers(&context).await;
    let brokers: Vec<_> = context.server.image.read(|state| {
        let describe = |broker: &common::Broker| {
            let is_fenced = broker.status == BrokerStatus::Offline;
            (!is_fenced || request.include_fenced_brokers).then_some(())?;
            let address = broker.listener_address(context.listener())?;
            Some(DescribeClusterBroker {
                broker_id: broker.broker_id.0,
                host: address.host().to_owned(),
                port: address.port().into(),
                rack: broker.rack.clone(),
                is_fenced,
            })
        };
        state.brokers().filter_map(describe).collect()
    });
    let available = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id);
    DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: settings.cluster_id.0.clone(),
        controller_id: choose_controller(settings.broker_id, available),
        brokers,
        cluster_authorized_operations: if_requested(
            request.include_cluster_authorized_operations,
            operations::ON_CLUSTER,
        ),
        ..DescribeClusterResponse::default()
    }
}

fn authorize(request: DescribeClusterRequest, _: &Guard<'_>) -> Verdict<DescribeClusterRequest> {
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            guard.limit(&mut response.cluster_authorized_operations, ResourceType::Cluster, CLUSTER_NAME);
        }),
    )
}
