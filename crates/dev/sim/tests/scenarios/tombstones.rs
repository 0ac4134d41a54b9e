//! A deleted key does not return with a replica that has missed the deletion.

use common::BrokerId;
use http_api::CreateTopicRequest;
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use crate::support::BrokerFixture;

async fn write(broker: &BrokerFixture, key: &str, value: Value) {
    let records = json!({"records": [{"key": key, "value": value}]});
    let written: Value = broker.post("/api/v1/topics/users/records", &records).await.json().unwrap();
    assert!(written[0]["offset"].is_i64(), "{written}");
}

/// Causes several compactions, for longer than `delete.retention.ms`.
async fn compact(broker: &BrokerFixture) {
    for round in 0..20 {
        write(broker, "other", round.into()).await;
        sleep_ms(1_000).await;
    }
}

async fn values_of_ann(broker: &BrokerFixture) -> Vec<Value> {
    let page: Value =
        broker.get("/api/v1/topics/users/partitions/0/records?offset=earliest").await.json().unwrap();
    let records = page["records"].as_array().unwrap_or_else(|| panic!("{page}"));
    records.iter().filter(|record| record["key"] == "ann").map(|record| record["value"].clone()).collect()
}

async fn wait_until_in_sync(cluster: &SimCluster) {
    eventually("all replicas are in sync", async || {
        cluster.call(api::topic("users")).await.partitions[0].isr.len() == 3
    })
    .await;
}

#[test]
fn a_tombstone_waits_for_an_absent_replica() {
    scenario(async |cluster| {
        cluster.start_brokers(&[101, 102, 103], &["log.cleaner.backoff.ms=500"]).await;
        let settings = [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "1000"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.bytes", "100"),
        ];
        let request = CreateTopicRequest {
            topic_name: "users".to_owned(),
            assignments: Some(vec![[101, 103, 102].map(BrokerId).to_vec()]),
            configs: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..CreateTopicRequest::default()
        };
        cluster.call(api::create_topic(&request)).await;
        let broker = BrokerFixture::of(cluster, 102);
        write(&broker, "ann", "admin".into()).await;
        cluster.stop(103).await;
        write(&broker, "ann", Value::Null).await;
        compact(&broker).await;
        assert_eq!(values_of_ann(&broker).await, [Value::Null], "only the tombstone stays");

        // The late replica catches up from a former follower.
        cluster.stop(101).await;
        cluster.start(103).await;
        cluster.start(101).await;
        wait_until_in_sync(cluster).await;
        compact(&broker).await;
        cluster.stop(101).await;
        cluster.restart(102).await;
        assert_eq!(cluster.call(api::topic("users")).await.partitions[0].leader, Some(BrokerId(103)));
        assert_eq!(values_of_ann(&BrokerFixture::of(cluster, 103)).await, [Value::Null; 0]);
    });
}
