//! `POST /api/v1/metadata/elections`.

use axum::Json;
use http_api::elections::{ElectLeadersRequest, ElectLeadersResponse};
use http_server::OptionalJsonBody;
use metadata_core::{Command, CommandOutcome};

use super::{
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
};

/// Handles `ELECT_LEADERS`.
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
