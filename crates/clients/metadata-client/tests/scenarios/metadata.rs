//! Following the controller, and retrying only if it is safe.

use std::time::Duration;

use common::ClusterId;
use http_api::{CreateTopicRequest, ErrorCode, members::TransferLeaderRequest};
use metadata_client::{
    CallError, HttpClient, HttpOptions, KeptSession, MetadataClient, MetadataClientOptions, api,
};
use testkit::with_paused_clock;
use tokio::time::Instant;

use crate::support::{MockResponse, Node, closed_port, listen};

/// Timeouts that a working client never reaches.
const PATIENT_OPTIONS: MetadataClientOptions = MetadataClientOptions {
    retry_timeout: Duration::from_secs(60),
    attempt_timeout: Duration::from_secs(30),
};

fn client(nodes: &[&Node]) -> MetadataClient {
    MetadataClient::new(HttpClient::default(), nodes.iter().map(|node| node.url.clone()), PATIENT_OPTIONS)
}

fn topic() -> serde_json::Value {
    serde_json::json!({
        "topicName": "orders", "topicId": "6f9619ff-8b86-d011-b42d-00c04fc964ff", "numPartitions": 0,
        "replicationFactor": 1, "configs": {}, "partitions": [],
    })
}

fn create() -> metadata_client::Call<http_api::TopicInfo> {
    api::create_topic(&CreateTopicRequest { topic_name: "orders".into(), ..CreateTopicRequest::default() })
}

/// Returns the idempotency keys of the writes that a node received.
fn keys(node: &Node) -> Vec<String> {
    node.requests().iter().map(|headers| headers["idempotency-key"].to_str().unwrap().to_owned()).collect()
}

#[test]
fn the_client_follows_the_controller_named_in_a_503_or_307() {
    with_paused_clock(async {
        for redirect in [false, true] {
            let old = Node::start().await;
            let new = Node::start().await;
            old.set_controller(&old.url, 1, 1);
            let new_url = new.url.clone();
            old.will_respond([if redirect {
                MockResponse::Redirect(new_url)
            } else {
                MockResponse::NotController(new_url)
            }]);
            new.will_respond([MockResponse::Json(topic()), MockResponse::Json(topic())]);
            let client = client(&[&old]);
            client.call(&create()).await.unwrap();
            client.call(&create()).await.unwrap();
            assert_eq!(old.requests().len(), 1, "the second call goes to the new controller directly");
            assert_eq!(keys(&old)[0], keys(&new)[0], "a retry has the same key");
            assert_ne!(keys(&new)[0], keys(&new)[1], "the second call has another key");
        }
    });
}

#[test]
fn writes_with_unknown_outcome_are_retried_with_the_same_key() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.set_controller(&node.url, 1, 1);
        node.will_respond([
            MockResponse::Problem(ErrorCode::CommitUnknown),
            MockResponse::Break,
            MockResponse::Json(topic()),
        ]);
        client(&[&node]).call(&create()).await.unwrap();
        let keys = keys(&node);
        assert_eq!(keys.len(), 3);
        assert!(keys.iter().all(|key| *key == keys[0]), "{keys:?}");
    });
}

#[test]
fn calls_without_a_key_are_not_retried_if_the_outcome_is_unknown() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.set_controller(&node.url, 1, 1);
        for response in [MockResponse::Problem(ErrorCode::CommitUnknown), MockResponse::Break] {
            node.will_respond([response]);
            let call = api::transfer_leader(&TransferLeaderRequest::default());
            let error = client(&[&node]).call(&call).await.unwrap_err();
            assert!(matches!(error, CallError::OutcomeUnknown { .. }), "{error:?}");
        }
        assert_eq!(node.requests().len(), 2);
    });
}

#[test]
fn the_client_waits_for_a_quota_beyond_its_retry_period() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.set_controller(&node.url, 1, 1);
        let pause = Duration::from_secs(4);
        node.will_respond((0..20).map(|_| MockResponse::Throttled(pause)));
        node.will_respond([MockResponse::Json(serde_json::json!({"value": 1, "revision": 1}))]);
        let started = Instant::now();
        client(&[&node]).call(&api::kv::add("visits", 1)).await.unwrap();
        assert!(Instant::now() >= started + 20 * pause);
        let keys = keys(&node);
        assert!(keys.len() == 21 && keys.iter().all(|key| *key == keys[0]), "{keys:?}");
    });
}

#[test]
fn a_rejection_is_returned_immediately() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.set_controller(&node.url, 1, 1);
        node.will_respond([MockResponse::Problem(ErrorCode::TopicAlreadyExists)]);
        let error = client(&[&node]).call(&create()).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::TopicAlreadyExists));
        assert_eq!(node.requests().len(), 1);
    });
}

#[test]
fn a_refused_login_is_not_repeated() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.refuse_logins();
        let error = client(&[&node]).call(&create()).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::NotAuthenticated));
        assert!(node.requests().is_empty());
    });
}

#[test]
fn calls_wait_for_an_election_until_the_retry_timeout() {
    with_paused_clock(async {
        let node = Node::start().await;
        let client = client(&[&node]);
        let call = create();
        let elected = async {
            node.wait_for_controller_request().await;
            node.will_respond([MockResponse::Json(topic())]);
            node.set_controller(&node.url, 1, 2);
        };
        let (result, ()) = tokio::join!(client.call(&call), elected);
        result.unwrap();

        let options = MetadataClientOptions {
            retry_timeout: Duration::from_millis(300),
            ..MetadataClientOptions::default()
        };
        let impatient = MetadataClient::new(HttpClient::default(), [closed_port().await], options);
        let started = Instant::now();
        let error = impatient.call(&create()).await.unwrap_err();
        assert!(matches!(error, CallError::NoLeader(_)), "{error:?}");
        // The client gives up if the next pause, of at most 200 ms, would end after the timeout.
        assert!((100..=300).contains(&started.elapsed().as_millis()), "{:?}", started.elapsed());
    });
}

