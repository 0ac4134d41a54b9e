//! Tests against two mock brokers that share a transaction coordinator, a group coordinator and two
//! partitions. The coordinator and the leaders move, requests and responses are lost.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::ready,
    sync::{Arc, Barrier, Mutex},
    thread,
    time::Duration,
};

use common::{Offset, PartitionId};
use kafka_wire::{
    ApiKey, ErrorCode,
    messages::{
        AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
        AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse, FindCoordinatorResponse,
        InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, ProduceResponse,
        TxnOffsetCommitRequest, TxnOffsetCommitResponse,
        add_partitions_to_txn::{AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult},
        find_coordinator::Coordinator as FoundCoordinator,
        produce::{PartitionProduceResponse, TopicProduceResponse},
        txn_offset_commit::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic},
    },
};
use proptest::prelude::*;
use record_batch::{Batch, NewRecord};
use uuid::Uuid;

use super::*;
use crate::{
    Address, Cluster, ClusterOptions, GroupMetadata, ProducerOptions, TopicPartition,
    mock_broker::{self, MockBroker, MockResponse, ReceivedRequest},
    producer::{queue::ProducerIdentity, sender::Sender, tests::Partition},
};

const TOPIC: &str = "t";
const PRODUCER_ID: i64 = 7;

/// A failure of a request to a coordinator or a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// The broker does nothing and returns an error.
    Refused(ErrorCode),
    /// The connection fails before the request is handled.
    Lost,
    /// The connection fails after the request is handled.
    ResponseLost,
    /// The other broker becomes the leader of all partitions and the coordinator.
    Moved,
}

/// The state of the cluster. Partitions and groups of an open transaction are in `added`.
#[derive(Debug, Default)]
struct State {
    addresses: Vec<Address>,
    leader: usize,
    leader_epoch: i32,
    transaction_version: i16,
    producer_epoch: i16,
    /// Whether InitProducerId has raised the epoch last. Its request can then be repeated.
    is_initialized: bool,
    is_open: bool,
    last_end: Option<bool>,
    added: BTreeSet<i32>,
    has_group: bool,
    partitions: [Partition; 2],
    /// The length of each log at the end of the last transaction.
    decided: [usize; 2],
    visible: Vec<String>,
    pending_offset: Option<i64>,
    committed_offset: Option<i64>,
    faults: VecDeque<Fault>,
}

impl State {
    fn check_producer(&self, epoch: i16) -> ErrorCode {
        if epoch == self.producer_epoch { ErrorCode::NONE } else { ErrorCode::PRODUCER_FENCED }
    }

    fn init(&mut self, epoch: i16) -> ErrorCode {
        if epoch >= 0 && epoch == self.producer_epoch - 1 && self.is_initialized {
            return ErrorCode::NONE;
        }
        if epoch >= 0 && epoch != self.producer_epoch {
            return ErrorCode::PRODUCER_FENCED;
        }
        self.finish(false);
        self.producer_epoch += 1;
        self.is_initialized = true;
        ErrorCode::NONE
    }

    fn add(&mut self, epoch: i16, partitions: &[i32]) -> ErrorCode {
        let code = self.check_producer(epoch);
        if code.is_none() {
            self.is_open = true;
            self.added.extend(partitions);
        }
        code
    }

    fn append(&mut self, version: i16, partition: i32, bytes: &[u8]) -> Result<i64, ErrorCode> {
        let header = *Batch::split_first(bytes).unwrap().0.header();
        assert!(header.attributes.is_transactional());
        assert_eq!(version >= 12, self.transaction_version == 2);
        if version >= 12 && !self.add(header.producer_epoch, &[partition]).is_none() {
            return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
        }
        if !self.added.contains(&partition) {
            return Err(ErrorCode::INVALID_TXN_STATE);
        }
        self.partitions[partition as usize].append(bytes)
    }

    fn commit_offset(&mut self, version: i16, request: &TxnOffsetCommitRequest) -> ErrorCode {
        if request.generation_id_or_member_epoch != 3 {
            return ErrorCode::ILLEGAL_GENERATION;
        }
        if version >= 5 {
            let code = self.add(request.producer_epoch, &[]);
            if !code.is_none() {
                return code;
            }
        } else if !self.has_group {
            return ErrorCode::INVALID_TXN_STATE;
        }
        self.pending_offset = Some(request.topics[0].partitions[0].committed_offset);
        ErrorCode::NONE
    }

