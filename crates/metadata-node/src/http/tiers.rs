//! `POST /api/v1/metadata/tiers`.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use http_api::{Problem, paths, query::WriteQuery, tiers::PublishTierRequest};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    api::Api,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    responses::WriteProblems,
    sender_proof::SenderProof,
};

/// Publish records in object storage
///
/// A partition leader updates the pointer to the partition's records in object storage, using
/// compare-and-set.
#[utoipa::path(
    post, operation_id = "publishTier", path = paths::TIERS, tag = "brokers",
    params(WriteQuery), request_body = PublishTierRequest,
    responses(
        (status = 204, description = "The pointer is published"),
        (status = 403, description = "The sender is not the broker that it names",
         body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "No such broker, topic or partition",
         body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The broker does not lead the partition, or the pointer has changed",
         body = Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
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
