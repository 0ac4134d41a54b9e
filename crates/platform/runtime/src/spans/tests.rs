//! Tests of the recorder and the exporter with a real HTTP server.

use std::time::Duration;

use axum::{Json, Router, http::StatusCode, routing::post};
use common::{ClusterId, ClusterMember, NodeId, NodeName};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{otlp::SpanRecord, recorder::QUEUE_MAX, *};
use crate::http::{HttpLimits, KnownHosts, bind, serve};

/// A deadline that only a failed test reaches.
const DEADLINE: Duration = Duration::from_secs(30);

fn recorder(ratio: f64) -> (&'static Recorder, mpsc::Receiver<SpanRecord>) {
    let (recorder, finished) = Recorder::new(ratio);
    (Box::leak(Box::new(recorder)), finished)
}

/// Starts a collector that responds with `status`, and an exporter for it. Returns the requests.
async fn export(
    tasks: &Tasks,
    recorder: &'static Recorder,
    finished: mpsc::Receiver<SpanRecord>,
    status: StatusCode,
) -> mpsc::Receiver<Value> {
    let (received, requests) = mpsc::channel(64);
    let collect = move |Json(request): Json<Value>| async move {
        received.send(request).await.unwrap();
        status
    };
    let listener = bind("localhost", 0).await.unwrap();
    let url = format!("http://{}/v1/traces", listener.local_addr().unwrap()).parse().unwrap();
    let router = Router::new().route("/v1/traces", post(collect));
    serve(tasks, listener, router, HttpLimits::default(), KnownHosts::default());
    let member = ClusterMember::MetadataNode(NodeId(1));
    let name = NodeName { cluster_id: ClusterId("orders".to_owned()), member };
    let exporter = Exporter::new(url, &name, recorder);
    tasks.spawn(TaskKind::Observer, "spans.export", move |_stop| exporter.run(finished));
    requests
}

#[tokio::test]
async fn spans_reach_the_collector() {
    let (tasks, (recorder, finished)) = (Tasks::new(), recorder(0.0));
    let mut requests = export(&tasks, recorder, finished, StatusCode::OK).await;
    let parent = TraceContext::parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01").unwrap();
    let mut request = recorder.start_request("Produce", Some(parent)).unwrap();
    request.set("messaging.client.id", "checkout").set("dmq.bytes", 7_u64);
    let mut part = recorder.start_span("append", Some(request.context()));
    part.fail("no space left");
    drop(part);
    let request_id = format!("{:016x}", request.context().span_id);
    drop(request);

    let received = tokio::time::timeout(DEADLINE, requests.recv()).await.unwrap().unwrap();
    let process = &received["resourceSpans"][0];
    let instance = json!({"key": "service.instance.id", "value": {"stringValue": "metadata-1"}});
    assert!(process["resource"]["attributes"].as_array().unwrap().contains(&instance), "{received}");
    let [part, request] = [0_usize, 1].map(|index| &process["scopeSpans"][0]["spans"][index]);
    assert_eq!((&request["name"], &request["kind"]), (&json!("Produce"), &json!(2)));
    assert_eq!(request["parentSpanId"], "00f067aa0ba902b7");
    assert_eq!(request["spanId"], request_id);
    let attributes = json!([
        {"key": "messaging.client.id", "value": {"stringValue": "checkout"}},
        {"key": "dmq.bytes", "value": {"intValue": "7"}},
    ]);
    assert_eq!(request["attributes"], attributes);
    assert_eq!((&part["parentSpanId"], &part["kind"]), (&json!(request_id), &json!(1)));
    assert_eq!(part["status"], json!({"code": 2, "message": "no space left"}));
    for span in [part, request] {
        assert_eq!(span["traceId"], "4bf92f3577b34da6a3ce929d0e0e4736");
        let time = |field: &str| span[field].as_str().unwrap().parse::<u64>().unwrap();
        assert!(time("startTimeUnixNano") <= time("endTimeUnixNano"), "{span}");
    }
    tasks.drain(DEADLINE).await;
}

#[tokio::test]
async fn spans_that_the_collector_does_not_accept_are_counted() {
    let (tasks, (recorder, finished)) = (Tasks::new(), recorder(1.0));
    // The exporter has not started, as if the collector did not respond.
    for _ in 0..QUEUE_MAX + 3 {
        assert!(recorder.start_request("Fetch", None).is_some());
    }
    assert_eq!(recorder.counts(), (0, 3));
    let _requests = export(&tasks, recorder, finished, StatusCode::SERVICE_UNAVAILABLE).await;
    let all_lost = async {
        while recorder.counts() != (0, QUEUE_MAX as u64 + 3) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(DEADLINE, all_lost).await.unwrap();
    tasks.drain(DEADLINE).await;
}

#[test]
fn the_ratio_limits_requests_without_a_trace() {
    let (recorder, _finished) = recorder(0.01);
    let count = (0..10_000).filter(|_| recorder.start_request("Fetch", None).is_some()).count();
    assert!((95..=105).contains(&count), "{count}");
    let ignored = TraceContext::parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00");
    assert!(ignored.is_some() && recorder.start_request("Fetch", ignored).is_none());
}

#[tokio::test]
async fn a_process_without_a_collector_records_nothing() {
    let parent = TraceContext::parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
    assert!(!is_enabled());
    let found = within(parent, async { (current(), start_part("append").is_some()) }).await;
    assert_eq!(found, (None, false));
    assert!(start_request("Produce", parent).is_none() && start_rare("election").is_none());
}
