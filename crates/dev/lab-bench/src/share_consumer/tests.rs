//! Tests against two mock leaders with share sessions. The first one is also the coordinator.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use common::{Offset, PartitionId};
use kafka_client::{Address, Cluster, ClusterOptions, TopicPartition};
use kafka_wire::{
    ApiKey, ErrorCode,
    messages::{
        FindCoordinatorResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
        ShareFetchResponse, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
        find_coordinator::Coordinator,
        share_acknowledge::{self, ShareAcknowledgeTopicResponse},
        share_fetch::{self, PartitionData, ShareFetchableTopicResponse},
        share_group_heartbeat::{Assignment, TopicPartitions},
    },
};
use record_batch::BatchBuilder;
use tokio::{sync::watch, time::timeout};
use uuid::Uuid;

use super::{session::CLOSE_EPOCH, *};
use crate::mock_broker::{self, MockBroker, MockResponse, ReceivedRequest};

const TOPIC: &str = "t";
const TOPIC_ID: Uuid = Uuid::from_u128(7);

/// The ids of the brokers.
const FIRST: i32 = 1;
const SECOND: i32 = 2;

/// The time limit of operations that finish at once if they finish.
const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct Session {
    epoch: i32,
    partitions: BTreeSet<i32>,
}

/// The broker, the partition, the first and the last offset, and the type.
type ReceivedAcknowledgement = (i32, i32, i64, i64, i8);

#[derive(Debug, Default)]
struct State {
    brokers: Vec<Address>,
    /// The leader of each partition and its epoch.
    leaders: Vec<(i32, i32)>,
    sessions: BTreeMap<i32, Session>,
    /// Partitions and offsets of records that no consumer has acquired.
    available: BTreeSet<(i32, i64)>,
    acknowledged: Vec<ReceivedAcknowledgement>,
    /// The result of acknowledgements.
    acknowledge_error: ErrorCode,
    /// The epoch of the next heartbeat.
    member_epoch: i32,
    /// The result of heartbeats.
    heartbeat_error: ErrorCode,
    /// The number of heartbeats with which a member has joined.
    joins: usize,
}

impl State {
    fn begin(&mut self, broker: i32, epoch: i32) -> Result<(), ErrorCode> {
        if epoch == 0 {
            self.sessions.insert(broker, Session::default());
        }
        let session = self.sessions.get_mut(&broker).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        if epoch == CLOSE_EPOCH {
            self.sessions.remove(&broker);
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        session.epoch += 1;
        Ok(())
    }

    /// Returns the acknowledged partitions.
    fn begin_fetch(&mut self, broker: i32, request: &ShareFetchRequest) -> Result<BTreeSet<i32>, ErrorCode> {
        self.begin(broker, request.share_session_epoch)?;
        let partitions = &mut self.sessions.get_mut(&broker).unwrap().partitions;
        let mut acknowledged = BTreeSet::new();
        for named in request.topics.iter().flat_map(|topic| &topic.partitions) {
            partitions.insert(named.partition_index);
            for batch in &named.acknowledgement_batches {
                let first = batch.first_offset;
                let last = batch.last_offset;
                let kind = batch.acknowledge_types[0];
                self.acknowledged.push((broker, named.partition_index, first, last, kind));
                acknowledged.insert(named.partition_index);
            }
        }
        for forgotten in request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions) {
            partitions.remove(forgotten);
        }
        Ok(acknowledged)
    }

    /// Returns a record of each partition that has one, and errors if another broker leads it.
    fn deliver(&mut self, broker: i32, acknowledged: &BTreeSet<i32>) -> Vec<PartitionData> {
        let read = self.sessions.get(&broker).map(|session| session.partitions.clone()).unwrap_or_default();
        let mut delivered = Vec::new();
        for partition_index in read.union(acknowledged).copied() {
            let mut data = PartitionData { partition_index, ..PartitionData::default() };
            data.current_leader.leader_id = -1;
            let is_acknowledged = acknowledged.contains(&partition_index);
            if is_acknowledged {
                data.acknowledge_error_code = self.acknowledge_error;
            }
            let next = self.available.range((partition_index, 0)..(partition_index + 1, 0)).next().copied();
            if self.leaders[partition_index as usize].0 != broker {
                data.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            } else if let Some((_, offset)) = next.filter(|_| read.contains(&partition_index)) {
                self.available.remove(&(partition_index, offset));
                let mut batch = BatchBuilder::default();
                batch.record(0, None, Some(b"value"));
                data.records = bytes::Bytes::from(batch.build(Offset(offset)).unwrap()).into();
                let first_offset = offset;
                let last_offset = offset;
                let delivery_count = 1;
                data.acquired_records =
                    vec![share_fetch::AcquiredRecords { first_offset, last_offset, delivery_count }];
            } else if !is_acknowledged {
                continue;
            }
            delivered.push(data);
        }
        delivered
    }

