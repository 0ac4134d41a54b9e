//! `/api/v1/moves`: drains brokers and rebalances the cluster, and shows all moves in progress.

use std::sync::{Arc, Mutex, PoisonError};

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use common::{BrokerId, limits::REASSIGNMENTS_PER_COMMAND_MAX};
use http_api::{
    ErrorCode, Problem,
    query::{Consistency, ReadQuery},
    reassignments::{ReassignRequest, ReassignmentInfo, ReassignmentRequest},
};
use http_server::{JsonBody, NoQueryParams, ProblemResponse};
use kafka_client::Cluster;
use metadata_client::api;
use replica_mover::{CopyProgress, DiskReader, Goal, MoveError, MovePlan, MoveReport, ReplicaMover};
use serde::{Deserialize, Serialize};
use settings::Quantity;
use utoipa::ToSchema;

use crate::{
    Console,
    login::Caller,
    move_runs::{RunInfo, problem},
    user_clients::{ClusterUser, call_problem},
};

/// The maximum number of moves in a response.
const ROWS_MAX: usize = 100;

const LINEARIZABLE: ReadQuery = ReadQuery { consistency: Consistency::Linearizable };

/// The response of `GET /api/v1/moves`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MoveList {
    /// The moves in progress, regardless of their origin.
    moves: Vec<MoveRow>,
    total: usize,
    /// The sums for all of them. Absent if no broker reports its disk usage.
    #[serde(flatten)]
    copy: Option<CopyProgress>,
    /// The current or last drain or rebalance of this console.
    run: Option<RunInfo>,
}

#[derive(Debug, Serialize)]
struct MoveRow {
    #[serde(flatten)]
    reassignment: ReassignmentInfo,
    #[serde(flatten)]
    copy: Option<CopyProgress>,
}

/// The body of `POST /api/v1/moves`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct StartMovesRequest {
    /// The brokers to drain. Without this field, the cluster is rebalanced.
    drain: Option<Vec<BrokerId>>,
    /// The same as `--throttle`.
    throttle: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

/// The response to a dry run.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PlanPreview {
    /// The plan with its first moves.
    #[serde(flatten)]
    plan: MovePlan,
    total: usize,
    notes: Vec<String>,
    /// In bytes per second; 0 means unlimited.
    throttle: u64,
}

/// The response of `DELETE /api/v1/moves`.
#[derive(Debug, Default, Serialize)]
pub(crate) struct CanceledMoves {
    canceled: usize,
    /// The reasons why other moves continue.
    refusals: Vec<String>,
}

/// `GET /api/v1/moves`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    caller: Caller,
) -> Result<Json<MoveList>, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    // Read first, so that a run that is complete never appears together with its last moves.
    let run = console.moves.current();
    let moving = read_moves(&user).await?;
    let copies = if moving.is_empty() {
        Some(Vec::new())
    } else {
        Box::pin(read_copies(&console, &user, &moving)).await
    };
    let sum = |sum: CopyProgress, copy: &CopyProgress| CopyProgress {
        bytes: sum.bytes.saturating_add(copy.bytes),
        missing_bytes: sum.missing_bytes.saturating_add(copy.missing_bytes),
    };
    let copy = copies.as_ref().map(|copies| copies.iter().fold(CopyProgress::default(), sum));
    let total = moving.len();
    let mut copies = copies.into_iter().flatten();
    let rows =
        moving.into_iter().take(ROWS_MAX).map(|reassignment| MoveRow { reassignment, copy: copies.next() });
    Ok(Json(MoveList { moves: rows.collect(), total, copy, run }))
}

async fn read_moves(user: &ClusterUser) -> Result<Vec<ReassignmentInfo>, Problem> {
    user.metadata.call(&api::reassignments().query(&LINEARIZABLE)).await.map_err(call_problem)
}

async fn read_copies(
    console: &Console,
    user: &ClusterUser,
    moving: &[ReassignmentInfo],
) -> Option<Vec<CopyProgress>> {
    let cluster = console.kafka_clients.of(user).await.ok()?;
    DiskReader::new(&user.brokers, |_| cluster).copies(moving).await.ok()
}

