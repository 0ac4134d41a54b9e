//! Requests that claim to come from a broker or a controller.

use std::net::{Ipv4Addr, TcpListener};

use common::{BrokerEpoch, BrokerId, BrokerKey, BrokerStatus, Offset, PartitionId, TopicId};
use http_api::{
    BrokerInfo, CreateTopicRequest, ErrorCode, HeartbeatRequest, MetadataPush, PushAck,
    RegisterBrokerRequest, StorageStatus, UpdateType, isr::AlterIsrRequest,
    producer_ids::AllocateProducerIdsRequest, routes,
};
use kafka_client::{Address, Connection, ConnectionOptions, NewRecord, Producer, ProducerOptions};
use kafka_wire::{
    ErrorCode as KafkaError,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic, ReplicaState},
    },
};
use metadata_client::{Call, CallError, HttpRequest, api};
use testkit::{Cluster, DEADLINE, Storage, cluster, wait_until, within_one_term};
use tokio::time::timeout;

use crate::is_long_run;

const TOPIC: &str = "orders";

/// The largest number that fits all fields for terms, versions and epochs.
const MAX_NUMBER: u64 = i64::MAX as u64;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_in_the_name_of_brokers_and_controllers_are_refused() {
    let mut cluster = Cluster::start(testkit::dmq(), Storage::Sqlite, |_| {}).await;
    let topic = CreateTopicRequest {
        topic_name: TOPIC.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(3),
        configs: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
        ..CreateTopicRequest::default()
    };
    cluster.client().call(&api::create_topic(&topic)).await.unwrap();
    for round in 0..if is_long_run() { 10 } else { 1 } {
        println!("round {round}");
        forged_fetches_acknowledge_nothing(&mut cluster).await;
        forged_pushes_change_nothing(&mut cluster).await;
        forged_requests_to_controllers_change_nothing(&mut cluster).await;
    }
}

/// Each broker receives pushes of a controller that does not exist, with the largest numbers. It
/// never connects to it, and follows the next real controller.
async fn forged_pushes_change_nothing(cluster: &mut Cluster) {
    let fake = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    fake.set_nonblocking(true).unwrap();
    for update_type in [UpdateType::ControllerChanged, UpdateType::MetadataChanged] {
        let push = MetadataPush {
            update_type,
            version: common::MetadataVersion(MAX_NUMBER),
            controller_id: common::NodeId(66),
            controller_url: format!("http://{}", fake.local_addr().unwrap()),
            controller_term: common::Term(MAX_NUMBER),
            timestamp: 0,
        };
        for broker in &cluster.config().brokers {
            let request =
                HttpRequest::post_json(format!("{}{}", broker.url, routes::PUSH_METADATA.path), &push);
            let reply = cluster.client().http().send(request).await.unwrap();
            let ack: PushAck = reply.json().unwrap();
            assert!(!ack.success && !ack.applied, "{ack:?}");
        }
    }
    let former = cluster.leader().await;
    cluster.kill(&cluster::node_name(former.id)).await;
    let running = cluster.observer().without(&[former.id]);
    within_one_term(&running, async |next| {
        for broker in &cluster.config().brokers {
            let url = format!("{}{}", broker.url, routes::STORAGE_STATUS.path);
            let reply = cluster.client().http().send(HttpRequest::get(url)).await.unwrap();
            let status: StorageStatus = reply.json().unwrap();
            let followed = status.controller.as_ref().map(|controller| (controller.id, controller.term));
            if followed != Some((next.id, next.term)) || status.heartbeat.consecutive_failures > 0 {
                return Err(format!("a broker does not follow {next:?}: {status:?}"));
            }
        }
        Ok(())
    })
    .await;
    let connected = fake.accept().map(|(_, peer)| peer);
    assert!(connected.is_err(), "a process connected to the fake controller: {connected:?}");
    cluster.restart(&cluster::node_name(former.id)).await;
    cluster.wait_until_ready().await;
}

