//! The key-value store over REST: at the controller, at followers, and without a quorum.

use std::{sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    body::{Body, BodyDataStream},
    http::{Method, Request, request},
    response::Response,
};
use common::ListenerName;
use futures_util::{FutureExt as _, StreamExt as _};
use http_api::{ErrorCode, routes};
use runtime::clock;
use serde_json::{Value, json};
use testkit::with_network;
use tokio::time::{Instant, advance, sleep, timeout};
use tower::ServiceExt as _;
use uuid::Uuid;

use super::{
    followers,
    harness::{SESSION, TestNode, TestResponse, founders},
};

const KEYS: &str = "/api/v1/kv/keys";

/// Starts three nodes that have the store. The leader is the first one.
async fn quorum() -> Vec<TestNode> {
    let nodes = followers::quorum().await;
    for node in &nodes {
        node.eventually("the first entry", || node.consensus.has_applied_entries().then_some(())).await;
    }
    nodes
}

async fn put(node: &TestNode, key: &str, body: Value) -> TestResponse {
    node.call(Method::PUT, &format!("{KEYS}/{key}"), &body).await
}

/// Adds 1 to a counter with this idempotency key.
async fn increment(node: &TestNode, key: &str, request_id: Uuid) -> TestResponse {
    let request = Request::post(format!("{KEYS}/{key}")).header("idempotency-key", request_id.to_string());
    node.send(request.body(Body::from(r#"{"add": 1}"#)).unwrap()).await
}

#[test]
fn a_condition_in_the_wrong_place_is_refused() {
    with_network(async |_| {
        let node = TestNode::leading().await;
        put(&node, "a", json!({"value": 1})).await.expect_status(200);
        put(&node, "a?ifRevision=0", json!({"value": 2})).await.expect_problem(ErrorCode::InvalidParameter);
        let body = r#"{"ifRevision": 0}"#;
        let request = Request::delete(format!("{KEYS}/a")).header("content-length", body.len());
        node.send(request.body(Body::from(body)).unwrap()).await.expect_problem(ErrorCode::InvalidRequest);
        assert_eq!(node.get(&format!("{KEYS}/a")).await.expect_status(200)["value"], 1);
    });
}

#[test]
fn no_write_ignores_an_unknown_parameter() {
    with_network(async |_| {
        let node = TestNode::leading().await;
        let session = routes::RENEW_SESSION.path_with(&[&common::SessionId(Uuid::from_u128(1))]);
        for (method, path, body) in [
            ("PUT", format!("{KEYS}/a"), r#"{"value": 1}"#),
            ("POST", format!("{KEYS}/a"), r#"{"add": 1}"#),
            ("DELETE", format!("{KEYS}/a"), ""),
            ("POST", routes::CHANGE_KEYS.path.to_owned(), "{}"),
            ("POST", routes::START_SESSION.path.to_owned(), r#"{"ttlMs": 10000}"#),
            ("POST", session.clone(), ""),
            ("DELETE", session, ""),
            ("POST", routes::RAISE_KEY_REVISION.path.to_owned(), r#"{"revision": 7}"#),
        ] {
            let request = Request::builder().method(method).uri(format!("{path}?if_revision=0"));
            let response = node.send(request.body(Body::from(body)).unwrap()).await;
            response.expect_problem(ErrorCode::InvalidParameter);
        }
    });
}

#[test]
fn keys_are_written_read_and_deleted() {
    with_network(async |_| {
        let node = TestNode::leading().await;
        let written = put(&node, "app/db", json!({"value": {"host": "db1"}})).await.expect_status(200);
        let revision = written["revision"].as_u64().unwrap();
        let requested = Instant::now();
        let read = node.get(&format!("{KEYS}/app/db?consistency=linearizable")).await.expect_status(200);
        let stale_ms = read["staleMs"].as_u64().unwrap();
        let elapsed_ms = clock::as_ms(requested.elapsed());
        assert!(stale_ms <= elapsed_ms + 1, "the state is newer than the request: {read}, {elapsed_ms} ms");
        assert_eq!((&read["key"], &read["value"]), (&json!("app/db"), &json!({"host": "db1"})));
        assert_eq!((&read["revision"], &read["createdRevision"]), (&json!(revision), &json!(revision)));

        let outdated = put(&node, "app/db", json!({"value": 1, "ifRevision": 0})).await;
        let problem = outdated.expect_problem(ErrorCode::RevisionMismatch);
        assert_eq!(problem.fields["revision"], revision);
        for field in ["ifRevision", "session"] {
            let unknown = put(&node, "app/db", json!({"value": 1, field: null})).await;
            assert!(unknown.status.is_client_error(), "{unknown:?}");
        }
        put(&node, "app/db", json!({"value": 1, "ifRevision": revision})).await.expect_status(200);
        put(&node, "other", json!({"value": null})).await.expect_status(200);
        let list = node.get(&format!("{KEYS}?prefix=app/")).await.expect_status(200);
        assert_eq!((list["keys"].as_array().unwrap().len(), &list["keys"][0]["value"]), (1, &json!(1)));
        let first = node.get(&format!("{KEYS}?limit=1")).await.expect_status(200);
        let second = node.get(&format!("{KEYS}?limit=1&after=app/db")).await.expect_status(200);
        assert_eq!((&first["next"], second.get("next")), (&json!("app/db"), None));
        assert_eq!(second["keys"][0]["key"], "other");
        put(&node, "/registry/a", json!({"value": 1})).await.expect_status(200);
        assert_eq!(node.get(&format!("{KEYS}//registry/a")).await.expect_status(200)["key"], "/registry/a");

        let deleted = node.send_empty(Method::DELETE, &format!("{KEYS}/app/db")).await.expect_status(200);
        assert_eq!(deleted["deleted"], true);
        node.get(&format!("{KEYS}/app/db")).await.expect_problem(ErrorCode::UnknownKey);
        let log = node.get("/api/v1/raft/log").await.body;
        assert!(log.contains(r#""kv":null"#) && !log.contains("db1"), "{log}");
    });
}

#[test]
fn any_node_accepts_a_request_and_a_retry_counts_once() {
    with_network(async |_| {
        let nodes = quorum().await;
        for number in 1..=9_u64 {
            let request_id = Uuid::new_v4();
            let first = &nodes[usize::try_from(number).unwrap() % 3];
            let added = increment(first, "visits", request_id).await.expect_status(200);
            assert_eq!(added["value"], number);
            for node in &nodes {
                assert_eq!(increment(node, "visits", request_id).await.expect_status(200), added);
                let own = format!("{KEYS}/visits?minRevision={}", added["revision"]);
                assert_eq!(node.get(&own).await.expect_status(200)["value"], number);
            }
        }
        let body = json!({"value": "a"});
        put(&nodes[1], "text", body).await.expect_status(200);
        increment(&nodes[2], "text", Uuid::new_v4()).await.expect_problem(ErrorCode::NotANumber);
    });
}

#[tokio::test]
async fn a_batch_changes_all_keys_or_none() {
    let node = TestNode::leading().await;
    let batch = json!({
        "if": [{"key": "a", "revision": 0}],
        "do": [{"put": {"key": "a", "value": [1]}}, {"add": {"key": "n", "by": 5}}, {"get": {"key": "a"}}],
    });
    let done = node.post("/api/v1/kv/batch", &batch).await.expect_status(200);
    assert_eq!((&done["succeeded"], &done["results"][1]["value"]), (&json!(true), &json!(5)));
    assert_eq!(done["results"][2], json!({"value": [1], "revision": done["revision"]}));
    node.post("/api/v1/kv/batch", &batch).await.expect_problem(ErrorCode::RevisionMismatch);
    assert_eq!(node.get(&format!("{KEYS}/n")).await.expect_status(200)["value"], 5);
}

#[test]
fn a_lock_goes_to_the_next_client_when_its_holder_ends() {
    with_network(async |_| {
        let nodes = quorum().await;
        let start = async |node: &TestNode| {
            let session =
                node.post("/api/v1/kv/sessions", &json!({"ttlMs": 60_000})).await.expect_status(201);
            session["session"].as_str().unwrap().to_owned()
        };
        let lock =
            |session: &str| json!({"value": 1, "ifRevision": 0, "session": session, "maxWaitMs": 60_000});
        let first = start(&nodes[1]).await;
        let second = start(&nodes[2]).await;
        let held = put(&nodes[1], "lock", lock(&first)).await.expect_status(200);
        let mut waiting = Box::pin(put(&nodes[2], "lock", lock(&second)));
        assert!(
            timeout(Duration::from_millis(100), &mut waiting).await.is_err(),
            "the first client has the lock"
        );
        let session = format!("/api/v1/kv/sessions/{first}");
        nodes[2].send_empty(Method::POST, &session).await.expect_status(200);
        nodes[0].send_empty(Method::DELETE, &session).await.expect_status(204);
        let next = waiting.await.expect_status(200);
        assert!(next["revision"].as_u64() > held["revision"].as_u64(), "the revision is a fencing token");
        nodes[2].send_empty(Method::POST, &session).await.expect_problem(ErrorCode::UnknownSession);
    });
}

#[tokio::test(start_paused = true)]
async fn a_repeated_request_for_a_lock_returns_its_token() {
    let node = TestNode::leading().await;
    let lock = async |request_id: Uuid| {
        let request = Request::put(format!("{KEYS}/lock")).header("idempotency-key", request_id.to_string());
        let body = r#"{"value": 1, "ifRevision": 0, "maxWaitMs": 60000}"#;
        node.send(request.body(Body::from(body)).unwrap()).await
    };
    let request_id = Uuid::new_v4();
    let held = lock(request_id).await.expect_status(200);
    let mut waiting = Box::pin(lock(Uuid::new_v4()));
    assert!(timeout(Duration::from_millis(100), &mut waiting).await.is_err(), "the lock is held");
    assert_eq!(lock(request_id).await.expect_status(200), held);
}

#[tokio::test(start_paused = true)]
async fn a_delayed_duplicate_of_a_refused_write_has_no_effect() {
    let node = TestNode::leading().await;
    let (path, request_id) = (format!("{KEYS}/a"), Uuid::new_v4().to_string());
    let create = async || {
        let request = Request::put(&path).header("idempotency-key", &request_id);
        node.send(request.body(Body::from(r#"{"value": 2, "ifRevision": 0}"#)).unwrap()).await
    };
    put(&node, "a", json!({"value": 1})).await.expect_status(200);
    create().await.expect_problem(ErrorCode::RevisionMismatch);
    node.send_empty(Method::DELETE, &path).await.expect_status(200);
    create().await.expect_problem(ErrorCode::RevisionMismatch);
}

#[tokio::test(start_paused = true)]
async fn keys_and_sessions_expire() {
    let node = TestNode::leading().await;
    let session = node.post("/api/v1/kv/sessions", &json!({"ttlMs": 1_000})).await.expect_status(201);
    put(&node, "s", json!({"value": 1, "session": session["session"]})).await.expect_status(200);
    put(&node, "t", json!({"value": 1, "ttlMs": 200})).await.expect_status(200);
    put(&node, "stays", json!({"value": 1})).await.expect_status(200);
    let count = || node.consensus.read_keys(|kv, _| (kv.len() == 1 && kv.session_count() == 0).then_some(()));
    node.eventually("the expiry", count).await;
    node.get(&format!("{KEYS}/stays")).await.expect_status(200);
}

#[tokio::test(start_paused = true)]
async fn sessions_do_not_end_while_the_controller_is_paused() {
    let node = TestNode::leading().await;
    node.post("/api/v1/kv/sessions", &json!({"ttlMs": 1_000})).await.expect_status(201);
    let mut progress = node.consensus.watch_progress();
    // The controller starts the time to live within this time.
    sleep(Duration::from_millis(100)).await;
    advance(Duration::from_secs(60)).await;
    let resumed = Instant::now();
    progress.wait_for(|_| node.consensus.read_keys(|kv, _| kv.session_count() == 0)).await.unwrap();
    // A pause counts as 100 to 200 ms, depending on the last tick of the clock.
    let elapsed_ms = clock::as_ms(resumed.elapsed());
    assert!((700..=850).contains(&elapsed_ms), "{elapsed_ms} ms");
}

#[tokio::test]
async fn pages_with_large_values_end_early_and_omit_nothing() {
    let node = TestNode::leading().await;
    let value = "x".repeat(60_000);
    for batch in 0..5 {
        let operation = |n: u32| json!({"put": {"key": format!("{batch}/{n}"), "value": value}});
        let operations: Vec<Value> = (0..4).map(operation).collect();
        node.post("/api/v1/kv/batch", &json!({"do": operations})).await.expect_status(200);
    }
    put(&node, "last", json!({"value": 1})).await.expect_status(200);
    let count = |items: &Value| items.as_array().unwrap().len();

    let first = node.get(KEYS).await.expect_status(200);
    assert_eq!((count(&first["keys"]), &first["next"]), (18, &json!("4/1")));
    let second = node.get(&format!("{KEYS}?after=4/1")).await.expect_status(200);
    assert_eq!((count(&second["keys"]), second.get("next")), (3, None));

    let first = node.get("/api/v1/kv/changes?since=0").await.expect_status(200);
    assert_eq!(count(&first["changes"]), 20, "a batch is never split");
    let rest = format!("/api/v1/kv/changes?since={}", first["revision"]);
    let second = node.get(&rest).await.expect_status(200);
    assert_eq!((count(&second["changes"]), &second["changes"][0]["key"]), (1, &json!("last")));
}

#[tokio::test]
async fn requests_wait_for_changes() {
    let node = TestNode::leading().await;
    let written = put(&node, "a", json!({"value": 1})).await.expect_status(200);
    let revision = written["revision"].as_u64().unwrap();
    let path = format!("{KEYS}/a?afterRevision={revision}&maxWaitMs=60000");
    let changes = format!("/api/v1/kv/changes?prefix=a&since={revision}&maxWaitMs=60000");
    let mut read = Box::pin(node.get(&path));
    let mut listed = Box::pin(node.get(&changes));
    assert!((&mut read).now_or_never().is_none() && (&mut listed).now_or_never().is_none());
    put(&node, "b", json!({"value": 1})).await.expect_status(200);
    node.send_empty(Method::DELETE, &format!("{KEYS}/a")).await.expect_status(200);
    read.await.expect_problem(ErrorCode::UnknownKey);
    let listed = listed.await.expect_status(200);
    assert_eq!((&listed["reset"], &listed["changes"][0]["deleted"]), (&json!(false), &json!(true)));
    let future = node.get("/api/v1/kv/changes?since=1000000").await.expect_status(200);
    assert_eq!(future["reset"], true, "the revision belongs to another history");
}

/// Returns the text of a stream until it contains `end`.
async fn stream_until(node: &TestNode, query: &str, end: &str) -> String {
    read_until(&mut open_stream(node, query).await, end).await
}

async fn open_stream(node: &TestNode, query: &str) -> BodyDataStream {
    let mut request = Request::get(format!("/api/v1/kv/stream?{query}")).body(Body::empty()).unwrap();
    let session = ClientSession::anonymous(ListenerName::REST, "10.0.0.7:5000".parse().unwrap());
    request.extensions_mut().insert(Arc::new(session));
    let response = node.router.clone().oneshot(request).await.unwrap();
    assert_eq!(response.status(), 200);
    response.into_body().into_data_stream()
}

async fn read_until(data: &mut BodyDataStream, end: &str) -> String {
    let mut text = String::new();
    while !text.contains(end) {
        let bytes = timeout(Duration::from_secs(60), data.next()).await.unwrap().unwrap().unwrap();
        text.push_str(std::str::from_utf8(&bytes).unwrap());
    }
    text
}

#[test]
fn a_stream_continues_without_gaps_or_sends_everything() {
    with_network(async |_| {
        let nodes = quorum().await;
        let first = put(&nodes[0], "a/1", json!({"value": 1})).await.expect_status(200)["revision"].clone();
        put(&nodes[0], "b", json!({"value": 1})).await.expect_status(200);
        let put_both =
            json!({"do": [{"put": {"key": "a/2", "value": 2}}, {"put": {"key": "a/3", "value": 3}}]});
        let both = nodes[0].post("/api/v1/kv/batch", &put_both).await.expect_status(200)["revision"].clone();
        let text = stream_until(&nodes[1], &format!("prefix=a/&since={first}"), "a/3").await;
        let expected = format!(
            "data: {{\"key\":\"a/2\",\"value\":2,\"revision\":{both}}}\n\nid: {both}\ndata: \
         {{\"key\":\"a/3\",\"value\":3,\"revision\":{both}}}\n\n"
        );
        assert_eq!(text, expected, "only the last event of a batch has an id");

        let text = stream_until(&nodes[2], "prefix=a/", "complete").await;
        assert!(text.starts_with("id:\nevent: reset\n"), "{text}");
        assert_eq!(text.matches("\"key\"").count(), 3, "{text}");
    });
}

#[tokio::test]
async fn stalled_streams_block_no_others_and_miss_no_change() {
    let node = TestNode::leading().await;
    // The first page ends after `e`.
    for key in ["a", "b", "c", "d", "e", "f", "g"] {
        put(&node, key, json!({"value": "x".repeat(60_000)})).await.expect_status(200);
    }
    let mut stalled = Vec::new();
    for _ in 0..8 {
        let mut stream = open_stream(&node, "prefix=").await;
        assert!(!read_until(&mut stream, r#""key":"e""#).await.contains(r#""key":"f""#));
        stalled.push(stream);
    }
    let batch = json!({"do": [
        {"delete": {"key": "a"}}, {"put": {"key": "e", "value": 1}},
        {"delete": {"key": "f"}}, {"put": {"key": "g", "value": 2}},
    ]});
    let revision = node.post("/api/v1/kv/batch", &batch).await.expect_status(200)["revision"].clone();
    let text = read_until(&mut stalled[0], "complete").await;
    let data = text.lines().filter_map(|line| line.strip_prefix("data: "));
    let events: Vec<Value> = data.map(|data| serde_json::from_str(data).unwrap()).collect();
    let expected = [
        json!({"key": "a", "deleted": true, "revision": revision}),
        json!({"key": "e", "value": 1, "revision": revision}),
        json!({"key": "g", "value": 2, "revision": revision}),
        json!({"revision": revision}),
    ];
    assert_eq!(events, expected);
    assert_eq!(text.matches("id:").count(), 1, "only the end of the transfer has an id: {text}");
}

#[tokio::test]
async fn a_stream_sends_its_position_while_only_other_keys_change() {
    let node = TestNode::leading().await;
    let written = put(&node, "b", json!({"value": 1})).await.expect_status(200);
    let since = written["revision"].as_u64().unwrap();
    let query = format!("prefix=a/&since={since}");
    tokio::time::pause();
    let mut stream = Box::pin(stream_until(&node, &query, "\n\n"));
    let text = loop {
        if let Ok(text) = timeout(Duration::from_secs(1), &mut stream).await {
            break text;
        }
        put(&node, "b", json!({"value": 1})).await.expect_status(200);
    };
    let position: u64 = text.strip_prefix("id: ").unwrap().trim_end().parse().unwrap();
    assert!(position > since, "{text}");
}

#[tokio::test]
async fn a_node_without_the_log_does_not_claim_that_keys_are_missing() {
    let empty = TestNode::start(1, &founders(3).await, SESSION).await;
    tokio::time::pause();
    empty.get(&format!("{KEYS}/a")).await.expect_status(503);
    increment(&empty, "a", Uuid::new_v4()).await.expect_status(503);
}

#[test]
fn without_a_majority_streams_end_and_polls_fail() {
    with_network(async |_| {
        let mut nodes = quorum().await;
        let alone = nodes.pop().unwrap();
        alone.eventually("the recovery", || alone.consensus.is_recovered().then_some(())).await;
        let mut stream = open_stream(&alone, "prefix=").await;
        read_until(&mut stream, "complete").await;
        for node in &nodes {
            node.tasks.drain(Duration::from_secs(5)).await;
        }
        alone.eventually("no leader", || alone.consensus.leader().leader.is_none().then_some(())).await;
        let text = read_until(&mut stream, "\n\n").await;
        assert!(text.starts_with("event: problem\n") && text.contains("QUORUM_UNAVAILABLE"), "{text}");
        assert!(stream.next().await.is_none());
        for path in ["/api/v1/kv/stream", "/api/v1/kv/changes?since=0"] {
            alone.get(path).await.expect_problem(ErrorCode::QuorumUnavailable);
        }
    });
}

#[test]
fn without_a_majority_plain_reads_report_their_age() {
    with_network(async |_| {
        let mut nodes = quorum().await;
        let written = put(&nodes[0], "a", json!({"value": 1})).await.expect_status(200);
        let alone = nodes.pop().unwrap();
        let fresh = format!("{KEYS}/a?minRevision={}&maxStalenessMs=60000", written["revision"]);
        alone.get(&fresh).await.expect_status(200);
        for node in &nodes {
            node.tasks.drain(Duration::from_secs(5)).await;
        }
        let stopped = Instant::now();
        alone.eventually("no leader", || alone.consensus.leader().leader.is_none().then_some(())).await;
        let outage_ms = clock::as_ms(stopped.elapsed());
        let read = alone.get(&format!("{KEYS}/a")).await.expect_status(200);
        assert!(read["staleMs"].as_u64().unwrap() >= outage_ms, "{read} after an outage of {outage_ms} ms");
        alone.get(&format!("{KEYS}/a?maxStalenessMs=1")).await.expect_problem(ErrorCode::QuorumUnavailable);
        let late = format!("afterRevision={}&maxWaitMs=60000&maxStalenessMs=50000", written["revision"]);
        alone.get(&format!("{KEYS}/a?maxStalenessMs=50000")).await.expect_status(200);
        alone.get(&format!("{KEYS}/a?{late}")).await.expect_problem(ErrorCode::QuorumUnavailable);
        let refused = put(&alone, "a", json!({"value": 2})).await;
        assert!(matches!(refused.status.as_u16(), 503 | 504), "{refused:?}");
    });
}

/// Sends a request from another address than that of [`TestNode::send`].
async fn send_from_other_client(node: &TestNode, request: request::Builder, body: Body) -> Response {
    let mut request = request.body(body).unwrap();
    let session = ClientSession::anonymous(ListenerName::REST, "10.0.0.8:5000".parse().unwrap());
    request.extensions_mut().insert(Arc::new(session));
    node.router.clone().oneshot(request).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_client_cannot_take_all_streams_or_the_memory_of_all_responses() {
    let node = TestNode::leading().await;
    for key in 0..20 {
        put(&node, &key.to_string(), json!({"value": "x".repeat(60_000)})).await.expect_status(200);
    }
    for path in ["/api/v1/kv/stream", KEYS] {
        let mut unread = Vec::new();
        loop {
            let response = send_from_other_client(&node, Request::get(path), Body::empty()).await;
            if response.status() != 200 {
                assert_eq!(response.status(), 503);
                break;
            }
            unread.push(response);
            assert!(unread.len() < 3_000, "{path} has no limit");
        }
        stream_until(&node, "prefix=1", "complete").await;
        assert_eq!(node.get(KEYS).await.expect_status(200)["keys"].as_array().unwrap().len(), 18);
    }
    let metrics = node.get("/metrics").await.body;
    assert!(metrics.contains("dmq_pool_refusals_total{pool=\"kv_watches\"} 1\n"), "{metrics}");
}

#[tokio::test]
async fn a_snapshot_names_the_owners_and_a_restore_sets_them() {
    let node = TestNode::leading().await;
    put(&node, "a", json!({"value": 1})).await.expect_status(200);
    put(&node, "_mirrors/a", json!({"value": 1})).await.expect_status(200);
    let batch = json!({"do": [{"put": {"key": "b", "value": 1}}]});
    node.post("/api/v1/kv/batch?owner=User%3Aalice", &batch).await.expect_status(200);
    let snapshot = node.get("/api/v1/metadata/key-snapshot").await.expect_status(200);
    let owners: Vec<_> = snapshot["keys"].as_array().unwrap().iter().map(|key| &key["owner"]).collect();
    assert_eq!(owners, [&json!("Cluster"), &json!("Network:10.0.0.7"), &json!("User:alice")]);
    assert_eq!(node.get(&format!("{KEYS}/b")).await.expect_status(200).get("owner"), None);
}

#[tokio::test(start_paused = true)]
async fn quotas_apply_to_keys_but_not_to_renewals_mirrors_and_restores() {
    let node = TestNode::leading().await;
    let session = node.post("/api/v1/kv/sessions", &json!({"ttlMs": 600_000})).await.expect_status(201);
    let session = format!("/api/v1/kv/sessions/{}", session["session"].as_str().unwrap());
    let limits = json!({"producer_byte_rate": 1_000, "consumer_byte_rate": 1_000});
    let quota = json!({"entity": {"user": "<default>"}, "limits": limits});
    node.call(Method::PATCH, "/api/v1/metadata/quotas", &quota).await.expect_status(200);
    let large = json!({"value": "x".repeat(10_000)});
    put(&node, "a", large.clone()).await.expect_status(200);
    node.get(&format!("{KEYS}/a")).await.expect_status(200);
    for refused in [put(&node, "a", large.clone()).await, node.get(KEYS).await] {
        refused.expect_problem(ErrorCode::QuotaExceeded);
        assert!(matches!(refused.header("retry-after"), Some("9" | "10")), "{refused:?}");
    }
    node.send_empty(Method::POST, &session).await.expect_status(200);
    node.send_empty(Method::DELETE, &format!("{KEYS}/a")).await.expect_status(200);
    put(&node, "_mirrors/a", large.clone()).await.expect_status(200);
    node.get(&format!("{KEYS}?prefix=_mirrors%2F")).await.expect_status(200);
    let batch = json!({"do": [{"put": {"key": "b", "value": 1}}]});
    node.post("/api/v1/kv/batch?owner=Cluster", &batch).await.expect_status(200);
    sleep(Duration::from_secs(10)).await;
    put(&node, "a", large).await.expect_status(200);
}
