//! Retention and compaction keep the records that share groups and delay topics still need.

use access::quota::QuotaKey;
use http_api::{
    AlterTopicRequest, CreateTopicRequest, broker_configs::AlterBrokerConfigsRequest,
    topics::RestoreTopicRequest,
};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::{
    dead_letters::dead_letters,
    quotas::{all_client_ids, set_quota},
    support::{
        BrokerFixture,
        groups::{post_to_group, set_group_config},
        kafka::produce_undecodable,
        metadata::{PUSH_MS, add_partitions, broker_ids, create_topic},
    },
};

const SETTINGS: &[&str] = &[
    "log.retention.check.interval.ms=1000",
    "log.cleaner.backoff.ms=1000",
    "log.cleaner.min.cleanable.ratio=0",
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
];

/// Long enough for several rounds of retention and compaction.
const ROUNDS_MS: u64 = 6_000;

/// How long a leader skips no expired records after it has loaded the state of a group.
const TAKEOVER_MS: u64 = 60_000;

const CLEANUPS: [(&str, &str); 2] = [("retention.ms", "1"), ("cleanup.policy", "compact")];

pub(crate) async fn configure(cluster: &SimCluster, topic: &str, (name, value): (&str, &str)) {
    let configs = [(name.to_owned(), Some(value.to_owned()))].into();
    cluster.call(api::alter_topic(topic, &AlterTopicRequest { configs, ..Default::default() })).await;
    sleep_ms(PUSH_MS).await;
}

/// Creates a topic in which each write has its own segment.
async fn create(cluster: &SimCluster, topic: &str, replicas: &[i32]) {
    create_topic(cluster, topic, 1, replicas).await;
    configure(cluster, topic, ("segment.ms", "1")).await;
}

/// Writes records with the same key to `orders`. Their values count from 0.
async fn write(broker: &BrokerFixture, count: usize) {
    for value in 0..count {
        let records = json!({"records": [{"key": "k", "value": format!("v{value}")}]});
        assert!(broker.post("/api/v1/topics/orders/records", &records).await.status.is_success());
        sleep_ms(10).await;
    }
}

async fn lease(broker: &BrokerFixture, records: usize) -> Value {
    let poll = json!({"topics": ["orders"], "maxWaitMs": 20_000, "leaseMs": 300_000, "maxRecords": records});
    post_to_group(broker, "poll", poll).await
}

async fn reject(broker: &BrokerFixture, polled: &Value) {
    post_to_group(broker, "ack", json!({"lease": polled["lease"], "reject": true})).await;
}

async fn wait_for_cleanup(broker: &BrokerFixture) {
    eventually("the first record is removed", async || {
        let page = broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
        page.status == 200 && page.json::<Value>().unwrap()["records"][0]["offset"] != 0
    })
    .await;
}

async fn wait_for_explanation(broker: &BrokerFixture, text: &str) {
    eventually(text, async || {
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        group["explanation"]["text"].as_str().is_some_and(|found| found.contains(text))
    })
    .await;
}

async fn check_lease_across_failover(cluster: &SimCluster, cleanup: (&str, &str)) {
    cluster.start_brokers(&[102, 103], SETTINGS).await;
    let broker = BrokerFixture::start(cluster, SETTINGS).await;
    create(cluster, "orders", &[102, 103, 101]).await;
    write(&broker, 3).await;
    let polled = lease(&broker, 1).await;
    sleep_ms(ROUNDS_MS).await;
    configure(cluster, "orders", cleanup).await;
    sleep_ms(ROUNDS_MS).await;
    cluster.crash(102).await;
    sleep_ms(2 * ROUNDS_MS).await;
    reject(&broker, &polled).await;
    assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
}

#[test]
fn retention_keeps_a_leased_record_across_a_failover() {
    scenario(async |cluster| check_lease_across_failover(cluster, CLEANUPS[0]).await);
}

#[test]
fn compaction_keeps_a_leased_record_across_a_failover() {
    scenario(async |cluster| check_lease_across_failover(cluster, CLEANUPS[1]).await);
}