/// The requests that brokers send to the controllers, sent by another process.
async fn forged_requests_to_controllers_change_nothing(cluster: &mut Cluster) {
    let victim = BrokerId(103);
    let before = broker(cluster, victim).await;
    let BrokerInfo { broker_epoch, incarnation_id, .. } = before.clone();
    let heartbeat = |want_shutdown| {
        let request = HeartbeatRequest {
            broker_epoch,
            metadata_version: None,
            want_shutdown,
            only_if_safe: false,
            deadline_is_near: false,
            partitions: None,
            health: None,
        };
        api::heartbeat(victim, &request)
    };
    // The attacker runs a broker of its own, so it has a valid key.
    let attacker = BrokerKey::new([66; 32]).prove_to(common::Audience::Controllers);
    let alter_isr = AlterIsrRequest { broker_id: victim, broker_epoch, changes: Vec::new() };
    let producer_ids = AllocateProducerIdsRequest { broker_id: victim, broker_epoch };
    for proof in [None, Some(attacker)] {
        assert_refused(cluster, heartbeat(true), proof).await;
        assert_refused(cluster, api::alter_isr(&alter_isr), proof).await;
        assert_refused(cluster, api::allocate_producer_ids(&producer_ids), proof).await;
    }
    let elsewhere = RegisterBrokerRequest {
        broker_id: victim,
        host: "127.0.0.1".to_owned(),
        port: 9,
        kafka_port: Some(9),
        listeners: Vec::new(),
        rack: None,
        remote_storage: false,
        capacity: None,
        incarnation_id,
        directory_id: before.directory_id,
        directory_stamps: Vec::new(),
    };
    assert_refused(cluster, api::register_broker(&elsewhere), Some(attacker)).await;
    assert_refused(cluster, api::register_broker(&elsewhere), None).await;
    assert_eq!(identity(&broker(cluster, victim).await), identity(&before));

    // While the broker is OFFLINE, its id stays reserved, and heartbeats of other processes do not
    // bring it back.
    kill_until_offline(cluster, victim).await;
    let another =
        RegisterBrokerRequest { incarnation_id: common::IncarnationId(uuid::Uuid::new_v4()), ..elsewhere };
    assert_refused(cluster, api::register_broker(&another), Some(attacker)).await;
    assert_refused(cluster, api::register_broker(&another), None).await;
    // Meanwhile, another broker fails and returns. A change that the first heartbeat caused would
    // take effect before these.
    let send_heartbeat = async |cluster: &Cluster| {
        let response = cluster.client().call(&heartbeat(false)).await.unwrap();
        assert_eq!(response.broker_status, BrokerStatus::Offline, "the request itself is allowed");
    };
    let other = BrokerId(102);
    send_heartbeat(cluster).await;
    kill_until_offline(cluster, other).await;
    cluster.restart(&cluster::broker_name(other)).await;
    wait_until("the other broker is ONLINE", DEADLINE, async || {
        send_heartbeat(cluster).await;
        broker(cluster, other).await.status == BrokerStatus::Online
    })
    .await;
    assert_eq!(broker(cluster, victim).await.status, BrokerStatus::Offline);

    cluster.restart(&cluster::broker_name(victim)).await;
    cluster.wait_until_ready().await;
    cluster.wait_until_in_sync(TOPIC).await;
}

async fn kill_until_offline(cluster: &mut Cluster, id: BrokerId) {
    cluster.kill(&cluster::broker_name(id)).await;
    wait_until("the broker is OFFLINE", DEADLINE, async || {
        broker(cluster, id).await.status == BrokerStatus::Offline
    })
    .await;
}

