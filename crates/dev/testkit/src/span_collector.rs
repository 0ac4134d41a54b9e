//! A collector of OpenTelemetry spans on this machine. It stops with the test process.

#![expect(clippy::unwrap_used, reason = "an error in a test helper fails the test")]

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use serde_json::Value;

/// The time limit for a request.
const TIMEOUT: Duration = Duration::from_secs(5);

const RESPONSE: &[u8] =
    b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}";

/// See the [module](self).
#[derive(Debug)]
pub struct SpanCollector {
    url: String,
    requests: Arc<Mutex<Vec<Value>>>,
}

/// A span, as the collector has received it.
#[derive(Debug, Clone)]
pub struct ReceivedSpan {
    /// The process, for example `broker-101`.
    pub process: String,
    /// The span in OTLP's JSON encoding.
    pub json: Value,
}

impl SpanCollector {
    /// Starts the collector on a free port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&requests);
        let serve = move || {
            for socket in listener.incoming() {
                // Ignore errors: a process can exit in the middle of a request.
                if let Ok(request) = socket.and_then(receive) {
                    received.lock().unwrap_or_else(PoisonError::into_inner).push(request);
                }
            }
        };
        std::thread::Builder::new().name("span-collector".to_owned()).spawn(serve).unwrap();
        Self { url, requests }
    }

    /// The value of `OTEL_EXPORTER_OTLP_ENDPOINT`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns all spans that have arrived.
    pub fn spans(&self) -> Vec<ReceivedSpan> {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.iter().flat_map(spans_of).collect()
    }
}

impl ReceivedSpan {
    /// Returns a string field.
    pub fn field(&self, name: &str) -> &str {
        self.json.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns an attribute. Numbers are returned as strings.
    pub fn attribute(&self, key: &str) -> &str {
        attribute(&self.json, key)
    }
}

fn attribute<'a>(object: &'a Value, key: &str) -> &'a str {
    let attributes = object.get("attributes").and_then(Value::as_array);
    let found = attributes.into_iter().flatten().find(|it| it.get("key").is_some_and(|it| it == key));
    let value = found.and_then(|it| it.get("value")?.as_object()?.values().next());
    value.and_then(Value::as_str).unwrap_or_default()
}

/// Returns the spans of a request. Each process sends one resource with one scope.
fn spans_of(request: &Value) -> Vec<ReceivedSpan> {
    let resource = request.pointer("/resourceSpans/0/resource").unwrap_or(&Value::Null);
    let process = attribute(resource, "service.instance.id");
    let spans = request.pointer("/resourceSpans/0/scopeSpans/0/spans").and_then(Value::as_array);
    let received = |span: &Value| ReceivedSpan { process: process.to_owned(), json: span.clone() };
    spans.into_iter().flatten().map(received).collect()
}

/// Reads a request, responds to it and closes the connection.
fn receive(socket: TcpStream) -> io::Result<Value> {
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut reader = BufReader::new(&socket);
    let mut length = 0;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match line.trim().to_ascii_lowercase().split_once(": ") {
            Some(("content-length", value)) => length = value.parse().map_err(io::Error::other)?,
            None if line.trim().is_empty() => break,
            _ => {}
        }
    }
    let mut body = Vec::new();
    reader.take(length).read_to_end(&mut body)?;
    (&socket).write_all(RESPONSE)?;
    Ok(serde_json::from_slice(&body)?)
}
