//! Tests against a mock broker with all kinds of failures. Like Kafka's, it accepts the batches of
//! an idempotent producer only in the order of their sequence numbers (KIP-98).

use std::{
    collections::{BTreeMap, VecDeque},
    future::ready,
    slice,
    sync::{Arc, Mutex},
    time::Duration,
};

use common::{Offset, PartitionId};
use kafka_wire::{
    ApiKey, ErrorCode,
    messages::{
        InitProducerIdResponse, ProduceRequest, ProduceResponse,
        produce::{PartitionProduceResponse, TopicProduceResponse},
    },
};
use proptest::prelude::*;
use record_batch::{Batch, NewRecord};
use testkit::with_paused_clock;
use tokio::time::timeout;
use uuid::Uuid;

use super::*;
use crate::{
    Cluster, ClusterOptions, ConnectionOptions,
    mock_broker::{self, MockBroker, MockResponse, ReceivedRequest},
};

const TOPIC: &str = "t";

/// The time limit of operations that finish soon if they finish.
const DEADLINE: Duration = Duration::from_secs(60);

/// A failure of a Produce request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// No failure.
    None,
    /// The broker returns an error and does not write the batch.
    Refused(ErrorCode),
    /// The broker writes the batch and returns an error.
    WrittenThen(ErrorCode),
    /// The connection fails before the batch is written.
    Lost,
    /// The connection fails after the batch is written.
    ResponseLost,
}

/// The state of a producer in a partition.
#[derive(Debug, Default)]
struct ProducerState {
    epoch: i16,
    /// The next sequence number.
    next: i32,
    /// Sequence number and base offset of the last batches.
    batches: VecDeque<(i32, i64)>,
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    pub(super) log: Vec<String>,
    producers: BTreeMap<i64, ProducerState>,
    faults: VecDeque<Fault>,
}

impl Partition {
    /// Returns the base offset or an error code, like Kafka.
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<i64, ErrorCode> {
        let (batch, rest) = Batch::split_first(bytes).unwrap();
        assert!(rest.is_empty(), "one batch per partition");
        batch.check_crc().unwrap();
        let base_offset = self.log.len() as i64;
        if let Some(stamp) = batch.header().producer() {
            let is_new = !self.producers.contains_key(&stamp.id.0);
            let producer = self.producers.entry(stamp.id.0).or_default();
            if stamp.epoch > producer.epoch {
                *producer = ProducerState { epoch: stamp.epoch, ..ProducerState::default() };
            }
            if stamp.epoch < producer.epoch {
                return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
            }
            if let Some((_, offset)) =
                producer.batches.iter().find(|(first, _)| *first == stamp.base_sequence)
            {
                return Ok(*offset);
            }
            // Any sequence number is valid for an unknown producer.
            if !is_new && stamp.base_sequence != producer.next {
                return Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
            }
            producer.next = stamp.base_sequence + batch.header().record_count;
            producer.batches.push_back((stamp.base_sequence, base_offset));
            if producer.batches.len() > 5 {
                producer.batches.pop_front();
            }
        }
        for record in batch.payload(1 << 20).unwrap().records() {
            self.log.push(String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
        }
        Ok(base_offset)
    }
}

/// A mock broker with one partition.
struct Broker {
    mock_broker: MockBroker,
    partition: Arc<Mutex<Partition>>,
}

impl Broker {
    async fn start(faults: Vec<Fault>) -> Self {
        let partition = Arc::new(Mutex::new(Partition { faults: faults.into(), ..Partition::default() }));
        let for_broker = partition.clone();
        let mock_broker = MockBroker::start(move |request| ready(respond(&request, &for_broker))).await;
        Self { mock_broker, partition }
    }

    fn producer(&self, options: ProducerOptions) -> Producer {
        let pause = Duration::from_millis(1);
        let cluster =
            ClusterOptions { retry_backoff: pause, retry_backoff_max: pause, ..ClusterOptions::default() };
        Producer::new(Cluster::new([self.mock_broker.address.clone()], cluster), options)
    }

