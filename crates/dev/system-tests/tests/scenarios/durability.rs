//! Scenario 7: an acknowledged change is on a majority of the nodes. It reaches all nodes and their
//! SQL tables, and survives SIGKILL of the whole cluster.

use metadata_client::{CallError, api};
use testkit::{Cluster, Storage, cluster, eventually, sql, within_one_term};

use crate::{dmq, on_both_databases, topic};

on_both_databases!(an_acknowledged_topic_survives_the_loss_of_all_processes);

async fn an_acknowledged_topic_survives_the_loss_of_all_processes(storage: Storage) {
    let mut cluster = Cluster::start(dmq(), storage, |_| {}).await;
    let leader = cluster.leader().await;
    let down = cluster.observer().nodes().find(|node| *node != leader.id).unwrap();

    // A majority is enough.
    cluster.kill(&cluster::node_name(down)).await;
    let running = cluster.observer().without(&[down]);
    // All attempts have the same idempotency key.
    let create = api::create_topic(&topic("orders", 3, 3));
    let (_, (created, status)) = within_one_term(&running, async |leader| {
        let created = cluster.client().call(&create).await?;
        Ok::<_, CallError>((created, running.call(leader.id, &api::raft_status()).await?))
    })
    .await;
    let matching = status.replication.iter().filter(|(_, matched)| **matched >= status.commit_index).count();
    assert!(matching >= running.nodes().count(), "committed without a majority: {status:?}");

    // The third node receives the topic after its restart.
    cluster.restart(&cluster::node_name(down)).await;
    cluster.wait_until_ready().await;
    assert_on_all_nodes(&cluster, &created).await;
    wait_until_in_sql(&cluster).await;

    for process in cluster.local().members() {
        cluster.kill(&process.name).await;
    }
    for process in cluster.local().members() {
        cluster.restart(&process.name).await;
    }
    cluster.wait_until_ready().await;
    assert_on_all_nodes(&cluster, &created).await;
    wait_until_in_sql(&cluster).await;
}

/// Compares everything except leaders and ISRs, which change when brokers restart.
async fn assert_on_all_nodes(cluster: &Cluster, created: &http_api::TopicInfo) {
    for (node, image) in cluster.observer().wait_for_equal_versions(cluster::DEADLINE).await.unwrap() {
        let found = image.topics.iter().find(|topic| topic.topic_name == created.topic_name);
        let found = found.unwrap_or_else(|| panic!("node {node} does not have the topic"));
        assert_eq!(
            (found.topic_id, found.num_partitions),
            (created.topic_id, created.num_partitions),
            "node {node}"
        );
        for (ours, theirs) in created.partitions.iter().zip(&found.partitions) {
            assert_eq!(ours.replicas, theirs.replicas, "node {node}");
        }
    }
}

/// Waits for the SQL tables, which are written with a delay.
async fn wait_until_in_sql(cluster: &Cluster) {
    for database in cluster.databases() {
        eventually(&format!("the topic is in {database}"), cluster::DEADLINE, async || {
            let query = "SELECT COUNT(*) FROM partitions WHERE topic_name = 'orders'";
            match sql::number(&database, query).await {
                Ok(3) => Ok(()),
                Ok(other) => Err(format!("{other} partitions")),
                Err(error) => Err(error.to_string()),
            }
        })
        .await;
    }
}