/// No broker has collected the lease when the leader fails.
async fn check_failover_right_after_a_lease(cluster: &SimCluster, cleanup: (&str, &str)) {
    cluster.start_brokers(&[102, 103], SETTINGS).await;
    let broker = BrokerFixture::start(cluster, SETTINGS).await;
    create(cluster, "orders", &[102, 103, 101]).await;
    write(&broker, 1).await;
    post_to_group(&broker, "ack", json!({"lease": lease(&broker, 1).await["lease"]})).await;
    sleep_ms(ROUNDS_MS).await;
    write(&broker, 3).await;
    let polled = lease(&broker, 1).await;
    cluster.crash(102).await;
    configure(cluster, "orders", cleanup).await;
    // The new leader now skips expired records.
    sleep_ms(TAKEOVER_MS + 2 * ROUNDS_MS).await;
    reject(&broker, &polled).await;
    assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
}

#[test]
fn retention_keeps_a_record_whose_leader_fails_right_after_the_lease() {
    scenario(async |cluster| check_failover_right_after_a_lease(cluster, CLEANUPS[0]).await);
}

#[test]
fn compaction_keeps_a_record_whose_leader_fails_right_after_the_lease() {
    scenario(async |cluster| check_failover_right_after_a_lease(cluster, CLEANUPS[1]).await);
}

#[test]
fn a_record_that_the_next_leader_has_compacted_is_copied_from_another_replica() {
    scenario(async |cluster| {
        cluster.start_brokers(&[102, 103], SETTINGS).await;
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        let configs = [("log.cleaner.backoff.ms".to_owned(), Some("3600000".to_owned()))].into();
        let pause = AlterBrokerConfigsRequest { configs };
        cluster.call(api::alter_broker_configs(Some(common::BrokerId(102)), &pause)).await;
        sleep_ms(ROUNDS_MS).await;
        create(cluster, "orders", &[102, 103, 101]).await;
        configure(cluster, "orders", CLEANUPS[1]).await;
        write(&broker, 3).await;
        sleep_ms(2 * ROUNDS_MS).await;
        let polled = lease(&broker, 1).await;
        cluster.crash(102).await;
        wait_for_cleanup(&broker).await;
        reject(&broker, &polled).await;
        sleep_ms(ROUNDS_MS).await;
        cluster.start(102).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
    });
}

#[test]
fn a_record_that_is_rejected_after_its_lease_has_expired_keeps_its_content() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        write(&broker, 3).await;
        let poll = json!({"topics": ["orders"], "maxWaitMs": 20_000, "leaseMs": 100, "maxRecords": 1});
        let polled = post_to_group(&broker, "poll", poll).await;
        configure(cluster, "orders", ("cleanup.policy", "compact,delete")).await;
        configure(cluster, "orders", ("retention.ms", "1")).await;
        sleep_ms(TAKEOVER_MS + ROUNDS_MS).await;
        reject(&broker, &polled).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
        wait_for_cleanup(&broker).await;
    });
}

#[test]
fn an_idle_group_delays_retention_only_for_a_minute() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        write(&broker, 3).await;
        post_to_group(&broker, "ack", json!({"lease": lease(&broker, 1).await["lease"]})).await;
        cluster.restart(101).await;
        configure(cluster, "orders", ("retention.bytes", "1")).await;
        sleep_ms(TAKEOVER_MS + ROUNDS_MS).await;
        let page = broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
        assert_eq!(page.json::<Value>().unwrap()["records"][0]["offset"], 2);
    });
}

#[test]
fn a_blocked_dead_letter_is_explained_and_keeps_its_record_across_a_restart() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "failed", &[101]).await;
        configure(cluster, "failed", ("max.message.bytes", "100")).await;
        set_group_config(&broker, "errors.deadletterqueue.topic.name", "failed").await;
        write(&broker, 3).await;
        reject(&broker, &lease(&broker, 1).await).await;
        wait_for_explanation(&broker, "topic `failed` does not accept dead letters").await;
        configure(cluster, "orders", ("cleanup.policy", "compact,delete")).await;
        configure(cluster, "orders", ("retention.ms", "1")).await;
        cluster.restart(101).await;
        sleep_ms(ROUNDS_MS).await;
        configure(cluster, "failed", ("errors.deadletterqueue.group.enable", "true")).await;
        wait_for_explanation(&broker, "raise `max.message.bytes` of topic `failed`").await;
        configure(cluster, "failed", ("max.message.bytes", "1000")).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
        wait_for_cleanup(&broker).await;
    });
}

