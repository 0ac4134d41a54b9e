//! A new quorum with the name and the addresses of the previous one.

use common::BrokerStatus;
use metadata_client::api;
use serde_json::{Value, json};
use sim::{eventually, scenario_with_nodes, sleep_ms};

use crate::support::{BrokerFixture, metadata::create_topic};

/// Longer than the longest pause between two searches for the controller.
const SEARCHES_MS: u64 = 20_000;

async fn assert_stays_out(broker: &BrokerFixture) {
    sleep_ms(SEARCHES_MS).await;
    let brokers = broker.cluster.call(api::brokers()).await;
    assert!(brokers.iter().all(|it| it.broker_id.0 != 101 || it.status == BrokerStatus::Offline));
    let readiness = broker.readiness().await;
    let is_explained = readiness.checks.iter().any(|check| check.detail.contains("belongs to quorum"));
    assert!(!readiness.is_connected() && is_explained, "{readiness:?}");
}

#[test]
fn a_broker_waits_for_its_own_quorum() {
    scenario_with_nodes(1, async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        broker.post("/api/v1/topics/orders/records", &json!({"records": [{"value": "kept"}]})).await;

        cluster.restart_with_database(1, true).await;
        assert_stays_out(&broker).await;
        // A new broker gives the new quorum an id.
        cluster.start_brokers(&[102], &[]).await;
        cluster.stop(102).await;
        cluster.stop(101).await;
        let files = || {
            ["high-watermarks", "quorum-id"]
                .map(|name| std::fs::read(cluster.data_dir(101).join(name)).unwrap())
        };
        let before = files();
        cluster.start(101).await;
        assert_stays_out(&broker).await;
        assert_eq!(files(), before);

        cluster.restart_with_database(1, false).await;
        eventually("the record can be read", async || {
            let page = broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
            page.json::<Value>().unwrap()["records"][0]["value"] == "kept"
        })
        .await;
    });
}
