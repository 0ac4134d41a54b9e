//! A collector of OpenTelemetry spans on this machine. It stops with the test process.

use std::sync::{Arc, Mutex, PoisonError};

use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{KeyValue, any_value::Value},
    trace::v1::{ResourceSpans, Span},
};
use prost::Message as _;

use crate::web_server::WebServer;

/// See the [module](self).
#[derive(Debug)]
pub struct SpanCollector {
    server: WebServer,
    spans: Arc<Mutex<Vec<ReceivedSpan>>>,
}

/// A span, as the collector has received it. Its ids are hexadecimal.
#[derive(Debug, Clone)]
pub struct ReceivedSpan {
    /// For example `broker-101`.
    pub process: String,
    pub trace_id: String,
    pub id: String,
    pub parent_id: String,
    pub message: Span,
}

impl SpanCollector {
    /// Starts the collector on a free port. It refuses requests that lack the header line `login`.
    pub fn start(login: Option<&'static str>) -> Self {
        let spans = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&spans);
        let server = WebServer::start(move |request| {
            if login.is_some_and(|login| !request.head.iter().any(|line| line == login)) {
                return (401, String::new());
            }
            let Ok(request) = ExportTraceServiceRequest::decode(&*request.body) else {
                return (400, String::new());
            };
            let spans = request.resource_spans.into_iter().flat_map(spans_of);
            received.lock().unwrap_or_else(PoisonError::into_inner).extend(spans);
            (200, String::new())
        });
        Self { server, spans }
    }

    pub fn server(&self) -> &WebServer {
        &self.server
    }

    /// Returns all spans that have arrived.
    pub fn spans(&self) -> Vec<ReceivedSpan> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl ReceivedSpan {
    pub fn name(&self) -> &str {
        &self.message.name
    }

    /// Returns an attribute as text, which is empty if the attribute is missing.
    pub fn attribute(&self, key: &str) -> String {
        attribute(&self.message.attributes, key)
    }
}

fn attribute(attributes: &[KeyValue], key: &str) -> String {
    match attributes.iter().find(|it| it.key == key).and_then(|it| it.value.clone()?.value) {
        Some(Value::StringValue(text)) => text,
        Some(Value::IntValue(number)) => number.to_string(),
        _ => String::new(),
    }
}

fn spans_of(process: ResourceSpans) -> impl Iterator<Item = ReceivedSpan> {
    let name = attribute(&process.resource.unwrap_or_default().attributes, "service.instance.id");
    process.scope_spans.into_iter().flat_map(|scope| scope.spans).map(move |message| ReceivedSpan {
        process: name.clone(),
        trace_id: hex::encode(&message.trace_id),
        id: hex::encode(&message.span_id),
        parent_id: hex::encode(&message.parent_span_id),
        message,
    })
}
