//! FindCoordinator (10), versions 0 to 6: returns the coordinator of a group or transactional id.
//!
//! The coordinator is the leader of the id's partition of `__consumer_offsets` or
//! `__transaction_state`. The first request creates this topic and waits for it.

use std::sync::Arc;

use common::PartitionId;
use coordinator_runtime::CoordinatorTopic;
use kafka_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse, find_coordinator::Coordinator};
use replica_manager::TopicRef;

use super::{prelude::*, shared::topics::Node};

/// First version that can contain several ids.
const SEVERAL_SINCE: i16 = 4;

/// `CoordinatorType` of consumer groups.
const GROUP: i8 = 0;

/// `CoordinatorType` of transactions.
const TRANSACTION: i8 = 1;

/// `CoordinatorType` of share group state, which only brokers use.
const SHARE_STATE: i8 = 2;

impl Api for FindCoordinatorRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Group(Operation::Describe),
        "Describe on the group or transactional id; for share states, ClusterAction on the cluster",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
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
        if is_cut_off(context, topic, &key) {
            context.send_client_elsewhere();
            let message = "this broker was the coordinator, but is cut off from the cluster".to_owned();
            return Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, message));
        }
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

fn is_cut_off(context: &RequestContext, topic: &CoordinatorTopic, key: &str) -> bool {
    let partitions = &context.server.partitions;
    let own = |id: PartitionId| partitions.requested(TopicRef::Name(topic.name()), id.0).ok();
    topic.partition_of(key).and_then(own).is_some_and(|it| it.is_cut_off())
}

fn authorize(mut request: FindCoordinatorRequest, guard: &Guard<'_>) -> Verdict<FindCoordinatorRequest> {
    let key_type = request.key_type;
    let error_code = match key_type {
        TRANSACTION => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        SHARE_STATE => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        _ => ErrorCode::GROUP_AUTHORIZATION_FAILED,
    };
    let is_allowed = |key: &String| match key_type {
        TRANSACTION => guard.transactional_id(Operation::Describe, key),
        SHARE_STATE => guard.cluster(Operation::ClusterAction),
        _ => guard.group(Operation::Describe, key),
    };
    if guard.version() < SEVERAL_SINCE {
        if is_allowed(&request.key) {
            return allowed(request);
        }
        return Verdict::Refused(FindCoordinatorResponse {
            error_code,
            node_id: -1,
            port: -1,
            ..Default::default()
        });
    }
    let (allowed, denied): (Vec<_>, Vec<_>) = request.coordinator_keys.into_iter().partition(is_allowed);
    request.coordinator_keys = allowed;
    let refused = |key| Coordinator { key, node_id: -1, port: -1, error_code, ..Coordinator::default() };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(request, Box::new(|response, _| response.coordinators.extend(refused)))
}
