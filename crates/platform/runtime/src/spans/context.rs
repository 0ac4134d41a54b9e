//! [`TraceContext`]: identifies a span across processes.

use std::{collections::HashMap, fmt};

use opentelemetry::{
    Context, SpanId, TraceFlags, TraceId,
    propagation::TextMapPropagator as _,
    trace::{SpanContext, TraceContextExt as _, TraceState},
};
use opentelemetry_sdk::propagation::TraceContextPropagator;

/// The header that contains a [`TraceContext`] (W3C Trace Context).
pub const TRACEPARENT: &str = "traceparent";

/// A span's ids, as carried in the `traceparent` header (W3C Trace Context).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceContext {
    trace_id: TraceId,
    span_id: SpanId,
    pub(super) is_sampled: bool,
}

impl TraceContext {
    /// Parses the value of `traceparent`. As the standard requires, invalid values are ignored.
    pub fn parse(text: &str) -> Option<Self> {
        let headers = HashMap::from([(TRACEPARENT.to_owned(), text.to_owned())]);
        let context = TraceContextPropagator::new().extract(&headers);
        let parsed = context.has_active_span().then(|| Self::of(context.span().span_context()));
        // The library accepts a sign in front of an id.
        parsed.filter(|_| !text.contains('+'))
    }

    pub(super) fn of(span: &SpanContext) -> Self {
        Self { trace_id: span.trace_id(), span_id: span.span_id(), is_sampled: span.is_sampled() }
    }

    pub(super) fn as_parent(self, is_remote: bool) -> Context {
        let span =
            SpanContext::new(self.trace_id, self.span_id, TraceFlags::SAMPLED, is_remote, TraceState::NONE);
        Context::new().with_remote_span_context(span)
    }
}

/// Writes the value of `traceparent`.
impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{}-{:02x}", self.trace_id, self.span_id, u8::from(self.is_sampled))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn a_context_is_written_as_it_was_read() {
        let context = TraceContext::parse(EXAMPLE).unwrap();
        assert!(context.is_sampled);
        assert_eq!(context.to_string(), EXAMPLE);
        let other = EXAMPLE.replace("-01", "-00");
        assert!(!TraceContext::parse(&other).unwrap().is_sampled);
        let later = format!("cc{}-more", &EXAMPLE[2..]);
        assert_eq!(TraceContext::parse(&later), Some(context));
    }

    #[test]
    fn invalid_contexts_are_ignored() {
        for text in [
            "",
            "00",
            &format!("{EXAMPLE}-more"),
            &EXAMPLE.to_uppercase(),
            &format!("ff{}", &EXAMPLE[2..]),
            &EXAMPLE.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            &EXAMPLE.replace("00f067aa0ba902b7", &"0".repeat(16)),
            &EXAMPLE.replace("00f067aa0ba902b7", "+0f067aa0ba902b7"),
            "00-é-00f067aa0ba902b7-01",
        ] {
            assert_eq!(TraceContext::parse(text), None, "{text}");
        }
    }
}