#[test]
fn a_dead_letter_that_exceeds_a_request_waits_and_keeps_its_record() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        let value = "x".repeat(90_000);
        let large = json!({"records": [{"value": value}]});
        assert_eq!(broker.post("/api/v1/topics/orders/records", &large).await.status, 200);
        broker.stop().await;
        let broker =
            BrokerFixture::start(cluster, &[SETTINGS, &["socket.request.max.bytes=80000"]].concat()).await;
        reject(&broker, &lease(&broker, 1).await).await;
        wait_for_explanation(&broker, "`socket.request.max.bytes`").await;
        broker.stop().await;
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"].as_str().map(str::len), Some(90_000));
    });
}

#[test]
fn a_delay_topic_keeps_an_unreadable_record_while_its_dead_job_exists() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "due", &[101]).await;
        let queue = "/api/v1/queues/orders";
        assert_eq!(broker.put(queue, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
        produce_undecodable(&broker, "orders").await;
        write(&broker, 3).await;
        configure(cluster, "orders", ("retention.ms", "1")).await;
        sleep_ms(ROUNDS_MS).await;
        let job = format!("{queue}/jobs/unread-0-0");
        let dead: Value = broker.get(&job).await.json().unwrap();
        assert!(dead["error"].as_str().unwrap().contains("offsets 0 to 0 of orders-0"), "{dead}");
        let log_start = async |topic: &str| {
            let page =
                broker.get(&format!("/api/v1/topics/{topic}/partitions/0/records?offset=latest")).await;
            page.json::<Value>().unwrap()["logStartOffset"].as_i64().unwrap()
        };
        assert_eq!(log_start("orders").await, 0);

        let id = cluster.call(api::topic("orders")).await.topic_id;
        cluster.call(api::delete_topic("orders")).await;
        create(cluster, "orders", &[101]).await;
        cluster
            .call(api::restore_topic(
                id,
                &RestoreTopicRequest { topic_name: Some("old".into()), force: false },
            ))
            .await;
        sleep_ms(ROUNDS_MS).await;
        assert_eq!(log_start("old").await, 0, "the hold follows the id of the topic");
        assert!(broker.delete(&job).await.status.is_success());
        eventually("the record is removed", async || log_start("old").await > 0).await;
    });
}

#[test]
fn a_renamed_delay_topic_keeps_the_records_that_its_queue_has_not_reached() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        for topic in ["first", "orders", "due"] {
            create(cluster, topic, &[101]).await;
        }
        broker.post("/api/v1/topics/first/records", &json!({"records": [{"value": "v"}]})).await;
        write(&broker, 3).await;
        // The first queue exhausts the quota, so the second one reads nothing.
        set_quota(cluster, &all_client_ids(), QuotaKey::ConsumerByteRate, Some(0.001)).await;
        for queue in ["/api/v1/queues/first", "/api/v1/queues/orders"] {
            assert_eq!(broker.put(queue, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
            sleep_ms(ROUNDS_MS).await;
        }
        configure(cluster, "orders", ("retention.ms", "1")).await;
        let id = cluster.call(api::topic("orders")).await.topic_id;
        for (from, to, delivered) in [("orders", "old", 1), ("old", "orders", 4)] {
            cluster.call(api::delete_topic(from)).await;
            cluster
                .call(api::restore_topic(
                    id,
                    &RestoreTopicRequest { topic_name: Some(to.into()), force: false },
                ))
                .await;
            set_quota(cluster, &all_client_ids(), QuotaKey::ConsumerByteRate, None).await;
            sleep_ms(2 * ROUNDS_MS).await;
            let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0").await;
            assert_eq!(page.json::<Value>().unwrap()["highWatermark"], delivered, "as `{to}`");
        }
        wait_for_cleanup(&broker).await;
    });
}

