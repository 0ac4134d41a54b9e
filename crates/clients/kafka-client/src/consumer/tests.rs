//! Tests against mock leaders with fetch sessions (KIP-227), including lost sessions and new
//! leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use common::{Offset, PartitionId};
use kafka_wire::{
    ApiKey, ErrorCode,
    messages::{
        FetchRequest, FetchResponse,
        fetch::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData},
    },
};
use record_batch::{BatchBuilder, Compression};
use testkit::with_paused_clock;
use tokio::{sync::watch, time::timeout};
use uuid::Uuid;

use super::*;
use crate::{
    Address, Cluster, ClusterOptions, ConnectionOptions, TopicPartition,
    mock_broker::{self, MockBroker, MockResponse, ReceivedRequest},
};

const TOPIC: &str = "t";
const TOPIC_ID: Uuid = Uuid::from_u128(7);
const PARTITIONS: i32 = 3;

/// The ids of the brokers.
const FIRST: i32 = 1;
const SECOND: i32 = 2;

/// The time limit of operations that finish at once if they finish.
const DEADLINE: Duration = Duration::from_secs(60);

/// The offset of each partition in a fetch.
type Positions = BTreeMap<(Uuid, i32), i64>;

/// A fetch request that a broker received.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ReceivedFetch {
    broker: i32,
    session: i32,
    epoch: i32,
    named: Vec<i32>,
    forgotten: Vec<(Uuid, i32)>,
}

/// A session: the epoch of its next request, and the positions.
#[derive(Debug)]
struct Session {
    epoch: i32,
    positions: Positions,
}

#[derive(Debug)]
struct State {
    brokers: Vec<Address>,
    topic_id: Uuid,
    /// The leader of each partition and its epoch.
    leaders: Vec<(i32, i32)>,
    /// The batches of each partition by base offset.
    logs: BTreeMap<i32, BTreeMap<i64, Bytes>>,
    /// By broker and session id.
    sessions: BTreeMap<(i32, i32), Session>,
    /// Whether the brokers accept new sessions.
    has_room: bool,
    rejects_fetches: bool,
    created_sessions: i32,
    received: Vec<ReceivedFetch>,
}

/// The positions that a fetch refers to, including those that it omits.
struct Fetch {
    broker: i32,
    /// Whether the response contains partitions without news.
    is_full: bool,
    session: i32,
    positions: Positions,
}

impl State {
    fn receive(&mut self, broker: i32, request: &FetchRequest) -> Result<Fetch, ErrorCode> {
        let of_topic = |topic: &kafka_wire::messages::fetch::FetchTopic| {
            let id = topic.topic_id;
            topic
                .partitions
                .iter()
                .map(move |one| ((id, one.partition), one.fetch_offset))
                .collect::<Vec<_>>()
        };
        let named: Positions = request.topics.iter().flat_map(of_topic).collect();
        let forgotten = request.forgotten_topics_data.iter();
        let forgotten =
            forgotten.flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, *partition)));
        let forgotten: Vec<(Uuid, i32)> = forgotten.collect();
        let id = request.session_id;
        let epoch = request.session_epoch;
        let ids = named.keys().map(|(_, partition)| *partition).collect();
        let forgotten_now = forgotten.clone();
        self.received.push(ReceivedFetch {
            broker,
            session: id,
            epoch,
            named: ids,
            forgotten: forgotten_now,
        });
        if self.rejects_fetches {
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        if epoch == 0 {
            self.sessions.remove(&(broker, id));
            self.created_sessions += i32::from(self.has_room);
            let session = if self.has_room { self.created_sessions } else { 0 };
            if self.has_room {
                self.sessions.insert((broker, session), Session { epoch: 1, positions: named.clone() });
            }
            return Ok(Fetch { broker, is_full: true, session, positions: named });
        }
        let session = self.sessions.get_mut(&(broker, id)).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        if session.epoch != epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        session.epoch += 1;
        session.positions.retain(|partition, _| !forgotten.contains(partition));
        session.positions.extend(named);
        Ok(Fetch { broker, is_full: false, session: id, positions: session.positions.clone() })
    }

    /// Returns the next batch of each partition, regardless of its size.
    fn respond(&self, fetch: &Fetch) -> FetchResponse {
        let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
        for (&(topic_id, partition_index), offset) in &fetch.positions {
            let data = PartitionData { partition_index, ..PartitionData::default() };
            let (leader_id, leader_epoch) = self.leaders[partition_index as usize];
            let data = if topic_id != self.topic_id {
                PartitionData { error_code: ErrorCode::UNKNOWN_TOPIC_ID, ..data }
            } else if leader_id != fetch.broker {
                let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
                PartitionData { error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER, current_leader, ..data }
            } else {
                let batch = self.logs.get(&partition_index).and_then(|log| log.range(offset..).next());
                let records = batch.map(|(_, bytes)| bytes.clone()).unwrap_or_default();
                PartitionData { records: records.into(), ..data }
            };
            if fetch.is_full || !data.error_code.is_none() || !data.records.is_empty() {
                topics.entry(topic_id).or_default().push(data);
            }
        }
        let responses = topics.into_iter().map(|(topic_id, partitions)| FetchableTopicResponse {
            topic_id,
            partitions,
            ..Default::default()
        });
        let session_id = fetch.session;
        let responses = responses.collect();
        FetchResponse { session_id, responses, ..FetchResponse::default() }
    }
}

