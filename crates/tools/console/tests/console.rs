//! The console in front of a mock cluster: pages, forwarding, logins and read-only mode.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests fail by panicking")]

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Json, Router,
    body::Bytes,
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use console::ConsoleOptions;
use http_api::{ErrorCode, Problem, rights::Right, routes};
use http_server::{HttpLimits, KnownHosts};
use metadata_client::{HttpClient, HttpRequest, HttpResponse};
use runtime::Tasks;
use serde_json::{Value, json};
use tokio::{io::AsyncReadExt as _, net::TcpListener};

/// `alice:pencil` in the form of `Authorization: Basic`.
const LOGIN: &str = "Basic YWxpY2U6cGVuY2ls";

const BODY_BYTES_MAX: usize = 1 << 20;

/// A request that the mock cluster has received.
struct Received {
    request: String,
    headers: HeaderMap,
    body: Bytes,
}

/// A process that responds as a metadata node and as a broker.
struct MockCluster {
    url: String,
    requires_login: bool,
    /// The port of another ONLINE broker, which does not respond.
    silent_port: Mutex<Option<u16>>,
    /// Whether all requests fail before their login is checked.
    is_down: AtomicBool,
    changes: Mutex<Vec<Received>>,
}

fn broker(id: i32, port: u16) -> Value {
    json!({
        "brokerId": id, "brokerEpoch": 1, "incarnationId": "00000000-0000-0000-0000-000000000001",
        "host": "127.0.0.1", "port": port, "kafkaPort": null, "rack": null, "status": "ONLINE",
        "leaderPartitions": 1, "replicaPartitions": 1,
    })
}

async fn respond(State(cluster): State<Arc<MockCluster>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    if cluster.is_down.load(Ordering::Relaxed) {
        return StatusCode::BAD_GATEWAY.into_response();
    }
    let is_known = parts.headers.get(header::AUTHORIZATION).is_some_and(|login| login == LOGIN);
    if cluster.requires_login && !is_known {
        let problem = Problem::new(ErrorCode::NotAuthenticated, "log in");
        let ask = [(header::WWW_AUTHENTICATE, "Basic realm=\"dmq\"")];
        return (StatusCode::UNAUTHORIZED, ask, Json(problem)).into_response();
    }
    if parts.method != Method::GET {
        let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.unwrap();
        let request = format!("{} {}", parts.method, parts.uri);
        cluster.changes.lock().unwrap().push(Received { request, headers: parts.headers, body });
        return (StatusCode::CREATED, Json(json!({"done": true}))).into_response();
    }
    let port: u16 = cluster.url.rsplit_once(':').unwrap().1.parse().unwrap();
    match parts.uri.path() {
        path if path == routes::GET_CONTROLLER.path => Json(json!({
            "controllerId": 1, "controllerUrl": cluster.url, "controllerTerm": 1, "timestamp": 0,
        }))
        .into_response(),
        path if path == routes::LIST_BROKERS.path => {
            let silent = *cluster.silent_port.lock().unwrap();
            let brokers = silent.map(|port| broker(100, port)).into_iter().chain([broker(101, port)]);
            Json(brokers.collect::<Vec<Value>>()).into_response()
        }
        _ if parts.uri.query().is_some_and(|query| query.contains("explain")) => {
            StatusCode::BAD_REQUEST.into_response()
        }
        path if path == routes::GET_CLUSTER.path => {
            ([(header::ETAG, "\"1\"")], Json(json!({"version": 1}))).into_response()
        }
        "/api/v1/metadata/brokers/101" => Json(broker(101, port)).into_response(),
        "/api/v1/metadata/topics/orders" => Json(json!({
            "topicName": "orders", "topicId": "00000000-0000-0000-0000-000000000001", "numPartitions": 1,
            "replicationFactor": 2, "partitions": [{
                "id": 0, "leader": 101, "leaderEpoch": 1, "partitionEpoch": 1, "replicas": [101, 102],
                "isr": [101],
            }],
        }))
        .into_response(),
        path if path == routes::GET_LOGS.path => Json(json!([
            {"time": 1_000, "level": "WARN", "target": "disk", "event": "disk.slow", "message": "slow disk"},
            {"time": 2_000, "level": "INFO", "target": "disk", "message": "normal again"},
        ]))
        .into_response(),
        path => {
            let problem = Problem::new(ErrorCode::NotFound, format!("nothing at {path}"));
            (StatusCode::NOT_FOUND, Json(problem)).into_response()
        }
    }
}

