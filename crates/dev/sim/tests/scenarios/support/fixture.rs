//! The clients of one broker.

use std::time::Duration;

use broker::Settings;
use http_api::{Readiness, StorageStatus, routes};
use kafka_client::{Address, Cluster, ClusterOptions};
use kafka_wire::Request;
use metadata_client::{HttpClient, HttpOptions, HttpRequest, HttpResponse};
use sim::{SimCluster, eventually};

use super::kafka::Client;

/// The time after which a test fails if it still waits for a client.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the settings of broker 101 with a single heartbeat at the start. The controller fences
/// it, and then sends it no further pushes.
pub(crate) fn without_heartbeats(cluster: &SimCluster) -> Settings {
    let mut settings = cluster.broker_settings(101, &[]);
    settings.timings.heartbeat = WAIT_TIMEOUT * 2;
    settings.timings.session_timeout = WAIT_TIMEOUT * 10;
    settings
}

/// Sends requests to a broker.
pub(crate) struct BrokerFixture {
    pub(crate) cluster: SimCluster,
    id: u16,
    http: HttpClient,
}

impl BrokerFixture {
    /// Starts broker 101 and waits until it is ready.
    pub(crate) async fn start(cluster: &SimCluster, config: &[&str]) -> Self {
        Self::start_with(cluster, cluster.broker_settings(101, config)).await
    }

    /// Starts a broker and waits until it is ready.
    pub(crate) async fn start_with(cluster: &SimCluster, settings: Settings) -> Self {
        let broker = Self::launch(cluster, settings).await;
        cluster.wait_until_ready(broker.id).await;
        broker
    }

    /// Starts a broker and waits only until its REST API responds.
    pub(crate) async fn launch(cluster: &SimCluster, settings: Settings) -> Self {
        let id = u16::try_from(settings.broker_id.0).unwrap();
        cluster.launch_broker(settings).await;
        let broker = Self::of(cluster, id);
        let livez = HttpRequest::get(format!("{}{}", cluster.url(id), routes::LIVEZ.path));
        eventually("the broker responds", async || broker.http.send(livez.clone()).await.is_ok()).await;
        broker
    }

    /// Returns the clients of a broker that has been started.
    pub(crate) fn of(cluster: &SimCluster, id: u16) -> Self {
        // Long enough for long polls.
        let http =
            HttpClient::new(HttpOptions { request_timeout: WAIT_TIMEOUT * 2, ..HttpOptions::default() });
        Self { cluster: cluster.clone(), id, http }
    }

    pub(crate) fn url(&self) -> String {
        self.cluster.url(self.id)
    }

    pub(crate) fn rest_address(&self) -> Address {
        self.url().trim_start_matches("http://").parse().unwrap()
    }

    /// The address of the first Kafka listener.
    pub(crate) fn kafka_address(&self) -> Address {
        self.cluster.kafka_address(self.id)
    }

    /// Returns a handle for the clients of the crate `kafka-client`.
    pub(crate) fn kafka_cluster(&self, options: ClusterOptions) -> Cluster {
        Cluster::new([self.kafka_address()], options)
    }

    /// Sends a Kafka request over a new connection.
    pub(crate) async fn call<R: Request>(&self, version: i16, request: &R) -> R::Response {
        Client::new(self).await.call(version, request).await
    }

    pub(crate) async fn get(&self, path: &str) -> HttpResponse {
        self.http.send(HttpRequest::get(format!("{}{path}", self.url()))).await.unwrap()
    }

    pub(crate) async fn post(&self, path: &str, body: &serde_json::Value) -> HttpResponse {
        self.http.send(HttpRequest::post_json(format!("{}{path}", self.url()), body)).await.unwrap()
    }

    /// Like [`Self::post`], with an `Idempotency-Key`.
    pub(crate) async fn post_once(&self, path: &str, key: u128, body: &serde_json::Value) -> HttpResponse {
        let mut request = HttpRequest::post_json(format!("{}{path}", self.url()), body);
        let key = uuid::Uuid::from_u128(key).to_string().parse().unwrap();
        request.headers.push((http::HeaderName::from_static(http_api::headers::IDEMPOTENCY_KEY), key));
        self.http.send(request).await.unwrap()
    }

    pub(crate) async fn put(&self, path: &str, body: Vec<u8>) -> HttpResponse {
        let mut request = HttpRequest::new(http::Method::PUT, format!("{}{path}", self.url()));
        request.body = Some(body.into());
        self.http.send(request).await.unwrap()
    }

    pub(crate) async fn delete(&self, path: &str) -> HttpResponse {
        self.http.send(HttpRequest::new(http::Method::DELETE, format!("{}{path}", self.url()))).await.unwrap()
    }

    pub(crate) async fn status(&self) -> StorageStatus {
        self.get(routes::STORAGE_STATUS.path).await.json().unwrap()
    }

    pub(crate) async fn readiness(&self) -> Readiness {
        self.get("/readyz?verbose").await.json().unwrap()
    }

    /// Shuts the broker down, as SIGTERM does.
    pub(crate) async fn stop(&self) {
        self.cluster.stop(self.id).await;
    }
}