    /// Whether a long poll must end.
    fn has_news(&self, broker: i32) -> bool {
        let mut partitions = self.sessions.get(&broker).into_iter().flat_map(|session| &session.partitions);
        partitions.any(|partition| {
            let is_led_by_other = self.leaders[*partition as usize].0 != broker;
            is_led_by_other || self.available.iter().any(|(available, _)| available == partition)
        })
    }

    fn acknowledge(&mut self, broker: i32, request: &ShareAcknowledgeRequest) -> ShareAcknowledgeResponse {
        if let Err(error_code) = self.begin(broker, request.share_session_epoch) {
            return ShareAcknowledgeResponse { error_code, ..ShareAcknowledgeResponse::default() };
        }
        let mut partitions = Vec::new();
        for named in request.topics.iter().flat_map(|topic| &topic.partitions) {
            for batch in &named.acknowledgement_batches {
                let first = batch.first_offset;
                let last = batch.last_offset;
                let kind = batch.acknowledge_types[0];
                assert!(kind != Acknowledgement::Renew as i8 || request.is_renew_ack);
                self.acknowledged.push((broker, named.partition_index, first, last, kind));
            }
            let partition_index = named.partition_index;
            let error_code = self.acknowledge_error;
            let data = share_acknowledge::PartitionData { partition_index, error_code, ..Default::default() };
            partitions.push(data);
        }
        let topic = ShareAcknowledgeTopicResponse { topic_id: TOPIC_ID, partitions };
        ShareAcknowledgeResponse { responses: vec![topic], ..ShareAcknowledgeResponse::default() }
    }

    /// Assigns all partitions to the member.
    fn heartbeat(&mut self, request: &ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
        if !self.heartbeat_error.is_none() {
            let error_code = self.heartbeat_error;
            return ShareGroupHeartbeatResponse { error_code, ..ShareGroupHeartbeatResponse::default() };
        }
        match request.member_epoch {
            CLOSE_EPOCH => self.member_epoch = CLOSE_EPOCH,
            0 => (self.member_epoch, self.joins) = (1, self.joins + 1),
            epoch if epoch != self.member_epoch => {
                let error_code = ErrorCode::UNKNOWN_MEMBER_ID;
                return ShareGroupHeartbeatResponse { error_code, ..ShareGroupHeartbeatResponse::default() };
            }
            _ => {}
        }
        let topic = TopicPartitions { topic_id: TOPIC_ID, partitions: vec![0, 1] };
        ShareGroupHeartbeatResponse {
            member_epoch: self.member_epoch,
            heartbeat_interval_ms: 20,
            assignment: Some(Assignment { topic_partitions: vec![topic] }),
            ..ShareGroupHeartbeatResponse::default()
        }
    }
}

/// Two mock brokers. Each one initially leads a partition.
struct Leaders {
    state: Arc<watch::Sender<State>>,
    _brokers: [MockBroker; 2],
}

impl Leaders {
    async fn start() -> Self {
        let leaders = vec![(FIRST, 0), (SECOND, 0)];
        let state = Arc::new(watch::Sender::new(State { leaders, ..State::default() }));
        let start = |broker| {
            let state = Arc::clone(&state);
            MockBroker::start(move |request| respond(request, broker, Arc::clone(&state)))
        };
        let brokers = [start(FIRST).await, start(SECOND).await];
        state.send_modify(|state| {
            state.brokers = brokers.iter().map(|broker| broker.address.clone()).collect();
        });
        Self { state, _brokers: brokers }
    }

    fn cluster(&self) -> Cluster {
        Cluster::new(self.state.borrow().brokers.clone(), ClusterOptions::default())
    }

    /// Creates a consumer of both partitions.
    async fn consumer(&self, acknowledgement_mode: AcknowledgementMode) -> ShareConsumer {
        let options = ShareConsumerOptions { acknowledgement_mode, ..ShareConsumerOptions::new("g") };
        let partitions = BTreeSet::from([partition(0), partition(1)]);
        ShareConsumer::with_partitions(self.cluster(), options, &partitions).await.unwrap()
    }