#[test]
fn neither_defaults_nor_compaction_remove_dead_letters() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[SETTINGS, &["log.retention.bytes=1"]].concat()).await;
        create(cluster, "orders", &[101]).await;
        configure(cluster, "orders", ("retention.bytes", "-1")).await;
        create(cluster, "dlq.g", &[101]).await;
        configure(cluster, "dlq.g", ("errors.deadletterqueue.group.enable", "true")).await;
        configure(cluster, "dlq.g", ("cleanup.policy", "compact,delete")).await;
        write(&broker, 3).await;
        for count in 1..=3 {
            reject(&broker, &lease(&broker, 1).await).await;
            sleep_ms(ROUNDS_MS).await;
            dead_letters(&broker, count).await;
        }
    });
}

#[test]
fn a_slow_group_does_not_stop_retention() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        write(&broker, 3).await;
        let polled = lease(&broker, 1).await;
        configure(cluster, "orders", ("retention.bytes", "1")).await;
        sleep_ms(61_000).await;
        assert_eq!(lease(&broker, 1).await["records"][0]["offset"], 2, "offset 1 has expired");
        reject(&broker, &polled).await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
        wait_for_cleanup(&broker).await;
    });
}

#[test]
fn a_delay_topic_keeps_the_records_for_which_its_queue_has_no_memory() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        let set_memory = async |bytes: &str| {
            let configs = [("group.coordinator.memory.max.bytes".to_owned(), Some(bytes.to_owned()))].into();
            cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        };
        set_memory("1048576").await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "due", &[101]).await;
        let queue = "/api/v1/queues/orders";
        let paused = br#"{"deliverTo": "due", "paused": true}"#;
        assert_eq!(broker.put(queue, paused.to_vec()).await.status, 200);
        let records = json!({"records": vec![json!({"key": "k", "value": "x".repeat(3_000)}); 100]});
        for _ in 0..6 {
            assert!(broker.post("/api/v1/topics/orders/records", &records).await.status.is_success());
            sleep_ms(500).await;
        }
        configure(cluster, "orders", ("cleanup.policy", "compact,delete")).await;
        configure(cluster, "orders", ("retention.ms", "1")).await;
        sleep_ms(ROUNDS_MS).await;
        wait_for_cleanup(&broker).await;
        let ready = async || broker.get(queue).await.json::<Value>().unwrap()["ready"].as_u64().unwrap();
        assert!(ready().await < 600, "the queue is full");
        set_memory("100000000").await;
        eventually("the queue has all records", async || ready().await == 600).await;
    });
}

#[test]
fn a_group_takes_over_a_topic_for_its_dead_letters_only_if_it_is_unused() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "dlq.g", &[101]).await;
        broker.post("/api/v1/topics/dlq.g/records", &json!({"records": [{"value": "foreign"}]})).await;
        write(&broker, 1).await;
        reject(&broker, &lease(&broker, 1).await).await;
        wait_for_explanation(&broker, "does not accept dead letters").await;
        assert_eq!(cluster.call(api::topic("dlq.g")).await.configs.len(), 1);

        create(cluster, "dlq.unused", &[101]).await;
        set_group_config(&broker, "errors.deadletterqueue.topic.name", "dlq.unused").await;
        assert_eq!(dead_letters(&broker, 1).await[0]["value"], "v0");
    });
}

#[test]
fn a_delayed_record_reaches_a_new_partition_at_once() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "due", &[101]).await;
        assert_eq!(
            broker.put("/api/v1/queues/orders", br#"{"deliverTo": "due"}"#.to_vec()).await.status,
            200
        );
        write(&broker, 1).await;
        add_partitions(cluster, "due", 2).await;
        add_partitions(cluster, "orders", 2).await;
        sleep_ms(PUSH_MS).await;
        let records = json!({"records": [{"value": "new", "partition": 1}]});
        assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
        let page = broker.get("/api/v1/topics/due/partitions/1/records?offset=0&maxWaitMs=3000").await;
        assert_eq!(page.json::<Value>().unwrap()["records"][0]["value"], "new");
    });
}

