//! Requests with `X-Forward-To`: revoked logins end, and one user cannot take all places.

use std::{sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    Router,
    body::Body,
    http::{Method, Request},
    response::Response,
};
use common::ListenerName;
use http_api::{headers, routes};
use http_body_util::BodyExt as _;
use metadata_client::{HttpClient, HttpOptions, HttpRequest};
use serde_json::json;
use settings::services_json::{AuthorizationMode, SecurityConfig};
use testkit::with_network;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use super::{followers::quorum, harness::TestNode};

/// `alice` with the password `pencil`.
const ALICE: Option<&str> = Some("Basic YWxpY2U6cGVuY2ls");

async fn set_password(leader: &TestNode, password: &str) {
    let password = json!({"password": password});
    leader.call(Method::PUT, "/api/v1/metadata/users/alice/password", &password).await.expect_status(200);
}

/// Returns a router of a follower that knows the superuser `alice`.
async fn follower_with_a_user(nodes: &[TestNode]) -> Router {
    set_password(&nodes[0], "pencil").await;
    nodes[1].consensus.linearizable().await.unwrap();
    nodes[1].secure_router(&SecurityConfig {
        authorization: AuthorizationMode::Enforce,
        super_users: Some("User:alice".to_owned()),
        ..SecurityConfig::default()
    })
}

async fn forward(router: &Router, to: &TestNode, path: &str, login: Option<&str>) -> Response {
    let mut request = Request::get(path).header(headers::FORWARD_TO, &to.url);
    if let Some(login) = login {
        request = request.header("authorization", login);
    }
    let session = ClientSession::anonymous(ListenerName::REST, "127.0.0.1:5000".parse().unwrap());
    let request = request.extension(Arc::new(session)).body(Body::empty()).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

#[test]
fn forwarded_stream_ends_with_its_login() {
    with_network(async |_| {
        let nodes = quorum().await;
        let follower = follower_with_a_user(&nodes).await;
        let stream = forward(&follower, &nodes[0], routes::STREAM_KEYS.path, ALICE).await;
        assert_eq!(stream.status(), 200);
        set_password(&nodes[0], "another password").await;
        timeout(Duration::from_secs(10), stream.into_body().collect()).await.unwrap().unwrap_err();
    });
}

#[test]
fn removed_node_forwards_only_status_requests_with_a_login() {
    with_network(async |_| {
        let nodes = quorum().await;
        let removed = follower_with_a_user(&nodes).await;
        assert_eq!(forward(&removed, &nodes[0], routes::LIST_TOPICS.path, ALICE).await.status(), 200);
        nodes[0].consensus.remove_member(nodes[1].consensus.node_id()).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        set_password(&nodes[0], "another password").await;
        assert_eq!(forward(&removed, &nodes[0], routes::LIST_TOPICS.path, ALICE).await.status(), 503);
        assert_eq!(forward(&removed, &nodes[0], routes::GET_RAFT_STATUS.path, ALICE).await.status(), 200);
    });
}

#[test]
fn anonymous_clients_leave_places_for_users() {
    with_network(async |_| {
        let nodes = quorum().await;
        let follower = follower_with_a_user(&nodes).await;
        let mut unread = Vec::new();
        for _ in 0..40 {
            unread.push(forward(&follower, &nodes[0], routes::READYZ.path, None).await);
        }
        assert_eq!(forward(&follower, &nodes[0], routes::LIST_TOPICS.path, ALICE).await.status(), 200);
    });
}

#[test]
fn client_does_not_use_another_quorum_at_an_advertised_address() {
    with_network(async |_| {
        let given = TestNode::leading().await;
        let other = TestNode::leading().await;
        // A quorum gets its id when the first broker with a disk registers.
        let id = uuid::Uuid::new_v4();
        let broker = json!({
            "brokerId": 1, "host": "127.0.0.1", "port": 9_999, "incarnationId": id, "directoryId": id,
        });
        given.post(routes::REGISTER_BROKER.path, &broker).await.expect_status(201);
        let client = HttpClient::new(HttpOptions::default());
        client.routes().set_given(std::slice::from_ref(&given.url));
        client.routes().add_node(&other.url);
        let get = |node: &TestNode| {
            client.send(HttpRequest::get(format!("{}{}", node.url, routes::GET_CONTROLLER.path)))
        };
        assert_eq!(get(&given).await.unwrap().status, 200);
        assert!(get(&other).await.unwrap_err().was_not_received());
    });
}