    fn log(&self) -> Vec<String> {
        self.partition.lock().unwrap().log.clone()
    }
}

fn respond(request: &ReceivedRequest, partition: &Mutex<Partition>) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => request.respond_versions(&[
            (ApiKey::Metadata, 4),
            (ApiKey::InitProducerId, 4),
            (ApiKey::Produce, 4),
        ]),
        ApiKey::Metadata => request.respond(&mock_broker::metadata(
            slice::from_ref(&request.broker),
            (TOPIC, Uuid::nil()),
            &[(1, 0)],
        )),
        ApiKey::InitProducerId => {
            request.respond(&InitProducerIdResponse { producer_id: 7, ..Default::default() })
        }
        ApiKey::Produce => request.respond(&produce(&request.read(), &mut partition.lock().unwrap())?),
        other => panic!("{other:?}"),
    }
}

fn produce(request: &ProduceRequest, partition: &mut Partition) -> Option<ProduceResponse> {
    let records = request.topic_data[0].partition_data[0].records.bytes().unwrap();
    let (error_code, base_offset) = match partition.faults.pop_front().unwrap_or(Fault::None) {
        Fault::Refused(code) => (code, -1),
        Fault::Lost => return None,
        fault => {
            let written = partition.append(records);
            match fault {
                Fault::ResponseLost => return None,
                Fault::WrittenThen(code) => (code, -1),
                _ => (written.err().unwrap_or_default(), written.unwrap_or(-1)),
            }
        }
    };
    let result = PartitionProduceResponse { error_code, base_offset, ..Default::default() };
    let name = TOPIC.to_owned();
    let topic = TopicProduceResponse { name, partition_responses: vec![result], ..Default::default() };
    Some(ProduceResponse { responses: vec![topic], ..Default::default() })
}

/// Sends `count` records, two per batch, and returns their results.
async fn send(producer: &Producer, count: usize) -> Vec<Result<Ack, ProduceError>> {
    let mut deliveries = Vec::new();
    for number in 0..count {
        let value = number.to_string();
        let record = NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() };
        deliveries.push(producer.send(TOPIC, Some(PartitionId(0)), &record).await.unwrap());
    }
    producer.flush().await;
    deliveries.iter().map(|delivery| delivery.try_acked().unwrap()).collect()
}

fn small_batches() -> ProducerOptions {
    ProducerOptions { batch_bytes: 60, ..ProducerOptions::default() }
}

fn fault() -> impl Strategy<Value = Fault> {
    let code = prop::sample::select(vec![
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode::REQUEST_TIMED_OUT,
        ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ]);
    prop_oneof![
        3 => Just(Fault::None),
        2 => code.clone().prop_map(Fault::Refused),
        2 => code.prop_map(Fault::WrittenThen),
        1 => Just(Fault::Lost),
        1 => Just(Fault::ResponseLost),
    ]
}

/// After any failures, each record is written once, in order and at the reported offset.
async fn check_records_are_written_once_and_in_order(faults: Vec<Fault>) {
    let broker = Broker::start(faults).await;
    let acks = send(&broker.producer(small_batches()), 40).await;
    let all: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    assert_eq!(broker.log(), all);
    for (number, ack) in acks.into_iter().enumerate() {
        assert_eq!(ack.unwrap().offset, Some(Offset(number as i64)));
    }
}

/// Run `PROPTEST_CASES=5000 cargo test -p kafka-client in_order` for a thorough test.
fn cases() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(48)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn records_are_written_once_and_in_order(faults in prop::collection::vec(fault(), 0..20)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(check_records_are_written_once_and_in_order(faults));
    }
}

/// If other batches were written between the retries, the broker would not recognize the duplicate.
#[tokio::test]
async fn a_batch_that_is_retried_several_times_is_sent_alone() {
    let leader_changed = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let mut faults = vec![Fault::None; 8];
    (faults[1], faults[6]) = (Fault::WrittenThen(leader_changed), Fault::Refused(leader_changed));
    check_records_are_written_once_and_in_order(faults).await;
}

#[tokio::test]
async fn later_batches_wait_while_the_first_one_is_retried() {
    let faults = vec![Fault::Refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION); 3];
    let broker = Broker::start(faults).await;
    let acks = send(&broker.producer(small_batches()), 10).await;
    assert!(acks.iter().all(Result::is_ok));
    assert_eq!(broker.log(), ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"]);
}