#[test]
fn delayed_records_keep_their_partition_while_the_topics_grow() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 2, &[101]).await;
        create_topic(cluster, "due", 2, &[101]).await;
        sleep_ms(PUSH_MS).await;
        let queue = "/api/v1/queues/orders";
        assert_eq!(broker.put(queue, br#"{"deliverTo": "due", "paused": true}"#.to_vec()).await.status, 200);
        for topic in ["due", "orders"] {
            let records = (0..10).map(|key| json!({"key": format!("k{key}"), "value": "v", "partition": 1}));
            let records = json!({"records": records.collect::<Vec<_>>()});
            assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
            sleep_ms(ROUNDS_MS).await;
            add_partitions(cluster, topic, 3).await;
            sleep_ms(ROUNDS_MS).await;
        }
        assert_eq!(broker.put(queue, br#"{"paused": false}"#.to_vec()).await.status, 200);
        sleep_ms(ROUNDS_MS).await;
        let page = broker.get("/api/v1/topics/due/partitions/1/records?offset=0").await;
        assert_eq!(page.json::<Value>().unwrap()["records"].as_array().unwrap().len(), 20);
    });
}

#[test]
fn retention_spares_a_delay_topic_as_soon_as_it_has_a_target() {
    scenario(async |cluster| {
        let settings = ["log.retention.check.interval.ms=100"];
        cluster.start_brokers(&[102], &settings).await;
        let broker = BrokerFixture::start(cluster, &settings).await;
        create(cluster, "due", &[101]).await;
        // Each round meets another phase of the periodic collection of holds.
        for round in 0..8 {
            let topic = format!("later-{round}");
            create(cluster, &topic, &[101 + round % 2]).await;
            configure(cluster, &topic, ("retention.ms", "1")).await;
            sleep_ms(1_030).await;
            let target = br#"{"deliverTo": "due"}"#.to_vec();
            assert_eq!(broker.put(&format!("/api/v1/queues/{topic}"), target).await.status, 200);
            let records = json!({"records": [{"value": "v"}]});
            assert_eq!(broker.post(&format!("/api/v1/topics/{topic}/records"), &records).await.status, 200);
        }
        sleep_ms(ROUNDS_MS).await;
        let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0").await;
        assert_eq!(page.json::<Value>().unwrap()["records"].as_array().unwrap().len(), 8);
    });
}

#[test]
fn a_delayed_record_that_exceeds_a_request_stops_no_other() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create(cluster, "orders", &[101]).await;
        create(cluster, "due", &[101]).await;
        let large = json!({"records": [{"value": "x".repeat(90_000)}]});
        assert_eq!(broker.post("/api/v1/topics/orders/records", &large).await.status, 200);
        broker.stop().await;
        let broker = BrokerFixture::start(cluster, &["socket.request.max.bytes=80000"]).await;
        let queue = "/api/v1/queues/orders";
        assert_eq!(broker.put(queue, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
        eventually("the job is dead", async || broker.get(queue).await.json::<Value>().unwrap()["dead"] == 1)
            .await;
        write(&broker, 1).await;
        let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0&maxWaitMs=3000").await;
        assert_eq!(page.json::<Value>().unwrap()["records"][0]["value"], "v0");
    });
}

#[test]
fn delayed_records_of_one_key_keep_their_order_while_the_target_refuses_them() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        create_topic(cluster, "due", 1, &[101]).await;
        configure(cluster, "due", ("cleanup.policy", "compact")).await;
        assert_eq!(
            broker.put("/api/v1/queues/orders", br#"{"deliverTo": "due"}"#.to_vec()).await.status,
            200
        );
        configure(cluster, "due", ("read.only", "true")).await;
        // More records than one delivery takes.
        let values: Vec<_> = (0..900).map(|value| format!("v{value}")).collect();
        for (step, values) in values.chunks(150).enumerate() {
            let records: Vec<_> = values.iter().map(|value| json!({"key": "k", "value": value})).collect();
            assert_eq!(
                broker.post("/api/v1/topics/orders/records", &json!({"records": records})).await.status,
                200
            );
            sleep_ms(1_700).await;
            if step == 3 {
                configure(cluster, "due", ("read.only", "false")).await;
            }
        }
        let delivered = async || {
            let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0&maxRecords=1000").await;
            let page: Value = page.json().unwrap();
            page["records"].as_array().unwrap().iter().map(|it| it["value"].clone()).collect::<Vec<_>>()
        };
        sleep_ms(ROUNDS_MS).await;
        eventually("all records are delivered", async || delivered().await.len() >= values.len()).await;
        assert_eq!(delivered().await, values);
    });
}