/// Two mock brokers. The first one initially leads all partitions.
struct Leaders {
    state: Arc<watch::Sender<State>>,
    _brokers: [MockBroker; 2],
}

impl Leaders {
    async fn start() -> Self {
        let state = State {
            brokers: Vec::new(),
            topic_id: TOPIC_ID,
            leaders: vec![(FIRST, 0); PARTITIONS as usize],
            logs: BTreeMap::new(),
            sessions: BTreeMap::new(),
            has_room: true,
            rejects_fetches: false,
            created_sessions: 0,
            received: Vec::new(),
        };
        let state = Arc::new(watch::Sender::new(state));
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

    async fn consumer(&self, options: ConsumerOptions, response_bytes_max: usize) -> Consumer {
        let connection = ConnectionOptions { response_bytes_max, ..ConnectionOptions::default() };
        let cluster = ClusterOptions { connection, ..ClusterOptions::default() };
        let bootstrap = self.state.borrow().brokers.clone();
        let mut consumer = Consumer::new(Cluster::new(bootstrap, cluster), options);
        let start = |id| (TopicPartition::new(TOPIC, PartitionId(id)), StartAt::Offset(Offset(0)));
        consumer.assign((0..PARTITIONS).map(start)).await.unwrap();
        consumer
    }

    /// Writes a record with a value of `bytes` bytes.
    fn write(&self, partition: i32, offset: i64, bytes: usize) {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.record(0, None, Some(&vec![b'x'; bytes]));
        let batch: Bytes = builder.build(Offset(offset)).unwrap().into();
        self.change(|state| drop(state.logs.entry(partition).or_default().insert(offset, batch)));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    /// Returns and clears the received fetches, except those that neither name nor forget
    /// partitions.
    fn take_received(&self) -> Vec<ReceivedFetch> {
        let mut received = Vec::new();
        self.change(|state| received = std::mem::take(&mut state.received));
        received.retain(|fetch| fetch.epoch == 0 || !fetch.named.is_empty() || !fetch.forgotten.is_empty());
        received
    }
}

async fn respond(request: ReceivedRequest, broker: i32, state: Arc<watch::Sender<State>>) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => request.respond_versions(&[(ApiKey::Metadata, 12), (ApiKey::Fetch, 16)]),
        ApiKey::Metadata => {
            let State { brokers, topic_id, leaders, .. } = &*state.borrow();
            request.respond(&mock_broker::metadata(brokers, (TOPIC, *topic_id), leaders))
        }
        ApiKey::Fetch => request.respond(&respond_fetch(broker, &request.read(), &state).await),
        other => panic!("{other:?}"),
    }
}

/// Handles a fetch. Without news, waits for some until the time limit of the request.
async fn respond_fetch(broker: i32, request: &FetchRequest, state: &watch::Sender<State>) -> FetchResponse {
    let mut received = Err(ErrorCode::NONE);
    state.send_modify(|state| received = state.receive(broker, request));
    let fetch = match received {
        Ok(fetch) => fetch,
        Err(error_code) => return FetchResponse { error_code, ..FetchResponse::default() },
    };
    let wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap());
    let news = Fetch { is_full: false, positions: fetch.positions.clone(), ..fetch };
    let has_news = |state: &State| !state.respond(&news).responses.is_empty();
    let _ = timeout(wait, state.subscribe().wait_for(has_news)).await.is_ok();
    state.borrow().respond(&fetch)
}

