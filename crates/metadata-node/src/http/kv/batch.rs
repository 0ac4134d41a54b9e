//! `POST /api/v1/kv/batch`.

use access::Operation;
use axum::response::Response;
use common::Revision;
use http_api::{
    ErrorCode,
    kv::{BatchQuery, BatchRequest, BatchResult, WriteResult, result_gone, revision_mismatch},
};
use http_server::JsonBody;
use metadata_core::{
    Allowance, Sender,
    kv::{
        JsonText, KvBatch, KvCommand, KvOperation, KvOutcome, OperationResult,
        limits::{BATCH_BYTES_MAX, VALUE_BYTES_MAX},
    },
};

use super::{
    client::{KvClient, unexpected_outcome},
    response_memory::ResponseMemory,
};
use crate::http::{
    params::QueryParams,
    problem_response::{ApiResult, ProblemResponse},
};

/// Handles `CHANGE_KEYS`.
pub(crate) async fn batch(
    client: KvClient,
    QueryParams(BatchQuery { owner }): QueryParams<BatchQuery>,
    JsonBody(request): JsonBody<BatchRequest>,
) -> ApiResult<Response> {
    if owner.is_some() && !client.permissions().may_change_access() {
        let detail = "the parameter `owner` requires the permission for Alter on the cluster; omit it";
        return Err(ProblemResponse::from_code(ErrorCode::PermissionDenied, detail));
    }
    let batch = KvBatch::try_from(request)?;
    if batch.conditions.is_empty() && batch.operations.is_empty() && batch.otherwise.is_empty() {
        // Even a batch that names no key becomes an entry in the Raft log.
        client.permissions().require_any_key(Operation::Write)?;
    }
    for condition in &batch.conditions {
        client.require(Operation::Read, condition.key.as_str())?;
    }
    for operation in batch.operations.iter().chain(&batch.otherwise) {
        let needed = match operation {
            KvOperation::Get { .. } => Operation::Read,
            KvOperation::Put { .. } | KvOperation::Add { .. } | KvOperation::Delete { .. } => {
                Operation::Write
            }
        };
        client.require(needed, operation.key().as_str())?;
    }
    let sees_sums = client.sees_sums(&batch);
    let has_else = !batch.otherwise.is_empty();
    // The response cannot be refused after the batch has taken effect.
    let reads =
        batch.operations.iter().chain(&batch.otherwise).filter(|it| matches!(it, KvOperation::Get { .. }));
    let bytes = (reads.count() * VALUE_BYTES_MAX).min(BATCH_BYTES_MAX);
    let memory = ResponseMemory::in_time(ResponseMemory::for_bytes(client.responses(), bytes)).await?;
    let command = KvCommand::Batch(batch);
    let (outcome, revision) = match owner {
        Some(owner) => {
            client.change_for(Some(Sender { owner, allowance: Allowance::Unlimited }), command).await?
        }
        None => client.change(command).await?,
    };
    let (succeeded, results) = match outcome {
        KvOutcome::Done { results } => (true, results),
        KvOutcome::Otherwise { results, .. } if has_else => (false, results),
        KvOutcome::Otherwise { key, revision, .. } => return Err(revision_mismatch(&key, revision).into()),
        KvOutcome::Forgotten { succeeded } => return Err(result_gone(succeeded, revision).into()),
        KvOutcome::SessionStarted { .. } | KvOutcome::Ended => return Err(unexpected_outcome()),
    };
    let results = results.iter().map(|result| write_result(result, revision, sees_sums)).collect();
    Ok(memory.respond(&BatchResult { succeeded, results, revision }))
}

/// Describes the result of an operation. `revision` is the revision of the batch.
fn write_result(result: &OperationResult, revision: Revision, sees_sums: bool) -> WriteResult {
    match result {
        OperationResult::Put => WriteResult { value: None, revision },
        OperationResult::Number(number) => {
            WriteResult { value: sees_sums.then(|| JsonText::integer(*number)), revision }
        }
        OperationResult::Entry(Some(entry)) => {
            WriteResult { value: Some(entry.value.clone()), revision: entry.revision }
        }
        OperationResult::Deleted(_) | OperationResult::Entry(None) => {
            WriteResult { value: None, revision: Revision::default() }
        }
    }
}
