//! UnregisterBroker (64): removes a broker from the cluster metadata. A broker that has replicas or
//! is running cannot be removed.

use std::sync::Arc;

use common::BrokerId;
use kafka_wire::{
    ErrorCode,
    messages::{UnregisterBrokerRequest, UnregisterBrokerResponse},
};
use metadata_client::api;
use metadata_core::State;

use super::shared::{METADATA_WAIT, RequestContext};
use crate::errors;

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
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
