//! [`Span`]: an operation that is being recorded.

use std::{
    fmt::Display,
    time::{Duration, UNIX_EPOCH},
};

use opentelemetry::{
    KeyValue, Value,
    trace::{Span as _, Status},
};

use super::TraceContext;

/// An operation that is being recorded. It ends when this is dropped.
///
/// Names and attributes follow the OpenTelemetry conventions. Do not add records, keys or secrets.
// Boxed, so that requests without a span do not reserve memory for it.
#[derive(Debug)]
pub struct Span(pub(super) Box<opentelemetry_sdk::trace::Span>);

impl Span {
    /// Returns the span's ids, for use by child spans and other processes.
    pub fn context(&self) -> TraceContext {
        TraceContext::of(self.0.span_context())
    }

    /// Replaces the name. It must not contain ids or user names, because collectors group spans by
    /// name.
    pub fn set_name(&mut self, name: String) -> &mut Self {
        self.0.update_name(name);
        self
    }

    /// Adds a text attribute.
    pub fn set(&mut self, key: &'static str, value: impl Into<String>) -> &mut Self {
        self.0.set_attribute(KeyValue::new(key, value.into()));
        self
    }

    /// Adds a numeric attribute, limited to `i64::MAX`.
    pub fn set_number(&mut self, key: &'static str, value: impl TryInto<i64>) -> &mut Self {
        self.0.set_attribute(KeyValue::new(key, Value::I64(value.try_into().unwrap_or(i64::MAX))));
        self
    }

    /// Marks the operation as failed.
    pub fn fail(&mut self, reason: &(impl Display + ?Sized)) {
        self.0.set_status(Status::error(reason.to_string()));
    }

    /// Adds a past event, moving the span's start time back to it if necessary.
    pub fn add_event(&mut self, name: String, time_us: u64) {
        self.0.add_event_with_timestamp(name, UNIX_EPOCH + Duration::from_micros(time_us), Vec::new());
    }
}
