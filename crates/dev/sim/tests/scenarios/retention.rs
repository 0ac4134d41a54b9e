//! Safeguards that keep retention and compaction from removing records.

use common::Offset;
use http_api::{CreateTopicRequest, broker_configs::AlterBrokerConfigsRequest, topics::RestoreTopicRequest};
use kafka_wire::ErrorCode;
use metadata_client::{HttpClient, HttpRequest, api};
use record_batch::BatchBuilder;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    groups::post_to_group,
    kafka::{Client, produce_batch},
    metadata::{PUSH_MS, create_topic, delete_topic, reassign},
};

const FREQUENT_CHECKS: [&str; 2] = ["log.retention.check.interval.ms=500", "log.cleaner.backoff.ms=500"];

/// Long enough for several rounds of retention and compaction.
const ROUNDS_MS: u64 = 5_000;

async fn configure(cluster: &SimCluster, name: &str, value: &str) {
    let configs = [(name.to_owned(), Some(value.to_owned()))].into();
    cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
}

/// Creates a topic with three records of one key, each in its own segment.
async fn fill(broker: &BrokerFixture, topic: &str, settings: &[(&str, &str)]) {
    let settings = settings.iter().chain(&[("segment.bytes", "100")]);
    let request = CreateTopicRequest {
        topic_name: topic.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(1),
        configs: settings.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        assignments: None,
    };
    broker.cluster.call(api::create_topic(&request)).await;
    for offset in 0..3 {
        let records = json!({"records": [{"key": "k", "value": "v"}]});
        let written: Value =
            broker.post(&format!("/api/v1/topics/{topic}/records"), &records).await.json().unwrap();
        assert_eq!(written[0]["offset"], offset, "{written}");
    }
}

async fn has_all_records(broker: &BrokerFixture, topic: &str) -> bool {
    let path = format!("/api/v1/topics/{topic}/partitions/0/records?offset=earliest");
    let page: Value = broker.get(&path).await.json().unwrap();
    page["records"]
        .as_array()
        .unwrap_or_else(|| panic!("{page}"))
        .first()
        .is_some_and(|record| record["offset"] == 0)
}

async fn reports(broker: &BrokerFixture, check: &str) -> bool {
    broker.readiness().await.checks.iter().any(|it| it.name == check && it.degraded)
}

#[test]
fn startup_options_remove_no_records_of_a_protected_topic() {
    scenario(async |cluster| {
        let strict = ["log.retention.bytes=1", "log.cleanup.policy=compact,delete"];
        let broker = BrokerFixture::start(cluster, &[FREQUENT_CHECKS, strict].concat()).await;
        fill(&broker, "protected", &[("deletion.protection", "true")]).await;
        fill(&broker, "other", &[]).await;
        sleep_ms(ROUNDS_MS).await;
        assert!(!has_all_records(&broker, "other").await);
        assert!(has_all_records(&broker, "protected").await);
    });
}

#[test]
fn nothing_is_removed_while_the_cleanup_is_paused() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        configure(cluster, "log.cleanup.paused", "true").await;
        let settings = [("retention.ms", "1"), ("retention.bytes", "1"), ("cleanup.policy", "compact")];
        for setting in settings {
            fill(&broker, setting.0, &[setting]).await;
        }
        sleep_ms(ROUNDS_MS).await;
        for (topic, _) in settings {
            assert!(has_all_records(&broker, topic).await, "{topic}");
        }
        assert!(reports(&broker, "cleanup").await);

        configure(cluster, "log.cleanup.paused", "false").await;
        for (topic, _) in settings {
            eventually(topic, async || !has_all_records(&broker, topic).await).await;
        }
        assert!(!reports(&broker, "cleanup").await);
    });
}

