//! Measures the durations of REST requests.

use std::{
    borrow::Cow,
    task::{Context, Poll},
};

use axum::{
    extract::{MatchedPath, Request},
    response::Response,
};
use futures_util::{TryFutureExt as _, future::BoxFuture};
use runtime::metrics::{Family, Histogram, Scrape};
use tokio::time::Instant;
use tower::{Layer, Service};

/// Histogram bucket bounds for request durations, in seconds. They range from a metadata read to a
/// long poll.
const LATENCY_BUCKETS: [f64; 12] =
    [0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];

/// The path label for requests that match no route.
const NO_PATH: &str = "none";

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

const STATUS_CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// Unknown methods share this label, because clients can send arbitrary text.
const OTHER: &str = "other";

type Labels = [(&'static str, Cow<'static, str>); 3];

/// Durations of requests. Clones share their values.
#[derive(Debug, Clone)]
pub struct RequestMetrics {
    requests: Family<Labels, Histogram>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        Self { requests: Family::new_with_constructor(|| Histogram::new(LATENCY_BUCKETS)) }
    }
}

impl RequestMetrics {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.durations(
            "dmq_http_request_duration_seconds",
            "Time from a REST request to the head of its response, by path and status class.",
            &self.requests,
        );
    }
}

impl<S> Layer<S> for RequestMetrics {
    type Service = MeasuredService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        MeasuredService { inner, metrics: self.clone() }
    }
}

/// Measures the duration of each request. A middleware function of axum would clone all inner
/// layers for each one.
#[derive(Clone)]
pub struct MeasuredService<S> {
    inner: S,
    metrics: RequestMetrics,
}

impl<S: Service<Request, Response = Response, Future: Send + 'static>> Service<Request>
    for MeasuredService<S>
{
    type Response = Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let started = Instant::now();
        let requests = self.metrics.requests.clone();
        let template =
            request.extensions().get::<MatchedPath>().map_or(NO_PATH, MatchedPath::as_str).to_owned();
        let method = METHODS.into_iter().find(|known| request.method() == *known).unwrap_or(OTHER);
        Box::pin(self.inner.call(request).inspect_ok(move |response| {
            let class = usize::from(response.status().as_u16() / 100).saturating_sub(1);
            let status = STATUS_CLASSES.get(class).copied().unwrap_or(OTHER);
            let labels = [("method", method.into()), ("path", template.into()), ("status", status.into())];
            requests.get_or_create(&labels).observe(started.elapsed().as_secs_f64());
        }))
    }
}
