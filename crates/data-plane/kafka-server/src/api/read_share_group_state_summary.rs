//! ReadShareGroupStateSummary (87), versions 0 and 1: returns the progress of share partitions.
//! Only brokers send it.

use std::sync::Arc;

use common::TopicId;
use kafka_wire::messages::{
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    read_share_group_state_summary::{
        PartitionData, PartitionResult, ReadStateSummaryData, ReadStateSummaryResult,
    },
};
use share::{StateKey, StateSummary};

use super::{
    prelude::*,
    shared::{
        request_items::run_concurrently,
        share_states::{UNKNOWN, epoch_number, flatten, offset_number},
    },
};

impl Api for ReadShareGroupStateSummaryRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::ClusterAction), "ClusterAction on the cluster");
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ReadShareGroupStateSummaryRequest,
) -> ReadShareGroupStateSummaryResponse {
    let ReadShareGroupStateSummaryRequest { group_id, topics } = request;
    let mut results = Vec::with_capacity(topics.len());
    for ReadStateSummaryData { topic_id, partitions } in topics {
        let read = |data: PartitionData| {
            let key = StateKey::new(&group_id, TopicId(topic_id), data.partition);
            let context = Arc::clone(&context);
            async move {
                match flatten(context.server.shares.share_states.summary(key).await.map(Ok)) {
                    Ok(summary) => respond(data.partition, summary),
                    Err((error_code, error_message)) => {
                        PartitionResult { error_code, error_message, ..respond(data.partition, None) }
                    }
                }
            }
        };
        let partitions = run_concurrently(partitions.into_iter().map(read).collect()).await;
        results.push(ReadStateSummaryResult { topic_id, partitions });
    }
    ReadShareGroupStateSummaryResponse { results }
}

/// Returns the response for a partition. `None`: its state is not initialized.
fn respond(partition: i32, summary: Option<StateSummary>) -> PartitionResult {
    let finished = summary.map(|summary| i32::try_from(summary.finished).unwrap_or(i32::MAX));
    PartitionResult {
        partition,
        state_epoch: summary.map_or(0, |summary| summary.state_epoch),
        leader_epoch: epoch_number(summary.and_then(|summary| summary.leader_epoch)),
        start_offset: offset_number(summary.and_then(|summary| summary.start)),
        delivery_complete_count: finished.unwrap_or(UNKNOWN),
        ..PartitionResult::default()
    }
}

fn authorize(
    request: ReadShareGroupStateSummaryRequest,
    guard: &Guard<'_>,
) -> Verdict<ReadShareGroupStateSummaryRequest> {
    if guard.cluster(Operation::ClusterAction) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let refuse = |partition| PartitionResult { partition, error_code, ..Default::default() };
    let topics = request.topics.iter().map(|topic| ReadStateSummaryResult {
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|data| refuse(data.partition)).collect(),
    });
    Verdict::Refused(ReadShareGroupStateSummaryResponse { results: topics.collect() })
}
