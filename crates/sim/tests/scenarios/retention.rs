//! Safeguards that keep retention and compaction from removing records.

use http_api::{AlterBrokerConfigsRequest, CreateTopicRequest};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::support::BrokerFixture;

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
