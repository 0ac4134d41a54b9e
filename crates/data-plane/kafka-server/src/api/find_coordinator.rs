//! FindCoordinator (10), versions 0 to 6: returns the coordinator of a group or transactional id.
//!
//! The coordinator is the leader of the id's partition of `__consumer_offsets` or
//! `__transaction_state`. The first request creates this topic and waits for it.

use std::sync::Arc;

use coordinator_runtime::CoordinatorTopic;
use kafka_wire::{
    ErrorCode,
    messages::{FindCoordinatorRequest, FindCoordinatorResponse, find_coordinator::Coordinator},
};

use super::shared::{RequestContext, topics::Node};

/// First version that can contain several ids.
const SEVERAL_SINCE: i16 = 4;

/// `CoordinatorType` of consumer groups.
const GROUP: i8 = 0;

/// `CoordinatorType` of transactions.
const TRANSACTION: i8 = 1;

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let topic = match request.key_type {
        GROUP => Ok(context.server.groups.topic()),
        TRANSACTION => Ok(context.server.transactions.topic()),
        other => Err((ErrorCode::INVALID_REQUEST, format!("coordinator type {other} does not exist"))),
    };
    // Create the topic once for all ids in the request.
    let topic = match topic {
        Ok(topic) => match topic.ensure().await {
            Ok(()) => Ok(topic),
            Err(error) => Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, error.to_string())),
        },
        Err(refused) => Err(refused),
    };
    let find = |key| find(&context, key, &topic);
    if context.version() < SEVERAL_SINCE {
        let Coordinator { node_id, host, port, error_code, error_message, .. } = find(request.key);
        return FindCoordinatorResponse {
            error_code,
            error_message,
            node_id,
            host,
            port,
            ..FindCoordinatorResponse::default()
        };
    }
    let coordinators = request.coordinator_keys.into_iter().map(find).collect();
    FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() }
}

fn find(
    context: &RequestContext,
    key: String,
    topic: &Result<&CoordinatorTopic, (ErrorCode, String)>,
) -> Coordinator {
    let found = topic.as_ref().map_err(Clone::clone).and_then(|topic| {
        let leader = topic.coordinator_of(&key);
        let node = leader
            .and_then(|id| context.server.image.read(|state| Node::find(state, id, context.listener())));
        let message = "the internal topic's partition has no leader".to_owned();
        node.ok_or((ErrorCode::COORDINATOR_NOT_AVAILABLE, message))
    });
    match found {
        Ok(Node { id, host, port, .. }) => {
            Coordinator { key, node_id: id, host, port, ..Coordinator::default() }
        }
        Err((error_code, message)) => {
            tracing::debug!(event = "kafka.no_coordinator", key, "{message}");
            let error_message = Some(message);
            Coordinator { key, node_id: -1, port: -1, error_code, error_message, ..Coordinator::default() }
        }
    }
}
