//! `/api/v1/metadata/reassignments`: moves of replicas to other brokers.

use std::{collections::BTreeSet, sync::Arc};

use axum::{Json, extract::State};
use http_api::{
    ErrorCode, Problem,
    query::ReadQuery,
    reassignments::{ReassignRequest, ReassignResponse, ReassignmentInfo},
};
use http_server::{AuditNote, JsonBody};
use metadata_core::{Command, CommandOutcome, command::ReplicaMove};

use super::{
    api::Api,
    params::QueryParams,
    problem_response::ApiResult,
    proposer::{Proposer, unexpected_outcome},
};

/// Handles `REASSIGN_PARTITIONS`.
pub(super) async fn post(
    proposer: Proposer,
    audit: AuditNote,
    JsonBody(request): JsonBody<ReassignRequest>,
) -> ApiResult<Json<ReassignResponse>> {
    check_distinct(&request)?;
    let moves = request.reassignments.into_iter().map(|reassignment| ReplicaMove {
        topic_name: reassignment.topic_name,
        topic_id: reassignment.topic_id,
        partition: reassignment.partition,
        replicas: reassignment.replicas,
    });
    let command = Command::ReassignPartitions { moves: moves.collect() };
    audit.omit_if(request.dry_run);
    let decided =
        if request.dry_run { proposer.preview(&command).await } else { proposer.propose(command).await };
    match decided? {
        (CommandOutcome::Reassignments { results }, metadata_version) => {
            let results = results.into_iter().map(Into::into).collect();
            Ok(Json(ReassignResponse { metadata_version, results }))
        }
        (other, _) => Err(unexpected_outcome(&other)),
    }
}

/// Refuses a plan in which one move would silently replace another.
fn check_distinct(request: &ReassignRequest) -> ApiResult<()> {
    let mut seen = BTreeSet::new();
    let mut partitions = request.reassignments.iter().map(|it| (&it.topic_name, it.partition));
    let Some((topic, partition)) = partitions.find(|key| !seen.insert(*key)) else { return Ok(()) };
    let detail = format!(
        "the plan names partition {partition} of topic `{topic}` twice; nothing was changed, so keep one \
         of the entries and repeat the request"
    );
    Err(Problem::new(ErrorCode::InvalidAssignment, detail).into())
}

/// Handles `LIST_REASSIGNMENTS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<Vec<ReassignmentInfo>>> {
    api.wait_for_consistency(query.consistency).await?;
    let in_progress = |state: &metadata_core::State| {
        state.reassigning_topics().flat_map(|topic| ReassignmentInfo::of(topic)).collect()
    };
    Ok(Json(api.consensus.read(in_progress)))
}
