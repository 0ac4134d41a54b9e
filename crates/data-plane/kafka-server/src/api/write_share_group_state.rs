//! WriteShareGroupState (85), versions 0 and 1: stores the states of share partitions. Only brokers
//! send it.
//!
//! A write enters the owner's queue as soon as it is read. All share partitions of a broker use one
//! connection, so their writes would otherwise each wait for the replication of the previous one.
//!
//! `DeliveryCompleteCount` is ignored. The number of finished records is derived from the state.

use common::{Offset, TopicId};
use coordinator_runtime::CoordinatorError;
use futures_util::FutureExt;
use kafka_wire::messages::{
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
    write_share_group_state::{PartitionData, PartitionResult, StateBatch, WriteStateData, WriteStateResult},
};
use share::{DeliveryState, StateKey, WriteState};
use shares::PendingStateWrite;
use uuid::Uuid;

use super::{
    prelude::*,
    shared::{
        fields::known_epoch,
        share_states::{flatten, known_offset},
    },
};
use crate::writer::PendingOutcome;

/// The id of a topic, and the queued write for each of its partitions.
type SubmittedTopic = (Uuid, Vec<(i32, Result<PendingStateWrite, CoordinatorError>)>);

impl Api for WriteShareGroupStateRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::ClusterAction), "ClusterAction on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_pipelined(refusal, start)
    }
}

async fn start(context: RequestContext, request: WriteShareGroupStateRequest) -> PendingOutcome {
    let submitted = submit(&context, request).await;
    async move {
        let response = wait_until_stored(submitted).await;
        context.respond(response)
    }
    .boxed()
}

async fn submit(context: &RequestContext, request: WriteShareGroupStateRequest) -> Vec<SubmittedTopic> {
    let WriteShareGroupStateRequest { group_id, topics } = request;
    let mut submitted = Vec::with_capacity(topics.len());
    for WriteStateData { topic_id, partitions } in topics {
        let mut writes = Vec::with_capacity(partitions.len());
        for data in partitions {
            let partition = data.partition;
            let request = write_state(&group_id, topic_id, data);
            writes.push((partition, context.server.shares.share_states.submit_write(request).await));
        }
        submitted.push((topic_id, writes));
    }
    submitted
}

async fn wait_until_stored(submitted: Vec<SubmittedTopic>) -> WriteShareGroupStateResponse {
    let mut results = Vec::with_capacity(submitted.len());
    for (topic_id, writes) in submitted {
        let mut partitions = Vec::with_capacity(writes.len());
        for (partition, write) in writes {
            let result = match write {
                Ok(write) => write.result().await,
                Err(error) => Err(error),
            };
            let (error_code, error_message) = flatten(result).err().unwrap_or_default();
            partitions.push(PartitionResult { partition, error_code, error_message });
        }
        results.push(WriteStateResult { topic_id, partitions });
    }
    WriteShareGroupStateResponse { results }
}

fn write_state(group_id: &str, topic_id: Uuid, data: PartitionData) -> WriteState {
    let batch = |batch: StateBatch| share::StateBatch {
        first: Offset(batch.first_offset),
        last: Offset(batch.last_offset),
        state: DeliveryState::from_number(batch.delivery_state),
        delivery_count: batch.delivery_count,
    };
    WriteState {
        key: StateKey::new(group_id, TopicId(topic_id), data.partition),
        state_epoch: data.state_epoch,
        leader_epoch: known_epoch(data.leader_epoch),
        start: known_offset(data.start_offset),
        batches: data.state_batches.into_iter().map(batch).collect(),
        leader_data: data.leader_data.to_vec(),
    }
}

fn refusal(request: &WriteShareGroupStateRequest, guard: &Guard<'_>) -> Option<WriteShareGroupStateResponse> {
    if guard.cluster(Operation::ClusterAction) {
        return None;
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let refuse = |partition| PartitionResult { partition, error_code, ..Default::default() };
    let topics = request.topics.iter().map(|topic| WriteStateResult {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|data| refuse(data.partition)).collect(),
    });
    Some(WriteShareGroupStateResponse { results: topics.collect() })
}
