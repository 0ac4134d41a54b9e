//! Spans of requests, metadata changes and elections reach an OpenTelemetry collector.

use common::{Offset, PartitionId, Term};
use http_api::{query::RaftEventsQuery, raft::RaftEventKind};
use kafka_client::{Consumer, ConsumerOptions, StartAt, TopicPartition};
use metadata_client::api;
use testkit::{Cluster, DEADLINE, SpanCollector, Storage, cluster, eventually, span_collector::ReceivedSpan};

use crate::{dmq, metrics::Scrape, producing, topic};

const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT_SPAN_ID: &str = "00f067aa0ba902b7";

/// Waits for a span for which `is_expected` returns true.
async fn wait_for(
    collector: &SpanCollector,
    what: &str,
    is_expected: impl Fn(&ReceivedSpan) -> bool,
) -> ReceivedSpan {
    let find = async || collector.spans().into_iter().find(&is_expected).ok_or("no such span has arrived");
    eventually(what, DEADLINE, find).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spans_of_all_processes_reach_the_collector() {
    let collector = SpanCollector::start(Some("x-api-key: secret"));
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), collector.server().url()),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE".to_owned(), collector.server().ca_file().display().to_string()),
        ("OTEL_EXPORTER_OTLP_HEADERS".to_owned(), "x-api-key=secret".to_owned()),
    ];
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.variables.extend(variables)).await;
    cluster.client().call(&api::create_topic(&topic("orders", 1, 3))).await.unwrap();
    let created = |span: &ReceivedSpan| span.attribute("dmq.command") == "createTopic";
    let change = wait_for(&collector, "the creation of a topic", created).await;
    assert_eq!(change.name(), "metadata change");
    assert!(change.process.starts_with("metadata-"), "{change:?}");

    check_records(&cluster, &collector).await;
    check_trace_of_a_client(&mut cluster, &collector).await;
    check_election(&mut cluster, &collector).await;

    let broker = cluster.local().members().into_iter().find(|it| it.name == "broker-101").unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    // The broker counts spans only after the collector has responded.
    let metrics = eventually("the broker counts exported spans", DEADLINE, async || {
        let metrics = Scrape::fetch(&http, &broker.url).await;
        let exported = metrics.value("dmq_spans_total{result=\"exported\"}").unwrap();
        if exported > 0.0 { Ok(metrics) } else { Err("the count is 0") }
    })
    .await;
    assert_eq!(metrics.value("dmq_spans_total{result=\"dropped\"}"), Some(0.0));
}

/// The spans of Kafka clients show how long the log, the replicas and new records took.
async fn check_records(cluster: &Cluster, collector: &SpanCollector) {
    producing::write(&producing::producer(cluster), "orders", 1, 10).await;
    let is_append = |span: &ReceivedSpan| span.attribute("messaging.destination.name") == "orders";
    let append = wait_for(collector, "an append", is_append).await;
    assert_eq!((append.name(), &*append.attribute("messaging.kafka.offset")), ("append", "0"));
    let parent = append.parent_id;
    let produce = wait_for(collector, "its request", |span| span.id == parent).await;
    assert_eq!((produce.name(), &*produce.attribute("messaging.system")), ("Produce", "kafka"));
    let is_wait = |span: &ReceivedSpan| span.name() == "wait for replicas" && span.parent_id == parent;
    wait_for(collector, "the acknowledgement", is_wait).await;

    let mut consumer = Consumer::new(producing::client(cluster), ConsumerOptions::default());
    let partition = TopicPartition::new("orders", PartitionId(0));
    consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.unwrap();
    consumer.next().await.unwrap();
    wait_for(collector, "a fetch", |span| span.name() == "Fetch").await;
}

/// A broker that does not lead the partition forwards the request with its trace.
async fn check_trace_of_a_client(cluster: &mut Cluster, collector: &SpanCollector) {
    let leader = cluster.client().call(&api::topic("orders")).await.unwrap().partitions[0].leader.unwrap();
    let leader = cluster::broker_name(leader);
    let members = cluster.local().members().into_iter();
    let other = members.filter(|it| it.name.starts_with("broker-")).find(|it| it.name != leader).unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let url = format!("{}/api/v1/topics/orders/partitions/0/records", other.url);
    let request = http.get(url).header("traceparent", format!("00-{TRACE_ID}-{CLIENT_SPAN_ID}-01"));
    request.send().await.unwrap().error_for_status().unwrap();

    let is_first = |span: &ReceivedSpan| span.parent_id == CLIENT_SPAN_ID;
    let first = wait_for(collector, "the request of the client", is_first).await;
    assert_eq!((first.process.as_str(), first.trace_id.as_str()), (other.name.as_str(), TRACE_ID));
    let route = "GET /api/v1/topics/{topic}/partitions/{partition}/records";
    assert_eq!((first.name(), &*first.attribute("http.response.status_code")), (route, "200"));
    let is_second = |span: &ReceivedSpan| span.parent_id == first.id;
    let second = wait_for(collector, "the forwarded request", is_second).await;
    assert_eq!((second.process.as_str(), second.trace_id.as_str()), (leader.as_str(), TRACE_ID));
}

/// The span of an election contains its events, from the loss of the previous leader.
async fn check_election(cluster: &mut Cluster, collector: &SpanCollector) {
    let former = cluster.leader().await;
    cluster.kill(&cluster::node_name(former.id)).await;
    // On a busy machine, other elections can follow.
    let lost = format!("LeaderLost (node {})", former.id);
    let term = |span: &ReceivedSpan| Term(span.attribute("dmq.raft.term").parse().unwrap_or(0));
    let is_election = |span: &ReceivedSpan| {
        let events = format!("{:?}", span.message.events);
        term(span) > former.term && events.contains(&lost) && events.contains("Elected")
    };
    let election = wait_for(collector, "the election", is_election).await;
    assert_eq!(election.name(), "election");
    let winner = cluster.observer().nodes().find(|node| cluster::node_name(*node) == election.process);
    let query = api::raft_events(&RaftEventsQuery::default());
    let events = cluster.observer().call(winner.unwrap(), &query).await.unwrap();
    let has_won = events.iter().any(|it| it.kind == RaftEventKind::Elected && it.term == term(&election));
    assert!(has_won, "{election:?}: {events:?}");
}
