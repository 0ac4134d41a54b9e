//! Random requests that are generated from the OpenAPI document. No response has a 5xx status, and
//! the document describes all responses. `scripts/compat/fuzz-rest.sh` is the long form, which uses
//! a schema library.

use std::collections::BTreeSet;

use axum::{
    body::Body,
    http::{Method, Request},
};
use http_api::{ProcessRole, openapi::document};
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::select,
    strategy::ValueTree,
    test_runner::TestRunner,
};
use serde_json::{Value, json};

use super::harness::TestNode;

/// The number of requests per operation.
const CASES: usize = 40;

/// Values for the variable parts of paths and queries: existing objects, missing ones, and invalid
/// values.
const WORDS: [&str; 14] = [
    "orders",
    "none",
    "101",
    "1",
    "0",
    "-1",
    "7",
    "99999999999999999999",
    "true",
    "x",
    "%00",
    "%FF",
    "a%2Fb",
    "..",
];

/// Collects the names of all fields in requests and responses.
fn field_names(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(map) => {
            if let Some(Value::Object(properties)) = map.get("properties") {
                found.extend(properties.keys().cloned());
            }
            map.values().for_each(|value| field_names(value, found));
        }
        Value::Array(values) => values.iter().for_each(|value| field_names(value, found)),
        _ => {}
    }
}

/// Generates arbitrary JSON with known field names.
fn any_json(names: Vec<String>) -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        select(vec![-1_i64, 0, 1, 2, 3, 101, 10_001, i64::MAX, i64::MIN]).prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        select(WORDS.to_vec()).prop_map(Value::from),
        ".{0,20}".prop_map(Value::from),
        Just(json!("5b2d6c5e-6a3e-4c0e-8d8e-2f6b7f0a9c11")),
    ];
    leaf.prop_recursive(3, 24, 4, move |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::from),
            btree_map(select(names.clone()), inner, 0..6).prop_map(|map| map.into_iter().collect()),
        ]
    })
}

/// Valid parts of bodies, so that requests pass the first checks.
fn seeds() -> Vec<Value> {
    vec![
        json!({"topicName": "fuzz", "numPartitions": 1, "replicationFactor": 1}),
        json!({"brokerId": 101, "host": "h", "port": 1, "incarnationId": "5b2d6c5e-6a3e-4c0e-8d8e-2f6b7f0a9c11"}),
        json!({"brokerId": 101, "brokerEpoch": 1, "changes": []}),
        json!({"suspect": 101, "reporter": 1, "reason": "x"}),
        json!({"nodeId": 4, "url": "http://127.0.0.1:1"}),
        json!({"value": {"a": [1]}, "ifRevision": 0}),
        json!({"add": 1}),
        json!({"do": [{"put": {"key": "1", "value": 1}}, {"add": {"key": "1", "by": 1}}, {"get": {"key": "x"}}]}),
        json!({}),
    ]
}

struct Generator {
    runner: TestRunner,
    bodies: BoxedStrategy<Value>,
}

impl Generator {
    fn new(document: &Value) -> Self {
        let mut names = BTreeSet::new();
        field_names(document, &mut names);
        Self { runner: TestRunner::deterministic(), bodies: any_json(names.into_iter().collect()).boxed() }
    }

    fn draw<T: std::fmt::Debug>(&mut self, strategy: impl Strategy<Value = T>) -> T {
        strategy.new_tree(&mut self.runner).unwrap().current()
    }

    fn word(&mut self) -> &'static str {
        self.draw(select(WORDS.to_vec()))
    }

    /// Generates a path, with a query in half of all cases.
    fn uri(&mut self, template: &str, operation: &Value) -> String {
        let mut uri = String::new();
        for part in template.split('/').skip(1) {
            uri.push('/');
            uri.push_str(if part.starts_with('{') { self.word() } else { part });
        }
        let parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
        for parameter in parameters.iter().filter(|parameter| parameter["in"] == "query") {
            if self.draw(any::<bool>()) {
                uri.push(if uri.contains('?') { '&' } else { '?' });
                uri.push_str(parameter["name"].as_str().unwrap());
                uri.push('=');
                uri.push_str(self.word());
            }
        }
        uri
    }

    fn body(&mut self) -> Value {
        let bodies = self.bodies.clone();
        let drawn = self.draw(bodies);
        let mut seed = self.draw(select(seeds()));
        match (self.draw(0..3_u8), drawn) {
            (0, _) => seed,
            (1, Value::Object(fields)) => {
                seed.as_object_mut().unwrap().extend(fields);
                seed
            }
            (_, drawn) => drawn,
        }
    }
}

#[tokio::test]
async fn responses_to_random_requests_match_the_openapi_document() {
    let node = TestNode::leading().await;
    node.register(101, 1).await;
    let orders = json!({"topicName": "orders", "numPartitions": 3, "replicationFactor": 1});
    node.post("/api/v1/metadata/topics", &orders).await.expect_status(201);
    let document = document(ProcessRole::MetadataNode);
    let mut generator = Generator::new(&document);
    for (template, operations) in document["paths"].as_object().unwrap() {
        // The runtime serves the first path, so the router does not have it. The response of the
        // second one does not end.
        if [http_api::routes::LIVEZ.path, http_api::routes::STREAM_KEYS.path].contains(&template.as_str()) {
            continue;
        }
        for (method, operation) in operations.as_object().unwrap() {
            let method: Method = method.to_uppercase().parse().unwrap();
            for _ in 0..CASES {
                let uri = generator.uri(template, operation);
                let body = match operation.get("requestBody") {
                    Some(_) => generator.body().to_string(),
                    None => String::new(),
                };
                let request = Request::builder().method(method.clone()).uri(&uri);
                let response = node.send(request.body(Body::from(body.clone())).unwrap()).await;
                let status = response.status.as_u16();
                assert!(status < 500, "{method} {uri} {body}: {response:?}");
                if status >= 400 {
                    assert_eq!(response.problem().status, status, "{method} {uri} {body}");
                }
                // `..` or an encoded slash can lead to another path or to none.
                let is_other_path = matches!(status, 404 | 405);
                let described = operation["responses"].get(status.to_string()).is_some();
                assert!(described || is_other_path, "{method} {uri} {body}: {status} is not described");
            }
        }
    }
}