/// Returns the partition, the first offset and the end offset of the next records.
async fn next(consumer: &mut Consumer) -> (i32, i64, i64) {
    let fetched = timeout(DEADLINE, consumer.next()).await.expect("records in time").unwrap();
    fetched.for_each_record(|_| true).unwrap();
    (fetched.partition.0, fetched.from.0, fetched.next.0)
}

#[tokio::test]
async fn fetches_name_only_partitions_with_a_new_position() {
    let leaders = Leaders::start().await;
    leaders.write(1, 0, 10);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 1 << 20).await;
    assert_eq!(next(&mut consumer).await, (1, 0, 1));
    leaders.write(2, 0, 10);
    assert_eq!(next(&mut consumer).await, (2, 0, 1));
    leaders.write(0, 0, 10);
    assert_eq!(next(&mut consumer).await, (0, 0, 1));
    let received = leaders.take_received();
    let named: Vec<_> = received.iter().map(|fetch| (fetch.epoch == 0, &fetch.named[..])).collect();
    assert_eq!(named, [(true, &[0, 1, 2][..]), (false, &[1]), (false, &[2])], "{received:?}");
    consumer.release(TOPIC, PartitionId(1));
    leaders.write(0, 1, 10);
    assert_eq!(next(&mut consumer).await, (0, 1, 2));
    leaders.write(0, 2, 10);
    assert_eq!(next(&mut consumer).await, (0, 2, 3));
    assert!(leaders.take_received().iter().any(|fetch| fetch.forgotten == [(TOPIC_ID, 1)]));
}

/// Changes the leader's view of the session. The consumer must send one full request with id
/// `session`, and must neither skip nor repeat records.
async fn check_session_restarts(change: impl FnOnce(&mut State), session: i32) {
    let leaders = Leaders::start().await;
    leaders.write(1, 0, 10);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 1 << 20).await;
    assert_eq!(next(&mut consumer).await, (1, 0, 1));
    leaders.change(change);
    leaders.write(2, 0, 10);
    leaders.write(1, 1, 10);
    let mut read = [next(&mut consumer).await, next(&mut consumer).await];
    read.sort_unstable();
    assert_eq!(read, [(1, 1, 2), (2, 0, 1)]);
    let received = leaders.take_received();
    let full: Vec<_> = received.iter().filter(|fetch| fetch.epoch == 0).collect();
    let expected =
        |session| ReceivedFetch { broker: FIRST, session, epoch: 0, named: vec![0, 1, 2], forgotten: vec![] };
    assert_eq!(full, [&expected(0), &expected(session)], "{received:?}");
}

#[tokio::test]
async fn a_session_that_the_leader_has_forgotten_is_replaced() {
    check_session_restarts(|state| state.sessions.clear(), 0).await;
}

#[tokio::test]
async fn a_session_with_another_epoch_is_closed_and_replaced() {
    let change = |state: &mut State| state.sessions.values_mut().for_each(|session| session.epoch += 5);
    check_session_restarts(change, 1).await;
}

#[tokio::test]
async fn without_a_session_each_fetch_names_all_partitions() {
    let leaders = Leaders::start().await;
    leaders.change(|state| state.has_room = false);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 1 << 20).await;
    for offset in 0..3 {
        leaders.write(1, offset, 10);
        assert_eq!(next(&mut consumer).await, (1, offset, offset + 1));
    }
    let received = leaders.take_received();
    let is_full = |fetch: &ReceivedFetch| (fetch.session, fetch.epoch, fetch.named.len()) == (0, 0, 3);
    assert!(received.len() >= 3 && received.iter().all(is_full), "{received:?}");
}

#[test]
fn a_leader_that_rejects_full_requests_is_retried_with_back_off_and_reported() {
    with_paused_clock(async {
        let leaders = Leaders::start().await;
        leaders.change(|state| state.rejects_fetches = true);
        let bootstrap = leaders.state.borrow().brokers.clone();
        let options = ClusterOptions { max_block: Duration::from_millis(50), ..ClusterOptions::default() };
        let mut consumer = Consumer::new(Cluster::new(bootstrap, options), ConsumerOptions::default());
        let partition = TopicPartition::new(TOPIC, PartitionId(0));
        consumer.assign([(partition, StartAt::Offset(Offset(0)))]).await.unwrap();
        let error = timeout(DEADLINE, consumer.next()).await.expect("retries end").unwrap_err();
        let expected = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
        assert!(matches!(error, ConsumeError::Refused { code, .. } if code == expected), "{error}");
        let received = leaders.take_received();
        assert!(received.len() < 9 && received.iter().all(|fetch| fetch.epoch == 0), "{received:?}");
    });
}

