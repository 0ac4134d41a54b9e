//! `POST /api/v1/metadata/isr`.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{
    Problem,
    isr::{AlterIsrRequest, AlterIsrResponse},
    paths,
    query::WriteQuery,
};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    api::Api,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    responses::WriteProblems,
    sender_proof::SenderProof,
};

/// Change ISRs
///
/// A partition leader sends a batch of compare-and-set changes. Each change succeeds or fails
/// independently.
#[utoipa::path(
    post, operation_id = "alterIsr", path = paths::ISR, tag = "brokers",
    params(WriteQuery), request_body = AlterIsrRequest,
    responses(
        (status = 200, body = AlterIsrResponse),
        (status = 403, description = "The sender is not the broker that it names",
         body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "No such broker",
         body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "Another registration replaced the broker's",
         body = Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
pub(super) async fn alter(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    JsonBody(request): JsonBody<AlterIsrRequest>,
) -> ApiResult<Json<AlterIsrResponse>> {
    let AlterIsrRequest { broker_id, broker_epoch, changes } = request;
    sender.require_broker(&api, broker_id)?;
    let command = Command::AlterIsr { broker_id, broker_epoch, changes };
    match proposer.for_broker(broker_id).propose(command).await? {
        (CommandOutcome::IsrChanges { results }, metadata_version) => {
            let results = results.into_iter().map(Into::into).collect();
            Ok(Json(AlterIsrResponse { metadata_version, results }))
        }
        (other, _) => Err(unexpected_outcome(&other)),
    }
}
