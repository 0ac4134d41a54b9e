//! `GET /api/v1/timeline`: the history of the metadata in sentences.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use explain::history::{DrillRecord, History, HistoryReader, HistoryView};
use http_api::{
    ErrorCode, Problem,
    kv::KeysQuery,
    query::{HISTORY_LIMIT_MAX, HistoryQuery},
};
use http_server::{ProblemResponse, QueryParams};
use metadata_client::api;
use tokio::time::timeout;

use crate::{Console, login::Caller};

const LIMIT_DEFAULT: u32 = 100;

/// How long to wait for the records of drills. The history is useful without them.
const DRILLS_TIMEOUT: Duration = Duration::from_secs(5);

/// Accepts the parameters of `GET /api/v1/metadata/history`, but `limit` counts rows.
pub(crate) async fn get(
    State(console): State<Arc<Console>>,
    Caller { login, .. }: Caller,
    QueryParams(query): QueryParams<HistoryQuery>,
) -> Result<Json<History>, ProblemResponse> {
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=HISTORY_LIMIT_MAX).contains(&limit) {
        let detail = format!("query: limit is {limit}; it must be between 1 and {HISTORY_LIMIT_MAX}");
        return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "limit").into());
    }
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let mut reader = HistoryReader::new(query, HistoryView { limit, is_folded: true, has_minor_rows: true });
    while let Some(query) = reader.query() {
        reader.add(console.upstream.get_metadata(&login, &api::history(&query).path).await?);
        if reader.needs_drills() {
            let keys = KeysQuery { prefix: DrillRecord::KEYS.to_owned(), ..KeysQuery::default() };
            let list =
                timeout(DRILLS_TIMEOUT, console.upstream.get_metadata(&login, &api::kv::list(&keys).path))
                    .await;
            let list = list.ok().and_then(Result::ok);
            reader.set_drills(list.as_ref().map(DrillRecord::parse_all).unwrap_or_default());
        }
    }
    Ok(Json(reader.finish()))
}
