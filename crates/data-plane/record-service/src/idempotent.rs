//! Records with an `Idempotency-Key`. A client can retry the request on any broker, even after a
//! leader has failed. The records are written only once, and each response contains the same
//! offsets.
//!
//! The producer id is derived from the key and the records. In each partition, this producer writes
//! only one batch. The partition leaders therefore detect a duplicate batch as they do for any
//! idempotent producer (KIP-98). This information is in the log of every replica and survives
//! restarts and elections. The gateway itself stores nothing.
//!
//! The same request must always create the same batches. A record with neither a key nor a
//! partition therefore goes to a partition derived from the idempotency key, and all records of a
//! partition form one batch.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use common::{BrokerId, CollectTree, Fnv1a, Offset, PartitionId, Topic, pool::Owner};
use futures_util::future::join_all;
use http_api::{
    ErrorCode, Problem,
    records::{NewRecord, RecordOutcome, WrittenRecord},
};
use kafka_client::{Cluster, ClusterError, ErrorCode as KafkaCode, Leader, RequestError};
use kafka_wire::messages::{
    ProduceRequest, ProduceResponse,
    produce::{PartitionProduceData, TopicProduceData},
};
use metadata_cache::wall_clock::WallClock;
use record_batch::{BatchBuilder, Compression, ProducerId, ProducerStamp};
use replica_manager::RequestKind;
use runtime::connections::current_client;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::{
    RecordService,
    decoded_record::DecodedRecord,
    problems::{self, ProblemLimit},
};

/// How long to try to write a batch.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long a leader may wait for its followers.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The last `Produce` version that identifies topics by name.
const VERSION_WITH_NAMES: i16 = 12;

/// An upper bound for the bytes of a request around its batch.
const REQUEST_OVERHEAD_BYTES: usize = 400;

/// A copy of at least this size, in bytes, is compressed even if its topic would accept it.
const COMPRESSED_BYTES_MIN: u32 = 1 << 20;

/// All in-sync replicas must acknowledge the batch.
const ACKS_ALL: i16 = -1;

/// Returns how long to try to write a batch to a partition.
type TimeLimit<'a> = &'a (dyn Fn(PartitionId) -> Duration + Sync);

/// Writes records with an idempotency key, durably on all in-sync replicas.
pub async fn write(
    gateway: &RecordService,
    topic: &Topic,
    records: &[NewRecord],
    identity: ProducerIdentity,
) -> Vec<RecordOutcome> {
    let (owner, _) = current_client();
    write_within(gateway, &owner, topic, records, identity, Compression::None, &|_| DELIVERY_TIMEOUT).await
}

/// Writes the copy of a record from another topic. A repeated call with the same key and record
/// does not write it again. Its producer counts against `owner`.
///
/// The original may have been compressed, so a copy that the topic could refuse is compressed too.
pub async fn write_copy(
    gateway: &RecordService,
    topic: &Topic,
    record: &NewRecord,
    key: Uuid,
    owner: &Owner,
    time_limit: TimeLimit<'_>,
) -> Result<WrittenRecord, Problem> {
    let records = std::slice::from_ref(record);
    let json = to_json(records);
    let identity = ProducerIdentity::new(key, topic, &json, RequestKind::Copy.source(owner));
    // The JSON is at least as large as the record.
    let bytes = json.len() + REQUEST_OVERHEAD_BYTES;
    drop(json);
    let bytes_max = gateway.settings_of(topic).max_message_bytes.min(COMPRESSED_BYTES_MIN);
    let is_large = u32::try_from(bytes).unwrap_or(u32::MAX) >= bytes_max;
    let codec = if is_large { Compression::Zstd } else { Compression::None };
    match write_within(gateway, owner, topic, records, identity, codec, time_limit).await.pop() {
        Some(RecordOutcome::Written(written)) => Ok(written),
        Some(RecordOutcome::Problem { problem }) => Err(*problem),
        None => Err(Problem::new(ErrorCode::Internal, "the write returned no result for the record")),
    }
}

