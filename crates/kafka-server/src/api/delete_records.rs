//! DeleteRecords (21), versions 0 to 2: permanently advances log start offsets. The leader responds
//! with the lowest log start offset among the replicas that are online or can be elected. Followers
//! learn the new start offset with their next fetch. Records of internal topics cannot be deleted,
//! as in Kafka.

use std::{sync::Arc, time::Duration};

use common::{Offset, topic_name::INTERNAL_TOPICS};
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest, DeleteRecordsResponse,
        delete_records::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult},
    },
};
use replica_manager::partition::{Partition, PartitionError, PartitionEvent};
use runtime::blocking;
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::shared::{RequestContext, topics::TopicRef};
use crate::errors;

/// How often to check the followers if no event triggers a check.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let deadline = context.arrived + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let mut response = DeleteRecordsResponse::default();
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in topic.partitions {
            let index = requested.partition_index;
            let before = (requested.offset != -1).then_some(Offset(requested.offset));
            if INTERNAL_TOPICS.contains(&topic.name.as_str()) {
                partitions.push(DeleteRecordsPartitionResult {
                    partition_index: index,
                    low_watermark: -1,
                    error_code: ErrorCode::INVALID_TOPIC_EXCEPTION,
                });
                continue;
            }
            let end = before.map_or_else(|| "its end".to_owned(), |offset| format!("offset {offset}"));
            let audited = context.audit(format_args!("partition {}-{index} before {end}", topic.name));
            let deleted = match context.server.leader_partition(TopicRef::Name(&topic.name), index).await {
                Ok(partition) => delete(&partition, before, deadline)
                    .await
                    .map_err(|error| errors::from_partition_error(&error)),
                Err(code) => Err(code),
            };
            audited.finish(deleted.err().unwrap_or_default());
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: index,
                low_watermark: deleted.map_or(-1, |low_watermark| low_watermark.0),
                error_code: deleted.err().unwrap_or(ErrorCode::NONE),
            });
        }
        response.topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }
    response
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
        let (start, low_watermark) = blocking::run(move || own.delete_records(requested)).await?;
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
