//! `POST /api/v1/topics/{topic}/partitions/{p}/import`: imports the records of a backup or of
//! another cluster with their offsets. The partition leader accepts them.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{Request, State},
};
use common::{Offset, PartitionId};
use http_api::{
    ErrorCode, Problem,
    backups::{IMPORT_BYTES_MAX, ImportQuery, ImportResponse},
};
use http_server::{AuditNote, BodyReader, PathParams, ProblemResponse, QueryParams};
use record_service::problems;
use replica_manager::{Import, Partition, PartitionError, PartitionEvent, TopicRef};
use runtime::blocking;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::context::Context;

/// Maximum time allowed for receiving a body. It is limited because the body holds memory that
/// other requests cannot use.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the final request of an import waits for the followers.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// How often that request checks whether the followers have stored the log start.
const START_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Requests of at least this size wait until the preceding records are committed. Otherwise, the
/// leader's log would grow faster than the followers can replicate it, and the final request would
/// wait too long.
const BULK_BYTES: usize = 1 << 20;

/// Import records with their offsets
///
/// The body contains record batches in the log file format. The topic must have `read.only=true`.
/// Batches that the log already has are skipped. With `deletion.protection=true`, `start` deletes
/// only records that exceed the topic's retention, and a request with `finishAt` that would delete
/// others is refused.
#[utoipa::path(
    post,
    path = http_api::paths::IMPORT,
    tag = "records",
    operation_id = "importRecords",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("partition" = i32, Path, description = "The partition"),
        ImportQuery,
    ),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses(
        (status = 200, description = "The end of the log", body = ImportResponse),
        (status = 400, description = "Invalid records", body = Problem, content_type = "application/problem+json"),
        (status = 403, description = "The topic is not read-only, or is protected", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "This broker does not lead the partition", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The disk or the followers do not respond", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn import(
    State(context): State<Arc<Context>>,
    PathParams((topic, partition)): PathParams<(String, PartitionId)>,
    QueryParams(query): QueryParams<ImportQuery>,
    audit: AuditNote,
    request: Request,
) -> Result<Json<ImportResponse>, ProblemResponse> {
    let start = query.start.unwrap_or_default();
    audit.omit_if(start == Offset(0));
    audit.add("deletes before offset", start);
    let problem = |error: PartitionError| -> ProblemResponse {
        problems::from_partition_error(&error, &topic, partition).into()
    };
    let replica = context.partitions.leader_partition(TopicRef::Name(&topic), partition.0).await.ok();
    let replica = replica.filter(|it| query.topic_id.is_none_or(|id| id == it.name().topic_id));
    let replica = replica.ok_or_else(|| problem(PartitionError::Unknown))?;
    let import = Import::new(&replica);
    // A mirror must continue if protection keeps more than its source. The final start must be
    // exact.
    if query.finish_at.is_some() {
        let own = import.clone();
        if blocking::run(move || own.allowed_start(start)).await.map_err(problem)? < start {
            return Err(problem(PartitionError::DeletionDisabled));
        }
    }
    let (parts, body) = request.into_parts();
    let reader = BodyReader::new(&context.body_memory, &parts);
    let Ok(read) = timeout(TRANSFER_TIMEOUT, reader.read(body, IMPORT_BYTES_MAX)).await else {
        let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    };
    let (records, memory) = read?;
    let own = import.clone();
    let end = query.end;
    let bytes = records.len();
    let append = move || own.append(end, &own.trim_first(end, start, records));
    let mut log_end = blocking::run(append).await.map_err(problem)?;
    drop(memory);
    if let Some(earlier) = required_commit(end, log_end, bytes) {
        await_commit(&replica, earlier).await.map_err(problem)?;
    }
    if let Some(finish_at) = query.finish_at
        && log_end >= end
    {
        let own = import.clone();
        log_end = blocking::run(move || own.finish(finish_at)).await.map_err(problem)?;
        await_commit(&replica, log_end).await.map_err(problem)?;
        move_start(&context, &replica, start).await.map_err(problem)?;
        await_start(&import).await.map_err(problem)?;
    } else if query.finish_at.is_none()
        && let Some(start) = query.start
    {
        let start = start.min(replica.high_watermark().unwrap_or_default());
        move_start(&context, &replica, start).await.map_err(problem)?;
    }
    let leader_epoch = import.latest_epoch().map_err(problem)?;
    Ok(Json(ImportResponse { topic_id: replica.name().topic_id, log_end, leader_epoch }))
}

/// Moves the start of the log. If that can delete records, the controllers first confirm the
/// metadata, because the topic may have become protected or writable, or may have been deleted.
async fn move_start(
    context: &Context,
    replica: &Arc<Partition>,
    start: Offset,
) -> Result<(), PartitionError> {
    if replica.stored_log().is_none_or(|log| start > log.log_start) {
        let has_caught_up = Box::pin(context.jobs.queues.topic().catch_up()).await;
        if !has_caught_up || !context.partitions.services().wait_until_applied().await {
            return Err(PartitionError::TimedOut);
        }
        if context.image.read(|state| state.topic_by_id(replica.name().topic_id).is_none()) {
            return Err(PartitionError::Unknown);
        }
    }
    let import = Import::new(replica);
    blocking::run(move || import.set_start(start)).await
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
