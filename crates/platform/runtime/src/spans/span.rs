//! [`Span`]: an operation that is being recorded.

use std::{borrow::Cow, fmt::Display};

use tokio::time::Instant;
use uuid::Uuid;

use super::{
    TraceContext,
    otlp::{Attribute, AttributeValue, SpanEvent, SpanKind, SpanRecord, SpanStatus},
    recorder::Recorder,
};
use crate::clock;

const NS_PER_US: u64 = 1_000;

/// An operation that is being recorded. It ends when this is dropped.
///
/// Names and attributes follow the OpenTelemetry conventions. Do not add records, keys or secrets.
#[derive(Debug)]
pub struct Span {
    recorder: &'static Recorder,
    /// Boxed, so that requests without a span do not reserve memory for it.
    record: Box<SpanRecord>,
    /// The start time, on both the wall clock and the monotonic clock.
    started: (u64, Instant),
}

impl Span {
    /// Starts a span. Without `parent`, it is the root of a new trace.
    pub(super) fn start(
        recorder: &'static Recorder,
        name: &'static str,
        kind: SpanKind,
        parent: Option<TraceContext>,
    ) -> Self {
        let started_ns = clock::unix_us().saturating_mul(NS_PER_US);
        // The version bits of a random UUID guarantee that the ids are not 0.
        let record = SpanRecord {
            trace_id: parent.map_or_else(|| Uuid::new_v4().as_u128(), |parent| parent.trace_id),
            span_id: Uuid::new_v4().as_u64_pair().0,
            parent_span_id: parent.map_or(0, |parent| parent.span_id),
            name: Cow::Borrowed(name),
            kind,
            start_ns: started_ns,
            ..SpanRecord::default()
        };
        Self { recorder, record: Box::new(record), started: (started_ns, Instant::now()) }
    }

    /// Returns the span's ids, for use by child spans and other processes.
    pub fn context(&self) -> TraceContext {
        TraceContext { trace_id: self.record.trace_id, span_id: self.record.span_id, is_sampled: true }
    }

    /// Replaces the name. It must not contain ids or user names, because collectors group spans by
    /// name.
    pub fn set_name(&mut self, name: String) -> &mut Self {
        self.record.name = Cow::Owned(name);
        self
    }

    /// Adds an attribute.
    pub fn set(&mut self, key: &'static str, value: impl Into<AttributeValue>) -> &mut Self {
        self.record.attributes.push(Attribute { key, value: value.into() });
        self
    }

    /// Marks the operation as failed.
    pub fn fail(&mut self, reason: &(impl Display + ?Sized)) {
        self.record.status = Some(SpanStatus::failed(reason.to_string()));
    }

    /// Adds a past event, moving the span's start time back to it if necessary.
    pub fn add_event(&mut self, name: impl Into<String>, time_us: u64) {
        let time_ns = time_us.saturating_mul(NS_PER_US);
        self.record.start_ns = self.record.start_ns.min(time_ns);
        self.record.events.push(SpanEvent { time_ns, name: name.into() });
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        let (started_ns, started) = self.started;
        let took_ns = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let end_ns = started_ns.saturating_add(took_ns);
        self.recorder.finish(SpanRecord { end_ns, ..std::mem::take(&mut *self.record) });
    }
}
