//! The REST API of a broker: valid responses for any request, health and the OpenAPI document.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method};
use http_api::{ErrorCode, Problem, route::Server, routes};
use metadata_client::{HttpClient, HttpRequest, HttpResponse};
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario};

use crate::support::BrokerFixture;

/// Starts a broker that cannot reach any metadata node.
async fn broker_without_quorum(cluster: &SimCluster) -> BrokerFixture {
    cluster.crash(1).await;
    BrokerFixture::launch(cluster, cluster.broker_settings(101, &[])).await
}

async fn send(broker: &BrokerFixture, method: Method, path: &str, body: Option<Vec<u8>>) -> HttpResponse {
    let mut request = HttpRequest::new(method, format!("{}{path}", broker.url()));
    request.body = body.map(Bytes::from);
    HttpClient::default().send(request).await.unwrap()
}

async fn push(broker: &BrokerFixture, body: &Value) -> HttpResponse {
    send(broker, Method::POST, routes::PUSH_METADATA.path, Some(body.to_string().into_bytes())).await
}

fn problem(response: &HttpResponse) -> Problem {
    assert_eq!(response.header("content-type"), Some("application/problem+json"));
    let problem: Problem = response.json().unwrap();
    assert_eq!(problem.status, response.status.as_u16());
    assert_eq!(problem.status, problem.code.status());
    problem
}

fn valid_push() -> Value {
    json!({
        "updateType": "CONTROLLER_CHANGED", "version": 1, "controllerId": 1,
        "controllerUrl": "http://127.0.0.1:1", "controllerTerm": 1, "timestamp": 1,
    })
}

#[test]
fn invalid_pushes_are_refused_with_the_name_of_the_field() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        let with = |field: &str, value: Value| {
            let mut push = valid_push();
            push[field] = value;
            push
        };
        let mut incomplete = valid_push();
        incomplete.as_object_mut().unwrap().remove("version");
        for (body, expected) in [
            (with("unknown", json!(1)), "unknown"),
            (with("updateType", json!("SOMETHING")), "updateType"),
            (with("version", json!(-1)), "version"),
            (with("version", json!("1")), "version"),
            (with("version", json!(1.5)), "version"),
            (with("version", json!(1e30)), "version"),
            (with("controllerTerm", json!(null)), "controllerTerm"),
            (with("controllerId", json!([])), "controllerId"),
            (with("controllerUrl", json!("ftp://x")), "controllerUrl"),
            (with("controllerUrl", json!("")), "controllerUrl"),
            (with("controllerUrl", json!(format!("http://{}", "x".repeat(600)))), "controllerUrl"),
            (with("controllerUrl", json!("http://a b")), "controllerUrl"),
            (incomplete, "version"),
            (json!([]), "the body is an array; it must be a JSON object"),
            (json!(null), "it must be a JSON object"),
        ] {
            let response = push(&broker, &body).await;
            let problem = problem(&response);
            assert_eq!(problem.code, ErrorCode::InvalidRequest, "{body}");
            assert!(problem.detail.contains(expected), "{body}: {}", problem.detail);
        }
        for bytes in
            [b"".to_vec(), b"{".to_vec(), b"\xff\xfe".to_vec(), b"{} {}".to_vec(), b"[[[[".repeat(999)]
        {
            let response = send(&broker, Method::POST, routes::PUSH_METADATA.path, Some(bytes)).await;
            assert_eq!(problem(&response).code, ErrorCode::InvalidRequest);
        }
        assert_eq!(broker.status().await.controller, None);
    });
}

#[test]
fn a_broker_without_metadata_does_not_report_an_empty_registry() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        for path in ["/subjects", "/subjects/a/versions/1", "/schemas/ids/1"] {
            // The broker looks for the owner for 5 s, which is also the client's default timeout.
            let mut request = HttpRequest::new(Method::GET, format!("{}{path}", broker.url()));
            request.timeout = Some(Duration::from_secs(6));
            let response = HttpClient::default().send(request).await.unwrap();
            let code = response.json::<Value>().unwrap()["error_code"].take();
            assert_eq!((response.status.as_u16(), code), (503, json!(50003)), "{path}");
        }
    });
}

