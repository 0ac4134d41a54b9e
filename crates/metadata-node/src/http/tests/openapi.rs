//! The OpenAPI document contains exactly the paths that clients use, and is consistent.

use std::collections::BTreeSet;

use http_api::paths;
use serde_json::Value;

use crate::http::document;

/// All paths of the API of metadata nodes. The RPCs between nodes are not part of it.
const PATHS: [&str; 60] = [
    paths::CONTROLLER,
    paths::CLUSTER,
    paths::TOPICS,
    paths::TOPIC,
    paths::DELETED_TOPICS,
    paths::DELETED_TOPIC,
    paths::PARTITION_LEADER,
    paths::BROKERS,
    paths::BROKER,
    paths::CONFIGS_OF_BROKER,
    paths::BROKER_CONFIGS,
    paths::CONFIGS_OF_GROUP,
    paths::GROUP_CONFIGS,
    paths::ACLS,
    paths::USERS,
    paths::USER,
    paths::USER_PASSWORD,
    paths::USER_CREDENTIALS,
    paths::USER_CREDENTIAL,
    paths::USER_TOKENS,
    paths::USER_TOKEN,
    paths::USER_ROLE,
    paths::QUOTAS,
    paths::WOULD_REFUSE,
    paths::HEARTBEAT,
    paths::ISR,
    paths::SUSPICIONS,
    paths::ELECTIONS,
    paths::LEADER_EPOCHS,
    paths::TIERS,
    paths::SNAPSHOT,
    paths::KEY_SNAPSHOT,
    paths::KEY_REVISION,
    paths::PRODUCER_IDS,
    paths::INTERNAL_TOPICS,
    paths::FEATURES,
    paths::REASSIGNMENTS,
    paths::HISTORY,
    paths::DIFF,
    paths::LOGS,
    paths::RAFT_STATUS,
    paths::RAFT_LOG,
    paths::RAFT_EVENTS,
    paths::RAFT_TERMS,
    paths::RAFT_MEMBERS,
    paths::RAFT_MEMBER,
    paths::RAFT_MEMBER_REPLACE,
    paths::RAFT_TRANSFER_LEADER,
    paths::KV_KEYS,
    paths::KV_KEY,
    paths::KV_BATCH,
    paths::KV_CHANGES,
    paths::KV_STREAM,
    paths::KV_SESSIONS,
    paths::KV_SESSION,
    paths::KV_STATUS,
    paths::LIVEZ,
    paths::READYZ,
    paths::METRICS,
    paths::OPENAPI,
];

#[test]
fn document_contains_all_paths_of_clients() {
    let document = serde_json::to_value(document()).unwrap();
    let described: BTreeSet<&str> =
        document["paths"].as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(described, PATHS.into_iter().collect());
}

#[test]
fn operations_have_unique_ids_summaries_and_responses() {
    let document = serde_json::to_value(document()).unwrap();
    let mut ids = BTreeSet::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let id = operation["operationId"].as_str().unwrap();
            assert!(ids.insert(id.to_owned()), "{id} twice");
            assert!(operation["summary"].is_string(), "{method} {path} has no summary");
            let success =
                operation["responses"].as_object().unwrap().keys().any(|code| code.starts_with('2'));
            assert!(success, "{method} {path} does not describe a successful response");
        }
    }
}

#[test]
fn all_references_can_be_resolved() {
    fn references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
        match value {
            Value::Object(map) => {
                if let Some(Value::String(reference)) = map.get("$ref") {
                    found.insert(reference);
                }
                map.values().for_each(|value| references(value, found));
            }
            Value::Array(values) => values.iter().for_each(|value| references(value, found)),
            _ => {}
        }
    }
    let document = serde_json::to_value(document()).unwrap();
    let mut found = BTreeSet::new();
    references(&document, &mut found);
    assert!(found.len() > 20, "{found:?}");
    for reference in found {
        let pointer = reference.strip_prefix('#').unwrap();
        assert!(document.pointer(pointer).is_some(), "{reference} cannot be resolved");
    }
}

#[test]
fn all_fields_are_in_camel_case() {
    fn check(value: &Value) {
        match value {
            Value::Object(map) => {
                for name in
                    map.get("properties").and_then(Value::as_object).into_iter().flat_map(|p| p.keys())
                {
                    assert!(!name.contains('_'), "{name}: utoipa and serde disagree");
                }
                map.values().for_each(check);
            }
            Value::Array(values) => values.iter().for_each(check),
            _ => {}
        }
    }
    check(&serde_json::to_value(document()).unwrap()["components"]);
}
