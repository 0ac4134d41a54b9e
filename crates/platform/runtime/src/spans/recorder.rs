//! [`Recorder`]: decides which requests have a span, and queues finished spans for the exporter.

use std::{
    fmt,
    sync::atomic::{AtomicU64, Ordering},
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter},
};
use tokio::sync::mpsc;

use super::{
    RECORDER, Span, TraceContext,
    otlp::{SpanKind, SpanRecord},
};

/// The maximum number of spans queued for the exporter. A full queue uses about 5 MB.
pub(super) const QUEUE_MAX: usize = 8_192;

/// 2^64 divided by the golden ratio. Its multiples modulo 2^64 are evenly distributed, even if only
/// every second or third one is used.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Records the spans of a process.
#[derive(Debug)]
pub(super) struct Recorder {
    queue: mpsc::Sender<SpanRecord>,
    /// The fraction of requests that are sampled, scaled to the range 0 to 2^64.
    threshold: u128,
    requests: AtomicU64,
    exported: AtomicU64,
    dropped: AtomicU64,
}

impl Recorder {
    /// Returns a recorder that samples this fraction of requests, and the queue of finished spans.
    pub(super) fn new(ratio: f64) -> (Self, mpsc::Receiver<SpanRecord>) {
        let (queue, finished) = mpsc::channel(QUEUE_MAX);
        let threshold = (ratio * 2_f64.powi(64)) as u128;
        let (requests, exported, dropped) = Default::default();
        (Self { queue, threshold, requests, exported, dropped }, finished)
    }

    /// Starts a span for a request if the client's trace is sampled or, if the client sent no trace
    /// context, if local sampling selects the request.
    pub(super) fn start_request(
        &'static self,
        name: &'static str,
        parent: Option<TraceContext>,
    ) -> Option<Span> {
        let is_recorded = parent.map_or_else(|| self.is_sampled(), |parent| parent.is_sampled);
        is_recorded.then(|| Span::start(self, name, SpanKind::Server, parent))
    }

    /// Starts an internal span.
    pub(super) fn start_span(&'static self, name: &'static str, parent: Option<TraceContext>) -> Span {
        Span::start(self, name, SpanKind::Internal, parent)
    }

    fn is_sampled(&self) -> bool {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        u128::from(number.wrapping_mul(STEP)) < self.threshold
    }

    /// Queues a finished span, or drops it if the queue is full.
    pub(super) fn finish(&self, span: SpanRecord) {
        if self.queue.try_send(span).is_err() {
            self.add_dropped(1);
        }
    }

    pub(super) fn add_exported(&self, spans: usize) {
        self.exported.fetch_add(spans as u64, Ordering::Relaxed);
    }

    pub(super) fn add_dropped(&self, spans: usize) {
        self.dropped.fetch_add(spans as u64, Ordering::Relaxed);
    }

    /// Returns the numbers of exported and dropped spans.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.exported.load(Ordering::Relaxed), self.dropped.load(Ordering::Relaxed))
    }
}

/// Collects the span counters, if tracing is enabled.
#[derive(Debug)]
pub(crate) struct SpanMetrics;

impl Collector for SpanMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(recorder) = RECORDER.get() else { return Ok(()) };
        let (exported, dropped) = recorder.counts();
        let help = "Spans for the OpenTelemetry collector, by result";
        let mut spans = encoder.encode_descriptor("dmq_spans", help, None, MetricType::Counter)?;
        for (result, count) in [("exported", exported), ("dropped", dropped)] {
            ConstCounter::new(count).encode(spans.encode_family(&[("result", result)])?)?;
        }
        Ok(())
    }
}
