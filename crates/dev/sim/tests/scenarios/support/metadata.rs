//! Requests to the metadata nodes. The brokers learn of each change a few milliseconds later.

use common::{BrokerId, BrokerStatus, PartitionId, TopicId, TopicName};
use http_api::{
    AlterTopicRequest, CreateTopicRequest, TopicInfo,
    broker_configs::AlterBrokerConfigsRequest,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use metadata_client::api;
use sim::{SimCluster, eventually};
use uuid::Uuid;

/// A change of the metadata reaches all brokers within this time.
pub(crate) const PUSH_MS: u64 = 100;

pub(crate) fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

pub(crate) async fn find_topic(cluster: &SimCluster, name: &str) -> Option<TopicInfo> {
    cluster.call(api::latest_topics()).await.into_iter().find(|topic| topic.topic_name.as_str() == name)
}

pub(crate) async fn id_of_topic(cluster: &SimCluster, name: &str) -> Uuid {
    cluster.call(api::topic(name)).await.topic_id.0
}

/// Creates a topic. All partitions have the same replicas.
pub(crate) async fn create_topic(
    cluster: &SimCluster,
    name: &str,
    partitions: usize,
    replicas: &[i32],
) -> TopicId {
    let assignments = Some(vec![broker_ids(replicas); partitions]);
    let request = CreateTopicRequest { topic_name: name.to_owned(), assignments, ..Default::default() };
    cluster.call(api::create_topic(&request)).await.topic_id
}

pub(crate) async fn delete_topic(cluster: &SimCluster, name: &str) {
    cluster.call(api::delete_topic(name)).await;
}

/// Changes a setting of a topic, and waits until the brokers have it.
pub(crate) async fn set_topic_config(cluster: &SimCluster, topic: &str, name: &str, value: &str) {
    let configs = [(name.to_owned(), Some(value.to_owned()))].into();
    cluster.call(api::alter_topic(topic, &AlterTopicRequest { configs, ..Default::default() })).await;
    sim::sleep_ms(PUSH_MS).await;
}

/// Increases the number of partitions of a topic.
pub(crate) async fn add_partitions(cluster: &SimCluster, name: &str, partitions: i64) {
    let request = AlterTopicRequest { num_partitions: Some(partitions), ..Default::default() };
    cluster.call(api::alter_topic(name, &request)).await;
}

/// Starts to move partition 0 of a topic to these brokers.
pub(crate) async fn start_reassignment(cluster: &SimCluster, name: &str, replicas: &[i32]) {
    let target = ReassignmentRequest {
        topic_name: TopicName::new(name).unwrap(),
        topic_id: None,
        partition: PartitionId(0),
        replicas: Some(broker_ids(replicas)),
    };
    cluster
        .call(api::reassign_partitions(&ReassignRequest { reassignments: vec![target], dry_run: false }))
        .await;
}

/// Moves partition 0 of a topic to these brokers, and waits until all of them are in the ISR.
pub(crate) async fn reassign(cluster: &SimCluster, name: &str, replicas: &[i32]) {
    start_reassignment(cluster, name, replicas).await;
    eventually("the move is complete", async || {
        let partition = cluster.call(api::topic(name)).await.partitions.remove(0);
        partition.replicas == broker_ids(replicas) && partition.isr.len() == replicas.len()
    })
    .await;
}

/// Waits until the controller has fenced a broker.
pub(crate) async fn wait_until_offline(cluster: &SimCluster, broker: i32) {
    eventually("the broker is OFFLINE", async || {
        cluster.call(api::broker(BrokerId(broker))).await.status == BrokerStatus::Offline
    })
    .await;
}

pub(crate) async fn set_demotion(cluster: &SimCluster, mode: &str) {
    let configs = [("broker.demotion".to_owned(), Some(mode.to_owned()))].into();
    cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
}
