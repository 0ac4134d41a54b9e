//! Request tracing for an OpenTelemetry collector such as Jaeger.
//!
//! [`start`] reads the environment. Without `OTEL_EXPORTER_OTLP_ENDPOINT`, nothing is recorded, and
//! each function below only checks a pointer.
//!
//! - [`start_request`]: the span of a request. It is sampled, or continues the trace of a client.
//! - [`start_part`]: a child span of the current request, which [`within`] sets.
//! - [`start_rare`]: a rare operation, such as an election. It always has a span.
//!
//! A span ends when it is dropped. Finished spans wait in a bounded queue. If the collector is too
//! slow, they are discarded and counted, so requests never block.

mod context;
mod exporter;
mod options;
mod recorder;
mod span;
#[cfg(test)]
mod tests;

use std::{
    future::Future,
    pin::pin,
    sync::{Arc, OnceLock},
};

use common::NodeName;

pub use self::{
    context::{TRACEPARENT, TraceContext},
    span::Span,
};
use self::{exporter::Exporter, options::SpanOptions, recorder::Recorder};
use crate::{TaskKind, Tasks, metrics::scrape::Scrape};

/// This process's recorder. Unset if tracing is disabled.
static RECORDER: OnceLock<Recorder> = OnceLock::new();

tokio::task_local! {
    /// The parent for child spans of the current request.
    static CURRENT: TraceContext;
}

/// Starts exporting spans if the environment specifies a collector. `name` identifies this process.
pub fn start(name: &NodeName, tasks: &Tasks) {
    // The variables may be meant for other programs, so invalid values do not prevent startup.
    if let Err(problem) = try_start(name, tasks) {
        tracing::warn!(event = "spans.disabled", "cannot record spans: {problem}");
    }
}

fn try_start(name: &NodeName, tasks: &Tasks) -> Result<(), String> {
    let Some(options) = SpanOptions::from_environment()? else { return Ok(()) };
    let exporter = Exporter::new(&options, name)?;
    let (recorder, finished) = Recorder::new(options.ratio);
    let counts = Arc::clone(&recorder.counts);
    if RECORDER.set(recorder).is_ok() {
        tracing::info!(event = "spans.started", url = %options.url, ratio = options.ratio, "exporting spans");
        tasks.spawn(TaskKind::Observer, "spans.export", move |_stop| exporter.run(finished, counts));
    }
    Ok(())
}

/// Whether this process records spans.
pub fn is_enabled() -> bool {
    RECORDER.get().is_some()
}

/// Starts the span of a request. `parent` is the span of the client, if it sent one. Returns `None`
/// if the request is not sampled.
pub fn start_request(name: &'static str, parent: Option<TraceContext>) -> Option<Span> {
    RECORDER.get()?.start_request(name, parent)
}

/// Starts a child span of the current request. Returns `None` if the request has no span.
pub fn start_part(name: &'static str) -> Option<Span> {
    let recorder = RECORDER.get()?;
    Some(recorder.start_span(name, Some(current()?)))
}

/// Starts a span for an operation that is rare enough to always be recorded. If the current request
/// has a span, the new span is its child.
pub fn start_rare(name: &'static str) -> Option<Span> {
    let recorder = RECORDER.get()?;
    Some(recorder.start_span(name, current()))
}

/// Returns the span of the current request.
pub fn current() -> Option<TraceContext> {
    RECORDER.get()?;
    CURRENT.try_with(|context| *context).ok()
}

/// Runs `work` with `context` as the current span.
pub async fn within<F: Future>(context: Option<TraceContext>, work: F) -> F::Output {
    let work = pin!(work);
    match context {
        Some(context) => CURRENT.scope(context, work).await,
        None => work.await,
    }
}

/// Reports the span counters, if tracing is enabled.
pub(crate) fn write_metrics(scrape: &mut Scrape) {
    let Some((exported, dropped)) = RECORDER.get().map(Recorder::counts) else { return };
    let counts = [("exported", exported), ("dropped", dropped)];
    let mut each = scrape.each(&counts, |(result, _)| vec![("result", (*result).to_owned())]);
    each.counter("dmq_spans", "Spans for the OpenTelemetry collector, by result", |(_, count)| *count);
}