struct Fixture {
    cluster: Arc<MockCluster>,
    console: String,
    http: HttpClient,
    _tasks: Tasks,
}

impl Fixture {
    async fn start(requires_login: bool, is_read_only: bool) -> Self {
        Self::start_with(requires_login, is_read_only, None).await
    }

    async fn start_with(requires_login: bool, is_read_only: bool, silent_port: Option<u16>) -> Self {
        let tasks = Tasks::new();
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let cluster = Arc::new(MockCluster {
            url: url.clone(),
            requires_login,
            silent_port: Mutex::new(silent_port),
            is_down: AtomicBool::new(false),
            changes: Mutex::default(),
        });
        let router = Router::new().fallback(respond).with_state(Arc::clone(&cluster));
        http_server::serve(&tasks, listener, router, HttpLimits::default(), KnownHosts::default());

        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let console = format!("http://{}", listener.local_addr().unwrap());
        let hosts = KnownHosts::default();
        let options = ConsoleOptions {
            listener,
            hosts,
            nodes: vec![url],
            tls: None,
            checks_permissions: requires_login,
            is_read_only,
            accepts_remote_logins: false,
            drills: None,
            logs: None,
            assets: None,
        };
        console::start(options, &tasks);
        Self { cluster, console, http: HttpClient::default(), _tasks: tasks }
    }

    async fn send(&self, method: Method, path: &str, headers: &[(&str, &str)], body: Value) -> HttpResponse {
        let mut request = HttpRequest::new(method, format!("{}{path}", self.console));
        request.headers = headers
            .iter()
            .map(|(name, value)| (name.parse::<HeaderName>().unwrap(), HeaderValue::from_str(value).unwrap()))
            .collect();
        request.body = (!body.is_null()).then(|| serde_json::to_vec(&body).unwrap().into());
        self.http.send(request).await.unwrap()
    }

    async fn get(&self, path: &str) -> HttpResponse {
        self.send(Method::GET, path, &[], Value::Null).await
    }
}

fn code(response: &HttpResponse) -> ErrorCode {
    response.json::<Problem>().unwrap().code
}

