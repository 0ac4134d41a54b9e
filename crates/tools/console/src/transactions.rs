//! `/api/v1/transactional-ids`: the transactions that `dmq transaction` shows and aborts.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use access::{Operation, ResourceType};
use axum::{Json, extract::State, http::StatusCode};
use http_api::{ErrorCode, Problem};
use http_server::{NoQueryParams, PathParams, ProblemResponse, QueryParams};
use kafka_client::{
    Cluster, ClusterError, OpenTransaction, TopicPartition, TransactionDescription, TransactionError,
    TransactionFilter,
};
use runtime::clock;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::IntoParams;

use crate::{
    Console,
    login::Caller,
    user_clients::{ClusterUser, kafka_problem},
};

/// The maximum number of ids that are described in order to find the oldest and the most recent.
const DESCRIBED_MAX: usize = 1_000;

/// The maximum number of transactions in a response, and of partitions for each of them.
const ROWS_MAX: usize = 100;

/// How long to wait for the leaders of the partitions.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The query of `GET /api/v1/transactional-ids`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TransactionsQuery {
    /// Returns only the ids that contain this text, in any case.
    #[serde(default, with = "crate::search_text")]
    filter: String,
}

/// The response of `GET /api/v1/transactional-ids`.
#[derive(Debug, Serialize)]
pub(crate) struct TransactionList {
    /// The open transactions, oldest first, then the others, newest first.
    transactions: Vec<TransactionRow>,
    /// The number of ids that match the filter.
    total: usize,
    /// The number of these ids with an open transaction.
    open: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TransactionRow {
    transactional_id: String,
    state: String,
    is_open: bool,
    producer_id: i64,
    timeout_ms: u64,
    /// In Unix milliseconds.
    started_at: Option<i64>,
    partition_count: usize,
    partitions: Vec<PartitionRow>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PartitionRow {
    topic: String,
    partition: i32,
    /// The offset at which consumers with `read_committed` wait. `None` if it is unknown.
    start_offset: Option<i64>,
}

/// Whether a transaction in this state still holds back consumers.
fn is_open(state: &str) -> bool {
    matches!(state, "Ongoing" | "PrepareCommit" | "PrepareAbort" | "PrepareEpochFence")
}

/// `GET /api/v1/transactional-ids`. The brokers omit the ids that the user may not describe.
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<TransactionsQuery>,
    caller: Caller,
) -> Result<Json<TransactionList>, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let cluster = console.kafka_clients.of(&user).await?;
    let list = Box::pin(read(&cluster, &query.filter.to_lowercase())).await;
    Ok(Json(list.map_err(|error| kafka_problem(&error))?))
}

async fn read(cluster: &Cluster, filter: &str) -> Result<TransactionList, ClusterError> {
    let mut listed = cluster.transactions(&TransactionFilter::default()).await?;
    listed.retain(|it| it.transactional_id.to_lowercase().contains(filter));
    let total = listed.len();
    let open = listed.iter().filter(|it| is_open(&it.state)).count();
    listed.sort_by_key(|it| !is_open(&it.state));
    listed.truncate(DESCRIBED_MAX);
    let mut described = cluster.describe_listed(&listed).await?;
    sort_by_urgency(&mut described);
    described.truncate(ROWS_MAX);
    let shown = described.iter().flat_map(|it| it.partitions.iter().take(ROWS_MAX));
    let partitions: Vec<TopicPartition> = shown.filter(|it| !it.topic.starts_with("__")).cloned().collect();
    // The offsets are optional, because they need Read on the topics and all of their leaders.
    let starts = timeout(OFFSETS_TIMEOUT, cluster.open_transactions(partitions)).await;
    let starts = starts.ok().and_then(Result::ok).unwrap_or_default();
    let transactions = described.into_iter().map(|it| TransactionRow::new(it, &starts)).collect();
    Ok(TransactionList { transactions, total, open })
}

fn sort_by_urgency(transactions: &mut [TransactionDescription]) {
    transactions.sort_by_key(|it| {
        if is_open(&it.state) {
            (false, it.started_ms, Reverse(None))
        } else {
            (true, None, Reverse(it.started_ms))
        }
    });
}

impl TransactionRow {
    fn new(transaction: TransactionDescription, starts: &[OpenTransaction]) -> Self {
        let own: Vec<_> = starts.iter().filter(|it| it.producer_id == transaction.producer_id).collect();
        let partitions = transaction.partitions.iter().take(ROWS_MAX).map(|partition| PartitionRow {
            topic: partition.topic.clone(),
            partition: partition.partition.0,
            start_offset: own.iter().find(|it| it.partition == *partition).map(|it| it.start.0),
        });
        Self {
            partitions: partitions.collect(),
            partition_count: transaction.partitions.len(),
            is_open: is_open(&transaction.state),
            transactional_id: transaction.transactional_id,
            state: transaction.state,
            producer_id: transaction.producer_id,
            timeout_ms: clock::as_ms(transaction.timeout),
            started_at: transaction.started_ms,
        }
    }
}

/// `POST /api/v1/transactional-ids/{id}/abort`: aborts a transaction and fences its producer.
pub(crate) async fn abort(
    State(console): State<Arc<Console>>,
    PathParams(id): PathParams<String>,
    _: NoQueryParams,
    caller: Caller,
) -> Result<StatusCode, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let cluster = console.kafka_clients.of(&user).await?;
    let problem = |error: &ClusterError| match error {
        ClusterError::Refused {
            code: kafka_client::ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ..
        } => user.denied(Operation::Write, ResourceType::TransactionalId, &id),
        error => kafka_problem(error),
    };
    let Some(transaction) = Box::pin(cluster.transaction(&id)).await.map_err(|error| problem(&error))? else {
        let detail = format!("transactional id `{id}` does not exist");
        return Err(ProblemResponse::because(ErrorCode::NotFound, detail));
    };
    if !transaction.is_ongoing() {
        let detail = format!("`{id}` has no transaction to abort; its state is {}", transaction.state);
        return Err(ProblemResponse::because(ErrorCode::InvalidRequest, detail));
    }
    Box::pin(cluster.abort_transaction(&transaction)).await.map_err(|error| match error {
        TransactionError::Fatal(error) => problem(&error),
        error => Problem::new(ErrorCode::CommitUnknown, error.to_string()),
    })?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_open_transaction_comes_first_and_then_the_newest_ended_one() {
        let mut all = [
            ("unused", "Empty", None),
            ("earlier", "CompleteCommit", Some(1)),
            ("young", "Ongoing", Some(9)),
            ("later", "CompleteAbort", Some(5)),
            ("old", "PrepareCommit", Some(2)),
        ]
        .map(|(id, state, started_ms)| TransactionDescription {
            transactional_id: id.to_owned(),
            state: state.to_owned(),
            producer_id: 0,
            producer_epoch: 0,
            timeout: Duration::ZERO,
            started_ms,
            partitions: [].into(),
        });
        sort_by_urgency(&mut all);
        assert_eq!(all.map(|it| it.transactional_id), ["old", "young", "later", "earlier", "unused"]);
    }
}
