//! DeleteRecords (21), versions 0 to 2: permanently advances log start offsets. The leader responds
//! with the lowest log start offset among the replicas that are online or can be elected. Records
//! of internal topics cannot be deleted, as in Kafka.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use common::{Offset, topic_name::INTERNAL_TOPICS};
use kafka_wire::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse,
    delete_records::{DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsTopicResult},
};
use replica_manager::{Partition, PartitionError, PartitionEvent, TopicRef};
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::{prelude::*, shared::request_items::run_concurrently};
use crate::cost::repeats::merge;

/// How often to check the followers if no event triggers a check.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Api for DeleteRecordsRequest {
    const PERMISSION: Permission = Permission::new(Need::Topic(Operation::Delete), "Delete on the topics");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let confirmed = confirm_metadata(&context).await;
    let mut deletions = Vec::new();
    for topic in &request.topics {
        for requested in &topic.partitions {
            let context = &*context;
            // Boxed, so that only the items in progress take the memory of a deletion.
            deletions.push(async move {
                Box::pin(handle_partition(context, &topic.name, requested, confirmed, deadline)).await
            });
        }
    }
    let mut results = run_concurrently(deletions).await.into_iter();
    let topics = request.topics.into_iter().map(|topic| DeleteRecordsTopicResult {
        partitions: results.by_ref().take(topic.partitions.len()).collect(),
        name: topic.name,
    });
    DeleteRecordsResponse { topics: topics.collect(), ..DeleteRecordsResponse::default() }
}

/// Checks that the partitions have every change that was acknowledged before the request. One of
/// them may have protected the topic, or given its name to another one.
async fn confirm_metadata(context: &RequestContext) -> Result<(), ErrorCode> {
    let services = context.server.partitions.services();
    if !context.has_stale_metadata.load(Ordering::Relaxed) && services.wait_until_applied().await {
        return Ok(());
    }
    Err(if services.has_session() { ErrorCode::REQUEST_TIMED_OUT } else { ErrorCode::NOT_LEADER_OR_FOLLOWER })
}

async fn handle_partition(
    context: &RequestContext,
    topic: &str,
    requested: &DeleteRecordsPartition,
    confirmed: Result<(), ErrorCode>,
    deadline: Instant,
) -> DeleteRecordsPartitionResult {
    let index = requested.partition_index;
    let result = |deleted: Result<Offset, ErrorCode>| DeleteRecordsPartitionResult {
        partition_index: index,
        low_watermark: deleted.map_or(-1, |low_watermark| low_watermark.0),
        error_code: deleted.err().unwrap_or(ErrorCode::NONE),
    };
    if INTERNAL_TOPICS.contains(&topic) {
        return result(Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
    }
    let before = (requested.offset != -1).then_some(Offset(requested.offset));
    let end = before.map_or_else(|| "its end".to_owned(), |offset| format!("offset {offset}"));
    let audited = context.audit(format_args!("partition {topic}-{index} before {end}"));
    let found = context.server.partitions.leader_partition(TopicRef::Name(topic), index).await;
    let deleted = match confirmed.and(found) {
        Ok(partition) => delete(&partition, before, deadline).await.map_err(|error| error.code()),
        Err(code) => Err(code),
    };
    audited.finish(deleted.err().unwrap_or_default());
    result(deleted)
}

/// Advances the log start offset, and waits until the followers have advanced theirs.
async fn delete(
    partition: &Arc<Partition>,
    before: Option<Offset>,
    deadline: Instant,
) -> Result<Offset, PartitionError> {
    let news = Arc::new(Notify::new());
    let _watch = partition.watch(PartitionEvent::Appended, &news);
    let mut requested = before;
    loop {
        let own = Arc::clone(partition);
        let (start, low_watermark) = partition.run_on_disk(move || own.delete_records(requested)).await?;
        if low_watermark >= start {
            return Ok(low_watermark);
        }
        // Keep this offset for the next checks, even if more records have been committed since.
        requested = Some(start);
        if Instant::now() >= deadline {
            return Err(PartitionError::TimedOut);
        }
        let next = deadline.min(Instant::now() + CHECK_INTERVAL);
        let _ = timeout_at(next, news.notified()).await;
    }
}

fn authorize(mut request: DeleteRecordsRequest, guard: &Guard<'_>) -> Verdict<DeleteRecordsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Delete, &topic.name));
    request.topics = allowed;
    let partition = |partition_index| DeleteRecordsPartitionResult {
        partition_index,
        low_watermark: -1,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    };
    let refused = denied.into_iter().map(|topic| DeleteRecordsTopicResult {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

/// As in Kafka, the last offset of a partition applies.
fn merge_repeats(request: &mut DeleteRecordsRequest) {
    merge(
        &mut request.topics,
        |it| it.name.clone(),
        |first, other| first.partitions.extend(other.partitions),
    );
    for topic in &mut request.topics {
        merge(&mut topic.partitions, |it| it.partition_index, |first, other| *first = other);
    }
}