    fn end(&mut self, version: i16, epoch: i16, is_commit: bool) -> ErrorCode {
        let is_v2 = version >= 5;
        let is_repeated = self.last_end == Some(is_commit) && !self.is_open;
        if is_v2 && epoch == self.producer_epoch - 1 && is_repeated && !self.is_initialized {
            return ErrorCode::NONE;
        }
        if epoch != self.producer_epoch {
            return ErrorCode::PRODUCER_FENCED;
        }
        if !self.is_open && (!is_v2 || is_commit) {
            return if is_repeated && !is_v2 { ErrorCode::NONE } else { ErrorCode::INVALID_TXN_STATE };
        }
        self.finish(is_commit);
        if is_v2 {
            self.producer_epoch += 1;
            self.is_initialized = false;
        }
        ErrorCode::NONE
    }

    /// Writes the markers.
    fn finish(&mut self, is_commit: bool) {
        for (partition, decided) in self.partitions.iter().zip(&mut self.decided) {
            if is_commit {
                self.visible.extend_from_slice(&partition.log[*decided..]);
            }
            *decided = partition.log.len();
        }
        if is_commit {
            self.committed_offset = self.pending_offset.or(self.committed_offset);
        }
        (self.is_open, self.has_group, self.pending_offset) = (false, false, None);
        self.added.clear();
        self.last_end = Some(is_commit);
    }
}

struct TestCluster {
    _brokers: Vec<MockBroker>,
    state: Arc<Mutex<State>>,
}

impl TestCluster {
    async fn start(transaction_version: i16, faults: Vec<Fault>) -> Self {
        let state =
            State { transaction_version, producer_epoch: -1, faults: faults.into(), ..State::default() };
        let state = Arc::new(Mutex::new(state));
        let mut brokers = Vec::new();
        for _ in 0..2 {
            let shared = state.clone();
            let respond = move |request| ready(respond(&request, &mut shared.lock().unwrap()));
            brokers.push(MockBroker::start(respond).await);
        }
        state.lock().unwrap().addresses = brokers.iter().map(|broker| broker.address.clone()).collect();
        Self { _brokers: brokers, state }
    }

    async fn producer(&self) -> TransactionalProducer {
        let pause = Duration::from_millis(1);
        let cluster = ClusterOptions {
            retry_backoff: pause,
            retry_backoff_max: pause,
            max_block: Duration::from_secs(20),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::new(self.state.lock().unwrap().addresses.clone(), cluster);
        let options = ProducerOptions { batch_bytes: 60, ..ProducerOptions::default() };
        TransactionalProducer::init(cluster, options, TransactionOptions::new("id")).await.unwrap()
    }

    fn visible(&self) -> Vec<String> {
        let mut visible = self.state.lock().unwrap().visible.clone();
        visible.sort_unstable();
        visible
    }
}

fn respond(request: &ReceivedRequest, state: &mut State) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => {
            return request.respond_versions_with(
                &[
                    (ApiKey::Metadata, 12),
                    (ApiKey::FindCoordinator, 6),
                    (ApiKey::InitProducerId, 5),
                    (ApiKey::Produce, 13),
                    (ApiKey::AddPartitionsToTxn, 5),
                    (ApiKey::AddOffsetsToTxn, 4),
                    (ApiKey::TxnOffsetCommit, 5),
                    (ApiKey::EndTxn, 5),
                ],
                state.transaction_version,
            );
        }
        ApiKey::Metadata => {
            let leader = (state.leader as i32 + 1, state.leader_epoch);
            let topic = (TOPIC, Uuid::nil());
            return request.respond(&mock_broker::metadata(&state.addresses, topic, &[leader; 2]));
        }
        ApiKey::FindCoordinator => {
            let Address { host, port } = state.addresses[state.leader].clone();
            let node_id = state.leader as i32 + 1;
            let found = FoundCoordinator { node_id, host, port: i32::from(port), ..Default::default() };
            return request
                .respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() });
        }
        _ => {}
    }
    let fault = state.faults.pop_front().unwrap_or(Fault::None);
    if fault == Fault::Moved {
        state.leader = 1 - state.leader;
        state.leader_epoch += 1;
    }
    let rejection = match fault {
        Fault::Lost => return None,
        Fault::Refused(code) => Some(code),
        _ if request.broker == state.addresses[state.leader] => None,
        _ if request.header.key == ApiKey::Produce => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        _ => Some(ErrorCode::NOT_COORDINATOR),
    };
    let response = match request.header.key {
        ApiKey::Produce => produce(request, state, rejection),
        _ => coordinate(request, state, rejection),
    };
    if fault == Fault::ResponseLost { None } else { response }
}