/// A record waits for followers that are paused. Fetches in their name do not acknowledge it, and
/// do not lock them out.
async fn forged_fetches_acknowledge_nothing(cluster: &mut Cluster) {
    cluster.wait_until_in_sync(TOPIC).await;
    let info = cluster.client().call(&api::topic(TOPIC)).await.unwrap();
    let partition = &info.partitions[0];
    let leader = partition.leader.unwrap();
    let followers: Vec<BrokerId> = partition.replicas.iter().copied().filter(|id| *id != leader).collect();
    let config = cluster.config().broker(leader).unwrap();
    let address = Address::new(config.host.clone(), config.kafka_port.unwrap());
    let url = config.url.clone();
    let kafka = kafka_client::Cluster::new([address.clone()], kafka_client::ClusterOptions::default());
    let producer = Producer::new(kafka, ProducerOptions::default());
    let send = async |value: &'static [u8]| {
        let record = NewRecord { value: Some(value), ..NewRecord::default() };
        producer.send(TOPIC, Some(PartitionId(0)), &record).await.unwrap()
    };
    let first = send(b"first").await.acked().await.unwrap();
    let mut epochs = Vec::new();
    for id in &followers {
        epochs.push((*id, broker(cluster, *id).await.broker_epoch));
    }
    for id in &followers {
        cluster.pause(&cluster::broker_name(*id));
    }
    // Responses to pending fetches contain the first of these records.
    let waiting = [send(b"filler").await, send(b"important").await];
    let end = Offset(first.offset.unwrap().0 + 3);
    let connection = Connection::open(&address, &ConnectionOptions::default()).await.unwrap();
    wait_until("the leader has appended the records", DEADLINE, async || {
        let stored = api::stored_logs().send(cluster.client().http(), &url).await.unwrap();
        stored.logs.iter().any(|log| log.topic_id == info.topic_id && log.log_end == end)
    })
    .await;
    let attacker = BrokerKey::new([66; 32]).prove_to(common::Audience::Broker(leader));
    for (id, epoch) in epochs {
        for epoch in [epoch, BrokerEpoch(i64::MAX)] {
            for proof in [Vec::new(), attacker.to_bytes()] {
                let identity = ReplicaState { replica_id: id.0, replica_epoch: epoch.0, proof: proof.into() };
                let request = fetch(info.topic_id, partition.leader_epoch, end, identity);
                let response = connection.call(&request).await.unwrap();
                let code = response.responses[0].partitions[0].error_code;
                let expected = [KafkaError::TOPIC_AUTHORIZATION_FAILED, KafkaError::NOT_LEADER_OR_FOLLOWER];
                assert!(expected.contains(&code), "{code:?} for epoch {epoch}");
            }
        }
    }
    // The leader acknowledges the records below its high watermark.
    let as_consumer = fetch(info.topic_id, partition.leader_epoch, Offset(0), ReplicaState::default());
    let high_watermark =
        connection.call(&as_consumer).await.unwrap().responses[0].partitions[0].high_watermark;
    assert!((end.0 - 2..end.0).contains(&high_watermark), "no follower has the record: {high_watermark}");
    assert!(waiting[1].try_acked().is_none());
    for id in &followers {
        cluster.resume(&cluster::broker_name(*id));
    }
    for delivery in waiting {
        timeout(DEADLINE, delivery.acked()).await.expect("the followers fetch again").unwrap();
    }
    cluster.wait_until_in_sync(TOPIC).await;
}

/// One fetch of a follower that claims to have everything before `end`.
fn fetch(topic_id: TopicId, epoch: common::LeaderEpoch, end: Offset, identity: ReplicaState) -> FetchRequest {
    let partition = FetchPartition {
        current_leader_epoch: epoch.0,
        fetch_offset: end.0,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let topic = FetchTopic { topic: TOPIC.to_owned(), topic_id: topic_id.0, partitions: vec![partition] };
    FetchRequest { replica_state: identity, topics: vec![topic], ..FetchRequest::default() }
}

async fn assert_refused<T: serde::de::DeserializeOwned + std::fmt::Debug>(
    cluster: &Cluster,
    mut call: Call<T>,
    proof: Option<common::BrokerProof>,
) {
    call.broker_proof = proof;
    let error = cluster.client().call(&call).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::BrokerNotAuthenticated), "{}: {error:?}", call.path);
    assert!(matches!(error, CallError::Problem(_)));
}

async fn broker(cluster: &Cluster, id: BrokerId) -> BrokerInfo {
    let brokers = cluster.client().call(&api::brokers()).await.unwrap();
    brokers.into_iter().find(|broker| broker.broker_id == id).unwrap()
}

/// The part of a registration that identifies the process.
fn identity(broker: &BrokerInfo) -> impl PartialEq + std::fmt::Debug + use<> {
    (
        broker.broker_epoch,
        broker.incarnation_id,
        broker.host.clone(),
        broker.port,
        broker.public_key,
        broker.status,
    )
}
