//! DescribeProducers (61), version 0: returns the active producers of partitions (KIP-664).
//!
//! Followers respond as well, because administrators can select a broker:
//! `kafka-transactions.sh find-hanging --broker-id`.

use std::sync::Arc;

use commit_log::ProducerState as LogProducerState;
use kafka_wire::messages::{
    DescribeProducersRequest, DescribeProducersResponse,
    describe_producers::{PartitionResponse, ProducerState, TopicResponse},
};
use replica_manager::TopicRef;

use super::prelude::*;
use crate::cost::repeats::merge_topics;

impl Api for DescribeProducersRequest {
    const PERMISSION: Permission = Permission::new(Need::Topic(Operation::Read), "Read on the topics");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let mut response = DescribeProducersResponse::default();
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for index in topic.partition_indexes {
            let (error_code, producers) = match producers(&context, &topic.name, index).await {
                Ok(producers) => (ErrorCode::NONE, producers),
                Err(error_code) => (error_code, Vec::new()),
            };
            partitions.push(PartitionResponse {
                partition_index: index,
                error_code,
                error_message: None,
                active_producers: producers.into_iter().map(active_producer).collect(),
            });
        }
        response.topics.push(TopicResponse { name: topic.name, partitions });
    }
    response
}

async fn producers(
    context: &RequestContext,
    topic: &str,
    index: i32,
) -> Result<Vec<LogProducerState>, ErrorCode> {
    let partition = context.server.partitions.leader_partition(TopicRef::Name(topic), index).await?;
    partition.producers().map_err(|error| error.code())
}

fn active_producer(producer: LogProducerState) -> ProducerState {
    ProducerState {
        producer_id: producer.producer_id.0,
        producer_epoch: producer.epoch.into(),
        last_sequence: producer.batches.last().map_or(-1, |batch| batch.last_sequence),
        last_timestamp: producer.last_timestamp_ms,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.open_transaction.map_or(-1, |offset| offset.0),
    }
}

fn authorize(mut request: DescribeProducersRequest, guard: &Guard<'_>) -> Verdict<DescribeProducersRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.name));
    request.topics = allowed;
    let partition = |partition_index| PartitionResponse {
        partition_index,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..PartitionResponse::default()
    };
    let refused = denied.into_iter().map(|topic| TopicResponse {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

fn merge_repeats(request: &mut DescribeProducersRequest) {
    merge_topics(&mut request.topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
}
