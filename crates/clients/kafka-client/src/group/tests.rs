//! Tests of members with a mock coordinator that delays joins and stops responding.

use std::{pin::pin, slice, sync::Arc, time::Duration};

use common::PartitionId;
use kafka_wire::{
    ApiKey,
    messages::{
        ConsumerGroupHeartbeatResponse, FindCoordinatorResponse, HeartbeatResponse, JoinGroupRequest,
        JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
        consumer_group_heartbeat::{Assignment, ResponseTopicPartitions},
        find_coordinator::Coordinator as FoundCoordinator,
        join_group::JoinGroupResponseMember,
    },
};
use tokio::{
    sync::watch,
    time::{self, timeout},
};
use uuid::Uuid;

use super::*;
use crate::{
    Cluster, ClusterOptions, ConnectionOptions, ErrorCode,
    mock_broker::{self, MockBroker, MockResponse, ReceivedRequest},
};

const TOPIC: &str = "t";
const TOPIC_ID: Uuid = Uuid::from_u128(7);

/// The time limit of operations that finish at once if they finish.
const DEADLINE: Duration = Duration::from_secs(60);

/// Longer than any test runs.
const FOREVER: Duration = Duration::from_secs(3600);

/// A session timeout that expires only in simulated time, even on a busy machine.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval of heartbeats, and of metadata refreshes in tests that need them.
const SHORT_INTERVAL: Duration = Duration::from_millis(20);

const COOPERATIVE: GroupProtocol = GroupProtocol::Classic(Assignor::CooperativeSticky);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The coordinator answers all requests at once.
    Stable,
    /// The coordinator delays responses to JoinGroup until this phase ends.
    Rebalancing,
    /// The coordinator does not respond to waiting or new requests, even after this phase.
    Silent,
}

/// The state of the mock coordinator.
#[derive(Debug, Clone)]
struct State {
    phase: Phase,
    /// The number of partitions of the topic.
    partitions: usize,
    generation: i32,
    delayed_joins: usize,
    /// Received while a join is delayed.
    heartbeats: usize,
}

/// A mock broker with one topic and one group with one member.
struct Coordinator {
    broker: MockBroker,
    state: Arc<watch::Sender<State>>,
}

impl Coordinator {
    async fn start() -> Self {
        let state =
            State { phase: Phase::Stable, partitions: 1, generation: 0, delayed_joins: 0, heartbeats: 0 };
        let state = Arc::new(watch::Sender::new(state));
        let shared = Arc::clone(&state);
        let broker =
            MockBroker::start(move |request| respond_unless_silent(request, Arc::clone(&shared))).await;
        Self { broker, state }
    }

    /// Creates a member that refreshes metadata only when it has to.
    fn member(&self, protocol: GroupProtocol, session_timeout: Duration) -> GroupMember {
        self.member_with(protocol, session_timeout, FOREVER)
    }

    /// Creates a member without a request timeout.
    fn member_with(
        &self,
        protocol: GroupProtocol,
        session_timeout: Duration,
        metadata_max_age: Duration,
    ) -> GroupMember {
        let connection = ConnectionOptions { request_timeout: FOREVER, ..ConnectionOptions::default() };
        let options = ClusterOptions { connection, metadata_max_age, ..ClusterOptions::default() };
        let cluster = Cluster::new([self.broker.address.clone()], options);
        let options = GroupOptions {
            session_timeout,
            rebalance_timeout: FOREVER,
            heartbeat_interval: SHORT_INTERVAL,
            ..GroupOptions::new("g", [TOPIC.to_owned()], protocol)
        };
        GroupMember::join(cluster, options)
    }

    fn set_phase(&self, phase: Phase) {
        self.state.send_modify(|state| (state.phase, state.delayed_joins, state.heartbeats) = (phase, 0, 0));
    }

    async fn wait_until(&self, expectation: &str, condition: impl FnMut(&State) -> bool) {
        let mut state = self.state.subscribe();
        let met = timeout(DEADLINE, state.wait_for(condition)).await;
        assert!(met.is_ok(), "{expectation}");
    }
}

