//! Permissions: each request of the API needs one, and errors do not show which topics exist.

use std::{sync::Arc, time::Duration};

use auth::ClientSession;
use axum::{
    Router,
    body::Body,
    http::{Method, Request, StatusCode, request},
};
use common::ListenerName;
use futures_util::FutureExt as _;
use http_api::{ProcessRole, openapi::document, rights::Right, routes};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use settings::services_json::{AuthorizationMode, SecurityConfig};
use tower::ServiceExt as _;

use super::harness::{TestNode, founders};

const TOPICS: &str = "/api/v1/metadata/topics";

/// `alice` with the password `pencil`.
const ALICE: &str = "Basic YWxpY2U6cGVuY2ls";

fn secure_router(node: &TestNode, authorization: AuthorizationMode) -> Router {
    let super_users = Some("User:admin".to_owned());
    node.secure_router(&SecurityConfig { authorization, super_users, ..SecurityConfig::default() })
}

/// Sends a request from this machine.
async fn send(router: &Router, method: &Method, path: &str, login: Option<&str>) -> (StatusCode, Value) {
    send_request(router, Request::builder().method(method).uri(path), login, Body::empty()).await
}

async fn send_request(
    router: &Router,
    mut request: request::Builder,
    login: Option<&str>,
    body: Body,
) -> (StatusCode, Value) {
    if let Some(login) = login {
        request = request.header("authorization", login);
    }
    let mut request = request.body(body).unwrap();
    let session = ClientSession::anonymous(ListenerName::REST, "127.0.0.1:5000".parse().unwrap());
    request.extensions_mut().insert(Arc::new(session));
    let (head, body) = router.clone().oneshot(request).await.unwrap().into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (head.status, serde_json::from_slice(&body).unwrap_or_default())
}

/// A node with two topics and the user `alice`, who may see the topic `orders`.
async fn node_with_a_user() -> TestNode {
    let node = TestNode::leading().await;
    node.register(1, 9_999).await;
    for name in ["orders", "payroll"] {
        let topic = json!({"topicName": name, "numPartitions": 1, "replicationFactor": 1});
        node.post(TOPICS, &topic).await.expect_status(201);
    }
    let password = json!({"password": "pencil"});
    node.call(Method::PUT, "/api/v1/metadata/users/alice/password", &password).await.expect_status(200);
    let acl = json!({
        "resourceType": "TOPIC", "resourceName": "orders", "principal": "User:alice",
        "operation": "DESCRIBE", "permission": "ALLOW",
    });
    node.post("/api/v1/metadata/acls", &json!({"add": [acl]})).await.expect_status(200);
    node
}

