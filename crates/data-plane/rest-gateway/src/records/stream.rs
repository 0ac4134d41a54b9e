//! `GET /api/v1/topics/{topic}/stream`: streams new records as server-sent events.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    body::Body,
    extract::State,
    http::{HeaderMap, HeaderValue, header},
    response::{IntoResponse as _, Response},
};
use futures_util::stream;
use http_api::{headers, records::StreamQuery};
use http_server::{PathParams, ProblemResponse, QueryParams};
use record_service::{
    RecordService,
    event_stream::{DecoderSource, EventStream, parse_id},
};
use schemas::page_decoder;

use crate::context::Context;

/// Handles `STREAM_RECORDS`.
pub(crate) async fn stream(
    State(context): State<Arc<Context>>,
    PathParams(topic): PathParams<String>,
    QueryParams(query): QueryParams<StreamQuery>,
    permissions: Permissions,
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let charge = context.records.reserve_stream()?;
    let topic = context.records.topic(&topic).await?;
    if let Some(partition) = query.partition {
        RecordService::leader(&topic, partition)?;
    }
    let after = match request_headers.get(headers::LAST_EVENT_ID) {
        Some(id) if !id.is_empty() => Some(parse_id(&String::from_utf8_lossy(id.as_bytes()))?),
        _ => None,
    };
    let records = Arc::clone(&context.records);
    let format = query.format;
    let decoder: DecoderSource = Box::new(move |permissions: &Permissions, topic: &str| {
        page_decoder(&context.schema_cache, permissions, topic, format)
    });
    let events = EventStream::start(records, permissions, decoder, &topic, &query, after, charge).await?;
    let events = stream::unfold(Some(events), async |events| {
        let (bytes, rest) = events?.next().await;
        Some((Ok::<_, std::convert::Infallible>(bytes), rest))
    });
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((headers, Body::from_stream(events)).into_response())
}