#[tokio::test]
async fn a_rejected_batch_fails_and_the_others_are_written() {
    let broker = Broker::start(vec![Fault::None, Fault::Refused(ErrorCode::INVALID_RECORD)]).await;
    let acks = send(&broker.producer(small_batches()), 6).await;
    let rejected: Vec<usize> = (0..6).filter(|number| acks[*number].is_err()).collect();
    assert!(!rejected.is_empty());
    for number in &rejected {
        let error = acks[*number].as_ref().unwrap_err();
        assert!(matches!(error, ProduceError::Refused { code: ErrorCode::INVALID_RECORD, .. }), "{error}");
        assert!(!error.is_unknown());
    }
    let rest: Vec<String> =
        (0..6).filter(|number| !rejected.contains(number)).map(|number| number.to_string()).collect();
    assert_eq!(broker.log(), rest, "written with a new epoch");
}

#[tokio::test]
async fn a_producer_that_gets_no_identity_reports_the_error_code() {
    let refused = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let partition = Arc::new(Mutex::new(Partition::default()));
    let for_broker = partition.clone();
    let mock_broker = MockBroker::start(move |request| {
        ready(match request.header.key {
            ApiKey::InitProducerId => {
                request.respond(&InitProducerIdResponse { error_code: refused, ..Default::default() })
            }
            _ => respond(&request, &for_broker),
        })
    })
    .await;
    let broker = Broker { mock_broker, partition };
    let error = send(&broker.producer(ProducerOptions::default()), 1).await.remove(0).unwrap_err();
    assert!(matches!(error, ProduceError::NotWritten { code: Some(code), .. } if code == refused), "{error}");
    assert!(broker.log().is_empty());
}

#[test]
fn a_record_that_expires_without_a_producer_id_reports_that() {
    with_paused_clock(async {
        let error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        let partition = Arc::new(Mutex::new(Partition::default()));
        let for_broker = partition.clone();
        let mock_broker = MockBroker::start(move |request| {
            ready(match request.header.key {
                ApiKey::InitProducerId => {
                    request.respond(&InitProducerIdResponse { error_code, ..Default::default() })
                }
                _ => respond(&request, &for_broker),
            })
        })
        .await;
        let broker = Broker { mock_broker, partition };
        let options = ProducerOptions { delivery_timeout: Duration::from_millis(50), ..small_batches() };
        let error = send(&broker.producer(options), 1).await.remove(0).unwrap_err();
        assert!(matches!(error, ProduceError::NoProducerId { .. }), "{error}");
    });
}

#[test]
fn an_expired_record_reports_whether_it_may_be_written() {
    with_paused_clock(async {
        let options = ProducerOptions { delivery_timeout: Duration::from_millis(50), ..small_batches() };
        let failing = Broker::start(vec![Fault::Refused(ErrorCode::NOT_ENOUGH_REPLICAS); 1000]).await;
        let error = send(&failing.producer(options.clone()), 1).await.remove(0).unwrap_err();
        assert!(matches!(error, ProduceError::NotWritten { .. }), "{error}");
        assert!(error.to_string().contains("NOT_ENOUGH_REPLICAS"), "{error}");
        let ambiguous = Broker::start(vec![Fault::WrittenThen(ErrorCode::REQUEST_TIMED_OUT); 1000]).await;
        let error = send(&ambiguous.producer(options), 1).await.remove(0).unwrap_err();
        assert!(error.is_unknown(), "{error}");
        assert_eq!(ambiguous.log(), ["0"]);
    });
}

#[test]
fn a_producer_reports_why_it_retries() {
    with_paused_clock(async {
        let broker = Broker::start(vec![Fault::Refused(ErrorCode::NOT_ENOUGH_REPLICAS); 100]).await;
        let producer = broker.producer(ProducerOptions::default());
        assert_eq!(producer.retry_reason(), None);
        let record = NewRecord { value: Some(b"v"), ..NewRecord::default() };
        let delivery = producer.send(TOPIC, None, &record).await.unwrap();
        let mut reason = None;
        while timeout(Duration::from_millis(1), delivery.acked()).await.is_err() {
            reason = reason.or_else(|| producer.retry_reason());
        }
        let reason = reason.expect("the record was refused before it was written");
        assert!(reason.starts_with(TOPIC) && reason.contains("NOT_ENOUGH_REPLICAS"), "{reason}");
        assert_eq!(producer.retry_reason(), None, "the record is written");
    });
}

