//! Clients that create consumer groups without end.

use std::time::Duration;

use common::{Offset, PartitionId};
use http_api::Readiness;
use kafka_client::{
    Address, ChangeKind, Cluster as KafkaCluster, ClusterOptions, Connection, ConnectionOptions, ErrorCode,
    GroupMember, GroupOptions, GroupProtocol, TopicPartition,
};
use kafka_wire::messages::{
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest,
    join_group::JoinGroupRequestProtocol,
    leave_group::MemberIdentity,
    offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
};
use metadata_client::api;
use testkit::{Cluster, DEADLINE, Storage, eventually};
use tokio::time::timeout;

use crate::{TOPIC, dmq, topic};

/// `group.coordinator.memory.max.bytes` of the broker.
const MEMORY_BYTES_MAX: usize = 1 << 20;

/// Metadata of each hostile member.
const METADATA_BYTES: usize = 50_000;

/// Last version of JoinGroup in which a new member joins with a single request.
const SINGLE_JOIN_VERSION: i16 = 3;

/// Last version of OffsetCommit that contains the names of topics.
const COMMIT_BY_NAME_VERSION: i16 = 9;

/// Joins a group as a new member. Retries while the coordinator is loading.
async fn join(connection: &Connection, group: &str) -> JoinGroupResponse {
    let protocol = JoinGroupRequestProtocol { name: "p".into(), metadata: vec![0_u8; METADATA_BYTES].into() };
    let request = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "hostile".into(),
        protocols: vec![protocol],
        ..JoinGroupRequest::default()
    };
    eventually("the coordinator responds", DEADLINE, async || {
        let pending = connection.start(&request, SINGLE_JOIN_VERSION, Duration::ZERO).await.unwrap();
        let response = pending.response().await.unwrap();
        let code = response.error_code;
        if code.is_retriable() { Err(code) } else { Ok(response) }
    })
    .await
}

async fn leave(connection: &Connection, group: &str, member_id: String) {
    let member = MemberIdentity { member_id, ..MemberIdentity::default() };
    let request =
        LeaveGroupRequest { group_id: group.into(), members: vec![member], ..LeaveGroupRequest::default() };
    assert_eq!(connection.call(&request).await.unwrap().error_code, ErrorCode::NONE);
}

/// Commits an offset from outside of the group. Retries while the coordinator is loading.
async fn commit(connection: &Connection, group: &str) -> ErrorCode {
    let partition = OffsetCommitRequestPartition::default();
    let topic =
        OffsetCommitRequestTopic { name: TOPIC.into(), partitions: vec![partition], ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    eventually("the coordinator responds", DEADLINE, async || {
        let pending = connection.start(&request, COMMIT_BY_NAME_VERSION, Duration::ZERO).await.unwrap();
        let code = pending.response().await.unwrap().topics[0].partitions[0].error_code;
        if code.is_retriable() { Err(code) } else { Ok(code) }
    })
    .await
}

/// A client creates groups until they are refused. Existing groups continue, and there is room
/// again when the members of the client have left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endless_groups_are_refused_and_existing_ones_continue() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        let memory = format!("group.coordinator.memory.max.bytes={MEMORY_BYTES_MAX}");
        spec.settings = vec![memory, "group.initial.rebalance.delay.ms=0".to_owned()];
    })
    .await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, 1))).await.unwrap();
    let broker = &cluster.config().brokers[0];
    let kafka = Address::new("127.0.0.1", broker.kafka_port.unwrap());
    let options = GroupOptions::new("honest", [TOPIC.to_owned()], GroupProtocol::Consumer);
    let client = KafkaCluster::new([kafka.clone()], ClusterOptions::default());
    let mut honest = GroupMember::join(client, options);
    let change = timeout(DEADLINE, honest.next()).await.expect("the member joins in time").unwrap();
    assert_eq!(change.kind, ChangeKind::Assigned);
    drop(change);
    let partition = TopicPartition::new(TOPIC, PartitionId(0));

    let attacker = Connection::open(&kafka, &ConnectionOptions::default()).await.unwrap();
    let mut members = Vec::new();
    let refusal = loop {
        let group = format!("random-{}", members.len());
        let joined = join(&attacker, &group).await;
        if joined.error_code != ErrorCode::NONE {
            break joined.error_code;
        }
        members.push((group, joined.member_id));
        assert!(members.len() * METADATA_BYTES <= MEMORY_BYTES_MAX, "the memory of groups is limited");
        let offset = Offset(members.len() as i64);
        honest.commit([(partition.clone(), offset)].into()).await.unwrap();
    };
    assert_eq!(refusal, ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert!(members.len() > 10, "{} groups were created", members.len());
    assert_eq!(commit(&attacker, "another").await, ErrorCode::INVALID_COMMIT_OFFSET_SIZE);

    honest.commit([(partition, Offset(1_000))].into()).await.unwrap();
    assert!(honest.is_in_group());
    let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
    let ready = http.get(format!("{}/readyz", broker.url)).send().await.unwrap();
    let ready: Readiness = ready.json().await.unwrap();
    let check = ready.checks.iter().find(|check| check.name == "groups").expect("the check is degraded");
    assert!(ready.ready && check.detail.contains("group.coordinator.memory.max.bytes"), "{ready:?}");

    for (group, member_id) in members {
        leave(&attacker, &group, member_id).await;
    }
    assert_eq!(join(&attacker, "another").await.error_code, ErrorCode::NONE);
}
