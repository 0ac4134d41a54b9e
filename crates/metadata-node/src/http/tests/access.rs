//! ACLs, users and quotas over REST, and the secrets that must not appear in responses.

use axum::{
    body::Body,
    http::{Method, Request},
};
use common::{Audience, BrokerKey};
use http_api::{ErrorCode, headers::BROKER_PROOF};
use serde_json::{Value, json};
use uuid::Uuid;

use super::harness::TestNode;

const ACLS: &str = "/api/v1/metadata/acls";
const USERS: &str = "/api/v1/metadata/users";
const QUOTAS: &str = "/api/v1/metadata/quotas";

fn acl(name: &str, pattern_type: &str) -> Value {
    json!({
        "resourceType": "TOPIC", "resourceName": name, "patternType": pattern_type, "principal": "User:alice",
        "host": "*", "operation": "READ", "permission": "ALLOW",
    })
}

#[tokio::test]
async fn acls_are_added_found_and_removed() {
    let node = TestNode::leading().await;
    let orders = acl("orders", "LITERAL");
    let prefix = acl("or", "PREFIXED");
    let added = node.post(ACLS, &json!({"add": [orders, prefix, orders]})).await.expect_status(200);
    assert_eq!(added["removed"], json!([]));
    let find =
        async |query: &str| node.get(&format!("{ACLS}?{query}")).await.expect_status(200)["acls"].clone();
    assert_eq!(find("").await, json!([orders, prefix]));
    assert_eq!(find("resourceName=orders").await, json!([orders]));
    assert_eq!(find("resourceName=orders&patternType=MATCH").await, json!([orders, prefix]));
    assert_eq!(find("principal=User:bob").await, json!([]));

    let removed = json!({"remove": [{"patternType": "PREFIXED"}, {"principal": "User:bob"}]});
    let removed = node.post(ACLS, &removed).await.expect_status(200);
    assert_eq!(removed["removed"], json!([[prefix], []]));
    assert_eq!(find("").await, json!([orders]));
    let history = node.get("/api/v1/metadata/history?limit=1").await.expect_status(200);
    assert_eq!(
        (&history[0]["kind"], &history[0]["after"]["removed"]),
        (&json!("ACLS_CHANGED"), &json!([prefix]))
    );

    node.post(ACLS, &json!({"add": [acl("", "LITERAL")]})).await.expect_problem(ErrorCode::InvalidAcl);
    for filter in [json!({}), json!({"patternType": "MATCH"}), json!({"principal": null})] {
        node.post(ACLS, &json!({"remove": [filter]})).await.expect_problem(ErrorCode::InvalidRequest);
    }
    assert_eq!(find("").await, json!([orders]));
    node.post(ACLS, &json!({"remove": [{}], "matchAll": true})).await.expect_status(200);
    assert_eq!(find("").await, json!([]));
    let filters = vec![json!({}); 101];
    node.post(ACLS, &json!({"remove": filters})).await.expect_problem(ErrorCode::LimitExceeded);
}