#[tokio::test]
async fn a_purging_deletion_needs_alter_on_the_cluster() {
    let node = node_with_a_user().await;
    let allow = async |operation: &str, kind: &str, name: &str| {
        let acl = json!({
            "resourceType": kind, "resourceName": name, "principal": "User:alice",
            "operation": operation, "permission": "ALLOW",
        });
        node.post("/api/v1/metadata/acls", &json!({"add": [acl]})).await.expect_status(200);
    };
    let delete = async |target: &str| {
        let router = secure_router(&node, AuthorizationMode::Enforce);
        send(&router, &Method::DELETE, &format!("{TOPICS}/{target}"), Some(ALICE)).await.0
    };
    allow("DELETE", "TOPIC", "*").await;
    assert_eq!(delete("payroll").await, StatusCode::NO_CONTENT);
    assert_eq!(delete("orders?purge=true").await, StatusCode::FORBIDDEN);
    allow("ALTER", "CLUSTER", "kafka-cluster").await;
    assert_eq!(delete("orders?purge=true").await, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn a_purging_deletion_displaces_no_deleted_topic() {
    let node = node_with_a_user().await;
    let delete = async |path: &str| node.send_empty(Method::DELETE, path).await.expect_status(204);
    for number in 0..common::limits::DELETED_TOPICS_MAX {
        let topic = json!({"topicName": format!("t{number}"), "numPartitions": 1, "replicationFactor": 1});
        node.post(TOPICS, &topic).await.expect_status(201);
        delete(&format!("{TOPICS}/t{number}")).await;
    }
    let before = node.get(routes::LIST_DELETED_TOPICS.path).await.expect_status(200);
    delete(&format!("{TOPICS}/orders?purge=true")).await;
    assert_eq!(node.get(routes::LIST_DELETED_TOPICS.path).await.expect_status(200), before);
}

#[tokio::test]
async fn each_request_needs_a_permission() {
    let node = node_with_a_user().await;
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let document = document(ProcessRole::MetadataNode);
    for (template, operations) in document["paths"].as_object().unwrap() {
        // The response does not end.
        if template == routes::STREAM_KEYS.path {
            continue;
        }
        let path = template.split('/').map(|part| if part.starts_with('{') { "1" } else { part });
        let path = path.collect::<Vec<_>>().join("/");
        for method in operations.as_object().unwrap().keys() {
            let method = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
            let right = routes::find(method.as_str(), &path).unwrap().right;
            let (anonymous, _) = send(&router, &method, &path, None).await;
            let (alice, problem) = send(&router, &method, &path, Some(ALICE)).await;
            let context = format!("{method} {path}: {anonymous} {alice} {problem}");
            match right {
                Right::Anyone => {
                    assert!(!matches!(anonymous.as_u16(), 401 | 403), "{context}");
                }
                Right::User | Right::Contents(_) => {
                    assert_eq!(anonymous, StatusCode::UNAUTHORIZED, "{context}");
                    assert!(!matches!(alice.as_u16(), 401 | 403), "{context}");
                }
                _ => {
                    assert_eq!(anonymous, StatusCode::UNAUTHORIZED, "{context}");
                    assert_eq!(
                        (alice, &problem["code"]),
                        (StatusCode::FORBIDDEN, &json!("PERMISSION_DENIED")),
                        "{context}"
                    );
                }
            }
        }
    }
}

#[tokio::test]
async fn only_some_users_see_why_a_node_is_not_ready() {
    // Without the two other nodes, the quorum has no leader.
    let node = TestNode::start(1, &founders(3).await, Duration::from_secs(1)).await;
    let modes = [(AuthorizationMode::Enforce, false), (AuthorizationMode::Off, true)];
    for (mode, is_visible) in modes {
        let (status, readiness) = send(&secure_router(&node, mode), &Method::GET, "/readyz", None).await;
        assert_eq!(
            (status, &readiness["checks"][0]["name"]),
            (StatusCode::SERVICE_UNAVAILABLE, &json!("leader"))
        );
        let detail = readiness["checks"][0]["detail"].as_str().unwrap();
        assert_eq!(detail.contains("no leader is known"), is_visible, "{detail}");
    }
}

#[tokio::test]
async fn users_see_only_their_topics() {
    let node = node_with_a_user().await;
    let enforced = secure_router(&node, AuthorizationMode::Enforce);
    let (status, topics) = send(&enforced, &Method::GET, TOPICS, Some(ALICE)).await;
    let names: Vec<_> = topics.as_array().unwrap().iter().map(|topic| &topic["topicName"]).collect();
    assert_eq!((status, names), (StatusCode::OK, vec![&json!("orders")]));
    let (status, _) = send(&enforced, &Method::GET, &format!("{TOPICS}/orders"), Some(ALICE)).await;
    assert_eq!(status, StatusCode::OK);
    let (_, brokers) = send(&enforced, &Method::GET, "/api/v1/metadata/brokers", Some(ALICE)).await;
    let (_, broker) = send(&enforced, &Method::GET, "/api/v1/metadata/brokers/1", Some(ALICE)).await;
    let replicas = [&brokers[0], &broker].map(|broker| &broker["replicaPartitions"]);
    assert_eq!(replicas, [&json!(1); 2], "the other topic does not count");
    // Settings need a permission of their own.
    let (_, topic) = send(&enforced, &Method::GET, &format!("{TOPICS}/orders"), Some(ALICE)).await;
    assert_eq!((topic.get("configs"), topics[0].get("configs")), (None, None));
    let acl = json!({
        "resourceType": "TOPIC", "resourceName": "orders", "principal": "User:alice",
        "operation": "DESCRIBE_CONFIGS", "permission": "ALLOW",
    });
    node.post("/api/v1/metadata/acls", &json!({"add": [acl]})).await.expect_status(200);
    let (_, topic) = send(&enforced, &Method::GET, &format!("{TOPICS}/orders"), Some(ALICE)).await;
    let (_, topics) = send(&enforced, &Method::GET, TOPICS, Some(ALICE)).await;
    assert_eq!((topic.get("configs"), topics[0].get("configs")), (Some(&json!({})), Some(&json!({}))));
    // The response for a hidden topic is the same as for a missing one.
    let (hidden, problem) = send(&enforced, &Method::GET, &format!("{TOPICS}/payroll"), Some(ALICE)).await;
    let (missing, other) = send(&enforced, &Method::GET, &format!("{TOPICS}/missing"), Some(ALICE)).await;
    assert_eq!((hidden, missing), (StatusCode::FORBIDDEN, StatusCode::FORBIDDEN));
    assert_eq!(problem.to_string().replace("payroll", "missing"), other.to_string());
    let (wrong, _) = send(&enforced, &Method::GET, TOPICS, Some("Basic YWxpY2U6cGVu")).await;
    assert_eq!(wrong, StatusCode::UNAUTHORIZED);

    let reported = secure_router(&node, AuthorizationMode::Report);
    let (status, _) = send(&reported, &Method::GET, &format!("{TOPICS}/payroll"), Some(ALICE)).await;
    assert_eq!(status, StatusCode::OK);
}

#[tokio::test]
async fn a_list_of_keys_does_not_name_hidden_ones() {
    let node = node_with_a_user().await;
    for key in ["app/a", "app/b", "app/c", "app/d"] {
        let path = format!("/api/v1/kv/keys/{key}");
        node.call(Method::PUT, &path, &json!({"value": 1})).await.expect_status(200);
    }
    let acl = |key: &str| {
        json!({
            "resourceType": "KEY", "resourceName": key, "principal": "User:alice",
            "operation": "READ", "permission": "ALLOW",
        })
    };
    let acls = json!({"add": [acl("app/b"), acl("app/d")]});
    node.post("/api/v1/metadata/acls", &acls).await.expect_status(200);
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let list = async |query: &str| {
        let path = format!("/api/v1/kv/keys?{query}");
        let (status, list) = send(&router, &Method::GET, &path, Some(ALICE)).await;
        assert_eq!(status, StatusCode::OK, "{list}");
        list
    };
    let first = list("limit=1").await;
    let second = list("limit=1&after=app/b").await;
    assert_eq!((&first["keys"][0]["key"], &first["next"]), (&json!("app/b"), &json!("app/b")));
    assert_eq!((&second["keys"][0]["key"], second.get("next")), (&json!("app/d"), None));
}

#[tokio::test]
async fn permissions_can_end_while_a_request_waits_for_a_key() {
    const KEY: &str = "/api/v1/kv/keys/lock";
    let node = node_with_a_user().await;
    let written = node.call(Method::PUT, KEY, &json!({"value": 1})).await.expect_status(200);
    let acl = |operation: &str| {
        json!({
            "resourceType": "KEY", "resourceName": "lock", "principal": "User:alice",
            "operation": operation, "permission": "ALLOW",
        })
    };
    let acls = json!({"add": [acl("READ"), acl("WRITE")]});
    node.post("/api/v1/metadata/acls", &acls).await.expect_status(200);
    let router = secure_router(&node, AuthorizationMode::Enforce);
    // The next logins with this password need no time.
    let get = Method::GET;
    assert_eq!(send(&router, &get, KEY, Some(ALICE)).await.0, StatusCode::OK);

    let path = format!("{KEY}?afterRevision={}&maxWaitMs=60000", written["revision"]);
    let mut read = Box::pin(send(&router, &get, &path, Some(ALICE)));
    let request = Request::put(KEY).header("content-type", "application/json");
    let body = json!({"value": 2, "ifRevision": 0, "maxWaitMs": 60_000}).to_string();
    let mut write = Box::pin(send_request(&router, request, Some(ALICE), body.into()));
    assert!((&mut read).now_or_never().is_none() && (&mut write).now_or_never().is_none());
    let removed = json!({"remove": [{"principal": "User:alice"}]});
    node.post("/api/v1/metadata/acls", &removed).await.expect_status(200);
    node.send_empty(Method::DELETE, KEY).await.expect_status(200);
    assert_eq!([read.await.0, write.await.0], [StatusCode::FORBIDDEN; 2]);
    node.get(KEY).await.expect_problem(http_api::ErrorCode::UnknownKey);
}

#[tokio::test]
async fn an_empty_batch_needs_a_permission() {
    let node = node_with_a_user().await;
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let (status, _) =
        send_request(&router, Request::post("/api/v1/kv/batch"), Some(ALICE), "{}".into()).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
}

/// Brokers copy the topics that these keys name, with all permissions.
#[tokio::test]
async fn only_administrators_write_the_keys_of_mirrors_and_drills() {
    let node = node_with_a_user().await;
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let allow = async |resource_type: &str, name: &str, operation: &str| {
        let acl = json!({
            "resourceType": resource_type, "resourceName": name, "principal": "User:alice",
            "operation": operation, "permission": "ALLOW",
        });
        node.post("/api/v1/metadata/acls", &json!({"add": [acl]})).await.expect_status(200);
    };
    let write = async |request: request::Builder, body: Value| {
        let request = request.header("content-type", "application/json");
        send_request(&router, request, Some(ALICE), body.to_string().into()).await.0
    };
    let put =
        async |key: &str| write(Request::put(format!("/api/v1/kv/keys/{key}")), json!({"value": 1})).await;
    allow("KEY", "*", "WRITE").await;
    assert_eq!(put("app").await, StatusCode::OK);
    assert_eq!(put("_mirrors/definitions/old").await, StatusCode::FORBIDDEN);
    assert_eq!(put("drill/runs/1").await, StatusCode::FORBIDDEN);
    assert_eq!(put("%5Fmirrors/definitions/old").await, StatusCode::FORBIDDEN);
    let batch = json!({"do": [{"put": {"key": "_mirrors/definitions/old", "value": 1}}]});
    assert_eq!(write(Request::post("/api/v1/kv/batch"), batch).await, StatusCode::FORBIDDEN);
    // The mirror would continue under `enforce`.
    let reported = secure_router(&node, AuthorizationMode::Report);
    let request = Request::put("/api/v1/kv/keys/_mirrors/definitions/old");
    let (status, _) = send_request(&reported, request, Some(ALICE), r#"{"value": 1}"#.into()).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    // A restore writes keys beyond the share of their owner.
    let batch = json!({"do": [{"put": {"key": "app", "value": 1}}]});
    let restore = async || write(Request::post("/api/v1/kv/batch?owner=Cluster"), batch.clone()).await;
    assert_eq!(restore().await, StatusCode::FORBIDDEN);
    allow("CLUSTER", "kafka-cluster", "ALTER").await;
    assert_eq!(restore().await, StatusCode::OK);
    assert_eq!(put("_mirrors/definitions/old").await, StatusCode::OK);
    assert_eq!(put("drill/runs/1").await, StatusCode::OK);
}

#[tokio::test]
async fn only_administrators_give_permissions_before_they_are_enforced() {
    let node = node_with_a_user().await;
    let password = json!({"password": "pencil"});
    node.call(Method::PUT, "/api/v1/metadata/users/admin/password", &password).await.expect_status(200);
    let admin = "Basic YWRtaW46cGVuY2ls";
    let router = secure_router(&node, AuthorizationMode::Report);
    let of_nodes = routes::all().filter(|route| route.server.includes(ProcessRole::MetadataNode));
    for route in of_nodes.filter(|route| route.right == Right::Access) {
        let path = route.path.split('/').map(|part| if part.starts_with('{') { "9" } else { part });
        let path = path.collect::<Vec<_>>().join("/");
        let method = Method::from_bytes(route.method.as_bytes()).unwrap();
        let (anonymous, _) = send(&router, &method, &path, None).await;
        let (alice, _) = send(&router, &method, &path, Some(ALICE)).await;
        let (admin, _) = send(&router, &method, &path, Some(admin)).await;
        assert_eq!((anonymous, alice), (StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN), "{method} {path}");
        assert!(!matches!(admin.as_u16(), 401 | 403), "{method} {path}: {admin}");
    }
}

async fn add_acl(node: &TestNode, permission: &str, operation: &str, kind: &str, name: &str) {
    let acl = json!({
        "resourceType": kind, "resourceName": name, "principal": "User:alice",
        "operation": operation, "permission": permission,
    });
    node.post(routes::ALTER_ACLS.path, &json!({"add": [acl]})).await.expect_status(200);
}

#[tokio::test]
async fn an_addition_shows_its_sum_only_to_readers() {
    const KEY: &str = "/api/v1/kv/keys/pin";
    let node = node_with_a_user().await;
    node.call(Method::PUT, KEY, &json!({"value": 4711})).await.expect_status(200);
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let requests = [
        (KEY, json!({"add": 0}), 200),
        (routes::CHANGE_KEYS.path, json!({"do": [{"add": {"key": "pin", "by": 0}}]}), 200),
        (KEY, json!({"add": 9_007_199_254_740_000_i64}), 422),
    ];
    for (operation, is_shown) in [("WRITE", false), ("READ", true)] {
        add_acl(&node, "ALLOW", operation, "KEY", "pin").await;
        for (path, body, expected) in &requests {
            let (status, response) =
                send_request(&router, Request::post(*path), Some(ALICE), body.to_string().into()).await;
            assert_eq!(status.as_u16(), *expected, "{response}");
            assert_eq!(response.to_string().contains("4711"), is_shown, "{response}");
        }
    }
}

#[tokio::test]
async fn a_change_of_settings_shows_no_others_to_a_user_who_may_not_read_them() {
    let node = node_with_a_user().await;
    for (kind, name) in [("CLUSTER", "kafka-cluster"), ("GROUP", "g")] {
        add_acl(&node, "ALLOW", "ALTER_CONFIGS", kind, name).await;
        add_acl(&node, "DENY", "DESCRIBE_CONFIGS", kind, name).await;
    }
    let router = secure_router(&node, AuthorizationMode::Enforce);
    let config = |name: &str, value: &str| json!({"configs": {name: value}});
    let quota = |name: &str, value: u32| json!({"entity": {"user": "bob"}, "limits": {name: value}});
    let cases = [
        ("broker-configs", config("log.retention.ms", "47110"), config("log.retention.bytes", "48150")),
        (
            "groups/g/configs",
            config("share.session.timeout.ms", "47110"),
            config("consumer.session.timeout.ms", "48150"),
        ),
        ("quotas", quota("producer_byte_rate", 47_110), quota("consumer_byte_rate", 48_150)),
    ];
    for (resource, hidden, own) in cases {
        let path = format!("/api/v1/metadata/{resource}");
        node.call(Method::PATCH, &path, &hidden).await.expect_status(200);
        let (status, response) =
            send_request(&router, Request::patch(path), Some(ALICE), own.to_string().into()).await;
        let text = response.to_string();
        assert!(status == StatusCode::OK && text.contains("48150") && !text.contains("47110"), "{text}");
    }
}
