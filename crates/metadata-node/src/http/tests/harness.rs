//! [`TestNode`]: a complete metadata node in this process, without signal handling.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    Router,
    body::Body,
    http::{HeaderMap, Method, Request, StatusCode},
};
use common::{ClusterId, ListenerName, NodeId};
use http_api::{ErrorCode, Problem};
use http_body_util::BodyExt;
use runtime::{Tasks, budget::PoolCollector};
use serde_json::Value;
use settings::services_json::{BrokerTimings, SecurityConfig};
use tower::ServiceExt;

use crate::{
    http::{Api, ColdRoutes, authorizer, router},
    kv::KvService,
    leadership::{Controller, ControllerConfig},
    metrics::Metrics,
    raft::{Consensus, ConsensusConfig, config::Timings},
    store::{StoreConfig, memory::MemoryDatabase},
};

/// The timeout of all conditions. No condition takes this long if it ever becomes true.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The session timeout of brokers. The registered brokers of most tests send no heartbeats, and
/// must not expire on a busy machine.
pub(crate) const SESSION: Duration = Duration::from_secs(600);

/// The client of the requests that tests send directly to the router.
const PEER: ([u8; 4], u16) = ([10, 0, 0, 7], 50_000);

/// A node and its resources.
pub(crate) struct TestNode {
    pub(crate) consensus: Consensus,
    pub(crate) router: Router,
    api: Arc<Api>,
    pub(crate) url: String,
    pub(crate) tasks: Tasks,
}

/// A response of the API.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

impl TestResponse {
    /// Parses the body as JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Parses the problem and checks its fields.
    pub(crate) fn problem(&self) -> Problem {
        assert_eq!(self.header("content-type"), Some("application/problem+json"), "{self:?}");
        let problem: Problem = serde_json::from_value(self.json()).unwrap();
        assert_eq!(problem.status, problem.code.status(), "{self:?}");
        assert!(!problem.detail.is_empty() && !problem.title.is_empty(), "{self:?}");
        assert!(problem.kind.starts_with("urn:dmq:problem:"), "{self:?}");
        problem
    }

    /// Checks that the response is this problem with its status.
    #[track_caller]
    pub(crate) fn expect_problem(&self, code: ErrorCode) -> Problem {
        let problem = self.problem();
        assert_eq!(problem.code, code, "{self:?}");
        assert_eq!(self.status.as_u16(), code.status(), "{self:?}");
        problem
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// Checks the status and returns the body.
    #[track_caller]
    pub(crate) fn expect_status(&self, status: u16) -> Value {
        assert_eq!(self.status.as_u16(), status, "{self:?}");
        if self.body.is_empty() { Value::Null } else { self.json() }
    }
}

/// Returns the URLs of `size` nodes on free ports.
pub(crate) async fn founders(size: u64) -> BTreeMap<NodeId, String> {
    // All listeners stay open until the end, so that no port is used twice.
    let mut listeners = Vec::new();
    let mut founders = BTreeMap::new();
    for id in 1..=size {
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        founders.insert(NodeId(id), format!("http://{}", listener.local_addr().unwrap()));
        listeners.push(listener);
    }
    founders
}

impl TestNode {
    /// Starts a cluster of one node, and waits until it leads.
    pub(crate) async fn leading() -> Self {
        Self::leading_with(SESSION).await
    }

    /// Starts a cluster of one node with this session timeout of brokers, and waits until it leads.
    pub(crate) async fn leading_with(session_timeout: Duration) -> Self {
        let node = Self::start(1, &founders(1).await, session_timeout).await;
        node.admit();
        node.eventually("leadership", || node.consensus.leader().is_self.then_some(())).await;
        node
    }