#[tokio::test]
async fn quotas_are_changed_per_entity() {
    let node = TestNode::leading().await;
    let entity = json!({"user": "alice", "clientId": "<default>"});
    let alter = async |limits: Value| {
        node.call(Method::PATCH, QUOTAS, &json!({"entity": entity, "limits": limits})).await
    };
    let changed =
        alter(json!({"producer_byte_rate": 1_000, "request_percentage": 12.5})).await.expect_status(200);
    let limits = json!({"producer_byte_rate": 1_000, "request_percentage": 12.5});
    assert_eq!(changed["quotas"], json!([{"entity": entity, "limits": limits}]));
    assert_eq!(node.get(QUOTAS).await.expect_status(200)["quotas"], changed["quotas"]);
    let changed = alter(json!({"producer_byte_rate": null, "request_percentage": null})).await;
    assert_eq!(changed.expect_status(200)["quotas"], json!([]));
    alter(json!({"connection_creation_rate": 1})).await.expect_problem(ErrorCode::InvalidQuota);
    alter(json!({"producer_byte_rate": -1})).await.expect_problem(ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn users_have_roles() {
    let node = TestNode::leading().await;
    let user = format!("{USERS}/alice");
    let role = format!("{USERS}/alice/roles/eu%2Fstaff");
    for _ in 0..2 {
        node.send_empty(Method::PUT, &role).await.expect_status(200);
    }
    let found = node.get(&user).await.expect_status(200);
    assert_eq!(found["roles"], json!(["Role:eu/staff"]));
    node.send_empty(Method::PUT, &format!("{user}/roles/%20"))
        .await
        .expect_problem(ErrorCode::InvalidParameter);
    node.send_empty(Method::DELETE, &role).await.expect_status(200);
    node.send_empty(Method::DELETE, &role).await.expect_problem(ErrorCode::UnknownCredential);
    node.get(&user).await.expect_problem(ErrorCode::UnknownCredential);
}

#[tokio::test]
async fn new_and_deleted_partitions_count_against_the_quota_of_the_user() {
    const TOPICS: &str = "/api/v1/metadata/topics";
    let node = TestNode::leading().await;
    node.register(101, 1).await;
    let create = async |name: &str| {
        let topic = json!({"topicName": name, "numPartitions": 30, "replicationFactor": 1});
        node.post(TOPICS, &topic).await
    };
    let limits = json!({"controller_mutation_rate": 1});
    let quota = json!({"entity": {"user": "ANONYMOUS"}, "limits": limits});
    node.call(Method::PATCH, QUOTAS, &quota).await.expect_status(200);
    create("a").await.expect_status(201);
    let refused = create("b").await;
    refused.expect_problem(ErrorCode::QuotaExceeded);
    let seconds: u64 = refused.header("retry-after").unwrap().parse().unwrap();
    assert!((2..=19).contains(&seconds), "{seconds}");
    node.send_empty(Method::DELETE, &format!("{TOPICS}/a")).await.expect_problem(ErrorCode::QuotaExceeded);
    // A change of settings needs no quota.
    let retention = json!({"configs": {"retention.ms": "1000"}});
    node.call(Method::PATCH, &format!("{TOPICS}/a"), &retention).await.expect_status(200);

    let quota = json!({"entity": {"user": "ANONYMOUS"}, "limits": {"controller_mutation_rate": null}});
    node.call(Method::PATCH, QUOTAS, &quota).await.expect_status(200);
    create("b").await.expect_status(201);
}

/// Sets passwords and tokens, and searches for their secrets in all responses from a node.
#[tokio::test]
async fn only_brokers_receive_the_secrets_of_users() {
    let node = TestNode::leading().await;
    let password = format!("{USERS}/alice/password");
    let user = format!("{USERS}/alice");
    let generated = node.call(Method::PUT, &password, &json!({})).await.expect_status(200);
    assert_eq!(generated["password"].as_str().unwrap().len(), 26);
    let set = node.call(Method::PUT, &password, &json!({"password": "hunter2"})).await.expect_status(200);
    assert_eq!(set.get("password"), None);
    let created = node.post(&format!("{user}/tokens"), &json!({"name": "ci"})).await.expect_status(201);
    assert!(created["token"].as_str().unwrap().starts_with("dmq_"));
    node.post(&format!("{user}/tokens"), &json!({"name": "ci"}))
        .await
        .expect_problem(ErrorCode::TokenAlreadyExists);

    let stored =
        node.consensus.read(|state| serde_json::to_value(state.records().collect::<Vec<_>>()).unwrap());
    let mut secrets = vec!["hunter2".to_owned(), created["token"].as_str().unwrap().to_owned()];
    collect_secrets(&stored, false, &mut secrets);
    assert!(secrets.len() > 8, "{stored}");
    let register = json!({"brokerId": 101, "host": "127.0.0.1", "port": 1, "incarnationId": Uuid::new_v4()});
    let key = BrokerKey::new([7; 32]);
    let proof = key.prove_to(Audience::Controllers).to_string();
    let request = Request::post("/api/v1/metadata/brokers")
        .header("content-type", "application/json")
        .header(BROKER_PROOF, &proof)
        .body(Body::from(register.to_string()));
    node.send(request.unwrap()).await.expect_status(201);
    for path in [
        USERS,
        &user,
        "/api/v1/metadata/cluster",
        "/api/v1/metadata/cluster?since=0",
        "/api/v1/metadata/history?limit=100",
        "/api/v1/metadata/diff?from=0",
        "/api/v1/raft/log?limit=100",
    ] {
        let other = BrokerKey::new([8; 32]).prove_to(Audience::Controllers).to_string();
        for proof in [None, Some(&other)] {
            let request =
                proof.iter().fold(Request::get(path), |request, it| request.header(BROKER_PROOF, *it));
            let response = node.send(request.body(Body::empty()).unwrap()).await;
            response.expect_status(200);
            assert!(response.body.contains("alice"), "{path}: {}", response.body);
            for secret in &secrets {
                assert!(!response.body.contains(secret), "{path} contains {secret}");
            }
        }
    }
    for path in ["/api/v1/metadata/cluster", "/api/v1/metadata/cluster?since=0"] {
        let request = Request::get(path).header(BROKER_PROOF, &proof).body(Body::empty());
        let response = node.send(request.unwrap()).await;
        for secret in secrets.iter().skip(2) {
            assert!(response.body.contains(secret), "{path} lacks {secret}");
        }
    }

    node.send_empty(Method::DELETE, &format!("{user}/credentials/SCRAM-SHA-512")).await.expect_status(200);
    let info = node.get(&user).await.expect_status(200);
    assert_eq!(info["credentials"], json!([{"mechanism": "SCRAM-SHA-256", "iterations": 4_096}]));
    node.send_empty(Method::DELETE, &user).await.expect_status(200);
    node.get(&user).await.expect_problem(ErrorCode::UnknownCredential);
}

/// Collects all strings below keys named `secret`.
fn collect_secrets(json: &Value, is_secret: bool, found: &mut Vec<String>) {
    match json {
        Value::Object(fields) => {
            fields
                .iter()
                .for_each(|(key, value)| collect_secrets(value, is_secret || key == "secret", found));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_secrets(item, is_secret, found)),
        Value::String(text) if is_secret => found.push(text.clone()),
        _ => {}
    }
}