/// `POST /api/v1/moves`: returns the plan, or starts to carry it out in the background.
pub(crate) async fn start(
    State(console): State<Arc<Console>>,
    caller: Caller,
    JsonBody(request): JsonBody<StartMovesRequest>,
) -> Result<Response, ProblemResponse> {
    // A dry run changes nothing, so a read-only console allows it.
    if !request.dry_run {
        console.check_change()?;
    }
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let throttle = request.bytes_per_second()?;
    if request.drain.as_ref().is_some_and(Vec::is_empty) {
        let detail = "`drain` is empty; list at least one broker, or omit it to rebalance the cluster";
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "drain").into());
    }
    if !request.dry_run {
        check_permission(&user).await?;
    }
    let cluster = console.kafka_clients.of(&user).await?;
    let goal = request.drain.as_deref().map_or(Goal::Rebalance, Goal::Drain);
    let _turn = console.moves.planning.acquire().await;
    let preview = preview(&user, &cluster, goal, throttle).await.map_err(problem)?;
    if request.dry_run {
        return Ok(Json(preview).into_response());
    }
    let run = console.moves.start(user, cluster, request.drain, throttle)?;
    Ok((StatusCode::ACCEPTED, Json(run)).into_response())
}

impl StartMovesRequest {
    fn bytes_per_second(&self) -> Result<u64, Problem> {
        let text = self.throttle.as_deref().unwrap_or(replica_mover::DEFAULT_THROTTLE);
        Quantity::MebibytesPerSecond.parser(0..=replica_mover::THROTTLE_MAX)(text).map_err(|reason| {
            let detail = format!("`throttle` is `{text}`: {reason}");
            Problem::new(ErrorCode::InvalidRequest, detail).with("field", "throttle")
        })
    }
}

async fn preview(
    user: &ClusterUser,
    cluster: &Cluster,
    goal: Goal<'_>,
    throttle: u64,
) -> Result<PlanPreview, MoveError> {
    let notes = Mutex::new(Vec::new());
    let report = |report| {
        if let MoveReport::Note(note) = report {
            notes.lock().unwrap_or_else(PoisonError::into_inner).push(note);
        }
    };
    let mover = ReplicaMover { client: &user.metadata, connect: &|_| cluster.clone(), report: &report };
    let mut plan = mover.preview(goal).await?;
    let total = plan.moves.len();
    let mut notes = notes.into_inner().unwrap_or_else(PoisonError::into_inner);
    plan.moves.truncate(ROWS_MAX);
    notes.append(&mut plan.remarks);
    Ok(PlanPreview { plan, total, notes, throttle })
}

/// Asks the controller whether the user may move replicas.
async fn check_permission(user: &ClusterUser) -> Result<(), Problem> {
    let nothing = ReassignRequest { reassignments: Vec::new(), dry_run: true };
    user.metadata.call(&api::reassign_partitions(&nothing)).await.map(drop).map_err(call_problem)
}

/// `DELETE /api/v1/moves`: stops the run of this console, and cancels all moves in progress.
pub(crate) async fn cancel(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    caller: Caller,
) -> Result<Json<CanceledMoves>, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    check_permission(&user).await?;
    // The run would take canceled moves for finished ones, and start the next batch.
    console.moves.stop(&user).await?;
    let mut outcome = CanceledMoves::default();
    for batch in read_moves(&user).await?.chunks(REASSIGNMENTS_PER_COMMAND_MAX) {
        let cancellation = |it: &ReassignmentInfo| ReassignmentRequest {
            topic_name: it.topic_name.clone(),
            topic_id: None,
            partition: it.partition,
            replicas: None,
        };
        let request =
            ReassignRequest { reassignments: batch.iter().map(cancellation).collect(), dry_run: false };
        let response = user.metadata.call(&api::reassign_partitions(&request)).await.map_err(call_problem)?;
        for result in response.results {
            match result.problem {
                None => outcome.canceled += 1,
                Some(finished) if finished.code == ErrorCode::NoReassignmentInProgress => {}
                Some(refusal) => outcome.refusals.push(refusal.detail),
            }
        }
    }
    outcome.refusals.truncate(ROWS_MAX);
    Ok(Json(outcome))
}