#[tokio::test]
async fn all_paths_have_the_same_page_with_its_restrictions() {
    let console = Fixture::start(false, false).await;
    let page = console.get("/").await;
    assert_eq!(page.status, StatusCode::OK);
    let policy = page.header("content-security-policy").unwrap();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';"), "{policy}");
    assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"), "{policy}");
    assert_eq!(page.header("x-content-type-options"), Some("nosniff"));
    for path in ["/topics/orders?partition=0", "/groups/a%2Fb", "/timeline"] {
        assert_eq!(console.get(path).await.body, page.body, "{path}");
    }
    assert_eq!(page.header("link"), None);
    for path in ["/topics", "/groups"] {
        let list = console.get(path).await;
        let (first, _) = list.header("link").unwrap().trim_start_matches('<').split_once('>').unwrap();
        // The query is valid. The mock has no metadata, which must not look like an empty list.
        assert_eq!(code(&console.get(first).await), ErrorCode::NotReady, "{first}");
    }
    assert_eq!(console.get("/unknown").await.status, StatusCode::NOT_FOUND);

    let text = String::from_utf8(page.body.to_vec()).unwrap();
    assert!(!text.contains('{'), "{text}");
    let script = text.split('"').find(|part| part.ends_with("/app.js")).unwrap();
    let plain = console.get(script).await;
    assert_eq!(plain.header("content-type"), Some("text/javascript; charset=utf-8"));
    assert_eq!(plain.header("cache-control"), Some("public, max-age=31536000, immutable"));
    let compressed = console.send(Method::GET, script, &[("accept-encoding", "br, gzip")], Value::Null).await;
    assert_eq!(compressed.header("content-encoding"), Some("gzip"));
    assert!(compressed.body.len() < plain.body.len());
    assert_eq!(console.get("/assets/0000/app.js").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn requests_of_users_are_forwarded() {
    let console = Fixture::start(false, false).await;
    let record = json!({"records": [{"value": "x"}]});
    let headers = [("x-on-behalf-of", "10.0.0.7 User:bob"), ("user-agent", "curl/8")];
    let path = "/api/v1/topics/a%2Fb/records?x=1";
    let response = console.send(Method::POST, path, &headers, record.clone()).await;
    assert_eq!(response.status, StatusCode::CREATED);
    assert_eq!(response.json::<Value>().unwrap(), json!({"done": true}));
    {
        let received = console.cluster.changes.lock().unwrap();
        assert_eq!(received[0].request, format!("POST {path}"));
        assert_eq!(serde_json::from_slice::<Value>(&received[0].body).unwrap(), record);
        assert_eq!(received[0].headers["user-agent"], "curl/8");
        assert!(!received[0].headers.contains_key("x-on-behalf-of"));
    }

    // Only nodes send these requests.
    for path in
        [routes::ALTER_ISR.path, routes::PUSH_METADATA.path, "/api/v1/metadata/heartbeat/101", "/api/v1/x"]
    {
        let response = console.send(Method::POST, path, &[], json!({})).await;
        assert_eq!(code(&response), ErrorCode::NotFound, "{path}");
    }
    assert_eq!(console.cluster.changes.lock().unwrap().len(), 1);
}

/// sr#1446, sr#1874
#[tokio::test]
async fn requests_for_the_schema_registry_lose_only_their_prefix() {
    let console = Fixture::start(false, false).await;
    let path = "/subjects/a%2Fb/versions?normalize=true";
    let response = console.send(Method::POST, &format!("/api/v1/registry{path}"), &[], json!({})).await;
    assert_eq!(response.status, StatusCode::CREATED);
    assert_eq!(console.cluster.changes.lock().unwrap()[0].request, format!("POST {path}"));
    let other = console.send(Method::POST, "/api/v1/registry/api/v1/transactions", &[], json!({})).await;
    assert_eq!(code(&other), ErrorCode::NotFound);
}

#[tokio::test]
async fn a_read_only_console_compares_schemas_but_registers_none() {
    let console = Fixture::start(false, true).await;
    let send = |path| console.send(Method::POST, path, &[], json!({}));
    assert_eq!(code(&send("/api/v1/registry/subjects/a/versions").await), ErrorCode::ReadOnly);
    assert!(send("/api/v1/registry/compatibility/subjects/a/versions/1").await.status.is_success());
}

#[tokio::test]
async fn a_read_only_console_refuses_all_changes() {
    let console = Fixture::start(false, true).await;
    for (method, path) in [
        (Method::POST, "/api/v1/topics/orders/records"),
        (Method::DELETE, "/api/v1/metadata/topics/orders"),
        (Method::POST, "/api/v1/groups/billing/poll"),
        (Method::POST, "/api/v1/moves"),
        (Method::DELETE, "/api/v1/moves"),
        (Method::POST, "/api/v1/transactional-ids/checkout/abort"),
        (Method::DELETE, "/api/v1/mirrors/old"),
    ] {
        let response = console.send(method, path, &[], json!({})).await;
        assert_eq!(code(&response), ErrorCode::ReadOnly, "{path}");
    }
    let stop = console.send(Method::PATCH, "/api/v1/mirrors/old", &[], json!({"stopped": true})).await;
    assert_eq!(code(&stop), ErrorCode::ReadOnly);
    assert!(console.cluster.changes.lock().unwrap().is_empty());
    assert_eq!(console.get(routes::GET_CONTROLLER.path).await.status, StatusCode::OK);
    assert_eq!(console.get("/api/v1/session").await.json::<Value>().unwrap()["readOnly"], true);
}

#[tokio::test]
async fn browsers_log_in_with_a_password_that_the_cluster_checks() {
    let console = Fixture::start(true, false).await;
    let refused = console.get(routes::GET_CONTROLLER.path).await;
    assert_eq!(code(&refused), ErrorCode::NotAuthenticated);
    assert_eq!(refused.header("www-authenticate"), None, "browsers would ask for a password");
    assert_eq!(console.get("/api/v1/session").await.json::<Value>().unwrap()["mustLogIn"], true);

    let log_in = async |password: &str| {
        let body = json!({"user": "alice", "password": password});
        console.send(Method::POST, "/api/v1/session", &[], body).await
    };
    assert_eq!(code(&log_in("pen").await), ErrorCode::NotAuthenticated);
    let accepted = log_in("pencil").await;
    assert_eq!(accepted.status, StatusCode::NO_CONTENT);
    let cookie = accepted.header("set-cookie").unwrap().split(';').next().unwrap().to_owned();
    let cookie = ("cookie", cookie.as_str());
    let session = console.send(Method::GET, "/api/v1/session", &[cookie], Value::Null).await;
    assert_eq!(session.json::<Value>().unwrap()["user"], "alice");

    let path = "/api/v1/metadata/topics";
    let forged = console.send(Method::POST, path, &[cookie], json!({})).await;
    assert_eq!(code(&forged), ErrorCode::CrossSite);
    let sent = console.send(Method::POST, path, &[cookie, ("x-dmq-console", "1")], json!({})).await;
    assert_eq!(sent.status, StatusCode::CREATED);
    assert_eq!(console.cluster.changes.lock().unwrap()[0].headers["authorization"], LOGIN);

    console.send(Method::DELETE, "/api/v1/session", &[cookie], Value::Null).await;
    let ended = console.send(Method::GET, routes::GET_CONTROLLER.path, &[cookie], Value::Null).await;
    assert_eq!(code(&ended), ErrorCode::NotAuthenticated);
}

#[tokio::test]
async fn the_overview_of_a_cluster_without_a_controller_names_the_problem() {
    let console = Fixture::start(false, false).await;
    let response = console.get("/api/v1/overview").await;
    let overview: Value = response.json().unwrap();
    assert_eq!(overview["problems"][0]["kind"], "METADATA_NODE_MISSING", "{overview}");
    assert_eq!(overview["problems"][1]["kind"], "NO_CONTROLLER", "{overview}");
    assert_eq!(overview["answer"]["severity"], "ERROR");
    assert!(overview["nodes"][0]["error"].as_str().unwrap().contains("nothing at /api/v1/raft/status"));
}

#[tokio::test]
async fn explanations_are_added_to_the_responses_of_the_cluster() {
    let console = Fixture::start(false, false).await;
    for (path, healthy, text) in [
        (routes::GET_CLUSTER.path, false, "No metadata node responds"),
        ("/api/v1/metadata/topics/orders", false, "1 partition is under-replicated: replicas on broker 102"),
        ("/api/v1/metadata/brokers/101", true, "broker 101 is ONLINE"),
    ] {
        let response = console.get(&format!("{path}?explain")).await;
        assert_eq!(response.header("etag"), None, "{path}");
        let mut resource: Value = response.json().unwrap();
        let explanation = resource.as_object_mut().unwrap().remove("explanation").unwrap();
        assert_eq!(explanation["healthy"], healthy, "{explanation}");
        assert!(explanation["text"].as_str().unwrap().starts_with(text), "{explanation}");
        assert_eq!(resource, console.get(path).await.json::<Value>().unwrap(), "{path}");
    }
    assert_eq!(code(&console.get("/api/v1/metadata/topics/other?explain").await), ErrorCode::NotFound);
    assert_eq!(
        code(&console.get("/api/v1/metadata/cluster?explain&at=1").await),
        ErrorCode::InvalidParameter
    );

    let secure = Fixture::start(true, false).await;
    assert_eq!(code(&secure.get("/api/v1/metadata/cluster?explain").await), ErrorCode::NotAuthenticated);
}

#[tokio::test]
async fn logs_come_from_the_processes_if_there_are_no_files() {
    let console = Fixture::start(false, false).await;
    let logs: Value = console.get("/api/v1/logs?text=SLOW&until=2026-12-01T10:00:00Z").await.json().unwrap();
    let line = json!({
        "process": console.cluster.url, "time": 1_000, "level": "WARN",
        "target": "disk", "event": "disk.slow", "message": "slow disk"
    });
    assert_eq!((&logs["lines"], &logs["missing"]), (&json!([line]), &json!([])), "{logs}");
    let refused = console.get("/api/v1/logs?until=yesterday").await;
    assert_eq!(code(&refused), ErrorCode::InvalidParameter);
}

#[tokio::test]
async fn reads_do_not_wait_for_a_broker_that_went_offline() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = silent.local_addr().unwrap().port();
    let console = Fixture::start_with(false, false, Some(port)).await;
    let url = format!("{}/api/v1/topics/orders/writers", console.console);
    let request = HttpRequest::new(Method::GET, url).timeout(Duration::from_secs(30));
    let broker = async {
        let mut connections = Vec::new();
        loop {
            // The console also sends requests of its own.
            let (mut connection, _) = silent.accept().await.unwrap();
            let mut start = [0; 18];
            connection.read_exact(&mut start).await.unwrap();
            connections.push(connection);
            if start == *b"GET /api/v1/topics" {
                break;
            }
        }
        *console.cluster.silent_port.lock().unwrap() = None;
        connections
    };
    let (response, _connections) = tokio::join!(console.http.send(request), broker);
    assert_eq!(code(&response.unwrap()), ErrorCode::NotFound, "the response of the other broker");
}

#[tokio::test]
async fn pools_have_metrics() {
    let console = Fixture::start(false, false).await;
    let text = String::from_utf8(console.get(routes::METRICS.path).await.body.to_vec()).unwrap();
    for pool in [
        "console_bodies",
        "console_logins",
        "console_reads",
        "console_sessions",
        "console_work",
        "http_connections",
    ] {
        assert!(text.contains(&format!("dmq_pool_refusals_total{{pool=\"{pool}\"}} 0\n")), "{text}");
    }
    assert!(text.contains("dmq_pool_bytes{pool=\"console_logins\"} 1048576\n"), "{text}");
}

#[tokio::test]
async fn each_route_checks_the_login_before_its_parameters() {
    let console = Fixture::start(true, false).await;
    for route in console::own_routes().filter(|route| route.right != Right::Anyone) {
        let path = route.path.replace(['{', '}'], "") + "?unknown=1";
        let response = console.send(route.method.parse().unwrap(), &path, &[], Value::Null).await;
        assert_eq!(code(&response), ErrorCode::NotAuthenticated, "{route}");
    }
}

#[tokio::test]
async fn parameters_that_multiply_the_work_are_bounded() {
    let console = Fixture::start(false, false).await;
    let long = "h".repeat(30_000);
    let topics = "a,".repeat(15_000);
    for path in [
        format!(
            "/api/v1/permissions/plan?user=a&permission=ALLOW&activity=manage&host={long}&topics={topics}"
        ),
        format!("/api/v1/permissions?filter={long}"),
        format!("/api/v1/logs?text={long}"),
    ] {
        let problem: Problem = console.get(&path).await.json().unwrap();
        assert_eq!(problem.code, ErrorCode::InvalidParameter);
        assert!(problem.detail.contains("bytes; the maximum is"), "{problem}");
    }
}

#[tokio::test]
async fn an_outage_admits_only_the_logins_that_the_cluster_has_accepted() {
    let console = Fixture::start(true, false).await;
    let status = async |login: &str, path: &str| {
        console.send(Method::GET, path, &[("authorization", login)], Value::Null).await.status
    };
    let names = "/api/v1/settings/names";
    assert_eq!(status(LOGIN, names).await, StatusCode::OK);
    console.cluster.is_down.store(true, Ordering::Relaxed);
    let guess = "Basic YWxpY2U6cGVu";
    assert_eq!(status(guess, routes::LIST_TOPICS.path).await, StatusCode::BAD_GATEWAY);
    assert_eq!(status(guess, names).await, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(status(LOGIN, names).await, StatusCode::OK);
}

#[tokio::test]
async fn elections_that_no_node_returns_are_not_an_empty_list() {
    let console = Fixture::start(false, false).await;
    assert_eq!(code(&console.get("/api/v1/raft/events").await), ErrorCode::NotFound);
}