#[test]
fn the_error_after_a_timeout_names_the_last_reason() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.will_respond(
            [ErrorCode::NotController, ErrorCode::StorageUnavailable].map(MockResponse::Problem),
        );
        // More attempts than the client makes after the timeout.
        node.will_respond((0..10).map(|_| MockResponse::NoResponse));
        let options = MetadataClientOptions { retry_timeout: Duration::from_secs(2), ..PATIENT_OPTIONS };
        let client = MetadataClient::new(HttpClient::default(), [node.url.clone()], options);
        let error = client.call(&api::topic("orders")).await.unwrap_err();
        assert_eq!(error.to_string(), "STORAGE_UNAVAILABLE: scripted error");
        assert!(node.requests().len() > 2, "the last attempt has no response");
    });
}

#[test]
fn a_call_leaves_a_hanging_node_when_another_one_becomes_the_controller() {
    with_paused_clock(async {
        let hung = Node::start().await;
        let new = Node::start().await;
        let third = Node::start().await;
        for node in [&hung, &new, &third] {
            node.set_controller(&hung.url, 1, 1);
        }
        hung.will_respond([MockResponse::NoResponse]);
        new.will_respond([MockResponse::Json(topic())]);
        let client = client(&[&hung, &new, &third]);
        let call = create();
        let elected = async {
            hung.wait_for_request().await;
            new.set_controller(&new.url, 2, 2);
            third.set_controller(&new.url, 2, 2);
        };
        let started = Instant::now();
        let (result, ()) = tokio::join!(client.call(&call), elected);
        result.unwrap();
        // The first check finds the new controller. A random pause precedes the next attempt.
        assert!((400..=410).contains(&started.elapsed().as_millis()), "{:?}", started.elapsed());
        assert_eq!(keys(&hung), keys(&new));
    });
}

#[test]
fn any_node_can_handle_reads() {
    with_paused_clock(async {
        let (_listener, silent) = listen().await;
        let node = Node::start().await;
        node.will_respond([MockResponse::Problem(ErrorCode::StorageUnavailable)]);
        node.will_respond((0..=3).map(|_| MockResponse::Json(topic())));
        let options = MetadataClientOptions {
            attempt_timeout: Duration::from_secs(1),
            ..MetadataClientOptions::default()
        };
        let nodes = [closed_port().await, silent, node.url.clone()];
        let client = MetadataClient::new(HttpClient::default(), nodes, options);
        client.call(&api::topic("orders")).await.unwrap();
        let started = Instant::now();
        for _ in 0..3 {
            client.call(&api::topic("orders")).await.unwrap();
        }
        assert_eq!(started.elapsed(), Duration::ZERO, "the node that responded is asked first");
    });
}

#[test]
fn the_response_size_is_limited_and_requests_contain_the_cluster_id() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.will_respond([MockResponse::Json("x".repeat(2_000).into())]);
        let options = HttpOptions {
            body_bytes_max: 1_000,
            cluster_id: Some(ClusterId("here".into())),
            ..HttpOptions::default()
        };
        let result = api::topic("orders").send(&HttpClient::new(options), &node.url).await;
        assert!(result.unwrap_err().to_string().contains("larger than 1000 bytes"));
        assert_eq!(node.requests()[0]["x-cluster-id"], "here");
    });
}

#[test]
fn responses_of_other_servers_are_invalid() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.will_respond([MockResponse::Json("hello".into())]);
        let error = api::topic("orders").send(&HttpClient::default(), &node.url).await.unwrap_err();
        assert!(matches!(error, CallError::InvalidResponse { status: 200, .. }), "{error:?}");
    });
}

#[test]
fn an_overdue_session_is_renewed_at_once() {
    with_paused_clock(async {
        let node = Node::start().await;
        node.set_controller(&node.url, 1, 1);
        let ttl = Duration::from_secs(3_600);
        let started =
            serde_json::json!({"session": "6f9619ff-8b86-d011-b42d-00c04fc964ff", "ttlMs": 3_600_000});
        node.will_respond([MockResponse::Json(started)]);
        let client = client(&[&node]);
        let mut session = KeptSession::start(&client, ttl).await.unwrap();
        node.wait_for_request().await;
        tokio::time::advance(ttl / 2).await;
        let is_renewed = tokio::select! {
            _ = session.keep() => false,
            () = node.wait_for_request() => true,
        };
        assert!(is_renewed, "the session was given up without a renewal");
    });
}

#[test]
fn new_clients_can_read_from_the_controller_but_do_not_need_one() {
    with_paused_clock(async {
        let nodes = [Node::start().await, Node::start().await];
        let read = async || {
            nodes.iter().for_each(|node| node.will_respond([MockResponse::Json(topic())]));
            client(&nodes.each_ref()).reading_from_controller().call(&api::topic("orders")).await.unwrap();
        };
        read().await;
        let [controller, follower] = &nodes;
        nodes.iter().for_each(|node| node.set_controller(&controller.url, 1, 1));
        let before = follower.requests().len();
        for _ in 0..20 {
            read().await;
        }
        assert_eq!(follower.requests().len(), before);
    });
}