fn produce(request: &ReceivedRequest, state: &mut State, rejection: Option<ErrorCode>) -> MockResponse {
    let body: ProduceRequest = request.read();
    assert_eq!(body.transactional_id.as_deref(), Some("id"));
    let results = body.topic_data[0].partition_data.iter().map(|data| {
        let records = data.records.bytes().unwrap();
        let written = match rejection {
            Some(code) => Err(code),
            None => state.append(request.header.version, data.index, records),
        };
        PartitionProduceResponse {
            index: data.index,
            error_code: written.err().unwrap_or_default(),
            base_offset: written.unwrap_or(-1),
            ..Default::default()
        }
    });
    let partition_responses = results.collect();
    let topic = TopicProduceResponse { name: TOPIC.to_owned(), partition_responses, ..Default::default() };
    request.respond(&ProduceResponse { responses: vec![topic], ..Default::default() })
}

fn coordinate(request: &ReceivedRequest, state: &mut State, rejection: Option<ErrorCode>) -> MockResponse {
    let version = request.header.version;
    match request.header.key {
        ApiKey::InitProducerId => {
            let body: InitProducerIdRequest = request.read();
            request.respond(&InitProducerIdResponse {
                error_code: rejection.unwrap_or_else(|| state.init(body.producer_epoch)),
                producer_id: PRODUCER_ID,
                producer_epoch: state.producer_epoch,
                ..Default::default()
            })
        }
        ApiKey::AddPartitionsToTxn => {
            let body: AddPartitionsToTxnRequest = request.read();
            let partitions = &body.v3_and_below_topics[0].partitions;
            let partition_error_code =
                rejection.unwrap_or_else(|| state.add(body.v3_and_below_producer_epoch, partitions));
            let results = partitions.iter().map(|&partition_index| AddPartitionsToTxnPartitionResult {
                partition_index,
                partition_error_code,
            });
            let topic = AddPartitionsToTxnTopicResult {
                name: TOPIC.to_owned(),
                results_by_partition: results.collect(),
            };
            let results_by_topic_v3_and_below = vec![topic];
            request
                .respond(&AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() })
        }
        ApiKey::AddOffsetsToTxn => {
            let body: AddOffsetsToTxnRequest = request.read();
            let error_code = rejection.unwrap_or_else(|| state.add(body.producer_epoch, &[]));
            state.has_group |= error_code.is_none();
            request.respond(&AddOffsetsToTxnResponse { error_code, ..Default::default() })
        }
        ApiKey::TxnOffsetCommit => {
            let body: TxnOffsetCommitRequest = request.read();
            let error_code = rejection.unwrap_or_else(|| state.commit_offset(version, &body));
            let partition = TxnOffsetCommitResponsePartition { partition_index: 0, error_code };
            let topic = TxnOffsetCommitResponseTopic {
                name: TOPIC.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            };
            request.respond(&TxnOffsetCommitResponse { topics: vec![topic], ..Default::default() })
        }
        ApiKey::EndTxn => {
            let body: EndTxnRequest = request.read();
            request.respond(&EndTxnResponse {
                error_code: rejection
                    .unwrap_or_else(|| state.end(version, body.producer_epoch, body.committed)),
                producer_id: if version >= 5 { PRODUCER_ID } else { -1 },
                producer_epoch: if version >= 5 { state.producer_epoch } else { -1 },
                ..Default::default()
            })
        }
        other => panic!("{other:?}"),
    }
}

