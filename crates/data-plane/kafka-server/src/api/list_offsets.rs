//! ListOffsets (2), versions 1 to 11: finds offsets by timestamp.
//!
//! | timestamp | result |
//! |---|---|
//! | -1 | the next offset that the consumer would read |
//! | -2 | the first offset |
//! | -3 | the record with the largest timestamp (KIP-734) |
//! | -4 | the first offset on the leader's disk |
//! | -5 | the last offset in object storage; see `docs/operate/tiered-storage.md` |
//! | -6 | the first offset that is not in object storage |
//! | -1000 | the offset up to which the log is compacted; not in Kafka |
//! | >= 0 | the first record whose timestamp is at or after this time |
//!
//! A timestamp that the request version does not support returns UNSUPPORTED_VERSION. Only the
//! leader responds, with one exception: Kafka's tools compare replicas with replica id -2, for
//! which each broker reads its own log.

use std::{sync::Arc, time::Duration};

use kafka_wire::messages::{
    ListOffsetsRequest, ListOffsetsResponse,
    list_offsets::{ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
};
use replica::Isolation;
use replica_manager::{
    COMPACTED_TIMESTAMP, FoundOffset, HAS_SPACE_TIMESTAMP, OffsetSpec, PartitionError, THIS_REPLICA,
    TopicRef, disk_space,
};
use tokio::time::{Instant, timeout_at};

use super::{
    prelude::*,
    shared::{
        fields::{isolation, known_epoch},
        request_items::find_duplicates,
    },
};
use crate::cost::repeats::merge;

/// Before this version, a leader that does not know the latest offset returns LEADER_NOT_AVAILABLE.
const OFFSET_NOT_AVAILABLE_SINCE: i16 = 5;

/// The timeout for all searches by timestamp in a request, unless the request sets a shorter one
/// (since version 10).
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// First version whose response contains the leader epoch.
const LEADER_EPOCH_SINCE: i16 = 4;

impl Api for ListOffsetsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Topic(Operation::Describe), "Describe on the topics");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let of_this_replica = request.replica_id == THIS_REPLICA;
    let isolation = (!of_this_replica).then(|| isolation(request.isolation_level));
    let timeout = u64::try_from(request.timeout_ms).ok().filter(|timeout_ms| *timeout_ms > 0);
    let timeout = timeout.map_or(SEARCH_TIMEOUT, Duration::from_millis).min(SEARCH_TIMEOUT);
    let deadline = context.arrived + timeout;
    let mut response = ListOffsetsResponse::default();
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let repeated = find_duplicates(topic.partitions.iter().map(|it| it.partition_index));
        for requested in &topic.partitions {
            // As in Kafka. Each mention could cause a search of the log.
            let found = if repeated.contains(&requested.partition_index) {
                Err(ErrorCode::INVALID_REQUEST)
            } else {
                find(&context, &topic.name, requested, isolation, deadline).await
            };
            let response = match found {
                Ok(mut found) => {
                    if let Some(found) = found.as_mut().filter(|_| context.version() < LEADER_EPOCH_SINCE) {
                        found.leader_epoch = None;
                    }
                    partition_response(requested.partition_index, found)
                }
                Err(error_code) => ListOffsetsPartitionResponse {
                    error_code,
                    ..partition_response(requested.partition_index, None)
                },
            };
            partitions.push(response);
        }
        response.topics.push(ListOffsetsTopicResponse { name: topic.name, partitions });
    }
    response
}

async fn find(
    context: &RequestContext,
    topic: &str,
    requested: &ListOffsetsPartition,
    isolation: Option<Isolation>,
    deadline: Instant,
) -> Result<Option<FoundOffset>, ErrorCode> {
    let topic = TopicRef::Name(topic);
    let partition = match isolation {
        Some(_) => context.server.partitions.leader_partition(topic, requested.partition_index).await?,
        None => context.server.partitions.requested(topic, requested.partition_index)?,
    };
    if context.version() < supported_since(requested.timestamp) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let spec = match requested.timestamp {
        -1 => OffsetSpec::Latest,
        -2 => OffsetSpec::Earliest,
        -3 => OffsetSpec::MaxTimestamp,
        -4 => OffsetSpec::EarliestLocal,
        -5 => OffsetSpec::LatestTiered,
        -6 => OffsetSpec::EarliestPendingUpload,
        COMPACTED_TIMESTAMP => OffsetSpec::Compacted,
        HAS_SPACE_TIMESTAMP if disk_space::accepts_producers(&partition) => OffsetSpec::Latest,
        HAS_SPACE_TIMESTAMP => return Err(ErrorCode::KAFKA_STORAGE_ERROR),
        timestamp if timestamp >= 0 => OffsetSpec::Since(timestamp),
        _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
    };
    let code = |error: PartitionError| match error {
        PartitionError::OffsetNotAvailable if context.version() < OFFSET_NOT_AVAILABLE_SINCE => {
            ErrorCode::LEADER_NOT_AVAILABLE
        }
        error => error.code(),
    };
    let leader_epoch = known_epoch(requested.current_leader_epoch);
    if let (Some(isolation), OffsetSpec::Since(timestamp_ms)) = (isolation, spec) {
        let found = timeout_at(deadline, partition.find_since(timestamp_ms, isolation, leader_epoch)).await;
        return found.unwrap_or(Err(PartitionError::TimedOut)).map_err(code);
    }
    let lookup = match isolation {
        Some(isolation) => partition.offset(spec, isolation, leader_epoch),
        None => partition.offset_of_replica(spec, leader_epoch),
    };
    lookup.map_err(code)?.search(partition.services().decompression()).await.map_err(code)
}

/// Returns the first version that supports this special timestamp.
fn supported_since(timestamp: i64) -> i16 {
    match timestamp {
        -3 => 7,
        -4 => 8,
        -5 => 9,
        -6 => 11,
        _ => 1,
    }
}

fn partition_response(partition_index: i32, found: Option<FoundOffset>) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index,
        timestamp: found.map_or(-1, |found| found.timestamp_ms),
        offset: found.map_or(-1, |found| found.offset.0),
        leader_epoch: found.and_then(|found| found.leader_epoch).map_or(-1, |epoch| epoch.0),
        ..ListOffsetsPartitionResponse::default()
    }
}

fn authorize(mut request: ListOffsetsRequest, guard: &Guard<'_>) -> Verdict<ListOffsetsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.name));
    request.topics = allowed;
    let partition = |partition_index| ListOffsetsPartitionResponse {
        partition_index,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        timestamp: -1,
        offset: -1,
        ..Default::default()
    };
    let refused = denied.into_iter().map(|topic| ListOffsetsTopicResponse {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

/// The handler then refuses the partitions that a topic repeats.
fn merge_repeats(request: &mut ListOffsetsRequest) {
    merge(
        &mut request.topics,
        |it| it.name.clone(),
        |first, other| first.partitions.extend(other.partitions),
    );
}
