//! `GET /api/v1/overview` and `/api/v1/series`: the state and the throughput of the cluster,
//! and the lag of its consumer groups.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use http_api::ErrorCode;
use http_server::{NoQueryParams, ProblemResponse, QueryParams};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{Console, login::Caller, observer::TrendKind};

/// Query parameters of `GET /api/v1/series`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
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
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observed = console.observers.of(&login)?.recent().await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], observed.json.clone()).into_response())
}

/// `GET /api/v1/series`
pub(crate) async fn series(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<SeriesQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let observer = console.observers.of(&login)?;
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
