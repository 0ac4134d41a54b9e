//! A new quorum with the name and the addresses of the previous one, and a quorum whose
//! databases are older copies.

use common::BrokerStatus;
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario_with_nodes, sleep_ms};

use crate::support::{
    BrokerFixture,
    metadata::{create_topic, set_topic_config},
};

/// Longer than the longest pause between two searches for the controller.
const SEARCHES_MS: u64 = 20_000;

const SNAPSHOT_ENTRIES: u64 = 10;

async fn assert_stays_out(broker: &BrokerFixture, reason: &str) {
    sleep_ms(SEARCHES_MS).await;
    let brokers = broker.cluster.call(api::brokers()).await;
    assert!(brokers.iter().all(|it| it.broker_id.0 != 101 || it.status == BrokerStatus::Offline));
    let readiness = broker.readiness().await;
    let is_explained = readiness.checks.iter().any(|check| check.detail.contains(reason));
    assert!(!readiness.is_connected() && is_explained, "{readiness:?}");
}

#[test]
fn a_broker_waits_for_its_own_quorum() {
    scenario_with_nodes(1, async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        broker.post("/api/v1/topics/orders/records", &json!({"records": [{"value": "kept"}]})).await;

        cluster.restart_with_database(1, true).await;
        assert_stays_out(&broker, "belongs to quorum").await;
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
        assert_stays_out(&broker, "belongs to quorum").await;
        assert_eq!(files(), before);

        cluster.restart_with_database(1, false).await;
        eventually("the record can be read", async || {
            let page = broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
            page.json::<Value>().unwrap()["records"][0]["value"] == "kept"
        })
        .await;
    });
}

/// Changes the retention until a snapshot covers all earlier versions, and restarts the node.
async fn change_retention_and_restart(cluster: &SimCluster, retention_ms: u64) {
    cluster.wait_until_ready(1).await;
    for change in 0..5 * SNAPSHOT_ENTRIES {
        set_topic_config(cluster, "orders", "retention.ms", &(retention_ms + change).to_string()).await;
    }
    assert!(cluster.call(api::raft_status()).await.snapshot_index >= 4 * SNAPSHOT_ENTRIES);
    cluster.restart(1).await;
}

async fn lose_commits(cluster: &SimCluster, is_broker_away: bool) {
    const REMEDY: &str = "dmq metadata recover";
    let broker = BrokerFixture::start(cluster, &["log.retention.check.interval.ms=1000"]).await;
    create_topic(cluster, "orders", 1, &[101]).await;
    let older = cluster.copy_database(1).await;
    set_topic_config(cluster, "orders", "retention.ms", "987654321").await;
    broker.post("/api/v1/topics/orders/records", &json!({"records": [{"value": "kept"}]})).await;
    if is_broker_away {
        cluster.stop(101).await;
    }
    let newest = cluster.copy_database(1).await;

    cluster.restore_database(1, older, SNAPSHOT_ENTRIES).await;
    change_retention_and_restart(cluster, 1_000).await;
    if !is_broker_away {
        assert_stays_out(&broker, REMEDY).await;
        cluster.stop(101).await;
    }
    cluster.start(101).await;
    assert_stays_out(&broker, REMEDY).await;

    // The complete quorum accepts the broker, although only a snapshot has its last change.
    cluster.stop(101).await;
    cluster.restore_database(1, newest, SNAPSHOT_ENTRIES).await;
    change_retention_and_restart(cluster, 987_654_321).await;
    cluster.start(101).await;
    cluster.wait_until_ready(101).await;
    eventually("the record can be read", async || {
        let page = broker.get("/api/v1/topics/orders/partitions/0/records?offset=earliest").await;
        page.json::<Value>().unwrap()["records"][0]["value"] == "kept"
    })
    .await;
}

#[test]
fn the_refusal_of_an_older_quorum_survives_snapshots_and_restarts() {
    scenario_with_nodes(1, async |cluster| lose_commits(cluster, false).await);
}

#[test]
fn a_broker_that_was_away_refuses_an_older_quorum_that_has_moved_on() {
    scenario_with_nodes(1, async |cluster| lose_commits(cluster, true).await);
}