    fn write(&self, partition: i32, offset: i64) {
        self.change(|state| assert!(state.available.insert((partition, offset))));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    fn acknowledged(&self) -> Vec<ReceivedAcknowledgement> {
        let mut acknowledged = self.state.borrow().acknowledged.clone();
        acknowledged.sort_unstable();
        acknowledged
    }
}

async fn respond(request: ReceivedRequest, broker: i32, state: Arc<watch::Sender<State>>) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => request.respond_versions(&[
            (ApiKey::Metadata, 12),
            (ApiKey::FindCoordinator, 4),
            (ApiKey::ShareGroupHeartbeat, 1),
            (ApiKey::ShareFetch, 2),
            (ApiKey::ShareAcknowledge, 2),
        ]),
        ApiKey::Metadata => {
            let State { brokers, leaders, .. } = &*state.borrow();
            request.respond(&mock_broker::metadata(brokers, (TOPIC, TOPIC_ID), leaders))
        }
        ApiKey::FindCoordinator => {
            let Address { host, port } = state.borrow().brokers[0].clone();
            let found = Coordinator { node_id: FIRST, host, port: port.into(), ..Coordinator::default() };
            request.respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() })
        }
        ApiKey::ShareGroupHeartbeat => {
            let mut response = ShareGroupHeartbeatResponse::default();
            state.send_modify(|state| response = state.heartbeat(&request.read()));
            request.respond(&response)
        }
        ApiKey::ShareFetch => request.respond(&respond_fetch(broker, &request.read(), &state).await),
        ApiKey::ShareAcknowledge => {
            let mut response = ShareAcknowledgeResponse::default();
            state.send_modify(|state| response = state.acknowledge(broker, &request.read()));
            request.respond(&response)
        }
        other => panic!("{other:?}"),
    }
}

/// Handles a fetch. Without acknowledgements, waits for news until the time limit of the request.
async fn respond_fetch(
    broker: i32,
    request: &ShareFetchRequest,
    state: &watch::Sender<State>,
) -> ShareFetchResponse {
    let mut begun = Ok(BTreeSet::new());
    state.send_modify(|state| begun = state.begin_fetch(broker, request));
    let acknowledged = match begun {
        Ok(acknowledged) => acknowledged,
        Err(error_code) => return ShareFetchResponse { error_code, ..ShareFetchResponse::default() },
    };
    if acknowledged.is_empty() {
        let wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap());
        let _ = timeout(wait, state.subscribe().wait_for(|state| state.has_news(broker))).await.is_ok();
    }
    let mut partitions = Vec::new();
    state.send_modify(|state| partitions = state.deliver(broker, &acknowledged));
    let topic = ShareFetchableTopicResponse { topic_id: TOPIC_ID, partitions };
    ShareFetchResponse { responses: vec![topic], ..ShareFetchResponse::default() }
}

fn partition(id: i32) -> TopicPartition {
    TopicPartition::new(TOPIC, PartitionId(id))
}

async fn next(consumer: &mut ShareConsumer) -> Result<Vec<AcquiredRecords>, ShareError> {
    timeout(DEADLINE, consumer.next()).await.expect("a result in time")
}

/// Returns the partition and the offset of the only next record.
async fn next_record(consumer: &mut ShareConsumer) -> (i32, i64) {
    let records = next(consumer).await.unwrap();
    let [records] = &records[..] else { panic!("{records:?}") };
    let mut found = Vec::new();
    records.for_each_record(|record, _| found.push((records.partition.0, record.offset.0))).unwrap();
    assert_eq!(found.len(), 1);
    found[0]
}

#[tokio::test]
async fn the_leaders_receive_one_acknowledgement_for_each_returned_record() {
    let leaders = Leaders::start().await;
    let mut consumer = leaders.consumer(AcknowledgementMode::Implicit).await;
    for (partition, offset) in [(0, 0), (1, 0), (1, 1), (0, 1)] {
        leaders.write(partition, offset);
        assert_eq!(next_record(&mut consumer).await, (partition, offset));
    }
    let results = consumer.commit().await;
    assert!(results.values().all(|code| code.is_none()), "{results:?}");
    let accepted = [(FIRST, 0, 0, 0, 1), (FIRST, 0, 1, 1, 1), (SECOND, 1, 0, 0, 1), (SECOND, 1, 1, 1, 1)];
    assert_eq!(leaders.acknowledged(), accepted);
}

