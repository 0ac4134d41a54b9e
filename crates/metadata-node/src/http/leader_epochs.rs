//! `POST /api/v1/metadata/leader-epochs`: prepares a topic for the records of another log.

use axum::http::StatusCode;
use common::TopicName;
use http_api::{ErrorCode, Problem, paths, query::WriteQuery, topics::RaiseLeaderEpochsRequest};
use http_server::JsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    problem_response::{ApiResult, ProblemResponse},
    proposer::{Proposer, unexpected_outcome},
    responses::WriteProblems,
};

/// Raise the leader epochs of a topic
///
/// Records cannot be imported if their leader epoch is higher than the partition's.
#[utoipa::path(
    post, operation_id = "raiseLeaderEpochs", path = paths::LEADER_EPOCHS, tag = "topics",
    params(WriteQuery), request_body = RaiseLeaderEpochsRequest,
    responses(
        (status = 204, description = "All partitions have at least this leader epoch"),
        (status = 403, description = "Internal topic",
         body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "No such topic",
         body = Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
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
