//! `GET /livez`: reports that the process is running. With `?watch=true`, the response stays open
//! for as long as the process runs.

use std::convert::Infallible;

use axum::{
    Json, Router,
    body::Body,
    extract::RawQuery,
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, stream};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http_api::{Livez, routes};
use runtime::tasks::{StopSignal, TaskKind, Tasks};

use super::endpoint::{Endpoint, endpoint, router};

/// Returns a router with only the [`livez_endpoint`].
pub fn livez(tasks: &Tasks, livez: Livez) -> Router {
    router(vec![livez_endpoint(tasks, livez)], ()).with_state(())
}

/// Returns the `GET /livez` route. `livez` identifies the process; its incarnation changes on every
/// start.
///
/// `GET /livez` returns [`Livez`]. `GET /livez?watch=true` sends it as the first line, then sends
/// `leaving` as the last line when shutdown begins. If the process ends in any other way, the
/// connection breaks. A watch costs one idle connection and no timer.
pub fn livez_endpoint(tasks: &Tasks, livez: Livez) -> Endpoint<()> {
    let stop = tasks.stop_signal(TaskKind::Connection);
    let handler = move |RawQuery(query): RawQuery| async move {
        let is_watch = query.is_some_and(|query| query.split('&').any(|part| part == "watch=true"));
        if is_watch {
            watch(&livez, stop)
        } else {
            ([(CACHE_CONTROL, "no-store")], Json(livez)).into_response()
        }
    };
    endpoint(&routes::LIVEZ, handler)
}

fn watch(livez: &Livez, stop: StopSignal) -> Response {
    let line = serde_json::to_string(livez).expect("a struct of plain values can be serialized");
    let first = stream::iter([format!("{line}\n")]);
    let last = stream::once(async move {
        stop.requested().await;
        "leaving\n".to_owned()
    });
    let lines = first.chain(last).map(Ok::<_, Infallible>);
    ([(CONTENT_TYPE, "application/x-ndjson"), (CACHE_CONTROL, "no-store")], Body::from_stream(lines))
        .into_response()
}