async fn write_within(
    gateway: &RecordService,
    owner: &Owner,
    topic: &Topic,
    records: &[NewRecord],
    identity: ProducerIdentity,
    codec: Compression,
    time_limit: TimeLimit<'_>,
) -> Vec<RecordOutcome> {
    let mut batches: BTreeMap<PartitionId, BatchBuilder> = BTreeMap::new();
    // The partition of each record, and its index in the batch.
    let mut positions = Vec::with_capacity(records.len());
    let mut of_records = ProblemLimit::default();
    let mut of_outcomes = ProblemLimit::default();
    for record in records {
        let position = add_to_batch(topic, record, identity, codec, gateway.wall_clock(), &mut batches);
        positions.push(position.map_err(|problem| of_records.apply(problem)));
    }
    let written = batches.into_iter().map(async |(partition, batch)| {
        let delivery = Delivery::new(gateway, topic, partition, time_limit(partition));
        (partition, delivery.write(owner, batch, identity).await)
    });
    let written: BTreeMap<PartitionId, Result<Offset, Problem>> =
        join_all(written).await.into_iter().collect_tree();
    let outcome = |position: Result<(PartitionId, i64), Problem>| {
        let (partition, index) = position?;
        let base = written.get(&partition).cloned().unwrap_or(Ok(Offset(0)))?;
        Ok(WrittenRecord { partition, offset: Some(base + index), timestamp: None })
    };
    let keeps_timestamps = !gateway.partitions.services().config().has_log_append_time(topic);
    let outcomes = positions.into_iter().zip(records).map(|(position, record)| match outcome(position) {
        // A record without its own timestamp keeps the time of the first attempt, which this broker
        // may not know.
        Ok(written) => RecordOutcome::Written(WrittenRecord {
            timestamp: record.timestamp.filter(|_| keeps_timestamps),
            ..written
        }),
        Err(problem) => RecordOutcome::Problem { problem: Box::new(of_outcomes.apply(problem)) },
    });
    outcomes.collect()
}

/// Serializing the API's own types cannot fail.
fn to_json(records: &[NewRecord]) -> Vec<u8> {
    serde_json::to_vec(records).unwrap_or_default()
}

/// Adds a record to the batch of its partition. Returns the partition and the index in the batch.
fn add_to_batch(
    topic: &Topic,
    record: &NewRecord,
    identity: ProducerIdentity,
    codec: Compression,
    clock: &WallClock,
    batches: &mut BTreeMap<PartitionId, BatchBuilder>,
) -> Result<(PartitionId, i64), Problem> {
    let decoded = DecodedRecord::new(record, topic, clock)?;
    let partition = decoded.partition.unwrap_or_else(|| identity.partition(topic.partitions.len()));
    RecordService::check_partition(topic, partition)?;
    let batch = batches.entry(partition).or_insert_with(|| BatchBuilder::new(codec));
    let index = i64::from(batch.record_count());
    batch.push(&decoded.with_headers(&decoded.headers()));
    Ok((partition, index))
}

/// The producer id for an idempotency key and its records.
#[derive(Debug, Clone, Copy)]
pub struct ProducerIdentity {
    hash: u64,
    /// See [`RequestKind::source`].
    source: i16,
}

impl ProducerIdentity {
    /// Identifies a request by its records as the client has sent them. Their encoded form can
    /// differ between attempts, because a subject can get a new version.
    pub fn of_request(key: Uuid, topic: &Topic, records: &[NewRecord]) -> Self {
        Self::new(key, topic, &to_json(records), RequestKind::Keyed.source(&current_client().0))
    }

    /// Hashes key, topic and records. The result must be the same on every broker and in every
    /// version.
    fn new(key: Uuid, topic: &Topic, records_json: &[u8], source: i16) -> Self {
        let hash = Fnv1a::default().bytes(key.as_bytes()).bytes(topic.topic_id.0.as_bytes());
        Self { hash: hash.bytes(records_json).value(), source }
    }