// Behind a backlog, the leader would have forgotten its key by the next attempt.
#[test]
fn a_delayed_record_that_may_be_written_stays_first_and_stops_no_other_partition() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create(cluster, "orders", &[101]).await;
        add_partitions(cluster, "orders", 2).await;
        // The queues are created first, so broker 101 owns them.
        assert_eq!(broker.put("/api/v1/queues/other", b"{}".to_vec()).await.status, 200);
        cluster.start_brokers(&[102, 103], &[]).await;
        let assignments = Some(vec![broker_ids(&[101, 102]), broker_ids(&[101, 103])]);
        let due = CreateTopicRequest { topic_name: "due".to_owned(), assignments, ..Default::default() };
        cluster.call(api::create_topic(&due)).await;
        let queue = "/api/v1/queues/orders";
        assert_eq!(broker.put(queue, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
        let send = async |partition: i32| {
            let records = json!({"records": [{"value": "v", "partition": partition}]});
            assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
        };
        let delivered = async |partition: i32| {
            let page =
                broker.get(&format!("/api/v1/topics/due/partitions/{partition}/records?offset=0")).await;
            page.json::<Value>().unwrap()["records"].as_array().map_or(0, Vec::len)
        };
        sleep_ms(ROUNDS_MS).await;
        cluster.pause(102, 100_000).await;
        send(0).await;
        sleep_ms(30_000).await;
        // This takes longer than a lease.
        for sent in 1..=30 {
            send(1).await;
            sleep_ms(2_000).await;
            assert_eq!(delivered(1).await, sent);
            let job: Value = broker.get(&format!("{queue}/jobs/0-0")).await.json().unwrap();
            assert_eq!((&job["state"], &job["attempt"]), (&json!("taken"), &json!(1)), "{job}");
        }
        eventually("the job has ended", async || {
            broker.get(queue).await.json::<Value>().unwrap()["taken"] == 0
        })
        .await;
        assert_eq!(delivered(0).await, 1);
    });
}

#[test]
fn a_delayed_record_is_retried_if_the_target_refuses_its_timestamp() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create(cluster, "orders", &[101]).await;
        // The queues are created first, so broker 101 owns them.
        assert_eq!(broker.put("/api/v1/queues/other", b"{}".to_vec()).await.status, 200);
        cluster.start_brokers(&[102], &[]).await;
        create(cluster, "due", &[102]).await;
        configure(cluster, "due", ("message.timestamp.after.max.ms", "1000")).await;
        let queue = "/api/v1/queues/orders";
        assert_eq!(broker.put(queue, br#"{"deliverTo": "due"}"#.to_vec()).await.status, 200);
        cluster.move_clock(101, 5_000).await;
        write(&broker, 1).await;
        sleep_ms(3_000).await;
        let waiting: Value = broker.get(queue).await.json().unwrap();
        assert_eq!((&waiting["scheduled"], &waiting["dead"]), (&json!(1), &json!(0)), "{waiting}");
        cluster.move_clock(101, -5_000).await;
        eventually("the record is delivered", async || {
            let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0").await;
            page.json::<Value>().unwrap()["records"][0]["value"] == "v0"
        })
        .await;
    });
}

#[test]
fn the_leader_names_the_group_that_holds_expired_records() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, SETTINGS).await;
        create(cluster, "orders", &[101]).await;
        write(&broker, 3).await;
        lease(&broker, 1).await;
        let is_kept_by = async |text: &str| {
            let status: Value = broker.get("/api/v1/storage/status?topic=orders").await.json().unwrap();
            status["partitions"][0]["keptBecause"].as_str().is_some_and(|reason| reason.contains(text))
        };
        eventually("the records are new", async || is_kept_by("retention.ms").await).await;
        configure(cluster, "orders", CLEANUPS[0]).await;
        eventually("the group holds them", async || is_kept_by("share group \"g\"").await).await;
    });
}
