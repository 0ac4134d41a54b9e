//! Mock metadata nodes with scripted responses.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use access::quota::QuotaKey;
use auth::quotas::exhausted;
use axum::{
    Json, Router,
    body::Body,
    extract::{Request, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use common::{NodeId, Term};
use http_api::{ControllerInfo, ErrorCode, Problem, headers};
use http_server::{HttpLimits, ProblemResponse};
use runtime::Tasks;
use tokio::{sync::Notify, time::timeout};
use transport::Listener;

/// The timeout for events that tests wait for.
const DEADLINE: Duration = Duration::from_secs(60);

/// The response from a node to one request.
pub(crate) enum MockResponse {
    /// 200 with this body.
    Json(serde_json::Value),
    /// An error with this code.
    Problem(ErrorCode),
    /// 429 for `producer_byte_rate`, with this time to wait.
    Throttled(Duration),
    /// 503 with the URL of the controller.
    NotController(String),
    /// 307 to the same path at this URL.
    Redirect(String),
    NoResponse,
    /// The connection is closed during the response.
    Break,
}

#[derive(Default)]
struct Script {
    /// Whether requests for `/controller` get a 401.
    refuses_logins: AtomicBool,
    controller: Mutex<Option<ControllerInfo>>,
    /// The responses to all requests except `/controller`, in order. Afterwards 200 with `null`.
    responses: Mutex<VecDeque<MockResponse>>,
    requests: Mutex<Vec<HeaderMap>>,
    /// Notified of each request except `/controller`.
    request_received: Notify,
    /// Notified of each request for `/controller`.
    controller_request_received: Notify,
}

/// A mock metadata node.
pub(crate) struct Node {
    pub(crate) url: String,
    script: Arc<Script>,
    _tasks: Tasks,
}

impl Node {
    pub(crate) async fn start() -> Self {
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let script = Arc::new(Script::default());
        let tasks = Tasks::new();
        let router = Router::new().fallback(respond).with_state(Arc::clone(&script));
        http_server::serve(
            &tasks,
            listener,
            router,
            HttpLimits::default(),
            http_server::KnownHosts::default(),
        );
        Self { url, script, _tasks: tasks }
    }

    pub(crate) fn set_controller(&self, url: &str, id: u64, term: u64) {
        *self.script.controller.lock().unwrap() = Some(ControllerInfo {
            controller_id: NodeId(id),
            controller_url: url.to_owned(),
            controller_term: Term(term),
            timestamp: 0,
        });
    }

    /// Lets the node respond to requests for `/controller` with 401.
    pub(crate) fn refuse_logins(&self) {
        self.script.refuses_logins.store(true, Ordering::Relaxed);
    }

    pub(crate) fn will_respond(&self, responses: impl IntoIterator<Item = MockResponse>) {
        self.script.responses.lock().unwrap().extend(responses);
    }

    /// Returns the headers of all requests except those for `/controller`.
    pub(crate) fn requests(&self) -> Vec<HeaderMap> {
        self.script.requests.lock().unwrap().clone()
    }

    /// Waits for a request other than `/controller`.
    pub(crate) async fn wait_for_request(&self) {
        timeout(DEADLINE, self.script.request_received.notified()).await.unwrap();
    }

    pub(crate) async fn wait_for_controller_request(&self) {
        timeout(DEADLINE, self.script.controller_request_received.notified()).await.unwrap();
    }
}

async fn respond(State(script): State<Arc<Script>>, request: Request) -> Response {
    if request.uri().path() == http_api::routes::GET_CONTROLLER.path {
        let known = script.controller.lock().unwrap().clone();
        script.controller_request_received.notify_one();
        if script.refuses_logins.load(Ordering::Relaxed) {
            return problem(ErrorCode::NotAuthenticated).into_response();
        }
        return match known {
            Some(info) => Json(info).into_response(),
            None => problem(ErrorCode::NotController).into_response(),
        };
    }
    script.requests.lock().unwrap().push(request.headers().clone());
    script.request_received.notify_one();
    let next = script.responses.lock().unwrap().pop_front();
    match next.unwrap_or(MockResponse::Json(serde_json::Value::Null)) {
        MockResponse::Json(value) => Json(value).into_response(),
        MockResponse::Problem(code) => problem(code).into_response(),
        MockResponse::Throttled(wait) => {
            ProblemResponse::from(exhausted(QuotaKey::ProducerByteRate, wait)).into_response()
        }
        MockResponse::NotController(url) => {
            let headers = [(headers::CONTROLLER_LEADER, "9".to_owned()), (headers::CONTROLLER_URL, url)];
            (headers, problem(ErrorCode::NotController)).into_response()
        }
        MockResponse::Redirect(url) => {
            let location = format!("{url}{}", request.uri());
            (StatusCode::TEMPORARY_REDIRECT, [("location", location)]).into_response()
        }
        MockResponse::NoResponse => std::future::pending().await,
        MockResponse::Break => {
            let broken =
                futures_util::stream::once(async { Err::<String, _>(std::io::Error::other("broken")) });
            ([("content-length", "10")], Body::from_stream(broken)).into_response()
        }
    }
}

fn problem(code: ErrorCode) -> (StatusCode, Json<Problem>) {
    (StatusCode::from_u16(code.status()).unwrap(), Json(Problem::new(code, "scripted error")))
}

/// Returns a listener and its URL. Clients get no response until the test accepts their connection.
pub(crate) async fn listen() -> (Listener, String) {
    let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

/// A URL whose port refuses connections.
pub(crate) async fn closed_port() -> String {
    let (listener, url) = listen().await;
    drop(listener);
    url
}
