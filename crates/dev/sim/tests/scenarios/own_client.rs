//! The client library `kafka-client` with a broker whose topics and leaders change.

use std::time::Duration;

use common::{Offset, PartitionId};
use kafka_client::{
    ChangeKind, ClusterOptions, Consumer, ConsumerOptions, GroupMember, GroupOptions, GroupProtocol, StartAt,
    TopicPartition, group::Assignor,
};
use sim::{eventually, scenario};
use tokio::time::timeout;

use crate::support::{
    BrokerFixture, WAIT_TIMEOUT,
    groups::{NO_REBALANCE_DELAY, start_coordinator},
    kafka::{self, Client, batch, produce_batch},
    metadata::{add_partitions, create_topic, delete_topic},
};

fn member(broker: &BrokerFixture, topic: &str) -> GroupMember {
    let options = GroupOptions::new("g", [topic.to_owned()], GroupProtocol::Consumer);
    GroupMember::join(broker.kafka_cluster(ClusterOptions::default()), options)
}

/// Waits for the next change, which must be of partition 0 of the topic.
async fn next_change(member: &mut GroupMember, topic: &str) -> ChangeKind {
    let change = timeout(WAIT_TIMEOUT, member.next()).await.expect("there was no change in time").unwrap();
    assert_eq!(change.partitions, [TopicPartition::new(topic, PartitionId(0))].into());
    change.kind
}

#[test]
fn partitions_of_a_recreated_topic_are_assigned_again() {
    scenario(async |cluster| {
        let config = [NO_REBALANCE_DELAY, &["group.consumer.heartbeat.interval.ms=100"]].concat();
        let broker = start_coordinator(cluster, &config).await;
        create_topic(cluster, "jobs", 1, &[101]).await;
        let mut member = member(&broker, "jobs");
        assert_eq!(next_change(&mut member, "jobs").await, ChangeKind::Assigned);
        delete_topic(cluster, "jobs").await;
        assert_eq!(next_change(&mut member, "jobs").await, ChangeKind::Revoked);
        create_topic(cluster, "jobs", 1, &[101]).await;
        assert_eq!(next_change(&mut member, "jobs").await, ChangeKind::Assigned);
        broker.stop().await;
    });
}

/// The leader of a classic group notices new partitions and joins again, which makes the
/// coordinator start a rebalance.
#[test]
fn new_partitions_of_a_topic_are_assigned_in_a_classic_group() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        create_topic(cluster, "jobs", 1, &[101]).await;
        let interval = Duration::from_millis(100);
        let client =
            broker.kafka_cluster(ClusterOptions { metadata_max_age: interval, ..ClusterOptions::default() });
        let protocol = GroupProtocol::Classic(Assignor::CooperativeSticky);
        let options = GroupOptions::new("g", ["jobs".to_owned()], protocol);
        let mut member = GroupMember::join(client, GroupOptions { heartbeat_interval: interval, ..options });
        assert_eq!(next_change(&mut member, "jobs").await, ChangeKind::Assigned);
        add_partitions(cluster, "jobs", 3).await;
        let change =
            timeout(WAIT_TIMEOUT, member.next()).await.expect("there was no change in time").unwrap();
        let added = [1, 2].map(|id| TopicPartition::new("jobs", PartitionId(id)));
        assert_eq!((change.kind, change.partitions), (ChangeKind::Assigned, added.into()));
        broker.stop().await;
    });
}

#[test]
fn a_partition_without_a_leader_does_not_block_other_partitions() {
    scenario(async |cluster| {
        let broker = kafka::start(cluster, &[]).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "leaderless", 1, &[102]).await;
        cluster.crash(102).await;
        let options = ClusterOptions { max_block: WAIT_TIMEOUT * 2, ..ClusterOptions::default() };
        let client = broker.kafka_cluster(options);
        eventually("the topic is known", async || client.look_up("leaderless").await.is_ok()).await;
        eventually("the partition has no leader", async || {
            client.refresh(["leaderless"], client.generation()).await.unwrap();
            client.leader("leaderless", PartitionId(0)).is_none()
        })
        .await;
        let mut consumer = Consumer::new(client, ConsumerOptions::default());
        let start = |topic| (TopicPartition::new(topic, PartitionId(0)), StartAt::Offset(Offset(0)));
        let assigned = consumer.assign([start("leaderless"), start("orders")]);
        timeout(Duration::from_millis(100), assigned)
            .await
            .expect("the assignment must not wait for a leader")
            .unwrap();
        produce_batch(&mut Client::new(&broker).await, batch(&["news"])).await;
        let fetched =
            timeout(WAIT_TIMEOUT, consumer.next()).await.expect("there were no records in time").unwrap();
        assert_eq!((&*fetched.topic, fetched.next), ("orders", Offset(1)));
        let unknown = (TopicPartition::new("orders", PartitionId(2)), StartAt::Offset(Offset(0)));
        assert!(consumer.assign([unknown]).await.unwrap_err().to_string().contains("no partition 2"));
        broker.stop().await;
    });
}
