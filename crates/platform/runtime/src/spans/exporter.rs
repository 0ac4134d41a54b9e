//! [`Exporter`]: sends finished spans to the collector (OTLP over HTTP, as JSON).

use std::{error::Error as _, time::Duration};

use bytes::Bytes;
use common::{ClusterMember, NodeName};
use http::{HeaderValue, Method, Request, Uri, header::CONTENT_TYPE};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

use super::{
    otlp::{self, Attribute, AttributeValue, SpanRecord},
    recorder::Recorder,
};

/// The maximum number of spans in a request.
const BATCH_MAX: usize = 512;

/// How long the first span of a batch waits for more spans.
const BATCH_DELAY: Duration = Duration::from_millis(500);

/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a collector response. Its content is discarded.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// The minimum time between two warnings about lost spans.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Sends finished spans to the collector. If an export fails, its spans are dropped and counted.
pub(super) struct Exporter {
    url: Uri,
    /// Describes this process.
    resource: Vec<Attribute>,
    recorder: &'static Recorder,
    client: Client<HttpConnector, Full<Bytes>>,
    last_warning: Option<Instant>,
}

impl Exporter {
    pub(super) fn new(url: Uri, name: &NodeName, recorder: &'static Recorder) -> Self {
        let service = match name.member {
            ClusterMember::MetadataNode(_) => "dmq-metadata-node",
            ClusterMember::Broker(_) => "dmq-broker",
        };
        let attribute = |key, value: String| Attribute { key, value: AttributeValue::StringValue(value) };
        let resource = vec![
            attribute("service.name", service.to_owned()),
            attribute("service.namespace", name.cluster_id.to_string()),
            attribute("service.instance.id", name.member.to_string()),
            attribute("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let client = Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build_http();
        Self { url, resource, recorder, client, last_warning: None }
    }

    /// Sends spans until the process ends.
    pub(super) async fn run(mut self, mut finished: mpsc::Receiver<SpanRecord>) {
        let mut batch = Vec::with_capacity(BATCH_MAX);
        while finished.recv_many(&mut batch, BATCH_MAX).await > 0 {
            let deadline = Instant::now() + BATCH_DELAY;
            while batch.len() < BATCH_MAX {
                let missing = BATCH_MAX - batch.len();
                match timeout_at(deadline, finished.recv_many(&mut batch, missing)).await {
                    Ok(received) if received > 0 => {}
                    _ => break,
                }
            }
            match timeout(REQUEST_TIMEOUT, self.send(&batch)).await {
                Ok(Ok(())) => self.recorder.add_exported(batch.len()),
                Ok(Err(reason)) => self.lose(batch.len(), &reason),
                Err(_) => self.lose(batch.len(), "the request timed out"),
            }
            batch.clear();
        }
    }

    async fn send(&self, batch: &[SpanRecord]) -> Result<(), String> {
        let body = otlp::encode(&self.resource, batch);
        let mut request = Request::new(Full::new(Bytes::from(body)));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.url.clone();
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let response = self.client.request(request).await.map_err(|error| match error.source() {
            Some(cause) => cause.to_string(),
            None => error.to_string(),
        })?;
        let status = response.status();
        // The connection can only be reused after the body has been read.
        let _ = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
        if status.is_success() { Ok(()) } else { Err(format!("status {status}")) }
    }

    fn lose(&mut self, spans: usize, reason: &str) {
        self.recorder.add_dropped(spans);
        if self.last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.last_warning = Some(Instant::now());
            tracing::warn!(
                event = "spans.lost", url = %self.url,
                "the collector did not accept {spans} spans: {reason}"
            );
        }
    }
}
