//! Metrics of the REST API: request durations, consumer groups and job queues.

use axum::{
    extract::{MatchedPath, Request, State},
    middleware::Next,
    response::Response,
};
use prometheus_client::{
    metrics::{family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};
use tokio::time::Instant;

use super::{
    groups::{GroupMetrics, WaitQueues},
    jobs::JobMetrics,
};

/// Histogram bucket bounds for request durations, in seconds. They range from a metadata read to a
/// long poll.
const LATENCY_BUCKETS: [f64; 12] =
    [0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];

/// The path label for requests that match no route.
const NO_PATH: &str = "none";

type Labels = [(&'static str, String); 3];

/// All metrics of this crate. Clones share their values.
#[derive(Debug, Clone, Default)]
pub struct GatewayMetrics {
    /// Durations of requests.
    pub(super) requests: RequestMetrics,
    /// Groups that this broker coordinates.
    pub(super) groups: GroupMetrics,
    /// Job queues on this broker.
    pub(super) jobs: JobMetrics,
    /// Group polls that are waiting for records on this broker.
    polls_waiting: Gauge,
}

impl GatewayMetrics {
    /// Registers the metrics for `/metrics`.
    pub fn register(&self, registry: &mut Registry) {
        self.requests.register(registry);
        self.groups.register(registry);
        self.jobs.register(registry);
        registry.register(
            "dmq_group_polls_waiting",
            "Polls of share groups over REST that wait for records; reported by the broker that received them",
            self.polls_waiting.clone(),
        );
    }

    /// Creates the wait queues whose polls are counted here.
    pub fn wait_queues(&self) -> WaitQueues {
        WaitQueues::new(self.polls_waiting.clone())
    }
}

/// Durations of requests. Clones share their values.
#[derive(Debug, Clone)]
pub(super) struct RequestMetrics {
    requests: Family<Labels, Histogram>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        Self { requests: Family::new_with_constructor(|| Histogram::new(LATENCY_BUCKETS)) }
    }
}

impl RequestMetrics {
    fn register(&self, registry: &mut Registry) {
        registry.register_with_unit(
            "dmq_http_request_duration",
            "Time from a REST request to the head of its response, by path and status class",
            Unit::Seconds,
            self.requests.clone(),
        );
    }
}

/// Measures the duration of a request. The label contains the route template, not the actual path.
pub(super) async fn observe(State(metrics): State<RequestMetrics>, request: Request, next: Next) -> Response {
    let started = Instant::now();
    let path = request.extensions().get::<MatchedPath>().map_or(NO_PATH, MatchedPath::as_str).to_owned();
    let method = method(request.method()).to_owned();
    let response = next.run(request).await;
    let status = format!("{}xx", response.status().as_u16() / 100);
    let labels = [("method", method), ("path", path), ("status", status)];
    metrics.requests.get_or_create(&labels).observe(started.elapsed().as_secs_f64());
    response
}

/// Returns the label for a method. Unknown methods share one label, because clients can send
/// arbitrary text.
fn method(method: &axum::http::Method) -> &str {
    match method.as_str() {
        known @ ("GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS") => known,
        _ => "other",
    }
}
