//! `GET /api/v1/metadata/history`.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::{MetadataVersion, TopicName};
use http_api::{
    ErrorCode, HistoryEntry, Problem,
    query::{HISTORY_LIMIT_MAX, HistoryQuery},
};
use serde_json::{Value, value::RawValue};

use super::{
    api::Api,
    params::QueryParams,
    problem_response::{ApiResult, ProblemResponse},
};
use crate::store;

/// The default number of events and log entries in a response.
pub(super) const LIMIT_DEFAULT: u32 = 100;

/// Handles `GET_HISTORY`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<HistoryQuery>,
) -> ApiResult<Json<Vec<HistoryEntry>>> {
    let limit = limit(query.limit, HISTORY_LIMIT_MAX)?;
    if let Some(name) = &query.topic {
        TopicName::new(name).map_err(|error| {
            let problem = Problem::new(ErrorCode::InvalidParameter, format!("query: topic: {error}"));
            ProblemResponse::new(problem.with("parameter", "topic"))
        })?;
    }
    let since = query.since.map(|since| since.min(MetadataVersion(INDEX_MAX)));
    for (name, text) in
        [("author", &query.author), ("kind", &query.kind), ("exceptTopics", &query.except_topics)]
    {
        // PostgreSQL rejects NUL characters.
        if text.as_ref().is_some_and(|text| text.contains(char::is_control)) {
            let detail = format!("query: {name} contains a control character");
            return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", name).into());
        }
    }
    let HistoryQuery { topic, broker, author, kind, from_time: from_ms, to_time: to_ms, before, .. } = query;
    let except_topics = query.except_topics;
    let query = store::HistoryQuery {
        topic,
        except_topics,
        broker,
        author,
        kind,
        from_ms,
        to_ms,
        since,
        before,
        limit,
    };
    let entries = api.consensus.history(query).await?;
    entries.into_iter().map(history_entry).collect::<ApiResult<_>>().map(Json)
}

/// The largest index that SQL supports. No log reaches it.
pub(super) const INDEX_MAX: u64 = i64::MAX.unsigned_abs();

/// Checks a `limit` parameter.
pub(super) fn limit(limit: Option<u32>, bound: u32) -> ApiResult<usize> {
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if (1..=bound).contains(&limit) {
        return Ok(usize::try_from(limit).unwrap_or(usize::MAX));
    }
    let detail = format!("query: limit is {limit}; it must be between 1 and {bound}");
    Err(Problem::new(ErrorCode::InvalidParameter, detail)
        .with("parameter", "limit")
        .with("value", limit)
        .with("bound", bound)
        .into())
}

fn history_entry(entry: store::HistoryEntry) -> ApiResult<HistoryEntry> {
    Ok(HistoryEntry {
        version: entry.version,
        time: entry.time_ms,
        author: entry.author,
        request_id: entry.request_id,
        kind: entry.kind,
        subject: entry.subject,
        before: parsed(entry.before.as_deref())?,
        after: parsed(entry.after.as_deref())?,
    })
}

/// Parses stored JSON and removes its secrets.
pub(super) fn parsed(json: Option<&RawValue>) -> ApiResult<Value> {
    let Some(json) = json else {
        return Ok(Value::Null);
    };
    let mut value = serde_json::from_str(json.get()).map_err(|error| {
        ProblemResponse::from_code(
            ErrorCode::StorageUnavailable,
            format!("the stored JSON is invalid: {error}"),
        )
    })?;
    access::remove_secrets(&mut value);
    Ok(value)
}
