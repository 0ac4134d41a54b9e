//! The JSON encoding of spans (OTLP 1.0 over HTTP). 64-bit integers are encoded as strings, as in
//! the Protocol Buffers JSON mapping.

use std::{borrow::Cow, fmt::Display};

use serde::{Serialize, Serializer};

/// The value of `kind` for requests that a server receives.
const KIND_SERVER: u8 = 2;

/// The value of `kind` for all other spans.
const KIND_INTERNAL: u8 = 1;

/// The value of `status.code` for failures.
const STATUS_ERROR: u8 = 2;

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AttributeValue {
    /// A string.
    StringValue(String),
    /// An integer.
    IntValue(#[serde(serialize_with = "as_text")] i64),
}

impl From<&str> for AttributeValue {
    fn from(value: &str) -> Self {
        Self::StringValue(value.to_owned())
    }
}

impl From<String> for AttributeValue {
    fn from(value: String) -> Self {
        Self::StringValue(value)
    }
}

impl From<i64> for AttributeValue {
    fn from(value: i64) -> Self {
        Self::IntValue(value)
    }
}

impl From<i32> for AttributeValue {
    fn from(value: i32) -> Self {
        Self::IntValue(value.into())
    }
}

impl From<u64> for AttributeValue {
    fn from(value: u64) -> Self {
        Self::IntValue(i64::try_from(value).unwrap_or(i64::MAX))
    }
}

/// An attribute of a span, an event or this process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Attribute {
    pub(super) key: &'static str,
    pub(super) value: AttributeValue,
}

/// A span.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SpanRecord {
    #[serde(serialize_with = "as_trace_id")]
    pub(super) trace_id: u128,
    #[serde(serialize_with = "as_span_id")]
    pub(super) span_id: u64,
    /// 0 for the root span of a trace.
    #[serde(serialize_with = "as_span_id", skip_serializing_if = "is_zero")]
    pub(super) parent_span_id: u64,
    pub(super) name: Cow<'static, str>,
    pub(super) kind: SpanKind,
    #[serde(rename = "startTimeUnixNano", serialize_with = "as_text")]
    pub(super) start_ns: u64,
    #[serde(rename = "endTimeUnixNano", serialize_with = "as_text")]
    pub(super) end_ns: u64,
    pub(super) attributes: Vec<Attribute>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) events: Vec<SpanEvent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) status: Option<SpanStatus>,
}

/// Whether a span represents an incoming request or an internal operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum SpanKind {
    #[default]
    Internal,
    Server,
}

impl Serialize for SpanKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(match self {
            Self::Internal => KIND_INTERNAL,
            Self::Server => KIND_SERVER,
        })
    }
}

/// An event within a span.
#[derive(Debug, Serialize)]
pub(super) struct SpanEvent {
    #[serde(rename = "timeUnixNano", serialize_with = "as_text")]
    pub(super) time_ns: u64,
    pub(super) name: String,
}

/// The failure of an operation.
#[derive(Debug, Serialize)]
pub(super) struct SpanStatus {
    code: u8,
    message: String,
}

impl SpanStatus {
    pub(super) fn failed(message: String) -> Self {
        Self { code: STATUS_ERROR, message }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExportRequest<'a> {
    resource_spans: [ResourceSpans<'a>; 1],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResourceSpans<'a> {
    resource: Resource<'a>,
    scope_spans: [ScopeSpans<'a>; 1],
}

#[derive(Serialize)]
struct Resource<'a> {
    attributes: &'a [Attribute],
}

#[derive(Serialize)]
struct ScopeSpans<'a> {
    scope: Scope,
    spans: &'a [SpanRecord],
}

#[derive(Serialize)]
struct Scope {
    name: &'static str,
    version: &'static str,
}

/// Returns the body of a request to the collector. `resource` describes this process.
pub(super) fn encode(resource: &[Attribute], spans: &[SpanRecord]) -> Vec<u8> {
    let scope = Scope { name: "dmq", version: env!("CARGO_PKG_VERSION") };
    let scope_spans = [ScopeSpans { scope, spans }];
    let resource = Resource { attributes: resource };
    let request = ExportRequest { resource_spans: [ResourceSpans { resource, scope_spans }] };
    serde_json::to_vec(&request).expect("the fields have string keys and no failing serializers")
}

fn as_text<T: Display, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

fn as_trace_id<S: Serializer>(id: &u128, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{id:032x}"))
}

fn as_span_id<S: Serializer>(id: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{id:016x}"))
}

fn is_zero(id: &u64) -> bool {
    *id == 0
}
