//! The OpenAPI document contains exactly the paths that clients use, and is consistent.

use std::collections::BTreeSet;

use http_api::{ProcessRole, openapi::document, route::Server, routes};
use serde_json::Value;

#[test]
fn document_contains_all_paths_of_clients() {
    let document = document(ProcessRole::MetadataNode);
    let described: BTreeSet<&str> =
        document["paths"].as_object().unwrap().keys().map(String::as_str).collect();
    let served = routes::all().filter(|route| route.server.includes(ProcessRole::MetadataNode));
    let public = served.filter(|route| route.server != Server::Raft);
    assert_eq!(described, public.map(|route| route.path).collect());
}

#[test]
fn operations_have_unique_ids_summaries_and_responses() {
    let document = document(ProcessRole::MetadataNode);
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
    let document = document(ProcessRole::MetadataNode);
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
    check(&document(ProcessRole::MetadataNode)["components"]);
}
