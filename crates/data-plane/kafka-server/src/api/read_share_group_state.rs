//! ReadShareGroupState (84), version 0: returns the states of share partitions to their leaders,
//! and fences former leaders. Only brokers send it.
//!
//! A state that is not initialized has epoch 0 and no start offset.

use std::sync::Arc;

use common::TopicId;
use kafka_wire::messages::{
    ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    read_share_group_state::{PartitionData, PartitionResult, ReadStateData, ReadStateResult, StateBatch},
};
use share::{ReadState, ShareState, StateKey};

use super::{
    prelude::*,
    shared::{
        fields::known_epoch,
        request_items::run_concurrently,
        share_states::{UNKNOWN_OFFSET, flatten, offset_number},
    },
};
use crate::cost::repeats::merge;

impl Api for ReadShareGroupStateRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::ClusterAction), "ClusterAction on the cluster");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::CALLS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ReadShareGroupStateRequest,
) -> ReadShareGroupStateResponse {
    let ReadShareGroupStateRequest { group_id, topics } = request;
    let mut results = Vec::with_capacity(topics.len());
    for ReadStateData { topic_id, partitions } in topics {
        let read = |data: PartitionData| {
            let key = StateKey::new(&group_id, TopicId(topic_id), data.partition);
            let request = ReadState { key, leader_epoch: known_epoch(data.leader_epoch) };
            let context = Arc::clone(&context);
            async move {
                match flatten(context.server.shares.share_states.read(request).await) {
                    Ok(state) => respond(data.partition, state),
                    Err((error_code, error_message)) => PartitionResult {
                        partition: data.partition,
                        error_code,
                        error_message,
                        ..PartitionResult::default()
                    },
                }
            }
        };
        let partitions = run_concurrently(partitions.into_iter().map(read).collect()).await;
        results.push(ReadStateResult { topic_id, partitions });
    }
    ReadShareGroupStateResponse { results }
}

fn respond(partition: i32, state: Option<ShareState>) -> PartitionResult {
    let Some(state) = state else {
        return PartitionResult { partition, start_offset: UNKNOWN_OFFSET, ..PartitionResult::default() };
    };
    let batch = |batch: share::StateBatch| StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state.number(),
        delivery_count: batch.delivery_count,
    };
    PartitionResult {
        partition,
        state_epoch: state.state_epoch,
        start_offset: offset_number(state.start),
        state_batches: state.batches.into_iter().map(batch).collect(),
        leader_data: state.leader_data.into(),
        ..PartitionResult::default()
    }
}

fn authorize(request: ReadShareGroupStateRequest, guard: &Guard<'_>) -> Verdict<ReadShareGroupStateRequest> {
    if guard.cluster(Operation::ClusterAction) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let refuse = |partition| PartitionResult { partition, error_code, ..Default::default() };
    let topics = request.topics.iter().map(|topic| ReadStateResult {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|data| refuse(data.partition)).collect(),
    });
    Verdict::Refused(ReadShareGroupStateResponse { results: topics.collect() })
}

fn merge_repeats(request: &mut ReadShareGroupStateRequest) {
    merge(&mut request.topics, |it| it.topic_id, |first, other| first.partitions.extend(other.partitions));
    for topic in &mut request.topics {
        merge(&mut topic.partitions, |it| it.partition, |_, _| {});
    }
}
