//! [`Upstream`]: sends requests to metadata nodes and brokers.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use axum::{
    body::Body,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
};
use bytes::Bytes;
use common::{
    BrokerStatus,
    pool::{Charge, Owner},
};
use http_api::{BrokerInfo, ErrorCode, Problem, headers, routes};
use http_server::ProblemResponse;
use metadata_client::{ForwardClient, ForwardRequest, HttpError, HttpResponse};
use runtime::clock;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout};
use transport::Tls;

use crate::{login::Login, read_memory::ReadMemory};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The default timeout for the console's own requests.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the list of brokers is cached.
const BROKERS_AGE_MAX: Duration = Duration::from_secs(2);

/// The reason why one of the console's requests failed.
#[derive(Debug, Clone, Error)]
pub(crate) enum UpstreamError {
    /// The process did not respond.
    #[error(transparent)]
    NoResponse(#[from] HttpError),
    /// The process refused the request.
    #[error("{}", .0.detail)]
    Refused(Box<Problem>),
    /// The response is not valid for this API.
    #[error("{url} returned an invalid response: {detail}")]
    Invalid { url: String, detail: String },
}

impl UpstreamError {
    /// Returns the error code of the API, if the error comes from the API.
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(problem) => Some(problem.code),
            Self::NoResponse(_) | Self::Invalid { .. } => None,
        }
    }
}

impl From<UpstreamError> for Problem {
    fn from(error: UpstreamError) -> Self {
        match error {
            UpstreamError::Refused(problem) => *problem,
            UpstreamError::NoResponse(error @ HttpError::BodyTooLarge { .. }) => Self::new(
                ErrorCode::Overloaded,
                format!("{error}; retry later, or give the console more memory"),
            ),
            error => Self::new(ErrorCode::NotReady, error.to_string()),
        }
    }
}

impl From<UpstreamError> for ProblemResponse {
    fn from(error: UpstreamError) -> Self {
        Problem::from(error).into()
    }
}

/// The processes of the cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Upstream {
    client: ForwardClient,
    memory: ReadMemory,
    nodes: Arc<[String]>,
    known: Arc<Mutex<KnownProcesses>>,
}

/// The processes that are known from earlier responses.
#[derive(Debug, Default)]
struct KnownProcesses {
    /// The node that receives the next request: the controller, or one that has responded.
    first_node: Option<String>,
    /// The ONLINE brokers. The first one receives the next request.
    brokers: Vec<String>,
    brokers_read_at: Option<Instant>,
    /// The addresses of the ONLINE brokers for Kafka clients.
    kafka_addresses: Vec<common::Endpoint>,
}

impl Upstream {
    /// Creates the client. `nodes` are the base URLs of the metadata nodes, and `tls` holds the
    /// certificates used to verify them.
    pub(crate) fn new(nodes: Vec<String>, tls: Option<Arc<Tls>>) -> Self {
        let client = ForwardClient::new(CONNECT_TIMEOUT, tls);
        Self { client, memory: ReadMemory::default(), nodes: nodes.into(), known: Arc::default() }
    }

    /// Returns a handle for the background tasks of a user.
    pub(crate) fn charged_to(&self, owner: Owner) -> Self {
        Self { memory: self.memory.charged_to(owner), ..self.clone() }
    }

    pub(crate) fn memory(&self) -> &ReadMemory {
        &self.memory
    }

    /// Returns the client for forwarded requests.
    pub(crate) fn client(&self) -> &ForwardClient {
        &self.client
    }

    /// Returns the base URLs of the configured metadata nodes.
    pub(crate) fn nodes(&self) -> &[String] {
        &self.nodes
    }

    /// Returns the metadata nodes in the order in which to try them: the controller comes first.
    pub(crate) fn nodes_by_priority(&self) -> Vec<String> {
        let first = self.with_known(|known| known.first_node.clone());
        let others = self.nodes.iter().filter(|node| Some(*node) != first.as_ref()).cloned();
        first.iter().cloned().chain(others).collect()
    }

    /// Sends later requests to this node first: the controller, or a node that responds while there
    /// is none. `None` clears the preference.
    pub(crate) fn prefer_node(&self, url: Option<String>) {
        self.with_known(|known| known.first_node = url);
    }

