//! A deleted topic returns with the progress of its groups, even if its name was used meanwhile.

use common::{BrokerId, Offset, PartitionId, TopicId};
use http_api::{broker_configs::AlterBrokerConfigsRequest, topics::RestoreTopicRequest};
use kafka_client::{ClusterOptions, Consumer, ConsumerOptions, StartAt, TopicPartition};
use kafka_wire::ErrorCode;
use metadata_client::{HttpClient, api};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use serde_json::{Value, json};
use sim::{eventually, scenario, scenario_with_nodes, sleep_ms};

use crate::support::{
    BrokerFixture,
    groups::post_to_group,
    kafka::{Client, produce_batch, start},
    metadata::{PUSH_MS, create_topic, delete_topic, id_of_topic},
};

async fn poll(broker: &BrokerFixture, records: i64) -> Value {
    let request = json!({"topics": ["orders"], "maxRecords": records, "maxWaitMs": 9_000});
    broker.post("/api/v1/groups/workers/poll", &request).await.json().unwrap()
}

/// Creates `orders` with ten records. Consumer group `g` and share group `workers` process some.
async fn create_and_consume(broker: &BrokerFixture, processed: i64) -> TopicId {
    let id = create_topic(&broker.cluster, "orders", 1, &[101]).await;
    sleep_ms(PUSH_MS).await;
    let records = json!({"records": vec![json!({"value": "v"}); 10]});
    assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
    let reset = json!({"to": {"offset": processed}, "topics": [{"topic": "orders"}], "dryRun": false});
    post_to_group(broker, "offsets", reset).await;
    let ack = json!({"lease": poll(broker, processed).await["lease"]});
    assert_eq!(broker.post("/api/v1/groups/workers/ack", &ack).await.status, 200);
    assert_offsets(broker, processed).await;
    id
}

async fn assert_offsets(broker: &BrokerFixture, expected: i64) {
    for group in ["g", "workers"] {
        let found: Value = broker.get(&format!("/api/v1/groups/{group}")).await.json().unwrap();
        let offsets = found["offsets"].as_array().into_iter().flatten().map(|it| it["offset"].clone());
        assert_eq!(offsets.collect::<Vec<_>>(), [expected], "{found}");
    }
}

#[test]
fn each_topic_of_one_name_keeps_its_offsets_until_it_is_purged() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let original = create_and_consume(&broker, 7).await;
        delete_topic(cluster, "orders").await;
        let replacement = create_and_consume(&broker, 2).await;
        cluster.restart(101).await;
        let broker = BrokerFixture::of(cluster, 101);

        for (id, offset) in [(original, 7), (replacement, 2)] {
            delete_topic(cluster, "orders").await;
            cluster.call(api::restore_topic(id, &RestoreTopicRequest::default())).await;
            sleep_ms(1_000).await;
            assert_offsets(&broker, offset).await;
            assert_eq!(poll(&broker, 1).await["records"][0]["offset"], offset);
        }

        delete_topic(cluster, "orders").await;
        for id in [original, replacement] {
            cluster.call(api::purge_topic(id)).await;
        }
        eventually("the group has no offsets left", async || {
            broker.get("/api/v1/groups/g").await.status == 404
        })
        .await;
    });
}

#[test]
fn each_delay_topic_of_one_name_is_delivered_once() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let original = create_topic(cluster, "later", 1, &[101]).await;
        let write = async |values: &[&str]| {
            sleep_ms(PUSH_MS).await;
            let records: Vec<_> = values.iter().map(|value| json!({"value": value})).collect();
            assert_eq!(
                broker.post("/api/v1/topics/later/records", &json!({"records": records})).await.status,
                200
            );
            sleep_ms(5_000).await;
        };
        sleep_ms(PUSH_MS).await;
        assert_eq!(
            broker.put("/api/v1/queues/later", br#"{"deliverTo": "orders"}"#.to_vec()).await.status,
            200
        );
        write(&["a"]).await;
        delete_topic(cluster, "later").await;
        create_topic(cluster, "later", 1, &[101]).await;
        write(&["b", "c", "d"]).await;
        delete_topic(cluster, "later").await;
        cluster.call(api::restore_topic(original, &RestoreTopicRequest::default())).await;
        write(&["e", "f", "g"]).await;

        let page: Value =
            broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await.json().unwrap();
        let values = page["records"].as_array().unwrap().iter().map(|it| it["value"].as_str().unwrap());
        assert_eq!(values.collect::<String>(), "abcdefg");
    });
}

