//! Clients that together need more memory than the broker has for them.

use bytes::Bytes;
use common::Offset;
use futures_util::future::{join, join_all};
use kafka_wire::{
    ErrorCode, encode_request,
    messages::{
        FetchRequest, ListOffsetsRequest, ProduceRequest,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
    },
};
use metadata_client::{HttpClient, HttpOptions, HttpRequest};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use serde_json::json;
use sim::{Stopwatch, eventually, scenario, sleep_ms};

use crate::support::kafka::{
    Client, batch, fetch_partition, fetch_request, produce_batch, produce_request, record_values, start,
};

/// Too little for the share of one client to hold a [`large_batch`].
const SMALL_BUDGET: &str = "queued.max.request.bytes=1048576";

fn large_batch() -> Bytes {
    batch(&[&"x".repeat(900_000)])
}

fn large_frame() -> Bytes {
    encode_request(7, None, 9, &produce_request(-1, 0, large_batch())).unwrap().into_bytes().unwrap()
}

#[test]
fn slow_large_requests_all_finish_and_small_ones_do_not_wait() {
    scenario(async |cluster| {
        let broker = start(cluster, &[SMALL_BUDGET]).await;
        let frame = large_frame();
        // Each transfer takes 15 s, so the requests that wait signal a shortage.
        let producers = (0..5).map(async |_| {
            let mut client = Client::new(&broker).await;
            client.allow_long_waits();
            for piece in frame.chunks(frame.len() / 30) {
                client.write_bytes(piece).await;
                sleep_ms(500).await;
            }
            client.receive::<ProduceRequest>(9).await.1.responses[0].partition_responses[0].error_code
        });
        let bystander = async {
            let mut client = Client::new(&broker).await;
            for _ in 0..15 {
                let sent = Stopwatch::start();
                assert!(produce_batch(&mut client, batch(&[&"x".repeat(20_000)])).await.error_code.is_none());
                sent.assert_ms(0..=100);
                sleep_ms(1_000).await;
            }
        };
        assert_eq!(join(join_all(producers), bystander).await.0, [ErrorCode::NONE; 5]);
    });
}

#[test]
fn a_stalled_request_loses_its_memory_when_another_has_waited() {
    scenario(async |cluster| {
        let broker = start(cluster, &[SMALL_BUDGET]).await;
        let mut stalled = Client::new(&broker).await;
        stalled.write_bytes(&large_frame()[..10_000]).await;
        sleep_ms(100).await;
        let sent = Stopwatch::start();
        assert!(produce_batch(&mut Client::new(&broker).await, large_batch()).await.error_code.is_none());
        sent.assert_ms(10_000..=12_000);
        assert!(stalled.is_closed().await);
    });
}

#[test]
fn fetch_responses_shrink_and_then_wait_while_earlier_ones_are_unread() {
    scenario(async |cluster| {
        let broker = start(cluster, &[SMALL_BUDGET]).await;
        let mut producer = Client::new(&broker).await;
        for _ in 0..4 {
            assert!(produce_batch(&mut producer, large_batch()).await.error_code.is_none());
        }
        let mut request = fetch_request(0, 0, 0);
        request.max_bytes = i32::MAX;
        request.topics[0].partitions[0].partition_max_bytes = i32::MAX;
        let mut consumers = Vec::new();
        for _ in 0..16 {
            let mut consumer = Client::new(&broker).await;
            consumer.send(7, 12, &request).await;
            consumers.push(consumer);
            sleep_ms(50).await;
        }
        let metrics = String::from_utf8_lossy(&broker.get("/metrics").await.body).into_owned();
        let waiting =
            metrics.lines().find_map(|it| it.strip_prefix(r#"dmq_pool_waiting{pool="kafka_responses"} "#));
        assert_ne!(waiting.unwrap(), "0");
        let counts = join_all(consumers.iter_mut().map(async |consumer| {
            record_values(&consumer.receive::<FetchRequest>(12).await.1.responses[0].partitions[0]).len()
        }))
        .await;
        assert!(counts[0] == 2 && counts[2..].iter().all(|count| *count == 1), "{counts:?}");
        assert_eq!(record_values(&fetch_partition(&mut producer, &request).await).len(), 2);
    });
}

#[test]
fn a_rest_body_with_too_many_records_is_refused() {
    scenario(async |cluster| {
        let broker = start(cluster, &[SMALL_BUDGET]).await;
        for (count, status) in [(140_000, 413), (20_000, 200)] {
            let body = json!({"records": vec![json!({"value": 1}); count]});
            assert_eq!(broker.post("/api/v1/topics/orders/records", &body).await.status, status);
        }
    });
}

#[test]
fn fetch_merges_repeated_partitions_and_list_offsets_refuses_them() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let topics = [0, 1, 0].map(|partition| fetch_request(partition, 0, 0).topics.remove(0));
        let fetched =
            broker.call(12, &FetchRequest { topics: topics.into(), ..fetch_request(0, 0, 0) }).await;
        let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
        assert_eq!(Vec::from_iter(partitions.map(|it| it.partition_index)), [0, 1]);

        let topics = [0, 1, 0].map(|partition_index| ListOffsetsTopic {
            name: "orders".into(),
            partitions: vec![ListOffsetsPartition { partition_index, timestamp: -1, ..Default::default() }],
        });
        let listed =
            broker.call(6, &ListOffsetsRequest { topics: topics.into(), ..Default::default() }).await;
        let codes = Vec::from_iter(listed.topics[0].partitions.iter().map(|it| it.error_code));
        assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::INVALID_REQUEST]);
    });
}