    /// Remembers the ONLINE brokers.
    pub(crate) fn set_brokers(&self, brokers: &[BrokerInfo]) {
        let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        let kafka_addresses = online.clone().filter_map(|broker| broker.kafka_addresses().pop()).collect();
        let mut urls: Vec<String> = online.map(BrokerInfo::url).collect();
        self.with_known(|known| {
            // Keeps the order, so that a broker that did not respond stays at the end.
            urls.sort_by_key(|url| known.brokers.iter().position(|other| other == url));
            known.brokers = urls;
            known.kafka_addresses = kafka_addresses;
            known.brokers_read_at = Some(Instant::now());
        });
    }

    /// Returns the last known addresses for Kafka clients.
    pub(crate) fn kafka_addresses(&self) -> Vec<common::Endpoint> {
        self.with_known(|known| known.kafka_addresses.clone())
    }

    /// Moves a broker to the end of the list, so that later requests try the others first.
    pub(crate) fn avoid_broker(&self, url: &str) {
        self.with_known(|known| {
            if let Some(position) = known.brokers.iter().position(|other| other == url) {
                let url = known.brokers.remove(position);
                known.brokers.push(url);
            }
        });
    }

    /// Waits until a broker is no longer ONLINE.
    pub(crate) async fn broker_end(&self, login: &Login, url: &str) {
        loop {
            sleep(BROKERS_AGE_MAX).await;
            // Keep waiting if no metadata node responds, because the broker may still be working.
            let brokers = self.brokers(login).await;
            if brokers.is_ok_and(|online| !online.iter().any(|other| other == url)) {
                return;
            }
        }
    }

    /// Returns the ONLINE brokers in the order in which to try them.
    pub(crate) async fn brokers(&self, login: &Login) -> Result<Vec<String>, UpstreamError> {
        let is_new = |known: &KnownProcesses| {
            known.brokers_read_at.is_some_and(|time| time.elapsed() < BROKERS_AGE_MAX)
        };
        if !self.with_known(|known| is_new(known)) {
            let brokers: Vec<BrokerInfo> = self.get_metadata(login, routes::LIST_BROKERS.path).await?;
            self.set_brokers(&brokers);
        }
        Ok(self.with_known(|known| known.brokers.clone()))
    }

    /// Reads from the first metadata node that responds.
    pub(crate) async fn get_metadata<T: DeserializeOwned>(
        &self,
        login: &Login,
        path: &str,
    ) -> Result<T, UpstreamError> {
        let mut last = None;
        for node in self.nodes_by_priority() {
            match self.get(login, &node, path, READ_TIMEOUT).await {
                Err(UpstreamError::NoResponse(error)) => last = Some(error),
                result => {
                    if last.is_some() {
                        self.prefer_node(Some(node));
                    }
                    return result;
                }
            }
        }
        Err(last.map_or_else(no_nodes, UpstreamError::from))
    }

