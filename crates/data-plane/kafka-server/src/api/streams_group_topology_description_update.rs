//! StreamsGroupTopologyDescriptionUpdate (93), version 0: always refused, as by a Kafka broker
//! without a plugin that stores the descriptions (KIP-1331). Heartbeats never ask for one.

use std::sync::Arc;

use kafka_wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateRequest as Request,
    StreamsGroupTopologyDescriptionUpdateResponse, StreamsGroupTopologyDescriptionUpdateResponse as Response,
};

use super::prelude::*;

impl Api for StreamsGroupTopologyDescriptionUpdateRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Read), "Read on the group");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(_context: Arc<RequestContext>, _request: Request) -> Response {
    // Kafka's tests compare this text.
    let message = "The broker has no streams group topology description plugin configured.";
    Response {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        error_message: Some(message.to_owned()),
        ..Response::default()
    }
}

fn authorize(
    request: StreamsGroupTopologyDescriptionUpdateRequest,
    guard: &Guard<'_>,
) -> Verdict<StreamsGroupTopologyDescriptionUpdateRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    Verdict::Refused(StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        error_message: Some("missing Read permission on the group".to_owned()),
        ..Default::default()
    })
}
