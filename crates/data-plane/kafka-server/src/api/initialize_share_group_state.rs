//! InitializeShareGroupState (83), version 0: creates or resets the states of share partitions.
//! Only brokers send it. After a reset, they also send it to the leader of the partition, which
//! then loads the new state. The same request notifies a new leader that dead letters are pending.

use std::sync::Arc;

use common::{
    TopicId,
    pool::{Class, Owner, Requester},
};
use kafka_wire::messages::{
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse,
    initialize_share_group_state::{
        InitializeStateData, InitializeStateResult, PartitionData, PartitionResult,
    },
};
use share::{InitializeState, StateKey};

use super::{
    prelude::*,
    shared::{
        request_items::run_concurrently,
        share_states::{flatten, known_offset},
    },
};

impl Api for InitializeShareGroupStateRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::ClusterAction), "ClusterAction on the cluster");
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::Dispatcher;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: InitializeShareGroupStateRequest,
) -> InitializeShareGroupStateResponse {
    let InitializeShareGroupStateRequest { group_id, topics, owner_digest, is_administrator } = request;
    let requester = match Owner::from_digest(owner_digest) {
        Owner::Cluster if !is_administrator => context.requester(),
        owner => {
            Requester { owner, class: if is_administrator { Class::Administrator } else { Class::Ordinary } }
        }
    };
    let mut results = Vec::with_capacity(topics.len());
    for InitializeStateData { topic_id, partitions } in topics {
        let initialize = |data: PartitionData| {
            let request = InitializeState {
                key: StateKey::new(&group_id, TopicId(topic_id), data.partition),
                state_epoch: data.state_epoch,
                start: known_offset(data.start_offset),
            };
            let context = Arc::clone(&context);
            let requester = requester.clone();
            context.server.shares.forget_share_state(&request.key, Some(request.state_epoch));
            async move {
                let started = request.start.map(|_| request.key.clone());
                let result =
                    flatten(context.server.shares.share_states.initialize(request, &requester).await);
                if let Some(key) = started {
                    context.server.shares.load_share_state(&key);
                }
                let (error_code, error_message) = result.err().unwrap_or_default();
                PartitionResult { partition: data.partition, error_code, error_message }
            }
        };
        let partitions = run_concurrently(partitions.into_iter().map(initialize).collect()).await;
        results.push(InitializeStateResult { topic_id, partitions });
    }
    InitializeShareGroupStateResponse { results }
}

fn authorize(
    request: InitializeShareGroupStateRequest,
    guard: &Guard<'_>,
) -> Verdict<InitializeShareGroupStateRequest> {
    if guard.cluster(Operation::ClusterAction) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let refuse = |partition| PartitionResult { partition, error_code, ..Default::default() };
    let topics = request.topics.iter().map(|topic| InitializeStateResult {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|data| refuse(data.partition)).collect(),
    });
    Verdict::Refused(InitializeShareGroupStateResponse { results: topics.collect() })
}