#[test]
fn large_bodies_unknown_paths_and_unsupported_methods_are_refused() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        let large = send(&broker, Method::POST, routes::PUSH_METADATA.path, Some(vec![b' '; 1 << 20])).await;
        assert_eq!(problem(&large).code, ErrorCode::PayloadTooLarge);
        assert_eq!(problem(&large).fields["bound"], 65_536);
        for path in ["/api", "/api/v1/storage", "/api/v1/storage/metadata/", "/%00", "/api/v1/storage/../x"] {
            let response = send(&broker, Method::GET, path, None).await;
            assert_eq!(problem(&response).code, ErrorCode::NotFound, "{path}");
        }
        for (path, hint) in [
            (
                "/api/v1/topics",
                "use `/api/v1/metadata/topics` on a metadata node (ports 9091 to 9093 by default)",
            ),
            ("/brokers", "use `/api/v1/metadata/brokers` on a metadata node (ports 9091 to 9093 by default)"),
            ("/api/v1/metadata/users", "send the request to a metadata node (ports 9091 to 9093 by default)"),
            ("/api/v1/metadata/groups", "use `/api/v1/groups`"),
        ] {
            let response = send(&broker, Method::GET, path, None).await;
            assert!(problem(&response).detail.ends_with(hint), "{}", problem(&response).detail);
        }
        for (method, path) in [
            (Method::GET, routes::PUSH_METADATA.path),
            (Method::DELETE, routes::STORAGE_STATUS.path),
            (Method::POST, routes::READYZ.path),
            (Method::PATCH, routes::METRICS.path),
            (Method::PUT, routes::OPENAPI.path),
            (Method::POST, routes::LIVEZ.path),
        ] {
            let response = send(&broker, method.clone(), path, None).await;
            assert_eq!(problem(&response).code, ErrorCode::MethodNotAllowed, "{method} {path}");
            assert!(response.header("allow").is_some(), "{method} {path}");
        }
    });
}

#[test]
fn a_request_for_another_cluster_is_refused() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        let own = cluster.broker_settings(101, &[]).cluster_id.0;
        for (cluster_id, is_refused) in [(own.as_str(), false), ("other", true), ("\u{fc}", true)] {
            let mut request = HttpRequest::get(format!("{}{}", broker.url(), routes::STORAGE_STATUS.path));
            let value = HeaderValue::from_bytes(cluster_id.as_bytes()).unwrap();
            request.headers.push((HeaderName::from_static("x-cluster-id"), value));
            let response = HttpClient::default().send(request).await.unwrap();
            if is_refused {
                assert_eq!(problem(&response).code, ErrorCode::WrongCluster);
            } else {
                assert_eq!(response.status, 200);
            }
        }
    });
}

#[test]
fn a_broker_needs_a_controller_only_to_become_ready() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        let live: Value = broker.get("/livez").await.json().unwrap();
        assert_eq!(
            (&live["alive"], &live["role"], &live["id"]),
            (&json!(true), &json!("BROKER"), &json!(101))
        );
        let response = broker.get("/readyz").await;
        assert_eq!(response.status, 503);
        assert_eq!(response.json::<Value>().unwrap(), json!({"ready": false}));
        let readiness = broker.readiness().await;
        let failed: Vec<_> =
            readiness.checks.iter().filter(|check| !check.ok).map(|check| &check.name).collect();
        let expected =
            ["controller", "registration", "heartbeat", "metadata", "in-sync", "replicas", "clients"];
        assert_eq!(failed, expected);

        cluster.start(1).await;
        eventually("the broker is ready", async || broker.get("/readyz").await.status == 200).await;
        cluster.crash(1).await;
        let crashed = Stopwatch::start();
        eventually("the broker is degraded", async || !broker.readiness().await.is_connected()).await;
        crashed.assert_ms(0..=3_000);
        crashed.sleep_until_ms(10_000).await;
        let response = broker.get("/readyz").await;
        let checks = response.json::<http_api::Readiness>().unwrap().checks;
        assert_eq!(response.status, 200);
        assert!(checks.iter().any(|check| check.name == "controller" && check.degraded), "{checks:?}");
    });
}

#[test]
fn the_openapi_document_contains_every_route() {
    scenario(async |cluster| {
        let broker = broker_without_quorum(cluster).await;
        let document: Value = broker.get(routes::OPENAPI.path).await.json().unwrap();
        let documented: BTreeSet<&str> =
            document["paths"].as_object().unwrap().keys().map(String::as_str).collect();
        let rows = routes::all().filter(|route| route.server == Server::Broker);
        assert_eq!(documented, rows.map(|route| route.path).collect());
        assert!(document["components"]["schemas"]["MetadataPush"].is_object());
        // The types of both responses have the same name in Rust.
        for (path, field) in
            [(routes::REDRIVE_DEAD_LETTERS.path, "deadLetters"), (routes::REDRIVE_JOBS.path, "jobs")]
        {
            let content = &document["paths"][path]["post"]["responses"]["200"]["content"];
            let reference = content["application/json"]["schema"]["$ref"].as_str().unwrap();
            let schema = document.pointer(reference.trim_start_matches('#')).unwrap();
            assert!(schema["properties"][field].is_object(), "{path}: {schema}");
        }
    });
}