async fn respond_unless_silent(request: ReceivedRequest, state: Arc<watch::Sender<State>>) -> MockResponse {
    let response = respond(&request, &state).await;
    match (state.borrow().phase, request.header.key) {
        // Close new connections.
        (Phase::Silent, ApiKey::ApiVersions) => return None,
        (Phase::Silent, _) => {}
        _ => return response,
    }
    std::future::pending().await
}

async fn respond(request: &ReceivedRequest, state: &watch::Sender<State>) -> MockResponse {
    let address = &request.broker;
    match request.header.key {
        ApiKey::ApiVersions => request.respond_versions(&[
            (ApiKey::Metadata, 12),
            (ApiKey::FindCoordinator, 4),
            (ApiKey::JoinGroup, 9),
            (ApiKey::SyncGroup, 5),
            (ApiKey::Heartbeat, 4),
            (ApiKey::ConsumerGroupHeartbeat, 0),
        ]),
        ApiKey::Metadata => {
            let leaders = vec![(1, 0); state.borrow().partitions];
            request.respond(&mock_broker::metadata(slice::from_ref(address), (TOPIC, TOPIC_ID), &leaders))
        }
        ApiKey::FindCoordinator => {
            let host = address.host.clone();
            let port = i32::from(address.port);
            let found =
                FoundCoordinator { key: "g".into(), node_id: 1, host, port, ..FoundCoordinator::default() };
            let coordinators = vec![found];
            request.respond(&FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() })
        }
        ApiKey::JoinGroup => request.respond(&join_response(request.read(), state).await),
        ApiKey::SyncGroup => {
            let assignment = request.read::<SyncGroupRequest>().assignments.remove(0).assignment;
            request.respond(&SyncGroupResponse { assignment, ..SyncGroupResponse::default() })
        }
        ApiKey::Heartbeat => {
            state.send_modify(|state| state.heartbeats += usize::from(state.delayed_joins > 0));
            let is_stable = state.borrow().phase == Phase::Stable;
            let error_code = if is_stable { ErrorCode::NONE } else { ErrorCode::REBALANCE_IN_PROGRESS };
            request.respond(&HeartbeatResponse { error_code, ..HeartbeatResponse::default() })
        }
        ApiKey::ConsumerGroupHeartbeat => request.respond(&consumer_heartbeat_response()),
        other => panic!("{other:?}"),
    }
}

/// Starts a new generation with the only member as its leader.
async fn join_response(request: JoinGroupRequest, state: &watch::Sender<State>) -> JoinGroupResponse {
    state.send_modify(|state| state.delayed_joins += usize::from(state.phase == Phase::Rebalancing));
    let mut phases = state.subscribe();
    phases.wait_for(|state| state.phase != Phase::Rebalancing).await.unwrap();
    drop(phases);
    state.send_modify(|state| state.generation += 1);
    let protocol = request.protocols.into_iter().next().unwrap();
    let metadata = protocol.metadata;
    let member = JoinGroupResponseMember { member_id: "m".into(), metadata, ..Default::default() };
    JoinGroupResponse {
        generation_id: state.borrow().generation,
        protocol_type: Some("consumer".into()),
        protocol_name: Some(protocol.name),
        leader: "m".into(),
        member_id: "m".into(),
        members: vec![member],
        ..JoinGroupResponse::default()
    }
}