    fn stamp(self) -> ProducerStamp {
        ProducerStamp { id: ProducerId::of_request(self.hash), epoch: self.source, base_sequence: 0 }
    }

    /// Returns the partition for records with neither a key nor a partition.
    fn partition(self, count: usize) -> PartitionId {
        let count = u64::try_from(count).unwrap_or(u64::MAX).max(1);
        // Use the high bits, because the low bits of the hash are less random.
        PartitionId(i32::try_from((self.hash >> 32) % count).unwrap_or_default())
    }
}

/// A batch that is being written to the leader of its partition.
struct Delivery<'a> {
    gateway: &'a RecordService,
    topic: &'a str,
    partition: PartitionId,
    deadline: Instant,
    /// The leader of the latest attempt.
    tried: Option<Leader>,
    /// Whether a leader may have written the batch.
    in_doubt: bool,
}

/// Why an attempt failed.
enum DeliveryError {
    /// Another attempt may succeed.
    Retry(Problem),
    /// Retrying would not help.
    Final(Problem),
}

impl From<ClusterError> for DeliveryError {
    fn from(error: ClusterError) -> Self {
        Self::Retry(problems::from_cluster_error(&error))
    }
}

impl<'a> Delivery<'a> {
    fn new(
        gateway: &'a RecordService,
        topic: &'a Topic,
        partition: PartitionId,
        time_limit: Duration,
    ) -> Self {
        let topic = topic.topic_name.as_str();
        let deadline = Instant::now() + time_limit;
        Self { gateway, topic, partition, deadline, tried: None, in_doubt: false }
    }

