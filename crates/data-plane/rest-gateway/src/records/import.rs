//! `POST /api/v1/topics/{topic}/partitions/{p}/import`: imports the records of a backup or of
//! another cluster with their offsets. The partition leader accepts them.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{Request, State},
};
use common::{Offset, PartitionId};
use http_api::{
    ErrorCode,
    backups::{ImportQuery, ImportResponse},
};
use http_server::{AuditNote, BodyReader, PathParams, ProblemResponse, QueryParams, body_bytes_max};
use record_service::{import, problems};
use replica_manager::PartitionError;
use tokio::time::timeout;

use crate::context::Context;

/// Maximum time allowed for receiving a body. It is limited because the body holds memory that
/// other requests cannot use.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// Handles `IMPORT_RECORDS`.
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
    let replica = import::prepare(&context.records, &topic, partition, &query).await.map_err(problem)?;
    let (parts, body) = request.into_parts();
    let reader = BodyReader::new(&context.body_memory, &parts);
    let Ok(read) = timeout(TRANSFER_TIMEOUT, reader.read(body, body_bytes_max(&parts.extensions))).await
    else {
        let detail = format!("the body did not arrive within {} s", TRANSFER_TIMEOUT.as_secs());
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    };
    let (records, memory) = read?;
    let confirm_metadata = Box::pin(context.jobs.queues.topic().catch_up());
    let imported =
        import::append(&context.records, &replica, &query, records, memory, confirm_metadata).await;
    Ok(Json(imported.map_err(problem)?))
}
