//! WriteShareGroupState (85), versions 0 and 1: stores the states of share partitions. Only brokers
//! send it.
//!
//! `DeliveryCompleteCount` is ignored. The number of finished records is derived from the state.

use std::sync::Arc;

use common::{Offset, TopicId};
use kafka_wire::messages::{
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
    write_share_group_state::{PartitionData, PartitionResult, StateBatch, WriteStateData, WriteStateResult},
};
use share::{DeliveryState, StateKey, WriteState};
use uuid::Uuid;

use super::shared::{
    RequestContext,
    fields::known_epoch,
    request_items::run_concurrently,
    share_states::{flatten, known_offset},
};

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: WriteShareGroupStateRequest,
) -> WriteShareGroupStateResponse {
    let WriteShareGroupStateRequest { group_id, topics } = request;
    let mut results = Vec::with_capacity(topics.len());
    for WriteStateData { topic_id, partitions } in topics {
        let write = |data: PartitionData| {
            let partition = data.partition;
            let request = write_state(&group_id, topic_id, data);
            let context = Arc::clone(&context);
            async move {
                let result = flatten(context.server.share_states.write(request).await);
                let (error_code, error_message) = result.err().unwrap_or_default();
                PartitionResult { partition, error_code, error_message }
            }
        };
        let partitions = run_concurrently(partitions.into_iter().map(write).collect()).await;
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
    }
}
