//! Tests of the server. Those of timeouts run on a paused clock, the others with real sockets.

use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, Bytes},
    routing::{get, post},
};
use common::IncarnationId;
use http_api::{Livez, ProcessRole};
use runtime::{TaskKind, Tasks, listen::bind};
use testkit::with_paused_clock;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::Instant,
};
use transport::Stream;

use super::*;

const GRACE: Duration = Duration::from_secs(30);

/// The timeout that a test examines. It is shorter than the defaults of all others.
const SHORT: Duration = Duration::from_millis(400);

/// More than the buffers of a socket can hold.
const LARGE_BYTES: usize = 32 << 20;

async fn panicking_handler() {
    panic!("handler")
}

async fn server(limits: HttpLimits) -> (Tasks, SocketAddr) {
    let tasks = Tasks::new();
    let incarnation_id = IncarnationId("00000000-0000-0000-0000-000000000007".parse().unwrap());
    let livez = super::livez(
        &tasks,
        Livez {
            alive: true,
            role: ProcessRole::Broker,
            id: 7,
            incarnation_id,
            public_key: None,
            max_feature_level: None,
        },
    );
    let router = Router::new()
        .route("/hello", get(|| async { "hello" }))
        .route("/slow", get(|| async { tokio::time::sleep(SHORT * 4).await }))
        .route("/large", get(|| async { vec![0_u8; LARGE_BYTES] }))
        .route("/subjects/large", post(|| async { vec![0_u8; LARGE_BYTES] }))
        .route("/panic", get(panicking_handler))
        .route("/length", post(|body: Bytes| async move { body.len().to_string() }))
        .merge(livez);
    let listener = bind("localhost", 0).await.unwrap();
    let address = listener.local_addr().unwrap();
    serve(&tasks, listener, router, limits, KnownHosts::default());
    (tasks, address)
}

struct Client(Stream);

impl Client {
    async fn connect(address: SocketAddr) -> Self {
        Self(transport::connect("127.0.0.1", address.port()).await.unwrap())
    }

