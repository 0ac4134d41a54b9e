//! `POST /api/v1/metadata/tiers`.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use http_api::tiers::PublishTierRequest;
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    api::Api,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    sender_proof::SenderProof,
};

/// Handles `PUBLISH_TIER`.
pub(super) async fn post(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    JsonBody(request): JsonBody<PublishTierRequest>,
) -> ApiResult<StatusCode> {
    let PublishTierRequest { broker_id, broker_epoch, change } = request;
    sender.require_broker(&api, broker_id)?;
    let command = Command::PublishTier { broker_id, broker_epoch, change };
    match proposer.for_broker(broker_id).propose(command).await?.0 {
        CommandOutcome::Done { .. } => Ok(StatusCode::NO_CONTENT),
        other => Err(unexpected_outcome(&other)),
    }
}
