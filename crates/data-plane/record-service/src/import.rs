//! Imports the records of a backup or of another cluster with their offsets, on the leader.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use common::{Offset, PartitionId};
use futures_util::future::BoxFuture;
use http_api::backups::{ImportQuery, ImportResponse};
use replica_manager::{Import, Partition, PartitionError, PartitionEvent, TopicRef};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout_at},
};

use crate::RecordService;

/// How long the final request of an import waits for the followers.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// How often that request checks whether the followers have stored the log start.
const START_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Requests of at least this size wait until the preceding records are committed. Otherwise, the
/// leader's log would grow faster than the followers can replicate it, and the final request would
/// wait too long.
const BULK_BYTES: usize = 1 << 20;

/// Returns the replica that receives an import. Call it before the records take up memory.
pub async fn prepare(
    service: &RecordService,
    topic: &str,
    partition: PartitionId,
    query: &ImportQuery,
) -> Result<Arc<Partition>, PartitionError> {
    let start = query.start.unwrap_or_default();
    let replica = service.partitions.leader_partition(TopicRef::Name(topic), partition.0).await.ok();
    let replica = replica.filter(|it| query.topic_id.is_none_or(|id| id == it.name().topic_id));
    let replica = replica.ok_or(PartitionError::Unknown)?;
    // A mirror must continue if protection keeps more than its source. The final start must be
    // exact.
    if query.finish_at.is_some() {
        let import = Import::new(&replica);
        if replica.run_on_disk(move || import.allowed_start(start)).await? < start {
            return Err(PartitionError::DeletionDisabled);
        }
    }
    Ok(replica)
}

/// Appends records, releases their `memory`, and waits for the followers if necessary.
///
/// `confirm_metadata` returns whether this broker has caught up with the controllers.
pub async fn append(
    service: &RecordService,
    replica: &Arc<Partition>,
    query: &ImportQuery,
    records: Bytes,
    memory: impl Send,
    confirm_metadata: BoxFuture<'_, bool>,
) -> Result<ImportResponse, PartitionError> {
    let start = query.start.unwrap_or_default();
    let import = Import::new(replica);
    let own = import.clone();
    let end = query.end;
    let bytes = records.len();
    let append = move || own.append(end, &own.trim_first(end, start, records));
    let mut log_end = replica.run_on_disk(append).await?;
    drop(memory);
    if let Some(earlier) = required_commit(end, log_end, bytes) {
        await_commit(replica, earlier).await?;
    }
    if let Some(finish_at) = query.finish_at
        && log_end >= end
    {
        let own = import.clone();
        log_end = replica.run_on_disk(move || own.finish(finish_at)).await?;
        await_commit(replica, log_end).await?;
        move_start(service, replica, start, confirm_metadata).await?;
        await_start(&import).await?;
    } else if query.finish_at.is_none()
        && let Some(start) = query.start
    {
        let start = start.min(replica.high_watermark().unwrap_or_default());
        move_start(service, replica, start, confirm_metadata).await?;
    }
    let leader_epoch = import.latest_epoch()?;
    Ok(ImportResponse { topic_id: replica.name().topic_id, log_end, leader_epoch })
}

/// Moves the start of the log. If that can delete records, the controllers first confirm the
/// metadata, because the topic may have become protected or writable, or may have been deleted.
async fn move_start(
    service: &RecordService,
    replica: &Arc<Partition>,
    start: Offset,
    confirm_metadata: BoxFuture<'_, bool>,
) -> Result<(), PartitionError> {
    if replica.stored_log().is_none_or(|log| start > log.log_start) {
        if !confirm_metadata.await || !service.partitions.services().wait_until_applied().await {
            return Err(PartitionError::TimedOut);
        }
        if service.image.read(|state| state.topic_by_id(replica.name().topic_id).is_none()) {
            return Err(PartitionError::Unknown);
        }
    }
    let import = Import::new(replica);
    replica.run_on_disk(move || import.set_start(start)).await
}

/// Returns the offset below which all records must be committed before the next request. `end` is
/// the expected end of the log before this request, and `log_end` the end after it.
fn required_commit(end: Offset, log_end: Offset, bytes: usize) -> Option<Offset> {
    // A new leader can have a shorter log than expected.
    (bytes >= BULK_BYTES).then(|| end.min(log_end))
}

/// Waits until all in-sync replicas have the records below `end`.
async fn await_commit(replica: &Arc<Partition>, end: Offset) -> Result<(), PartitionError> {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    let committed = Arc::new(Notify::new());
    let _watch = replica.watch(PartitionEvent::Committed, &committed);
    while replica.high_watermark().is_none_or(|high_watermark| high_watermark < end) {
        timeout_at(deadline, committed.notified()).await.map_err(|_| PartitionError::TimedOut)?;
    }
    Ok(())
}

/// Waits until all in-sync replicas have the start of the log.
async fn await_start(import: &Import) -> Result<(), PartitionError> {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    while !import.is_start_replicated()? {
        if Instant::now() >= deadline {
            return Err(PartitionError::TimedOut);
        }
        sleep(START_CHECK_INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_requests_wait_for_the_records_before_them() {
        assert_eq!(required_commit(Offset(10), Offset(20), BULK_BYTES), Some(Offset(10)));
        assert_eq!(required_commit(Offset(10), Offset(5), BULK_BYTES), Some(Offset(5)), "a shorter log");
        assert_eq!(required_commit(Offset(10), Offset(11), 100), None, "a mirror without delay");
    }
}