#[tokio::test]
async fn a_partition_moves_to_the_session_with_its_new_leader() {
    let leaders = Leaders::start().await;
    leaders.write(1, 0, 10);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 1 << 20).await;
    assert_eq!(next(&mut consumer).await, (1, 0, 1));
    leaders.change(|state| state.leaders[1] = (SECOND, 1));
    leaders.write(1, 1, 10);
    assert_eq!(next(&mut consumer).await, (1, 1, 2));
    leaders.write(0, 0, 10);
    assert_eq!(next(&mut consumer).await, (0, 0, 1));
    leaders.write(0, 1, 10);
    assert_eq!(next(&mut consumer).await, (0, 1, 2));
    let received = leaders.take_received();
    let is_forgotten = |fetch: &ReceivedFetch| fetch.broker == FIRST && fetch.forgotten == [(TOPIC_ID, 1)];
    assert!(received.iter().any(is_forgotten), "{received:?}");
    let second = received.iter().find(|fetch| fetch.broker == SECOND);
    assert!(second.is_some_and(|fetch| fetch.epoch == 0 && fetch.named == [1]), "{received:?}");
    // Move the partition back. The first session has continued in the meantime.
    leaders.change(|state| state.leaders[1] = (FIRST, 2));
    leaders.write(1, 2, 10);
    assert_eq!(next(&mut consumer).await, (1, 2, 3));
    let received = leaders.take_received();
    let is_named =
        |fetch: &ReceivedFetch| fetch.broker == FIRST && fetch.epoch > 0 && fetch.named.contains(&1);
    assert!(received.iter().any(is_named), "{received:?}");
}

#[tokio::test]
async fn a_recreated_topic_is_read_with_its_new_id() {
    let leaders = Leaders::start().await;
    leaders.write(1, 0, 10);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 1 << 20).await;
    assert_eq!(next(&mut consumer).await, (1, 0, 1));
    leaders.change(|state| state.topic_id = Uuid::from_u128(8));
    leaders.write(1, 1, 10);
    assert_eq!(next(&mut consumer).await, (1, 1, 2));
    let received = leaders.take_received();
    assert_eq!(received.iter().filter(|fetch| fetch.epoch == 0).count(), 1, "{received:?}");
    let forgotten: BTreeSet<_> = received.iter().flat_map(|fetch| fetch.forgotten.clone()).collect();
    assert_eq!(forgotten, [(TOPIC_ID, 0), (TOPIC_ID, 1), (TOPIC_ID, 2)].into(), "{received:?}");
}

#[tokio::test]
async fn a_batch_above_the_fetch_limits_is_read() {
    let leaders = Leaders::start().await;
    leaders.write(0, 0, 100_000);
    leaders.write(0, 1, 10);
    let options =
        ConsumerOptions { fetch_max_bytes: 100, partition_fetch_max_bytes: 10, ..ConsumerOptions::default() };
    let mut consumer = leaders.consumer(options, 1 << 20).await;
    assert_eq!(next(&mut consumer).await, (0, 0, 1));
    assert_eq!(next(&mut consumer).await, (0, 1, 2));
}

#[tokio::test]
async fn a_batch_above_the_response_limit_is_reported_and_the_other_partitions_continue() {
    let leaders = Leaders::start().await;
    for partition in 0..PARTITIONS {
        leaders.write(partition, 0, if partition == 1 { 100_000 } else { 10 });
    }
    leaders.write(1, 1, 10);
    let mut consumer = leaders.consumer(ConsumerOptions::default(), 10_000).await;
    let mut read = Vec::new();
    let mut errors = Vec::new();
    while read.len() + errors.len() < 3 {
        match timeout(DEADLINE, consumer.next()).await.expect("a result in time") {
            Ok(records) => read.push(records.partition.0),
            Err(error) => errors.push(error),
        }
    }
    read.sort_unstable();
    assert_eq!(read, [0, 2]);
    assert!(
        matches!(errors[..], [ConsumeError::BatchTooLarge { partition: PartitionId(1), .. }]),
        "{errors:?}"
    );
    assert!(errors[0].to_string().contains("the maximum is 10000"), "{errors:?}");
    consumer.seek(TOPIC, PartitionId(1), Offset(1));
    assert_eq!(next(&mut consumer).await, (1, 1, 2));
}
