//! `POST /api/v1/metadata/producer-ids`.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::limits::PRODUCER_ID_BLOCK_SIZE;
use http_api::producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};
use uuid::Uuid;

use super::{
    api::Api,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    sender_proof::SenderProof,
};

/// Handles `ALLOCATE_PRODUCER_IDS`.
pub(super) async fn allocate(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    JsonBody(request): JsonBody<AllocateProducerIdsRequest>,
) -> ApiResult<Json<AllocateProducerIdsResponse>> {
    let AllocateProducerIdsRequest { broker_id, broker_epoch } = request;
    sender.require_broker(&api, broker_id)?;
    let first_of_cluster = Some(random_block());
    let command = Command::AllocateProducerIds { broker_id, broker_epoch, first_of_cluster };
    match proposer.for_broker(broker_id).propose(command).await?.0 {
        CommandOutcome::ProducerIds { first, count } => {
            Ok(Json(AllocateProducerIdsResponse { first_producer_id: first, count }))
        }
        other => Err(unexpected_outcome(&other)),
    }
}

/// Returns the first id of a random block below 2^53, so that JavaScript can read all ids.
fn random_block() -> i64 {
    let random = i64::try_from(Uuid::new_v4().as_u64_pair().0 >> 11).unwrap_or(0);
    random - random % i64::from(PRODUCER_ID_BLOCK_SIZE)
}