#[test]
fn a_queue_reads_its_topic_only_while_it_is_writable() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        for topic in ["orders", "later"] {
            create_topic(cluster, topic, 1, &[101]).await;
        }
        write_each(&broker, "later", "ab").await;
        let set_read_only = async |value: &str| {
            let change = serde_json::from_value(json!({"configs": {"read.only": value}})).unwrap();
            cluster.call(api::alter_topic("later", &change)).await;
            sleep_ms(5_000).await;
        };
        set_read_only("true").await;
        let queue = broker.put("/api/v1/queues/later", br#"{"deliverTo": "orders"}"#.to_vec()).await;
        assert_eq!(queue.status, 200);
        sleep_ms(5_000).await;
        assert_eq!(read_all(&broker, "orders").await, "");
        set_read_only("false").await;
        assert_eq!(read_all(&broker, "orders").await, "ab");
    });
}

/// Writes each character in its own request.
async fn write_each(broker: &BrokerFixture, topic: &str, values: &str) {
    sleep_ms(PUSH_MS).await;
    for value in values.chars() {
        let records = json!({"records": [{"value": value}]});
        assert_eq!(broker.post(&format!("/api/v1/topics/{topic}/records"), &records).await.status, 200);
    }
}

async fn read_all(broker: &BrokerFixture, topic: &str) -> String {
    let path = format!("/api/v1/topics/{topic}/partitions/0/records?offset=earliest");
    let page: Value = broker.get(&path).await.json().unwrap();
    page["records"].as_array().unwrap().iter().map(|it| it["value"].as_str().unwrap()).collect()
}

async fn restore_as(broker: &BrokerFixture, id: TopicId, name: &str) {
    let request = RestoreTopicRequest { topic_name: Some(name.to_owned()), force: false };
    broker.cluster.call(api::restore_topic(id, &request)).await;
    sleep_ms(1_000).await;
}

#[test]
fn writes_to_a_renamed_topic_are_not_duplicates_of_its_old_records() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let first = create_topic(cluster, "first", 1, &[101]).await;
        let second = create_topic(cluster, "second", 1, &[101]).await;
        write_each(&broker, "first", "abc").await;
        write_each(&broker, "second", "12345").await;
        delete_topic(cluster, "first").await;
        delete_topic(cluster, "second").await;
        restore_as(&broker, first, "unused").await;
        restore_as(&broker, second, "first").await;
        write_each(&broker, "unused", "defg").await;
        write_each(&broker, "first", "6789").await;
        assert_eq!(read_all(&broker, "unused").await, "abcdefg");
        assert_eq!(read_all(&broker, "first").await, "123456789");
    });
}

#[test]
fn writes_and_reads_do_not_follow_a_topic_to_its_new_name() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let original = create_topic(cluster, "orders", 1, &[101]).await;
        write_each(&broker, "orders", "a").await;
        let client = broker.kafka_cluster(ClusterOptions::default());
        client.topic("orders").await.unwrap();
        delete_topic(cluster, "orders").await;
        create_topic(cluster, "orders", 1, &[101]).await;
        restore_as(&broker, original, "orders-old").await;

        write_each(&broker, "orders", "bc").await;
        let transaction = json!({"topics": [{"topic": "orders", "records": [{"value": "d"}]}]});
        assert_eq!(broker.post("/api/v1/transactions", &transaction).await.status, 200);
        sleep_ms(1_000).await;
        assert_eq!(read_all(&broker, "orders").await, "bcd");
        assert_eq!(read_all(&broker, "orders-old").await, "a");

        let mut consumer = Consumer::new(client, ConsumerOptions::default());
        let partition = TopicPartition::new("orders", PartitionId(0));
        consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.unwrap();
        consumer.next().await.unwrap();
        assert!(consumer.position("orders", PartitionId(0)) > Some(Offset(1)), "`orders-old` has one record");
    });
}

