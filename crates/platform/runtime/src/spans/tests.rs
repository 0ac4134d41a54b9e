//! Tests of the recorder and the exporter with a real HTTP server.

use common::{ClusterId, ClusterMember, NodeId, NodeName};
use opentelemetry_sdk::trace::SpanData;
use testkit::{DEADLINE, SpanCollector, eventually};
use tokio::sync::mpsc;

use super::{recorder::QUEUE_MAX, *};

fn export(collector: &SpanCollector, recorder: &Recorder, finished: mpsc::Receiver<SpanData>) -> Tasks {
    let url = format!("{}/v1/traces", collector.server().url()).parse().unwrap();
    let options = SpanOptions { url, ratio: 1.0, ca_file: Some(collector.server().ca_file().to_owned()) };
    let member = ClusterMember::MetadataNode(NodeId(1));
    let name = NodeName { cluster_id: ClusterId("orders".to_owned()), member };
    let exporting = Exporter::new(&options, &name).unwrap().run(finished, Arc::clone(&recorder.counts));
    let tasks = Tasks::new();
    tasks.spawn(TaskKind::Observer, "spans.export", move |_stop| exporting);
    tasks
}

#[tokio::test]
async fn spans_reach_the_collector() {
    let collector = SpanCollector::start(None);
    let (recorder, finished) = Recorder::new(0.0);
    let tasks = export(&collector, &recorder, finished);
    let parent = TraceContext::parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01").unwrap();
    let mut request = recorder.start_request("Produce", Some(parent)).unwrap();
    request.set("messaging.client.id", "checkout").set_number("dmq.bytes", 7);
    request.add_event("earlier".to_owned(), 5);
    recorder.start_span("append", Some(request.context())).fail("no space left");
    drop(request);

    let both = async || <[_; 2]>::try_from(collector.spans()).map_err(|spans| spans.len());
    let [part, request] = eventually("both spans arrive", DEADLINE, both).await;
    assert_eq!(request.process, "metadata-1");
    assert_eq!((request.name(), request.message.kind), ("Produce", 2));
    assert_eq!(request.parent_id, "00f067aa0ba902b7");
    assert_eq!(request.attribute("messaging.client.id"), "checkout");
    assert_eq!(request.attribute("dmq.bytes"), "7");
    assert_eq!(request.message.start_time_unix_nano, 5_000);
    assert_eq!((&part.parent_id, part.message.kind), (&request.id, 1));
    assert_eq!(part.message.status.as_ref().unwrap().message, "no space left");
    for span in [part, request] {
        assert_eq!(span.trace_id, "4bf92f3577b34da6a3ce929d0e0e4736");
    }
    tasks.drain(DEADLINE).await;
}

#[tokio::test]
async fn spans_that_the_collector_does_not_accept_are_counted() {
    let (recorder, finished) = Recorder::new(1.0);
    // The exporter has not started, as if the collector did not respond.
    for _ in 0..QUEUE_MAX + 3 {
        assert!(recorder.start_request("Fetch", None).is_some());
    }
    assert_eq!(recorder.counts(), (0, 3));
    let collector = SpanCollector::start(Some("x-api-key: unknown"));
    let tasks = export(&collector, &recorder, finished);
    let all_lost =
        async || (recorder.counts() == (0, QUEUE_MAX as u64 + 3)).then_some(()).ok_or("some remain");
    eventually("all spans are counted", DEADLINE, all_lost).await;
    tasks.drain(DEADLINE).await;
}

#[test]
fn the_ratio_limits_requests_without_a_trace() {
    let (recorder, _finished) = Recorder::new(0.01);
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