#[test]
fn offsets_do_not_expire_on_a_broker_that_has_missed_a_longer_retention() {
    scenario(async |cluster| {
        let retention = ["offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000"];
        let broker = BrokerFixture::start(cluster, &retention).await;
        fill(&broker, "orders", &[]).await;
        let reset = json!({"to": {"offset": 2}, "topics": [{"topic": "orders"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;
        sleep_ms(45_000).await;
        cluster.partition(1, 101).await;
        configure(cluster, "offsets.retention.minutes", "1000").await;
        sleep_ms(25_000).await;
        cluster.heal().await;
        sleep_ms(30_000).await;
        assert_eq!(broker.get("/api/v1/groups/g").await.status, 200);
    });
}

#[test]
fn offsets_do_not_expire_while_the_cleanup_is_paused() {
    scenario(async |cluster| {
        let retention = ["offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000"];
        let broker = BrokerFixture::start(cluster, &retention).await;
        fill(&broker, "orders", &[]).await;
        let reset = json!({"to": {"offset": 2}, "topics": [{"topic": "orders"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;
        configure(cluster, "log.cleanup.paused", "true").await;
        sleep_ms(70_000).await;
        assert_eq!(broker.get("/api/v1/groups/g").await.status, 200);

        configure(cluster, "log.cleanup.paused", "false").await;
        eventually("the group expires", async || broker.get("/api/v1/groups/g").await.status == 404).await;
    });
}

/// As after a recovery, the broker starts with metadata that does not list a deleted topic.
#[test]
fn only_explicit_purges_remove_deleted_topics_while_the_cleanup_is_paused() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        configure(cluster, "log.cleanup.paused", "true").await;
        let mut ids = Vec::new();
        for topic in ["unlisted", "purged"] {
            fill(&broker, topic, &[]).await;
            ids.push(cluster.call(api::topic(topic)).await.topic_id);
            delete_topic(cluster, topic).await;
        }
        sleep_ms(ROUNDS_MS).await;
        broker.stop().await;
        cluster.call(api::purge_topic(ids[0])).await;
        cluster.start(101).await;
        sleep_ms(ROUNDS_MS).await;
        cluster.call(api::purge_topic(ids[1])).await;
        let is_stored = async |topic: &str| {
            let found: Value = broker.get("/api/v1/storage/logs").await.json().unwrap();
            found["logs"].as_array().unwrap().iter().any(|log| log["topicName"] == topic)
        };
        sleep_ms(70_000).await;
        assert_eq!((is_stored("unlisted").await, is_stored("purged").await), (true, false));

        configure(cluster, "log.cleanup.paused", "false").await;
        sleep_ms(70_000).await;
        assert!(!is_stored("unlisted").await);
    });
}

/// As after a recovery, the broker starts with metadata that does not list its replica.
#[test]
fn an_unassigned_replica_is_kept_if_the_cleanup_is_paused() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "orders", 1, &[102, 101]).await;
        configure(cluster, "log.cleanup.paused", "true").await;
        sleep_ms(ROUNDS_MS).await;
        broker.stop().await;
        reassign(cluster, "orders", &[102]).await;
        cluster.start(101).await;
        sleep_ms(ROUNDS_MS).await;
        configure(cluster, "log.cleanup.paused", "false").await;
        sleep_ms(70_000).await;
        let checks = broker.readiness().await.checks;
        assert!(format!("{checks:?}").contains("1 of them are not in the metadata"), "{checks:?}");
    });
}

#[test]
fn the_controller_refuses_an_undo_with_a_stricter_default() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        fill(&broker, "orders", &[]).await;
        let id = cluster.call(api::topic("orders")).await.topic_id;
        delete_topic(cluster, "orders").await;
        configure(cluster, "log.retention.ms", "1000").await;
        let undo = |force| api::restore_topic(id, &RestoreTopicRequest { topic_name: None, force });
        let refusal = undo(false).send(&HttpClient::default(), &cluster.url(1)).await.unwrap_err();
        assert!(refusal.to_string().contains("`retention.ms`"), "{refusal}");
        cluster.call(undo(true)).await;
    });
}

#[test]
fn an_undo_whose_response_is_lost_can_be_repeated() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        fill(&broker, "orders", &[]).await;
        let id = cluster.call(api::topic("orders")).await.topic_id;
        delete_topic(cluster, "orders").await;
        let undo = api::restore_topic(id, &RestoreTopicRequest::default());
        assert_eq!(cluster.call(undo.clone()).await, cluster.call(undo).await);

        let other = api::restore_topic(id, &RestoreTopicRequest::default());
        let refusal = other.send(&HttpClient::default(), &cluster.url(1)).await.unwrap_err();
        assert!(refusal.to_string().contains("no deleted topic"), "{refusal}");
    });
}