/// librdkafka forgets the sequence numbers of a topic that is gone, but keeps its producer id.
#[test]
fn only_retries_are_duplicates_of_batches_from_before_a_deletion() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let id = TopicId(id_of_topic(cluster, "orders").await);
        let mut client = Client::new(&broker).await;
        let mut send = async |base_sequence, value: &str| {
            let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
            let mut builder = BatchBuilder::default().producer(stamp);
            let batch = builder.record(1_000, None, Some(value.as_bytes())).build(Offset(0)).unwrap();
            let response = produce_batch(&mut client, batch.into()).await;
            if response.error_code.is_none() { Ok(response.base_offset) } else { Err(response.error_code) }
        };
        assert_eq!((send(0, "a").await, send(1, "b").await), (Ok(0), Ok(1)));
        delete_topic(cluster, "orders").await;
        restore_as(&broker, id, "orders").await;
        assert_eq!(send(1, "b").await, Ok(1), "a retry");
        assert_eq!(send(1, "d").await, Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        assert_eq!((send(0, "c").await, send(1, "d").await), (Ok(2), Ok(3)));
        assert_eq!(send(0, "c").await, Ok(2), "a retry");
    });
}

#[test]
fn a_wrong_clock_of_the_controller_does_not_shorten_the_undo() {
    for days in [2, -2] {
        scenario_with_nodes(3, async move |cluster| {
            cluster.extend_deadline(120_000);
            cluster.start_brokers(&[101], &[]).await;
            let configs = [("clock.jump.pause.ms".to_owned(), Some("0".to_owned()))].into();
            cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
            for topic in ["before", "after"] {
                create_topic(cluster, topic, 1, &[101]).await;
            }
            delete_topic(cluster, "before").await;
            let (controller, _) = cluster.observe_controller().await.unwrap();
            cluster.move_clock(controller, days * 86_400_000).await;
            delete_topic(cluster, "after").await;
            // Each controller searches for deleted topics every 30 s.
            sleep_ms(35_000).await;
            cluster.crash(controller).await;
            sleep_ms(35_000).await;
            assert_eq!(cluster.call(api::deleted_topics()).await.len(), 2, "{days} days");
        });
    }
}

#[test]
fn a_suspension_before_the_deletion_does_not_shorten_the_undo() {
    scenario_with_nodes(3, async |cluster| {
        cluster.extend_deadline(120_000);
        cluster.start_brokers(&[101], &[]).await;
        let configs = [("clock.jump.pause.ms".to_owned(), Some("0".to_owned()))].into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        for server in [1, 2, 3, 101] {
            cluster.move_clock(server, 2 * 86_400_000).await;
        }
        delete_topic(cluster, "orders").await;
        // The controller searches for deleted topics every 30 s.
        sleep_ms(35_000).await;
        assert_eq!(cluster.call(api::deleted_topics()).await.len(), 1);
    });
}

#[test]
fn a_topic_whose_disks_were_replaced_is_restored_only_by_force() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102], &[]).await;
        let kept = create_topic(cluster, "kept", 1, &[101, 102]).await;
        let lost = create_topic(cluster, "lost", 1, &[101]).await;
        for topic in ["kept", "lost"] {
            delete_topic(cluster, topic).await;
        }
        cluster.crash(101).await;
        cluster.replace_files(101, Default::default()).await;
        cluster.start(101).await;
        cluster.wait_until_ready(101).await;

        let plain = RestoreTopicRequest::default();
        let refusal = api::restore_topic(lost, &plain).send(&HttpClient::default(), &cluster.url(1)).await;
        let refusal = refusal.unwrap_err().to_string();
        assert!(refusal.contains("has lost the records of 1 of its 1 partitions"), "{refusal}");
        cluster.call(api::restore_topic(kept, &plain)).await;
        cluster.call(api::restore_topic(lost, &RestoreTopicRequest { force: true, ..plain })).await;
    });
}

#[test]
fn a_topic_whose_brokers_were_removed_is_restored_only_by_force() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102], &[]).await;
        let kept = create_topic(cluster, "kept", 1, &[101]).await;
        let reduced = create_topic(cluster, "reduced", 1, &[101, 102]).await;
        for topic in ["kept", "reduced"] {
            delete_topic(cluster, topic).await;
        }
        cluster.crash(102).await;
        cluster.call(api::remove_broker(BrokerId(102))).await;

        let plain = RestoreTopicRequest::default();
        let refusal = api::restore_topic(reduced, &plain).send(&HttpClient::default(), &cluster.url(1)).await;
        let refusal = refusal.unwrap_err().to_string();
        assert!(refusal.contains("would return with 1 of 2 replicas"), "{refusal}");
        cluster.call(api::restore_topic(kept, &plain)).await;
        cluster.call(api::restore_topic(reduced, &RestoreTopicRequest { force: true, ..plain })).await;
    });
}