    /// Starts one of several nodes. It participates after [`Self::admit`] has been called.
    pub(crate) async fn start(
        id: u64,
        founders: &BTreeMap<NodeId, String>,
        session_timeout: Duration,
    ) -> Self {
        let tasks = Tasks::new();
        let cluster_id = ClusterId("test".into());
        let metrics = Arc::new(Metrics::default());
        let config = StoreConfig::new("memory", cluster_id.clone(), NodeId(id));
        let opened = MemoryDatabase::default().open(config, metrics.store.clone()).await;
        let (store, writer, opened) = opened.unwrap();
        tasks.spawn(runtime::TaskKind::Storage, "store.writer", |_stop| writer.run());
        let config = ConsensusConfig {
            cluster_id,
            node_id: NodeId(id),
            founders: founders.clone(),
            timings: Timings::new(100, (200, 300)),
        };
        let consensus = Consensus::start(config, store.clone(), &opened, &tasks).await.unwrap();
        let config = ControllerConfig {
            timings: BrokerTimings {
                session_timeout,
                leader_rebalance: Duration::from_millis(50),
                ..BrokerTimings::default()
            },
            configured_brokers: Vec::new(),
            replication_factor_cap: None,
        };
        let controller = Controller::start(consensus.clone(), Arc::clone(&metrics), config, &tasks);
        let authorizer = authorizer(&SecurityConfig::default(), &consensus).unwrap();
        let kv = KvService::start(consensus.clone(), &tasks);
        let api = Api::new(consensus.clone(), store, controller, kv, metrics, authorizer, &tasks);
        api.report_pools(PoolCollector::default());
        let router = router(Arc::clone(&api), ColdRoutes::new());
        let url = founders[&NodeId(id)].clone();
        let (host, port) = url.trim_start_matches("http://").split_once(':').unwrap();
        let listener = runtime::listen::bind(host, port.parse().unwrap()).await.unwrap();
        http_server::serve(
            &tasks,
            listener,
            router.clone(),
            http_server::HttpLimits::default(),
            http_server::KnownHosts::default(),
        );
        Self { consensus, router, api, url, tasks }
    }

    /// Returns the interface to the tasks of the controller.
    pub(crate) fn controller(&self) -> &Controller {
        &self.api.controller
    }

    /// Returns another router for the same node, with these security settings.
    pub(crate) fn secure_router(&self, security: &SecurityConfig) -> Router {
        let authorizer = authorizer(security, &self.consensus).unwrap();
        router(self.api.with_authorizer(authorizer), ColdRoutes::new())
    }

    /// Lets the node participate in its quorum.
    pub(crate) fn admit(&self) {
        let consensus = self.consensus.clone();
        self.tasks.spawn(runtime::TaskKind::Background, "admit", |_stop| async move {
            consensus.admit().await.map(drop)
        });
    }

    /// Sends a request directly to the router.
    pub(crate) async fn send(&self, mut request: Request<Body>) -> TestResponse {
        let session = ClientSession::anonymous(ListenerName::REST, PEER.into());
        request.extensions_mut().insert(Arc::new(session));
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let body = String::from_utf8(body.to_vec()).unwrap();
        TestResponse { status: parts.status, headers: parts.headers, body }
    }

    /// Sends `GET path`.
    pub(crate) async fn get(&self, path: &str) -> TestResponse {
        self.send(Request::get(path).body(Body::empty()).unwrap()).await
    }

    /// Sends a request with a JSON body.
    pub(crate) async fn call(&self, method: Method, path: &str, body: &Value) -> TestResponse {
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        self.send(request.body(Body::from(body.to_string())).unwrap()).await
    }

    /// Sends `POST path` with a JSON body.
    pub(crate) async fn post(&self, path: &str, body: &Value) -> TestResponse {
        self.call(Method::POST, path, body).await
    }

    /// Sends a request without a body.
    pub(crate) async fn send_empty(&self, method: Method, path: &str) -> TestResponse {
        self.send(Request::builder().method(method).uri(path).body(Body::empty()).unwrap()).await
    }

    /// Registers broker `id` at `port`, and returns its epoch.
    pub(crate) async fn register(&self, id: i32, port: u16) -> i64 {
        let incarnation = uuid::Uuid::new_v4();
        self.register_as(id, port, incarnation).await.expect_status(201)["brokerEpoch"].as_i64().unwrap()
    }

    /// Registers broker `id` at `port` with this incarnation.
    pub(crate) async fn register_as(&self, id: i32, port: u16, incarnation: uuid::Uuid) -> TestResponse {
        let body = serde_json::json!({
            "brokerId": id, "host": "127.0.0.1", "port": port, "incarnationId": incarnation,
        });
        self.post("/api/v1/metadata/brokers", &body).await
    }

    /// Repeats `condition` until it returns a value.
    pub(crate) async fn eventually<T>(&self, what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
        let missing = || format!("{:#?}", self.consensus.status());
        testkit::eventually(what, TIMEOUT, async || condition().ok_or_else(missing)).await
    }
}