#[tokio::test]
async fn failed_acknowledgements_are_reported() {
    let leaders = Leaders::start().await;
    let mut consumer = leaders.consumer(AcknowledgementMode::Explicit).await;
    leaders.write(0, 5);
    let records = next(&mut consumer).await.unwrap();
    assert!(consumer.commit().await.is_empty(), "nothing is accepted implicitly");
    consumer.acknowledge(&records[0], Acknowledgement::Renew);
    assert_eq!(consumer.commit().await, [(partition(0), ErrorCode::NONE)].into());
    leaders.change(|state| state.acknowledge_error = ErrorCode::INVALID_RECORD_STATE);
    consumer.acknowledge(&records[0], Acknowledgement::Reject);
    assert_eq!(consumer.commit().await, [(partition(0), ErrorCode::INVALID_RECORD_STATE)].into());
    consumer.acknowledge(&records[0], Acknowledgement::Release);
    let error = next(&mut consumer).await.unwrap_err();
    let expected = ErrorCode::INVALID_RECORD_STATE;
    assert!(matches!(error, ShareError::Acknowledgement { code, .. } if code == expected), "{error}");
    assert_eq!(leaders.acknowledged(), [(FIRST, 0, 5, 5, 2), (FIRST, 0, 5, 5, 3), (FIRST, 0, 5, 5, 4)]);
}

#[tokio::test]
async fn a_partition_is_read_from_its_new_leader() {
    let leaders = Leaders::start().await;
    let mut consumer = leaders.consumer(AcknowledgementMode::Implicit).await;
    leaders.write(0, 0);
    assert_eq!(next_record(&mut consumer).await, (0, 0));
    leaders.change(|state| state.leaders[0] = (SECOND, 1));
    leaders.write(0, 1);
    assert_eq!(next_record(&mut consumer).await, (0, 1));
    assert!(consumer.commit().await.values().all(|code| code.is_none()));
    assert_eq!(leaders.acknowledged(), [(FIRST, 0, 0, 0, 1), (SECOND, 0, 1, 1, 1)]);
}

#[tokio::test]
async fn a_session_that_the_broker_has_forgotten_is_replaced() {
    let leaders = Leaders::start().await;
    let mut consumer = leaders.consumer(AcknowledgementMode::Explicit).await;
    leaders.write(0, 0);
    let records = next(&mut consumer).await.unwrap();
    leaders.change(|state| state.sessions.clear());
    consumer.acknowledge(&records[0], Acknowledgement::Accept);
    assert_eq!(consumer.commit().await, [(partition(0), ErrorCode::SHARE_SESSION_NOT_FOUND)].into());
    leaders.write(0, 1);
    assert_eq!(next_record(&mut consumer).await, (0, 1));
    assert!(leaders.acknowledged().is_empty());
}

#[tokio::test]
async fn a_member_joins_again_after_its_removal_and_leaves() {
    let leaders = Leaders::start().await;
    let options = ShareConsumerOptions::new("g");
    let mut consumer = ShareConsumer::join(leaders.cluster(), options, [TOPIC.to_owned()]);
    leaders.write(1, 0);
    assert_eq!(next_record(&mut consumer).await, (1, 0));
    leaders.change(|state| state.member_epoch = 5);
    let mut state = leaders.state.subscribe();
    let has_rejoined = timeout(DEADLINE, state.wait_for(|state| state.joins == 2)).await.is_ok();
    assert!(has_rejoined);
    leaders.write(0, 0);
    assert_eq!(next_record(&mut consumer).await, (0, 0));
    consumer.close().await.unwrap();
    assert_eq!(leaders.acknowledged(), [(FIRST, 0, 0, 0, 1), (SECOND, 1, 0, 0, 1)]);
    let state = leaders.state.borrow();
    assert!(state.sessions.is_empty() && state.member_epoch == CLOSE_EPOCH, "{state:?}");
}

#[tokio::test]
async fn a_consumer_reports_once_that_its_member_has_stopped() {
    let leaders = Leaders::start().await;
    let options = ShareConsumerOptions::new("g");
    let mut consumer = ShareConsumer::join(leaders.cluster(), options, [TOPIC.to_owned()]);
    leaders.write(1, 0);
    assert_eq!(next_record(&mut consumer).await, (1, 0));
    leaders.change(|state| state.heartbeat_error = ErrorCode::GROUP_AUTHORIZATION_FAILED);
    let error = next(&mut consumer).await.unwrap_err();
    assert!(matches!(error, ShareError::Member(_)), "{error}");
    leaders.write(0, 0);
    assert_eq!(next_record(&mut consumer).await, (0, 0));
}