    async fn send(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    async fn get(&mut self, path: &str) -> String {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")).await;
        self.read_until("\r\n\r\n").await
    }

    /// Reads until `end` has arrived.
    async fn read_until(&mut self, end: &str) -> String {
        let mut text = Vec::new();
        while !String::from_utf8_lossy(&text).contains(end) {
            let mut byte = [0];
            let read = tokio::time::timeout(GRACE, self.0.read(&mut byte)).await.expect("a response in time");
            assert_eq!(read.unwrap(), 1, "closed after {:?}", String::from_utf8_lossy(&text));
            text.extend(byte);
        }
        String::from_utf8(text).unwrap()
    }

    /// Waits until the server closes the connection. Returns everything that it sent until then.
    async fn read_to_end(&mut self) -> String {
        let mut text = Vec::new();
        let read = tokio::time::timeout(GRACE, self.0.read_to_end(&mut text)).await.expect("an end in time");
        // A reset ends the connection, too.
        let _ = read;
        String::from_utf8_lossy(&text).into_owned()
    }
}

#[test]
fn a_connection_serves_several_requests_and_is_drained() {
    with_paused_clock(async {
        let (tasks, address) = server(HttpLimits::default()).await;
        let mut client = Client::connect(address).await;
        assert!(client.get("/hello").await.starts_with("HTTP/1.1 200 OK"));
        client.read_until("hello").await;
        assert!(client.get("/nowhere").await.starts_with("HTTP/1.1 404"));
        // A request that has been received is completed during the shutdown.
        client.send("GET /slow HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
        let sent = Instant::now();
        tokio::time::sleep(SHORT).await;
        assert_eq!(tasks.drain(GRACE).await, Vec::<&str>::new());
        assert_eq!(sent.elapsed(), SHORT * 4);
        assert!(client.read_to_end().await.starts_with("HTTP/1.1 200 OK"));
        assert!(transport::connect("127.0.0.1", address.port()).await.is_err());
    });
}

#[test]
fn a_watch_returns_the_identity_first_and_leaving_last() {
    with_paused_clock(async {
        let (tasks, address) =
            server(HttpLimits { header_timeout: SHORT, idle_timeout: SHORT, ..HttpLimits::default() }).await;
        let mut client = Client::connect(address).await;
        assert!(client.get("/livez?watch=true").await.starts_with("HTTP/1.1 200 OK"));
        client.read_until("00000000-0000-0000-0000-000000000007").await;
        // A watch is not idle: it lasts longer than all timeouts of idle connections.
        assert!(tokio::time::timeout(SHORT * 3, client.read_until("leaving\n")).await.is_err());
        tasks.drain(GRACE).await;
        assert!(client.read_to_end().await.contains("leaving\n"));
    });
}

#[test]
fn clients_that_send_no_complete_head_are_disconnected() {
    with_paused_clock(async {
        let (_tasks, address) = server(HttpLimits { header_timeout: SHORT, ..HttpLimits::default() }).await;
        let mut silent = Client::connect(address).await;
        let mut slow = Client::connect(address).await;
        slow.send("GET /hello HTTP/1.1\r\nhost:").await;
        let connected = Instant::now();
        assert_eq!(silent.read_to_end().await, "");
        assert_eq!(connected.elapsed(), SHORT);
        slow.read_to_end().await;
        assert_eq!(connected.elapsed(), SHORT);
        // The idle timeout between two requests is longer, but the timeout for the next head is the
        // same.
        let mut second = Client::connect(address).await;
        second.get("/hello").await;
        second.read_until("hello").await;
        tokio::time::sleep(SHORT * 2).await;
        second.get("/hello").await;
        second.read_until("hello").await;
        second.send("GET").await;
        let sent = Instant::now();
        second.read_to_end().await;
        assert_eq!(sent.elapsed(), SHORT);
    });
}

#[test]
fn idle_connections_are_closed_and_active_ones_are_not() {
    with_paused_clock(async {
        let limits = HttpLimits { header_timeout: SHORT, idle_timeout: SHORT, ..HttpLimits::default() };
        let (_tasks, address) = server(limits).await;
        let mut client = Client::connect(address).await;
        assert!(client.get("/slow").await.starts_with("HTTP/1.1 200 OK"));
        let responded = Instant::now();
        assert_eq!(client.read_to_end().await, "");
        // The connection notices the end of a request when its timer next expires.
        assert!((SHORT..=2 * SHORT).contains(&responded.elapsed()), "{:?}", responded.elapsed());
    });
}

#[test]
fn request_bodies_have_a_maximum_size_and_a_stall_timeout() {
    with_paused_clock(async {
        let limits = HttpLimits { body_bytes_max: 10, body_stall_timeout: SHORT, ..HttpLimits::default() };
        let (_tasks, address) = server(limits).await;
        let post = |length: usize| {
            format!("POST /length HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n")
        };
        let mut client = Client::connect(address).await;
        client.send(&format!("{}0123456789", post(10))).await;
        assert!(client.read_until("\r\n\r\n10").await.starts_with("HTTP/1.1 200 OK"));
        client.send(&format!("{}0123456789a", post(11))).await;
        assert!(client.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 413"));
        let mut stalled = Client::connect(address).await;
        stalled.send(&format!("{}0123", post(10))).await;
        let sent = Instant::now();
        assert!(stalled.read_to_end().await.starts_with("HTTP/1.1 400"));
        assert_eq!(sent.elapsed(), SHORT);
    });
}

#[test]
fn clients_that_do_not_read_the_response_are_disconnected() {
    with_paused_clock(async {
        let tasks = Tasks::new();
        let (open, dropped) = tokio::sync::oneshot::channel::<()>();
        let open = Arc::new(Mutex::new(Some(open)));
        let flood = async move || {
            let open = open.lock().unwrap().take();
            let chunk = Bytes::from_static(&[b'x'; 1 << 16]);
            Body::from_stream(futures_util::stream::repeat_with(move || {
                let _open = &open;
                Ok::<_, Infallible>(chunk.clone())
            }))
        };
        let listener = bind("localhost", 0).await.unwrap();
        let mut client = Client::connect(listener.local_addr().unwrap()).await;
        let router = Router::new().route("/flood", get(flood));
        serve(
            &tasks,
            listener,
            router,
            HttpLimits { response_stall_timeout: SHORT, ..HttpLimits::default() },
            KnownHosts::default(),
        );
        client.get("/flood").await;
        // The client stops reading, and the response is endless.
        let stopped = Instant::now();
        assert!(tokio::time::timeout(GRACE, dropped).await.expect("an end in time").is_err());
        assert_eq!(stopped.elapsed(), SHORT);
        assert_eq!(tasks.drain(GRACE).await, Vec::<&str>::new());
    });
}

#[test]
fn a_connection_above_the_limit_replaces_the_idlest_one() {
    with_paused_clock(async {
        let (_tasks, address) = server(HttpLimits { connections_max: 1, ..HttpLimits::default() }).await;
        let mut watch = Client::connect(address).await;
        watch.get("/livez?watch=true").await;
        let mut second = Client::connect(address).await;
        assert!(second.get("/hello").await.starts_with("HTTP/1.1 200 OK"));
        assert!(!watch.read_to_end().await.contains("leaving"));
    });
}

#[tokio::test]
async fn unread_responses_count_against_the_share_of_their_client() {
    let (_tasks, address) =
        server(HttpLimits { unsent_bytes_max: LARGE_BYTES, ..HttpLimits::default() }).await;
    let mut unread = Client::connect(address).await;
    let mut second = Client::connect(address).await;
    assert!(unread.get("/large").await.starts_with("HTTP/1.1 200 OK"));
    assert!(second.get("/large").await.starts_with("HTTP/1.1 503"));
    second.read_until("}").await;
    second.send("POST /subjects/large HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n").await;
    assert!(second.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 503"), "a lookup of a schema");
    second.read_until("}").await;
    assert!(second.get("/hello").await.starts_with("HTTP/1.1 200 OK"));
    unread.0.read_exact(&mut vec![0; LARGE_BYTES]).await.unwrap();
    assert!(unread.get("/large").await.starts_with("HTTP/1.1 200 OK"));
}

#[test]
fn streams_build_no_frame_while_their_client_has_no_room() {
    with_paused_clock(async {
        let tasks = Tasks::new();
        let built = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&built);
        let stream = async move || {
            let frames = futures_util::stream::once(async move {
                *counter.lock().unwrap() += 1;
                Ok::<_, Infallible>(vec![0_u8; LARGE_BYTES])
            });
            (axum::Extension(FrameBytes(LARGE_BYTES)), Body::from_stream(frames))
        };
        let listener = bind("localhost", 0).await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = HttpLimits { unsent_bytes_max: LARGE_BYTES, ..HttpLimits::default() };
        serve(&tasks, listener, Router::new().route("/stream", get(stream)), limits, KnownHosts::default());
        let mut unread = Client::connect(address).await;
        let mut second = Client::connect(address).await;
        for client in [&mut unread, &mut second] {
            assert!(client.get("/stream").await.starts_with("HTTP/1.1 200 OK"));
        }
        assert!(tokio::time::timeout(SHORT, second.0.read_u8()).await.is_err());
        assert_eq!(*built.lock().unwrap(), 1);
        drop(unread);
        second.read_until("\r\n").await;
        assert_eq!(*built.lock().unwrap(), 2);
    });
}

#[tokio::test]
async fn a_panic_in_a_handler_causes_a_500_response_only() {
    let (tasks, address) = server(HttpLimits::default()).await;
    let mut client = Client::connect(address).await;
    let response = client.get("/panic").await;
    assert!(
        response.starts_with("HTTP/1.1 500") && response.contains("application/problem+json"),
        "{response}"
    );
    client.read_until("}").await;
    assert!(client.get("/hello").await.starts_with("HTTP/1.1 200 OK"));
    assert!(!tasks.stop_signal(TaskKind::Listener).is_requested());
}

#[tokio::test]
async fn a_port_in_use_is_reported_with_its_address() {
    let (_tasks, address) = server(HttpLimits::default()).await;
    let error = bind("127.0.0.1", address.port()).await.unwrap_err().to_string();
    assert_eq!(
        error,
        format!("cannot listen on {address}: the port is in use by another process or connection")
    );
    let error = bind("no.such.host.invalid", 1).await.unwrap_err().to_string();
    assert!(
        error.starts_with("cannot listen on no.such.host.invalid:1: the host does not resolve"),
        "{error}"
    );
}
