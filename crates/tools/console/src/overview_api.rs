//! `GET /api/v1/overview` and `/api/v1/series`: the state and the throughput of the cluster,
//! and the lag of its consumer groups.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Method, header},
    response::{IntoResponse as _, Response},
};
use http_api::{ErrorCode, Problem};
use http_server::{NoQueryParams, ProblemResponse, QueryParams};
use serde::Deserialize;

use crate::{
    Console,
    observer::{Observer, TrendKind},
};

/// Query parameters of `GET /api/v1/series`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SeriesQuery {
    /// The start time in Unix milliseconds. Default: the oldest available time, one hour ago.
    #[serde(default)]
    from: u64,
    /// Returns the lag of this consumer group instead.
    group: Option<String>,
    /// Returns the records per second of this topic instead.
    topic: Option<String>,
    /// Returns the records per second of the broker with this id instead.
    broker: Option<String>,
}

/// `GET /api/v1/overview`
pub(crate) async fn get(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let observed = observer(&console, &headers)?.recent().await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], observed.json.clone()).into_response())
}

/// `GET /api/v1/series`
pub(crate) async fn series(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<SeriesQuery>,
    headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let observer = observer(&console, &headers)?;
    observer.recent().await?;
    let SeriesQuery { from, group, topic, broker } = query;
    let subjects = [(TrendKind::Group, group), (TrendKind::Topic, topic), (TrendKind::Broker, broker)];
    let subjects: Vec<_> = subjects.into_iter().filter_map(|(kind, name)| Some((kind, name?))).collect();
    match subjects.as_slice() {
        [] => Ok(Json(observer.series_since(from)).into_response()),
        [(kind, name)] => Ok(Json(observer.trend_since(*kind, name, from)).into_response()),
        _ => {
            let detail = "use only one of the parameters `group`, `topic` and `broker`";
            Err(ProblemResponse::because(ErrorCode::InvalidParameter, detail))
        }
    }
}

/// Returns the observer for the user who sent a read request.
pub(crate) fn observer(console: &Console, headers: &HeaderMap) -> Result<Arc<Observer>, Problem> {
    console.observers.of(&console.sessions.login(&Method::GET, headers)?)
}
