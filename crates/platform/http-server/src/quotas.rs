//! Applies quotas to REST requests, on brokers and on metadata nodes.

use std::time::Duration;

use access::quota::QuotaKey;
use auth::quotas::{exhausted, measure, percent_of_a_thread};
use axum::{
    body::{Body, Bytes, HttpBody as _},
    extract::Request,
    http::header,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use futures_util::StreamExt as _;
use http_api::route::{Route, Work};
use tokio::time::sleep;

use super::ProblemResponse;

/// Runs a request within the quotas of its route. `charge` subtracts units from one of the client's
/// quotas, and returns how long the client must wait.
///
/// If a quota is exhausted, the response is 429 with `Retry-After`. Bodies of unbounded size, such
/// as streams and bulk requests, are throttled instead.
pub async fn run_within_quotas(
    route: &Route,
    charge: impl Fn(QuotaKey, f64) -> Duration + Clone + Send + Sync + 'static,
    request: Request,
    next: Next,
) -> Response {
    let keys = route.cost.quotas;
    if route.cost.work != Work::KeepAlive {
        for key in keys {
            let wait = charge(*key, 0.0);
            if !wait.is_zero() {
                return ProblemResponse::from(exhausted(*key, wait)).into_response();
            }
        }
    }
    let request = if keys.contains(&QuotaKey::ProducerByteRate) {
        let is_bulk = request
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/x-ndjson"));
        request.map(|body| charge_body(charge.clone(), QuotaKey::ProducerByteRate, body, is_bulk))
    } else {
        request
    };
    let (response, spent) = measure(next.run(request)).await;
    charge(QuotaKey::RequestPercentage, percent_of_a_thread(spent));
    if keys.contains(&QuotaKey::ConsumerByteRate) {
        let is_stream = route.cost.work == Work::Stream;
        return response.map(|body| charge_body(charge, QuotaKey::ConsumerByteRate, body, is_stream));
    }
    response
}

/// Charges a body's data to the quota as it is transferred. With `pauses`, the transfer is
/// throttled to the quota.
fn charge_body(
    charge: impl Fn(QuotaKey, f64) -> Duration + Send + 'static,
    key: QuotaKey,
    body: Body,
    pauses: bool,
) -> Body {
    if let Some(bytes) = body.size_hint().exact().filter(|_| !pauses) {
        charge(key, bytes as f64);
        return body;
    }
    Body::from_stream(body.into_data_stream().then(move |chunk| {
        let wait = charge(key, chunk.as_ref().map_or(0, Bytes::len) as f64);
        async move {
            if pauses && !wait.is_zero() {
                sleep(wait).await;
            }
            chunk
        }
    }))
}