    /// Reads JSON from the process at `base_url`.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        login: &Login,
        base_url: &str,
        path: &str,
        limit: Duration,
    ) -> Result<T, UpstreamError> {
        Ok(self.get_charged(login, base_url, path, limit).await?.0)
    }

    /// Like [`get`](Self::get), for a large value that is kept. Keep the charge with it.
    pub(crate) async fn get_charged<T: DeserializeOwned>(
        &self,
        login: &Login,
        base_url: &str,
        path: &str,
        limit: Duration,
    ) -> Result<(T, Charge), UpstreamError> {
        let (response, memory) = self.exchange(login, base_url, path, None, limit).await?;
        Ok((parse(base_url, &response)?, memory))
    }

    /// Reads JSON that has an `ETag`. Returns `None` if the tag is unchanged.
    pub(crate) async fn get_changed<T: DeserializeOwned>(
        &self,
        login: &Login,
        base_url: &str,
        path: &str,
        tag: Option<HeaderValue>,
    ) -> Result<Option<(T, Charge, Option<HeaderValue>)>, UpstreamError> {
        let condition = tag.map(|tag| (header::IF_NONE_MATCH, tag));
        let (response, memory) = self.exchange(login, base_url, path, condition, READ_TIMEOUT).await?;
        if response.status == StatusCode::NOT_MODIFIED {
            return Ok(None);
        }
        let value = parse(base_url, &response)?;
        Ok(Some((value, memory, response.headers.get(header::ETAG).cloned())))
    }

    /// Sends a `GET` request and reads the response, regardless of its status.
    pub(crate) async fn fetch(
        &self,
        login: &Login,
        base_url: &str,
        path: &str,
    ) -> Result<HttpResponse, HttpError> {
        Ok(self.exchange(login, base_url, path, None, READ_TIMEOUT).await?.0)
    }

    async fn exchange(
        &self,
        login: &Login,
        base_url: &str,
        path: &str,
        additional: Option<(HeaderName, HeaderValue)>,
        limit: Duration,
    ) -> Result<(HttpResponse, Charge), HttpError> {
        let mut headers: HeaderMap = additional.into_iter().collect();
        login.add_to(&mut headers);
        let url = format!("{base_url}{path}");
        let request = ForwardRequest::new(Method::GET, url.as_str(), headers, Bytes::new());
        let reading = Box::pin(async {
            let (head, body) = self.client.send(request).await?.into_parts();
            let (body, memory) = self.memory.read(Body::new(body), &url).await?;
            Ok((HttpResponse { status: head.status, headers: head.headers, body }, memory))
        });
        let result = timeout(limit, reading).await;
        result.unwrap_or_else(|_| Err(HttpError::Timeout { url, timeout_ms: clock::as_ms(limit) }))
    }

    fn with_known<T>(&self, use_known: impl FnOnce(&mut KnownProcesses) -> T) -> T {
        use_known(&mut self.known.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn no_nodes() -> UpstreamError {
    let problem = Problem::new(ErrorCode::NotReady, "no metadata node is configured");
    UpstreamError::Refused(Box::new(problem))
}

/// Parses a successful response. Errors from the cluster are passed through.
fn parse<T: DeserializeOwned>(url: &str, response: &HttpResponse) -> Result<T, UpstreamError> {
    let invalid = |error: serde_json::Error| {
        let detail = format!("status {}, {error}", response.status);
        UpstreamError::Invalid { url: url.to_owned(), detail }
    };
    if response.status.is_success() {
        return response.json().map_err(invalid);
    }
    Err(UpstreamError::Refused(Box::new(response.json().map_err(invalid)?)))
}

/// Returns the URL of the controller, which other nodes include in their responses.
pub(crate) fn controller_in(response_headers: &HeaderMap) -> Option<String> {
    metadata_client::origin(response_headers.get(headers::CONTROLLER_URL)?.to_str().ok()?)
}

#[cfg(test)]
mod tests {
    use axum::{Json, Router, routing::get};
    use http_server::{HttpLimits, KnownHosts};
    use runtime::Tasks;

    use super::*;

    fn upstream() -> Upstream {
        Upstream::new(vec!["http://a:1".to_owned(), "http://b:1".to_owned()], None)
    }

    #[tokio::test]
    async fn the_controller_is_tried_first() {
        let upstream = upstream();
        assert_eq!(upstream.nodes_by_priority(), ["http://a:1", "http://b:1"]);
        upstream.prefer_node(Some("http://b:1".to_owned()));
        assert_eq!(upstream.nodes_by_priority(), ["http://b:1", "http://a:1"]);
        upstream.prefer_node(Some("http://c:1".to_owned()));
        assert_eq!(upstream.nodes_by_priority(), ["http://c:1", "http://a:1", "http://b:1"]);
    }

    #[tokio::test]
    async fn a_node_that_did_not_respond_is_not_tried_first_again() {
        let tasks = Tasks::new();
        let silent = "http://127.0.0.1:1".to_owned();
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().route("/number", get(|| async { Json(7) }));
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());
        let upstream = Upstream::new(vec![silent.clone(), url.clone()], None);
        let number: u64 = upstream.get_metadata(&Login::default(), "/number").await.unwrap();
        assert_eq!((number, upstream.nodes_by_priority()), (7, vec![url, silent]));
    }

    #[tokio::test]
    async fn brokers_that_did_not_respond_are_tried_last() {
        let upstream = upstream();
        let broker = |id: i32, status: &str| -> BrokerInfo {
            serde_json::from_value(serde_json::json!({
                "brokerId": id, "brokerEpoch": 1, "incarnationId": "00000000-0000-0000-0000-000000000001",
                "host": "localhost", "port": id, "kafkaPort": 9092, "rack": null, "status": status,
                "leaderPartitions": 1, "replicaPartitions": 1,
            }))
            .unwrap()
        };
        let brokers = [broker(1, "ONLINE"), broker(2, "ONLINE"), broker(3, "OFFLINE")];
        upstream.set_brokers(&brokers);
        upstream.avoid_broker("http://localhost:1");
        upstream.set_brokers(&brokers);
        let urls = upstream.brokers(&Login::default()).await.unwrap();
        assert_eq!(urls, ["http://localhost:2", "http://localhost:1"]);
    }
}