fn batch_of(id: ProducerId, base_sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::default().producer(ProducerStamp { id, epoch: 0, base_sequence });
    builder.record(1_000, None, None).build(Offset(0)).unwrap().into()
}

#[test]
fn new_producers_wait_for_their_share_and_floods_evict_no_active_one() {
    scenario(async |cluster| {
        let broker = start(cluster, &["producer.state.memory.max.bytes=1048576"]).await;
        let mut client = Client::new(&broker).await;
        let mut id = ProducerId(0);
        let refusal = loop {
            let response = produce_batch(&mut client, batch_of(id, 0)).await;
            if !response.error_code.is_none() {
                break response;
            }
            id.0 += 1;
            assert!(id.0 < 500, "the share has room for about 430 producers");
        };
        assert_eq!(refusal.error_code, ErrorCode::KAFKA_STORAGE_ERROR);
        assert!(refusal.error_message.unwrap().contains("`producer.state.memory.max.bytes`"));
        assert_eq!(produce_batch(&mut client, batch_of(ProducerId(0), 0)).await.base_offset, 0, "a retry");

        sleep_ms(130_000).await;
        let overtaking = produce_batch(&mut client, batch_of(id, 1)).await;
        assert_eq!(overtaking.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
        assert_eq!(produce_batch(&mut client, batch_of(id, 0)).await.base_offset, id.0);

        // These ids need no admission, so only brokers can use them.
        let mut flood = produce_request(1, 0, Bytes::new());
        let data = |number: u64| produce_request(1, 0, batch_of(ProducerId::of_request(number << 2), 0));
        flood.topic_data = (0..3_000).flat_map(|number| data(number).topic_data).collect();
        let forged = produce_batch(&mut client, batch_of(ProducerId::of_request(0), 0)).await;
        assert_eq!(forged.error_code, ErrorCode::INVALID_RECORD);
        let mut gateway = Client::new(&broker).await;
        let frame = encode_request(7, Some("dmq-broker-101-gateway"), 9, &flood).unwrap();
        gateway.write_bytes(&frame.into_bytes().unwrap()).await;
        let (_, flooded) = gateway.receive::<ProduceRequest>(9).await;
        assert!(flooded.responses.iter().all(|topic| topic.partition_responses[0].error_code.is_none()));
        eventually("the producers fit into their pool", async || {
            let metrics = String::from_utf8_lossy(&broker.get("/metrics").await.body).into_owned();
            let name = r#"dmq_pool_bytes{pool="producer_states"} "#;
            let bytes = metrics.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            bytes.parse::<usize>().unwrap() <= 1 << 20
        })
        .await;
        assert_eq!(produce_batch(&mut client, batch_of(id, 0)).await.base_offset, id.0, "a retry");
    });
}

#[test]
fn a_stream_reserves_memory_before_it_receives_a_large_batch() {
    scenario(async |cluster| {
        let broker = start(cluster, &["message.max.bytes=4000000"]).await;
        let mut client = Client::new(&broker).await;
        let written = produce_batch(&mut client, batch(&[&"x".repeat(3_000_000)])).await;
        assert_eq!(written.error_code, ErrorCode::NONE);
        let request = HttpRequest::get(format!("{}/api/v1/topics/orders/stream?offset=0", broker.url()));
        let mut stream = HttpClient::new(HttpOptions::default()).open(request).await.unwrap();
        while !String::from_utf8_lossy(&stream.next_chunk().await.unwrap().unwrap()).contains("xxxx") {}
        let metrics = String::from_utf8(broker.get("/metrics").await.body.to_vec()).unwrap();
        let reserved =
            metrics.lines().find_map(|line| line.strip_prefix("dmq_pool_bytes{pool=\"rest_streams\"} "));
        assert!(reserved.unwrap().parse::<f64>().unwrap() > 12e6, "{reserved:?}");
    });
}

#[test]
fn a_read_of_no_records_waits_until_one_exists() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let path = "/api/v1/topics/orders/partitions/0/records?offset=0&maxRecords=0&maxWaitMs=1000";
        let empty = Stopwatch::start();
        assert_eq!(broker.get(path).await.status, 200);
        empty.assert_ms(1_000..=1_500);
        produce_batch(&mut Client::new(&broker).await, batch(&["x"])).await;
        let written = Stopwatch::start();
        let page = broker.get(path).await.json::<serde_json::Value>().unwrap();
        written.assert_ms(0..=500);
        assert_eq!((&page["records"], &page["nextOffset"]), (&json!([]), &json!(0)));
    });
}
