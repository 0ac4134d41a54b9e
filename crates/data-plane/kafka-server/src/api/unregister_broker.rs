//! UnregisterBroker (64): removes a broker from the cluster metadata. A broker that has replicas or
//! is running cannot be removed.

use std::sync::Arc;

use common::BrokerId;
use kafka_wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use metadata_client::api;
use metadata_core::State;

use super::{prelude::*, shared::METADATA_WAIT};
use crate::errors;

impl Api for UnregisterBrokerRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    let server = &context.server;
    let id = BrokerId(request.broker_id);
    let epoch = |state: &State| state.broker(id).map(|broker| broker.broker_epoch);
    let previous = server.image.read(epoch);
    if let Err(error) = context.call_controller(api::remove_broker(id)).await {
        return UnregisterBrokerResponse {
            error_code: errors::from_call_error(&error),
            error_message: Some(error.to_string()),
            ..UnregisterBrokerResponse::default()
        };
    }
    // Wait until this broker has received the change, so that the client's next request sees it.
    let removed =
        server.image.wait_for(|state| (previous.is_none() || epoch(state) != previous).then_some(()));
    let _ = tokio::time::timeout(METADATA_WAIT, removed).await;
    UnregisterBrokerResponse {
        error_code: ErrorCode::NONE,
        error_message: None,
        ..UnregisterBrokerResponse::default()
    }
}

fn authorize(request: UnregisterBrokerRequest, guard: &Guard<'_>) -> Verdict<UnregisterBrokerRequest> {
    if guard.cluster(Operation::Alter) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(UnregisterBrokerResponse { error_code, ..Default::default() })
}
