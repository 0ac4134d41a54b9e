//! The end of a peer is detected immediately, and a running peer never counts as lost.

use std::{pin::pin, process::Stdio, sync::Arc, time::Duration};

use axum::{middleware::map_response, response::Response};
use common::IncarnationId;
use http_api::{Livez, ProcessRole};
use http_server::HttpLimits;
use metadata_client::{PeerLost, PeerWatch, PeerWatchOptions};
use runtime::Tasks;
use testkit::with_paused_clock;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
    sync::Notify,
    time::Instant,
};
use transport::{Listener, Stream};
use uuid::Uuid;

use crate::support::listen;

const IS_CHILD: &str = "WATCHED_CHILD";

/// The lines that the child process prints.
const LISTENING: &str = "listening: ";
const WATCHED: &str = "a watch has begun";

fn livez(incarnation: u128) -> Livez {
    let incarnation_id = IncarnationId(Uuid::from_u128(incarnation));
    Livez {
        alive: true,
        role: ProcessRole::Broker,
        id: 101,
        incarnation_id,
        public_key: None,
        max_feature_level: None,
    }
}

/// Returns a watcher with a timeout that even a busy machine does not reach.
fn watch() -> PeerWatch {
    watch_within(Duration::from_secs(30))
}

fn watch_within(response_timeout: Duration) -> PeerWatch {
    PeerWatch::new(PeerWatchOptions { response_timeout, ..PeerWatchOptions::default() })
}

/// Accepts a watch and responds like a process with this incarnation.
async fn accept(listener: &Listener, incarnation: u128) -> Stream {
    let (socket, _) = listener.accept().await.unwrap();
    let mut stream = transport::accept(socket, Duration::ZERO).await.unwrap();
    let mut request = [0; 1024];
    let length = stream.read(&mut request).await.unwrap();
    assert!(request[..length].starts_with(b"GET /livez?watch=true HTTP/1.1\r\n"));
    let line = serde_json::to_string(&livez(incarnation)).unwrap();
    let response =
        format!("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n{:x}\r\n{line}\n\r\n", line.len() + 1);
    stream.write_all(response.as_bytes()).await.unwrap();
    stream
}

/// Serves `/livez` until the process is killed.
async fn run_child() {
    let tasks = Tasks::new();
    let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
    println!("{LISTENING}http://{}", listener.local_addr().unwrap());
    let router = http_server::livez(&tasks, livez(1)).layer(map_response(|response: Response| {
        println!("{WATCHED}");
        std::future::ready(response)
    }));
    http_server::serve(&tasks, listener, router, HttpLimits::default(), http_server::KnownHosts::default());
    std::future::pending().await
}

#[tokio::test]
async fn the_end_of_a_killed_process_is_detected_immediately() {
    if std::env::var_os(IS_CHILD).is_some() {
        return run_child().await;
    }
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "watch::the_end_of_a_killed_process_is_detected_immediately", "--nocapture"])
        .env(IS_CHILD, "1")
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut text_after = async |start: &str| loop {
        let line = lines.next_line().await.unwrap().expect("the child runs");
        if let Some((_, text)) = line.split_once(start) {
            return text.to_owned();
        }
    };
    let url = text_after(LISTENING).await;
    let watcher = watch();
    let mut lost = pin!(watcher.lost(&url, None));
    tokio::select! {
        lost = lost.as_mut() => panic!("the running process counts as lost: {lost}"),
        _ = text_after(WATCHED) => {}
    }
    child.kill().await.unwrap();
    // `Silent` would mean that the end was detected only by the timeout.
    assert_eq!(lost.await, PeerLost::Refused { url: url.clone() });
}

#[test]
fn a_closed_connection_alone_does_not_end_the_watch() {
    with_paused_clock(async {
        let (listener, url) = listen().await;
        let peer = async {
            for _ in 0..3 {
                drop(accept(&listener, 1).await);
            }
            let held = accept(&listener, 1).await;
            tokio::time::sleep(Duration::from_secs(3_600)).await;
            held
        };
        let watcher = watch();
        tokio::select! {
            lost = watcher.lost(&url, None) => panic!("the peer counts as lost: {lost}"),
            _held = peer => {}
        }
    });
}

#[test]
fn a_restart_is_detected_by_the_incarnation() {
    with_paused_clock(async {
        let (listener, url) = listen().await;
        let peer = async {
            drop(accept(&listener, 1).await);
            accept(&listener, 2).await
        };
        let watcher = watch();
        let started = Instant::now();
        let (lost, _held) = tokio::join!(watcher.lost(&url, None), peer);
        assert_eq!(started.elapsed(), Duration::from_millis(5), "the shortest back-off");
        let second = livez(2).incarnation_id;
        assert_eq!(lost, PeerLost::Restarted { url: url.clone(), incarnation: second });
        assert!(lost.has_process_ended());
        // With an expected incarnation, the first response is sufficient.
        let expected = Some(livez(1).incarnation_id);
        let (lost, _held) = tokio::join!(watcher.lost(&url, expected), accept(&listener, 2));
        assert_eq!(lost, PeerLost::Restarted { url, incarnation: second });
    });
}

#[tokio::test]
async fn a_graceful_shutdown_is_reported_by_the_peer() {
    let tasks = Tasks::new();
    let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let watched = Arc::new(Notify::new());
    let notify = Arc::clone(&watched);
    let router = http_server::livez(&tasks, livez(1)).layer(map_response(move |response: Response| {
        notify.notify_one();
        std::future::ready(response)
    }));
    http_server::serve(&tasks, listener, router, HttpLimits::default(), http_server::KnownHosts::default());
    let watcher = watch();
    let stops = async {
        watched.notified().await;
        tasks.drain(Duration::from_secs(30)).await
    };
    let (lost, _) = tokio::join!(watcher.lost(&url, None), stops);
    assert_eq!(lost, PeerLost::Left { url: url.clone() });
    assert!(!lost.has_process_ended());
}

#[test]
fn a_missing_response_does_not_prove_the_end_of_a_process() {
    with_paused_clock(async {
        let (_listener, url) = listen().await;
        let response_timeout = Duration::from_millis(300);
        let started = Instant::now();
        let lost = watch_within(response_timeout).lost(&url, None).await;
        assert!(matches!(lost, PeerLost::Silent { .. }), "{lost:?}");
        assert!(!lost.has_process_ended());
        assert_eq!(started.elapsed(), response_timeout);
    });
}

#[tokio::test]
async fn a_listener_that_closes_late_is_checked_again() {
    let (listener, url) = listen().await;
    let dying = async {
        drop(accept(&listener, 1).await);
        // The process is ending: it still accepts connections, but closes them.
        for _ in 0..3 {
            drop(listener.accept().await.unwrap());
        }
        drop(listener);
    };
    let watcher = watch();
    let (lost, ()) = tokio::join!(watcher.lost(&url, None), dying);
    assert_eq!(lost, PeerLost::Refused { url });
}

#[tokio::test]
async fn other_servers_cannot_be_watched() {
    let tasks = Tasks::new();
    let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(|| async { "hello\n" });
    http_server::serve(&tasks, listener, router, HttpLimits::default(), http_server::KnownHosts::default());
    let lost = watch().lost(&url, None).await;
    assert!(matches!(lost, PeerLost::Unwatchable { .. }), "{lost:?}");
    assert!(!lost.has_process_ended());
}