/// Sends a record to each partition and commits an offset.
async fn write(producer: &mut TransactionalProducer, number: usize) -> Result<(), TransactionError> {
    producer.begin().await?;
    for partition in 0..2 {
        let value = format!("{number}-{partition}");
        let record = NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() };
        producer.send(TOPIC, Some(PartitionId(partition)), &record).await?;
    }
    commit_offset(producer, 3, number).await
}

async fn commit_offset(
    producer: &mut TransactionalProducer,
    epoch: i32,
    number: usize,
) -> Result<(), TransactionError> {
    let group = GroupMetadata { epoch, ..GroupMetadata::without_member("g") };
    let offsets = BTreeMap::from([(TopicPartition::new(TOPIC, PartitionId(0)), Offset(number as i64))]);
    producer.send_offsets(&group, &offsets).await
}

fn fault() -> impl Strategy<Value = Fault> {
    let code = prop::sample::select(vec![
        ErrorCode::CONCURRENT_TRANSACTIONS,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::NOT_ENOUGH_REPLICAS,
    ]);
    prop_oneof![
        4 => Just(Fault::None),
        2 => code.prop_map(Fault::Refused),
        1 => Just(Fault::Lost),
        1 => Just(Fault::ResponseLost),
        1 => Just(Fault::Moved),
    ]
}

/// Every second transaction commits.
async fn check_committed_records_are_visible_once(transaction_version: i16, faults: Vec<Fault>) {
    let cluster = TestCluster::start(transaction_version, faults).await;
    let mut producer = cluster.producer().await;
    for number in 0..6 {
        write(&mut producer, number).await.unwrap();
        if number % 2 == 0 { producer.commit().await.unwrap() } else { producer.abort().await.unwrap() }
    }
    assert_eq!(cluster.visible(), ["0-0", "0-1", "2-0", "2-1", "4-0", "4-1"]);
    assert_eq!(cluster.state.lock().unwrap().committed_offset, Some(4));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn committed_records_are_visible_once(
        transaction_version in 1_i16..=2,
        faults in prop::collection::vec(fault(), 0..40),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(check_committed_records_are_visible_once(transaction_version, faults));
    }
}

/// After a rejected record, the transaction cannot commit. The next one works.
#[tokio::test]
async fn a_transaction_with_a_failed_record_must_be_aborted() {
    for transaction_version in [1, 2] {
        let cluster = TestCluster::start(transaction_version, Vec::new()).await;
        let mut producer = cluster.producer().await;
        write(&mut producer, 0).await.unwrap();
        producer.commit().await.unwrap();
        producer.begin().await.unwrap();
        let failed = Fault::Refused(ErrorCode::TRANSACTION_ABORTABLE);
        cluster.state.lock().unwrap().faults.push_back(failed);
        let record = NewRecord { value: Some(b"lost"), ..NewRecord::default() };
        producer.send(TOPIC, Some(PartitionId(0)), &record).await.unwrap();
        for _ in 0..2 {
            let error = producer.commit().await.unwrap_err();
            assert!(matches!(error, TransactionError::Abortable(TransactionFailure::Record(_))), "{error}");
        }
        producer.abort().await.unwrap();
        write(&mut producer, 1).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(cluster.visible(), ["0-0", "0-1", "1-0", "1-1"]);
    }
}

#[tokio::test]
async fn offsets_of_a_former_group_member_abort_the_transaction() {
    for transaction_version in [1, 2] {
        let cluster = TestCluster::start(transaction_version, Vec::new()).await;
        let mut producer = cluster.producer().await;
        producer.begin().await.unwrap();
        let error = commit_offset(&mut producer, 2, 5).await.unwrap_err();
        assert!(error.to_string().contains("ILLEGAL_GENERATION"), "{error}");
        let error = producer.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::Abortable(TransactionFailure::Coordinator(_))), "{error}");
        producer.abort().await.unwrap();
        assert_eq!(cluster.state.lock().unwrap().committed_offset, None);
    }
}

#[tokio::test]
async fn a_transaction_without_records_and_offsets_commits() {
    for transaction_version in [1, 2] {
        let cluster = TestCluster::start(transaction_version, Vec::new()).await;
        let mut producer = cluster.producer().await;
        producer.begin().await.unwrap();
        let group = GroupMetadata::without_member("g");
        producer.send_offsets(&group, &BTreeMap::new()).await.unwrap();
        producer.commit().await.unwrap();
        write(&mut producer, 0).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(cluster.visible(), ["0-0", "0-1"]);
    }
}

