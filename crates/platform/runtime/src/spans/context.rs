//! [`TraceContext`]: identifies a span across processes.

use std::fmt;

/// The version of `traceparent` that is reserved as invalid.
const INVALID_VERSION: u128 = 0xff;

/// The flag that marks a trace as sampled.
const SAMPLED: u128 = 1;

/// A span's ids, as carried in the `traceparent` header (W3C Trace Context).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceContext {
    /// The id of the trace. Not 0.
    pub(super) trace_id: u128,
    /// The id of the span. Not 0.
    pub(super) span_id: u64,
    /// Whether the trace is recorded.
    pub(super) is_sampled: bool,
}

impl TraceContext {
    /// Parses the value of `traceparent`. As the standard requires, invalid values are ignored.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let version = parse_hex(parts.next()?, 2)?;
        let trace_id = parse_hex(parts.next()?, 32)?;
        let span_id = u64::try_from(parse_hex(parts.next()?, 16)?).ok()?;
        let flags = parse_hex(parts.next()?, 2)?;
        // Future versions may append more fields.
        let is_known = version != INVALID_VERSION && (version > 0 || parts.next().is_none());
        let is_valid = is_known && trace_id != 0 && span_id != 0;
        is_valid.then_some(Self { trace_id, span_id, is_sampled: flags & SAMPLED != 0 })
    }
}

/// Writes the value of `traceparent`.
impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace_id, self.span_id, u8::from(self.is_sampled))
    }
}

/// Parses a number with exactly this many lowercase hex digits.
fn parse_hex(text: &str, digits: usize) -> Option<u128> {
    let is_valid = text.len() == digits && text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    if is_valid { u128::from_str_radix(text, 16).ok() } else { None }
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
