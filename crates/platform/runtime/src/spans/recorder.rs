//! [`Recorder`]: decides which requests have a span, and queues finished spans for the exporter.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use opentelemetry::{
    Context,
    trace::{SpanKind, Tracer as _, TracerProvider as _},
};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{self, Sampler, SdkTracer, SdkTracerProvider, SpanData, SpanProcessor},
};
use tokio::sync::mpsc;

use super::{Span, TraceContext};

/// The maximum number of spans queued for the exporter. A full queue uses about 5 MB.
pub(super) const QUEUE_MAX: usize = 8_192;

/// 2^64 divided by the golden ratio. Its multiples modulo 2^64 are evenly distributed, even if only
/// every second or third one is used.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Records the spans of a process.
#[derive(Debug)]
pub(super) struct Recorder {
    tracer: SdkTracer,
    /// The fraction of requests that are sampled, scaled to the range 0 to 2^64.
    threshold: u128,
    requests: AtomicU64,
    pub(super) counts: Arc<SpanCounts>,
}

#[derive(Debug, Default)]
pub(super) struct SpanCounts {
    pub(super) exported: AtomicU64,
    pub(super) dropped: AtomicU64,
}

impl Recorder {
    /// Returns a recorder that samples this fraction of requests, and the queue of finished spans.
    pub(super) fn new(ratio: f64) -> (Self, mpsc::Receiver<SpanData>) {
        let (queue, finished) = mpsc::channel(QUEUE_MAX);
        let threshold = (ratio * 2_f64.powi(64)) as u128;
        let counts = Arc::default();
        let processor = SpanQueue { queue, counts: Arc::clone(&counts) };
        // Requests are sampled before they reach the library, which would also drop rare
        // operations.
        let provider =
            SdkTracerProvider::builder().with_sampler(Sampler::AlwaysOn).with_span_processor(processor);
        (
            Self { tracer: provider.build().tracer("dmq"), threshold, requests: AtomicU64::new(0), counts },
            finished,
        )
    }

    /// Starts a span for a request if the client's trace is sampled or, if the client sent no trace
    /// context, if local sampling selects the request.
    pub(super) fn start_request(&self, name: &'static str, parent: Option<TraceContext>) -> Option<Span> {
        let is_recorded = parent.map_or_else(|| self.is_sampled(), |parent| parent.is_sampled);
        is_recorded.then(|| self.start(name, SpanKind::Server, parent))
    }

    /// Starts an internal span.
    pub(super) fn start_span(&self, name: &'static str, parent: Option<TraceContext>) -> Span {
        self.start(name, SpanKind::Internal, parent)
    }

    fn is_sampled(&self) -> bool {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        u128::from(number.wrapping_mul(STEP)) < self.threshold
    }

    fn start(&self, name: &'static str, kind: SpanKind, parent: Option<TraceContext>) -> Span {
        let parent = parent.map(|parent| parent.as_parent(kind == SpanKind::Server)).unwrap_or_default();
        Span(Box::new(
            self.tracer.span_builder(name).with_kind(kind).start_with_context(&self.tracer, &parent),
        ))
    }

    /// Returns the numbers of exported and dropped spans.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.counts.exported.load(Ordering::Relaxed), self.counts.dropped.load(Ordering::Relaxed))
    }
}

/// Queues finished spans. The library's batch processor does not report how many it drops.
#[derive(Debug)]
struct SpanQueue {
    queue: mpsc::Sender<SpanData>,
    counts: Arc<SpanCounts>,
}

impl SpanProcessor for SpanQueue {
    fn on_start(&self, _: &mut trace::Span, _: &Context) {}

    fn on_end(&self, mut span: SpanData) {
        span.start_time = span.events.iter().map(|event| event.timestamp).fold(span.start_time, Ord::min);
        if self.queue.try_send(span).is_err() {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}