#[tokio::test]
async fn a_new_producer_fences_the_previous_one() {
    for transaction_version in [1, 2] {
        let cluster = TestCluster::start(transaction_version, Vec::new()).await;
        let mut zombie = cluster.producer().await;
        write(&mut zombie, 0).await.unwrap();
        zombie.producer.flush().await;
        let mut producer = cluster.producer().await;
        let error = zombie.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::Fenced(_)), "{error}");
        assert!(matches!(zombie.begin().await, Err(TransactionError::Fenced(_))));
        write(&mut producer, 1).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(cluster.visible(), ["1-0", "1-1"]);
    }
}

/// The next transaction begins while the sender waits for the queues.
#[tokio::test]
async fn batches_never_get_the_epoch_of_the_previous_transaction() {
    let cluster = TestCluster::start(2, Vec::new()).await;
    let producer = cluster.producer().await;
    let state = producer.producer.state();
    let mut sender = Sender::new(Arc::clone(state));
    let started = Barrier::new(2);
    for epoch in 1..=50 {
        let next = ProducerIdentity { epoch, ..producer.transaction.producer() };
        let queues = state.accumulator();
        let planned = thread::scope(|scope| {
            let planning = scope.spawn(|| {
                started.wait();
                sender.plan_identity()
            });
            started.wait();
            producer.transaction.reset(Some(next));
            drop(queues);
            planning.join().unwrap()
        });
        assert_eq!(planned, Some(next));
    }
}

/// The sender plans the request before the abort, and starts it during or after the abort.
#[tokio::test]
async fn partitions_are_not_added_after_an_abort() {
    let cluster = TestCluster::start(1, Vec::new()).await;
    let mut producer = cluster.producer().await;
    let transaction = Arc::clone(&producer.transaction);
    let partitions = || BTreeSet::from([TopicPartition::new(TOPIC, PartitionId(0))]);
    let is_open = || cluster.state.lock().unwrap().is_open;
    producer.begin().await.unwrap();
    let aborted = transaction.number();
    transaction.set_aborting();
    transaction.add_partitions(aborted, partitions()).await.unwrap();
    assert!(!is_open(), "during the abort");
    producer.abort().await.unwrap();
    transaction.add_partitions(aborted, partitions()).await.unwrap();
    assert!(!is_open(), "after the abort");
    producer.begin().await.unwrap();
    transaction.add_partitions(transaction.number(), partitions()).await.unwrap();
    assert!(is_open());
}

/// The next transaction uses the new protocol as soon as a new connection reports it.
#[tokio::test]
async fn a_producer_follows_an_upgrade_of_the_cluster() {
    let cluster = TestCluster::start(1, Vec::new()).await;
    let mut producer = cluster.producer().await;
    write(&mut producer, 0).await.unwrap();
    producer.commit().await.unwrap();
    {
        let mut state = cluster.state.lock().unwrap();
        state.transaction_version = 2;
        // Closes the connection to the coordinator.
        state.faults.push_back(Fault::ResponseLost);
    }
    let epoch = cluster.state.lock().unwrap().producer_epoch;
    let current = producer.transaction.producer();
    let coordinator = &producer.transaction.coordinator;
    coordinator.init_producer_id(Duration::from_secs(60), Some(current)).await.unwrap();
    assert_eq!(cluster.state.lock().unwrap().producer_epoch, epoch + 1);
    write(&mut producer, 1).await.unwrap();
    producer.commit().await.unwrap();
    assert_eq!(cluster.visible(), ["0-0", "0-1", "1-0", "1-1"]);
}

#[tokio::test]
async fn calls_must_match_the_state_of_the_transaction() {
    let cluster = TestCluster::start(1, Vec::new()).await;
    let mut producer = cluster.producer().await;
    let error = producer.commit().await.unwrap_err();
    assert_eq!(error.to_string(), "cannot commit, because no transaction is open");
    producer.begin().await.unwrap();
    assert!(matches!(producer.begin().await, Err(TransactionError::InvalidState { .. })));
    producer.commit().await.unwrap();
    assert_eq!(cluster.state.lock().unwrap().last_end, Some(false), "no request for an empty transaction");
}
