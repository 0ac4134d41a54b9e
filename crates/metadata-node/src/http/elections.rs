//! `POST /api/v1/metadata/elections`.

use axum::Json;
use http_api::{
    elections::{ElectLeadersRequest, ElectLeadersResponse},
    paths,
    query::WriteQuery,
};
use http_server::OptionalJsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
    responses::WriteProblems,
};

/// Elect partition leaders
///
/// Moves leadership back to the preferred replicas that are online and in sync. Without a body,
/// this applies to all partitions. With `unclean`, any online replica can be elected for a
/// leaderless partition, which can lose acknowledged records.
#[utoipa::path(
    post, operation_id = "electLeaders", path = paths::ELECTIONS, tag = "topics", params(WriteQuery),
    request_body(content = Option<ElectLeadersRequest>, content_type = "application/json"),
    responses(
        (status = 200, body = ElectLeadersResponse),
        (status = 404, description = "No such topic or partition",
         body = http_api::Problem, content_type = "application/problem+json"),
        WriteProblems,
    )
)]
pub(super) async fn post(
    proposer: Proposer,
    OptionalJsonBody(request): OptionalJsonBody<ElectLeadersRequest>,
) -> ApiResult<Json<ElectLeadersResponse>> {
    let ElectLeadersRequest { partitions, unclean } = request.unwrap_or_default();
    let partitions =
        partitions.into_iter().map(|partition| (partition.topic_name, partition.partition)).collect();
    let command = match unclean {
        false => Command::ElectPreferredLeaders { partitions },
        true => Command::ElectUncleanLeaders { partitions },
    };
    match proposer.propose(command).await? {
        (CommandOutcome::Elections { elected, results }, metadata_version) => {
            let results = results.into_iter().map(Into::into).collect();
            Ok(Json(ElectLeadersResponse { elected, metadata_version, results }))
        }
        (other, _) => Err(unexpected_outcome(&other)),
    }
}
