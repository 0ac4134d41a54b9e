//! [`Exporter`]: sends finished spans to the collector (OTLP over HTTP).

use std::{
    sync::{Arc, Mutex, PoisonError, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use common::{ClusterMember, NodeName, error_text::with_causes};
use http::{Request, Response, Uri};
use opentelemetry::KeyValue;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::{
    Resource,
    trace::{SpanData, SpanExporter as _},
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use transport::WebConnector;

use super::{
    options::{CERTIFICATE, SpanOptions},
    recorder::SpanCounts,
};
use crate::web;

/// The maximum number of spans in a request.
const BATCH_MAX: usize = 512;

/// How long the first span of a batch waits for more spans.
const BATCH_DELAY: Duration = Duration::from_millis(500);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum time between two warnings about lost spans.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Sends finished spans to the collector. If an export fails, its spans are dropped and counted.
pub(super) struct Exporter {
    url: Uri,
    otlp: SpanExporter,
    client: CollectorClient,
    last_warning: Option<Instant>,
}

impl Exporter {
    pub(super) fn new(options: &SpanOptions, name: &NodeName) -> Result<Self, String> {
        let tls = match &options.ca_file {
            Some(file) => std::fs::read(file)
                .map_err(|error| error.to_string())
                .and_then(|content| WebConnector::with_authorities(&content))
                .map_err(|reason| format!("{CERTIFICATE}: {reason}"))?,
            None => WebConnector::with_system_roots().map_err(|error| error.to_string())?,
        };
        let http = web::client(&tls).timeout(REQUEST_TIMEOUT).build().map_err(|error| with_causes(&error))?;
        let client = CollectorClient { http, last_failure: Arc::default() };
        let builder = SpanExporter::builder().with_http().with_http_client(client.clone());
        let mut otlp =
            builder.with_endpoint(options.url.to_string()).build().map_err(|error| error.to_string())?;

        let service = match name.member {
            ClusterMember::MetadataNode(_) => "dmq-metadata-node",
            ClusterMember::Broker(_) => "dmq-broker",
        };
        let attributes = [
            KeyValue::new("service.namespace", name.cluster_id.to_string()),
            KeyValue::new("service.instance.id", name.member.to_string()),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        ];
        otlp.set_resource(
            &Resource::builder().with_service_name(service).with_attributes(attributes).build(),
        );
        Ok(Self { url: options.url.clone(), otlp, client, last_warning: None })
    }

    /// Sends spans until the process ends.
    pub(super) async fn run(mut self, mut finished: mpsc::Receiver<SpanData>, counts: Arc<SpanCounts>) {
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
            let spans = batch.len() as u64;
            let result = self.otlp.export(std::mem::take(&mut batch)).await;
            let count = if result.is_ok() { &counts.exported } else { &counts.dropped };
            count.fetch_add(spans, Ordering::Relaxed);
            if let Err(error) = result {
                let cause = self.client.last_failure.lock().unwrap_or_else(PoisonError::into_inner).take();
                self.warn(spans, &cause.unwrap_or_else(|| error.to_string()));
            }
        }
    }

    fn warn(&mut self, spans: u64, reason: &str) {
        if self.last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.last_warning = Some(Instant::now());
            tracing::warn!(
                event = "spans.lost", url = %self.url,
                "the collector did not accept {spans} spans: {reason}"
            );
        }
    }
}

/// Keeps the cause of a failed request, which the library reduces to "network error".
#[derive(Debug, Clone)]
struct CollectorClient {
    http: reqwest::Client,
    last_failure: Arc<Mutex<Option<String>>>,
}

#[async_trait::async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let result = self.http.send_bytes(request).await;
        let failure = result.as_ref().err().map(|error| with_causes(&**error));
        *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
        result
    }
}