/// With `acks=0` the broker sends no responses, but the producer notices that it stops reading.
#[test]
fn records_that_the_broker_does_not_read_expire() {
    with_paused_clock(async {
        // The broker stops reading at the first Produce request.
        let mock_broker = MockBroker::start(|request| async move {
            match request.header.key {
                ApiKey::Produce => std::future::pending().await,
                _ => respond(&request, &Mutex::default()),
            }
        })
        .await;
        let time_limit = Duration::from_millis(50);
        let connection = ConnectionOptions { request_timeout: time_limit, ..ConnectionOptions::default() };
        let cluster = ClusterOptions { connection, ..ClusterOptions::default() };
        let options = ProducerOptions {
            acks: Acks::None,
            buffer_bytes: 128 << 20,
            delivery_timeout: time_limit,
            ..ProducerOptions::default()
        };
        let producer = Producer::new(Cluster::new([mock_broker.address.clone()], cluster), options);
        let value = vec![0; 1_000_000];
        let record = NewRecord { value: Some(&value), ..NewRecord::default() };
        let mut deliveries = Vec::new();
        for _ in 0..64 {
            deliveries.push(producer.send(TOPIC, Some(PartitionId(0)), &record).await.unwrap());
        }
        timeout(DEADLINE, producer.flush()).await.expect("all records have a result");
        let results = deliveries.iter().map(|delivery| delivery.try_acked().unwrap());
        let (written, failed): (Vec<_>, Vec<_>) = results.partition(Result::is_ok);
        assert!(!failed.is_empty(), "{} were written", written.len());
    });
}

#[test]
fn a_broker_waits_for_replicas_only_until_the_delivery_timeout() {
    with_paused_clock(async {
        let partition = Arc::new(Mutex::new(Partition::default()));
        let mock_broker = MockBroker::start(move |request| {
            let partition = partition.clone();
            async move {
                if request.header.key == ApiKey::Produce {
                    let timeout_ms = request.read::<ProduceRequest>().timeout_ms;
                    tokio::time::sleep(Duration::from_millis(timeout_ms.try_into().unwrap())).await;
                    let fault = Fault::WrittenThen(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND);
                    partition.lock().unwrap().faults.push_back(fault);
                }
                respond(&request, &partition)
            }
        })
        .await;
        let cluster = Cluster::new([mock_broker.address.clone()], ClusterOptions::default());
        let options = ProducerOptions { delivery_timeout: Duration::from_secs(8), ..Default::default() };
        let started = tokio::time::Instant::now();
        let error = send(&Producer::new(cluster, options), 1).await.remove(0).unwrap_err();
        assert!(error.is_unknown(), "{error}");
        assert!(error.to_string().contains("NOT_ENOUGH_REPLICAS_AFTER_APPEND"), "{error}");
        assert_eq!(started.elapsed().as_secs(), 8);
    });
}

#[tokio::test]
async fn a_record_above_the_size_limit_is_not_sent() {
    let broker = Broker::start(Vec::new()).await;
    let producer = broker.producer(ProducerOptions { request_bytes_max: 1000, ..ProducerOptions::default() });
    let record = NewRecord { value: Some(&[0; 1000]), ..NewRecord::default() };
    let error = producer.send(TOPIC, None, &record).await.unwrap_err();
    assert!(matches!(error, ProduceError::TooLarge { .. }), "{error}");
}

#[tokio::test]
async fn unfinished_records_fail_when_the_producer_is_dropped() {
    let broker = Broker::start(vec![Fault::Refused(ErrorCode::NOT_ENOUGH_REPLICAS); 1000]).await;
    let producer = broker.producer(ProducerOptions::default());
    let record = NewRecord { value: Some(b"v"), ..NewRecord::default() };
    let delivery = producer.send(TOPIC, None, &record).await.unwrap();
    drop(producer);
    assert!(!delivery.acked().await.unwrap_err().is_unknown());
}
