//! `POST /api/v1/metadata/leader-epochs`: prepares a topic for the records of another log.

use axum::http::StatusCode;
use common::TopicName;
use http_api::{ErrorCode, Problem, topics::RaiseLeaderEpochsRequest};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    problem_response::{ApiResult, ProblemResponse},
    proposer::{Proposer, unexpected_outcome},
};

/// Handles `RAISE_LEADER_EPOCHS`.
pub(super) async fn post(
    proposer: Proposer,
    JsonBody(request): JsonBody<RaiseLeaderEpochsRequest>,
) -> ApiResult<StatusCode> {
    let RaiseLeaderEpochsRequest { topic_name, leader_epoch } = request;
    let topic_name = TopicName::new(&topic_name).map_err(|_| {
        let detail = format!("topic `{topic_name}` does not exist");
        ProblemResponse::new(Problem::new(ErrorCode::UnknownTopic, detail))
    })?;
    match proposer.propose(Command::RaiseLeaderEpochs { topic_name, leader_epoch }).await?.0 {
        CommandOutcome::Done { .. } => Ok(StatusCode::NO_CONTENT),
        other => Err(unexpected_outcome(&other)),
    }
}
