//! `POST /api/v1/metadata/isr`.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::isr::{AlterIsrRequest, AlterIsrResponse};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    api::Api,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    sender_proof::SenderProof,
};

/// Handles `ALTER_ISR`.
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