/// Moves the clock that the controller and the broker share, as under `dmq up`.
async fn move_clocks(cluster: &SimCluster, days: i64) {
    for server in [1, 101] {
        cluster.move_clock(server, days * 86_400_000).await;
    }
}

#[test]
fn a_broker_that_started_before_the_controllers_checks_the_timestamps_of_its_first_records() {
    scenario(async |cluster| {
        cluster.crash(1).await;
        let broker = BrokerFixture::launch(cluster, cluster.broker_settings(101, &[])).await;
        sleep_ms(200).await;
        cluster.start(1).await;
        cluster.wait_until_ready(101).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        sleep_ms(PUSH_MS).await;
        let tomorrow_ms = runtime::clock::timestamp_ms() + 86_400_000;
        let batch = BatchBuilder::default().record(tomorrow_ms, None, None).build(Offset(0)).unwrap();
        let response = produce_batch(&mut Client::new(&broker).await, batch.into()).await;
        assert_eq!(response.error_code, ErrorCode::INVALID_TIMESTAMP);
    });
}

#[test]
fn a_jump_of_all_clocks_deletes_nothing() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        fill(&broker, "orders", &[]).await;
        for (topic, retention_ms) in [("restorable", "86400000"), ("expiring", "1000")] {
            fill(&broker, topic, &[("deletion.retention.ms", retention_ms)]).await;
            delete_topic(cluster, topic).await;
        }
        let add = api::kv::add("visits", 1);
        let added = cluster.call(add.clone()).await;

        move_clocks(cluster, 8).await;
        // The controller searches for deleted topics every 30 s.
        sleep_ms(61_000).await;
        assert!(has_all_records(&broker, "orders").await);
        let deleted = cluster.call(api::deleted_topics()).await;
        assert_eq!(deleted.iter().map(|it| it.topic.topic_name.as_str()).collect::<Vec<_>>(), ["restorable"]);
        cluster.call(api::kv::add("other", 1)).await;
        assert_eq!(cluster.call(add).await.revision, added.revision, "a retry is not applied again");
        assert!(reports(&broker, "clock-jump").await);

        move_clocks(cluster, -8).await;
        sleep_ms(ROUNDS_MS).await;
        assert!(!reports(&broker, "clock-jump").await && !reports(&broker, "clock").await);
        assert!(has_all_records(&broker, "orders").await);
    });
}

#[test]
fn deletion_by_age_waits_after_a_start_far_beyond_the_stored_time() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        configure(cluster, "clock.jump.pause.ms", "15000").await;
        fill(&broker, "orders", &[]).await;
        fill(&broker, "deleted", &[]).await;
        delete_topic(cluster, "deleted").await;
        broker.stop().await;
        move_clocks(cluster, 8).await;
        cluster.start(101).await;
        sleep_ms(ROUNDS_MS).await;
        // Another start must not take the new time for granted.
        cluster.restart(101).await;
        let started = Stopwatch::start();
        started.sleep_until_ms(14_000).await;
        assert!(has_all_records(&broker, "orders").await && reports(&broker, "clock-jump").await);
        started.sleep_until_ms(18_000).await;
        assert!(!has_all_records(&broker, "orders").await && !reports(&broker, "clock-jump").await);
        started.sleep_until_ms(60_000).await;
        assert!(cluster.call(api::deleted_topics()).await.is_empty());
    });
}

#[test]
fn a_restart_does_not_end_the_pause_after_a_short_jump() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        fill(&broker, "orders", &[("retention.ms", "1800000")]).await;
        sleep_ms(ROUNDS_MS).await;
        for server in [1, 101] {
            cluster.move_clock(server, 55 * 60_000).await;
        }
        sleep_ms(ROUNDS_MS).await;
        cluster.restart(101).await;
        sleep_ms(ROUNDS_MS).await;
        assert!(has_all_records(&broker, "orders").await && reports(&broker, "clock-jump").await);
    });
}

