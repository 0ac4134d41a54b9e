//! `GET /api/v1/topics/{topic}/writers`: returns the clients that have written to a topic in the
//! last minute.

use std::sync::Arc;

use axum::{Json, extract::State, http::HeaderMap};
use http_api::{headers, records::TopicWriters};
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use record_service::writers::list_writers;

use crate::context::Context;

/// Handles `LIST_WRITERS`.
pub(crate) async fn writers(
    State(context): State<Arc<Context>>,
    PathParams(topic): PathParams<String>,
    _: NoQueryParams,
    request_headers: HeaderMap,
) -> Result<Json<TopicWriters>, ProblemResponse> {
    let gateway = &context.records;
    let topic = gateway.topic(&topic).await?;
    let is_forwarded = request_headers.contains_key(headers::FORWARDED_BY);
    Ok(Json(list_writers(gateway, &context.activity, &topic, is_forwarded).await))
}