    /// Tries to write the batch until it succeeds, is rejected or times out. Returns the offset of
    /// the first record.
    async fn write(
        mut self,
        owner: &Owner,
        mut batch: BatchBuilder,
        identity: ProducerIdentity,
    ) -> Result<Offset, Problem> {
        batch = batch.producer(identity.stamp());
        let batch = batch.build(Offset(0)).map_err(|error| {
            Problem::new(ErrorCode::RecordTooLarge, format!("cannot build a record batch: {error}"))
        })?;
        // The leader would close the connection, so the outcome would stay unknown forever.
        let bytes_max = self.gateway.partitions.services().config().startup().request_bytes_max();
        if batch.len() + REQUEST_OVERHEAD_BYTES > bytes_max {
            let detail =
                format!("the batch has {} bytes; `socket.request.max.bytes` is {bytes_max}", batch.len());
            return Err(Problem::new(ErrorCode::RecordTooLarge, detail));
        }
        let request = ProduceRequest {
            acks: ACKS_ALL,
            timeout_ms: i32::try_from(REPLICATION_TIMEOUT.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: self.topic.to_owned(),
                partition_data: vec![PartitionProduceData {
                    index: self.partition.0,
                    records: Bytes::from(batch).into(),
                }],
                ..TopicProduceData::default()
            }],
            ..ProduceRequest::default()
        };
        let client = self.gateway.client_of(owner.clone())?;
        let cluster = &client.cluster;
        loop {
            match self.attempt(cluster, &request).await {
                Ok(offset) => return Ok(offset),
                Err(DeliveryError::Retry(_)) if Instant::now() + RETRY_PAUSE < self.deadline => {
                    self.wait_for_retry(cluster).await;
                }
                Err(DeliveryError::Retry(problem) | DeliveryError::Final(problem)) => {
                    return Err(self.final_problem(problem));
                }
            }
        }
    }

    /// Pauses, and finds the current leader. Other brokers can be slow to respond, so they are only
    /// asked if this one knows no new leader.
    async fn wait_for_retry(&self, cluster: &Cluster) {
        let generation = cluster.generation();
        tokio::time::sleep(RETRY_PAUSE).await;
        self.gateway.update_leaders(cluster);
        if cluster.leader(self.topic, self.partition) == self.tried {
            // If this fails, the next attempt reports the problem.
            let _ = cluster.refresh([self.topic], generation).await;
        }
    }

    async fn attempt(
        &mut self,
        cluster: &Cluster,
        request: &ProduceRequest,
    ) -> Result<Offset, DeliveryError> {
        let leader = timeout_at(self.deadline, cluster.await_leader(self.topic, self.partition)).await;
        let leader = leader.map_err(|_| {
            let detail = format!("{}-{} has no leader", self.topic, self.partition);
            DeliveryError::Retry(Problem::new(ErrorCode::LeaderUnreachable, detail))
        })?;
        let leader = self.tried.insert(leader?).broker;
        let peers = &self.gateway.peers;
        peers.check_link(leader).map_err(DeliveryError::Final)?;
        peers.admit(leader).map_err(DeliveryError::Retry)?;
        tokio::select! {
            biased;
            result = self.send(cluster, leader, request) => result,
            problem = peers.wait_for_broken_link(leader) => {
                self.in_doubt = true;
                Err(DeliveryError::Final(problem))
            }
        }
    }

    async fn send(
        &mut self,
        cluster: &Cluster,
        leader: BrokerId,
        request: &ProduceRequest,
    ) -> Result<Offset, DeliveryError> {
        let connection = cluster.connection(leader).await;
        let connection = connection.inspect_err(|_| self.gateway.peers.record_failure(leader))?;
        let exchange = async {
            let pending = connection.start(request, VERSION_WITH_NAMES, REPLICATION_TIMEOUT).await?;
            pending.response().await
        };
        match exchange.await {
            Ok(response) => {
                self.gateway.peers.record_response(leader);
                self.check_response(&response)
            }
            Err(error) => Err(self.check_call_error(leader, &error)),
        }
    }

    fn check_response(&mut self, response: &ProduceResponse) -> Result<Offset, DeliveryError> {
        let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let Some(partition) = partition else {
            self.in_doubt = true;
            return Err(DeliveryError::Retry(problems::from_kafka_code(
                KafkaCode::UNKNOWN_SERVER_ERROR,
                "the leader's response does not contain the partition".to_owned(),
            )));
        };
        let code = partition.error_code;
        if code.is_none() && partition.base_offset >= 0 {
            return Ok(Offset(partition.base_offset));
        }
        let message = partition.error_message.as_deref().unwrap_or_default();
        let detail = format!("{}-{} rejected the records: {code} {message}", self.topic, self.partition);
        let problem = problems::from_kafka_code(code, detail);
        // Leaders return these errors only if they have written nothing.
        let is_unwritten = partition.nothing_appended
            || matches!(code, KafkaCode::NOT_ENOUGH_REPLICAS | KafkaCode::UNKNOWN_TOPIC_OR_PARTITION);
        self.in_doubt |= code.is_retriable() && !is_unwritten;
        Err(if code.is_retriable() { DeliveryError::Retry(problem) } else { DeliveryError::Final(problem) })
    }

    fn check_call_error(&mut self, leader: BrokerId, error: &RequestError) -> DeliveryError {
        self.gateway.peers.record_failure(leader);
        self.in_doubt |= !error.was_not_received();
        let problem = Problem::new(ErrorCode::LeaderUnreachable, error.to_string());
        if error.is_retriable() { DeliveryError::Retry(problem) } else { DeliveryError::Final(problem) }
    }

    /// Returns the problem for the client. If a leader may have written the batch, the result is
    /// unknown.
    fn final_problem(self, problem: Problem) -> Problem {
        let problem =
            if self.in_doubt { Problem::new(ErrorCode::CommitUnknown, problem.detail) } else { problem };
        problem.with("topicName", self.topic).with("partition", self.partition.0)
    }
}