#[test]
fn writes_during_a_jump_back_survive_the_correction() {
    scenario(async |cluster| {
        let checks = [FREQUENT_CHECKS[0], "offsets.retention.check.interval.ms=500"];
        let broker = BrokerFixture::start(cluster, &checks).await;
        sleep_ms(ROUNDS_MS).await;
        move_clocks(cluster, -8).await;
        sleep_ms(ROUNDS_MS).await;
        fill(&broker, "orders", &[]).await;
        let reset = json!({"to": {"offset": 2}, "topics": [{"topic": "orders"}], "dryRun": false});
        post_to_group(&broker, "offsets", reset).await;

        move_clocks(cluster, 8).await;
        sleep_ms(ROUNDS_MS).await;
        configure(cluster, "clock.jump.pause.ms", "0").await;
        sleep_ms(2 * ROUNDS_MS).await;
        assert!(!reports(&broker, "clock-jump").await && !reports(&broker, "clock").await);
        assert!(has_all_records(&broker, "orders").await);
        let group: Value = broker.get("/api/v1/groups/g").await.json().unwrap();
        assert_eq!(group["offsets"][0]["offset"], 2, "{group}");
    });
}

#[test]
fn a_new_replica_recognizes_the_retry_of_an_expired_record() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        cluster.start_brokers(&[102, 103], &FREQUENT_CHECKS).await;
        fill(&broker, "orders", &[("retention.ms", "1000")]).await;
        reassign(cluster, "orders", &[101]).await;
        let write = async || {
            let url = format!("{}/api/v1/topics/orders/records", broker.url());
            let mut request = HttpRequest::post_json(url, &json!({"records": [{"value": "v"}]}));
            let key = uuid::Uuid::from_u128(1).to_string().parse().unwrap();
            request.headers.push((http::HeaderName::from_static("idempotency-key"), key));
            let written: Value = HttpClient::default().send(request).await.unwrap().json().unwrap();
            assert_eq!(written[0]["offset"], 3, "{written}");
        };
        write().await;
        let path = "/api/v1/topics/orders/partitions/0/records?offset=3";
        eventually("the record expires", async || broker.get(path).await.status == 416).await;
        for replica in [102, 103] {
            reassign(cluster, "orders", &[replica]).await;
            write().await;
        }
    });
}

#[test]
fn a_new_broker_does_not_trust_a_time_that_the_others_doubt() {
    scenario(async |cluster| {
        let old = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        fill(&old, "orders", &[]).await;
        sleep_ms(ROUNDS_MS).await;
        move_clocks(cluster, 8).await;
        cluster.start_brokers(&[102], &FREQUENT_CHECKS).await;
        cluster.move_clock(102, 8 * 86_400_000).await;
        reassign(cluster, "orders", &[102]).await;
        sleep_ms(2 * ROUNDS_MS).await;
        let new = BrokerFixture::of(cluster, 102);
        assert!(has_all_records(&new, "orders").await && reports(&new, "clock-jump").await);
    });
}

#[test]
fn deletion_by_age_waits_after_the_correction_of_a_jump_back() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &FREQUENT_CHECKS).await;
        fill(&broker, "deleted", &[("deletion.retention.ms", "86400000")]).await;
        // The controller reads its clock every 30 s.
        sleep_ms(31_000).await;
        move_clocks(cluster, -8).await;
        sleep_ms(31_000).await;
        fill(&broker, "orders", &[("retention.ms", "1000")]).await;
        delete_topic(cluster, "deleted").await;

        move_clocks(cluster, 8).await;
        sleep_ms(2 * ROUNDS_MS).await;
        assert!(has_all_records(&broker, "orders").await && reports(&broker, "clock-jump").await);
        cluster.restart(101).await;
        sleep_ms(2 * ROUNDS_MS).await;
        assert!(has_all_records(&broker, "orders").await && reports(&broker, "clock-jump").await);

        configure(cluster, "clock.jump.pause.ms", "15000").await;
        sleep_ms(61_000).await;
        assert!(!has_all_records(&broker, "orders").await && !reports(&broker, "clock-jump").await);
        assert_eq!(cluster.call(api::deleted_topics()).await.len(), 1);
    });
}