fn consumer_heartbeat_response() -> ConsumerGroupHeartbeatResponse {
    let all = ResponseTopicPartitions { topic_id: TOPIC_ID, partitions: vec![0] };
    ConsumerGroupHeartbeatResponse {
        member_epoch: 1,
        heartbeat_interval_ms: 20,
        assignment: Some(Assignment { topic_partitions: vec![all] }),
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

/// Returns the next change and its partition ids.
async fn next_ids(member: &mut GroupMember) -> (ChangeKind, Vec<i32>) {
    let change = timeout(DEADLINE, member.next()).await.expect("a change in time").unwrap();
    (change.kind, change.partitions.iter().map(|partition| partition.partition.0).collect())
}

/// Returns the next change, which must affect the only partition.
async fn next(member: &mut GroupMember) -> AssignmentChange {
    let change = timeout(DEADLINE, member.next()).await.expect("a change in time").unwrap();
    assert_eq!(change.partitions, [TopicPartition::new(TOPIC, PartitionId(0))].into());
    change
}

/// A member that cannot reach the coordinator loses its partitions after the session timeout and
/// rejoins later.
async fn check_disconnected_member(protocol: GroupProtocol, during_join: bool) {
    let coordinator = Coordinator::start().await;
    let mut member = coordinator.member(protocol, SESSION_TIMEOUT);
    assert_eq!(next(&mut member).await.kind, ChangeKind::Assigned);
    if during_join {
        coordinator.set_phase(Phase::Rebalancing);
        coordinator.wait_until("the member joins", |state| state.delayed_joins > 0).await;
    }
    coordinator.set_phase(Phase::Silent);
    // No response arrives, so the clock jumps from timer to timer.
    time::pause();
    let lost = next(&mut member).await;
    time::resume();
    assert_eq!(lost.kind, ChangeKind::Lost);
    let error = member.commit(Default::default()).await.unwrap_err();
    assert!(matches!(error, GroupError::NotInGroup { .. }), "{error}");
    coordinator.set_phase(Phase::Stable);
    drop(lost);
    assert_eq!(next(&mut member).await.kind, ChangeKind::Assigned);
}

#[tokio::test]
async fn a_member_loses_its_partitions_if_the_coordinator_fails_during_a_join() {
    check_disconnected_member(COOPERATIVE, true).await;
}

#[tokio::test]
async fn a_member_loses_its_partitions_if_the_coordinator_fails() {
    check_disconnected_member(COOPERATIVE, false).await;
    check_disconnected_member(GroupProtocol::Consumer, false).await;
}

#[tokio::test]
async fn a_member_sends_heartbeats_and_keeps_its_partitions_during_a_join() {
    let coordinator = Coordinator::start().await;
    let mut member = coordinator.member(COOPERATIVE, FOREVER);
    assert_eq!(next(&mut member).await.kind, ChangeKind::Assigned);
    coordinator.set_phase(Phase::Rebalancing);
    coordinator.wait_until("the member sends heartbeats", |state| state.heartbeats > 2).await;
    coordinator.set_phase(Phase::Stable);
    let next_generation = async {
        while member.epoch() != 2 {
            tokio::task::yield_now().await;
        }
    };
    timeout(DEADLINE, next_generation).await.expect("the next generation starts");
    assert!(futures_util::poll!(pin!(member.next())).is_pending(), "the assignment has not changed");
}

#[tokio::test]
async fn the_leader_rejoins_when_a_topic_gets_partitions() {
    for (assignor, expected) in [
        (Assignor::CooperativeSticky, vec![(ChangeKind::Assigned, vec![1, 2])]),
        (Assignor::Range, vec![(ChangeKind::Revoked, vec![0]), (ChangeKind::Assigned, vec![0, 1, 2])]),
    ] {
        let coordinator = Coordinator::start().await;
        let mut member = coordinator.member_with(GroupProtocol::Classic(assignor), FOREVER, SHORT_INTERVAL);
        assert_eq!(next_ids(&mut member).await, (ChangeKind::Assigned, vec![0]));
        coordinator.state.send_modify(|state| state.partitions = 3);
        for change in expected {
            assert_eq!(next_ids(&mut member).await, change);
        }
        assert_eq!(member.epoch(), 2, "the member rejoins once");
    }
}

/// Suspends the process like SIGSTOP: no task runs, but the clock continues.
async fn check_suspended_member(protocol: GroupProtocol) {
    let coordinator = Coordinator::start().await;
    let mut member = coordinator.member(protocol, SESSION_TIMEOUT);
    let joined = async {
        while !member.is_in_group() {
            tokio::task::yield_now().await;
        }
    };
    timeout(DEADLINE, joined).await.expect("the member joins");
    time::pause();
    time::advance(SESSION_TIMEOUT).await;
    time::resume();
    assert!(!member.is_in_group());
    let error = member.commit(Default::default()).await.unwrap_err();
    assert!(matches!(error, GroupError::NotInGroup { .. }), "{error}");
    loop {
        let change = next(&mut member).await;
        if change.kind == ChangeKind::Assigned {
            assert!(change.losses > 0, "the assignment from before the suspension is not reported");
            return;
        }
    }
}

#[tokio::test]
async fn a_suspended_member_resumes_without_partitions() {
    check_suspended_member(COOPERATIVE).await;
    check_suspended_member(GroupProtocol::Consumer).await;
}
