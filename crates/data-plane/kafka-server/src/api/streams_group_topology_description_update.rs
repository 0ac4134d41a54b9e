//! StreamsGroupTopologyDescriptionUpdate (93), version 0: always refused, as by a Kafka broker
//! without a plugin that stores the descriptions (KIP-1331). Heartbeats never ask for one.

use std::sync::Arc;

use kafka_wire::{
    ErrorCode,
    messages::{
        StreamsGroupTopologyDescriptionUpdateRequest as Request,
        StreamsGroupTopologyDescriptionUpdateResponse as Response,
    },
};

use super::shared::RequestContext;

pub(super) async fn handle(_context: Arc<RequestContext>, _request: Request) -> Response {
    // Kafka's tests compare this text.
    let message = "The broker has no streams group topology description plugin configured.";
    Response {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        error_message: Some(message.to_owned()),
        ..Response::default()
    }
}
