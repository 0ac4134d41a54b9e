//! Reads the records of any partition, for the other services of a broker.
//!
//! The batches come from the local log, or with a Fetch request from the leader. This broker
//! converts them, so the work is charged to the current client. Topics are addressed by their id,
//! because a name can pass to another topic while a reader keeps its offset.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use common::{BrokerId, CollectTree, Offset, PartitionId, Topic, TopicId, TopicName};
use http_api::{
    ErrorCode, Problem,
    records::{ReadRecord, RequestedFormat},
};
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition};
use kafka_wire::messages::{
    FetchRequest,
    fetch::{FetchPartition, FetchTopic, PartitionData},
};
use record_batch::{BatchError, ProducerId};
use replica::Isolation;
use replica_manager::{DecompressionJob, Partition, PartitionError, PartitionEvent, TopicRef};
use runtime::budget::Turn;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use crate::{
    RecordService,
    convert::{self, ConvertedPage, PageRequest, RecordFilter, RecordPart, UnreadableRecord},
    decoding::PageDecoder,
    limits::READ_BYTES_MAX,
    local_read::{convert_on_thread, read_batches},
    problems,
};

/// How long a request of a client waits for a leader.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The minimum timeout for the batch of a [`LargeRecord`].
const LARGE_TIMEOUT: Duration = Duration::from_secs(10);

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Start and end offsets of logs.
pub type LogBounds = BTreeMap<TopicPartition, (i64, i64)>;

/// Selects the records of a page.
#[derive(Debug, Clone, Copy)]
pub struct PageQuery<'a> {
    pub topic_id: TopicId,
    /// Only for messages.
    pub topic: &'a TopicName,
    pub partition: PartitionId,
    pub from: Offset,
    pub records_max: usize,
    pub isolation: Isolation,
    pub format: RequestedFormat,
    /// How long to wait for the leader, including elections.
    pub timeout: Duration,
}

impl<'a> PageQuery<'a> {
    /// Selects the first record at or after `from`, even if its transaction is open or aborted.
    pub fn single(topic: &'a Topic, partition: PartitionId, from: Offset, format: RequestedFormat) -> Self {
        Self {
            topic_id: topic.topic_id,
            topic: &topic.topic_name,
            partition,
            from,
            records_max: 1,
            isolation: Isolation::ReadUncommitted,
            format,
            timeout: LEADER_TIMEOUT,
        }
    }

    fn problem(&self, code: ErrorCode, reason: &str) -> Problem {
        Problem::new(
            code,
            format!("cannot read {}-{} at offset {}: {reason}", self.topic, self.partition, self.from),
        )
    }

    fn partition_problem(&self, error: &PartitionError) -> Problem {
        problems::from_partition_error(error, self.topic.as_str(), self.partition)
    }

    fn undecodable(&self, unreadable: &UnreadableRecord) -> ReadError {
        let problem = problems::unreadable_record(unreadable, self.topic.as_str(), self.partition);
        // Without a later offset, the batch is damaged, and a repair can still restore it.
        if unreadable.next <= self.from {
            return problem.into();
        }
        ReadError::Undecodable { next: unreadable.next, reason: problem.detail }
    }
}

/// A record that is too large for a page. [`RecordService::read_large`] reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LargeRecord {
    pub offset: Offset,
    /// Its size after decompression.
    pub size_bytes: u64,
}

/// The reason why the first record of a page cannot be returned.
#[derive(Debug)]
pub enum ReadError {
    TooLarge(LargeRecord),
    /// The batch exceeds the memory limit, or it is malformed and was stored without validation. A
    /// reader can continue at `next`.
    Undecodable {
        next: Offset,
        reason: String,
    },
    /// For example OFFSET_OUT_OF_RANGE or LEADER_UNREACHABLE.
    Failed(Problem),
}

impl From<Problem> for ReadError {
    fn from(problem: Problem) -> Self {
        Self::Failed(problem)
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::TooLarge(LargeRecord { offset, size_bytes }) => Self::new(
                ErrorCode::RecordTooLarge,
                format!("the record at offset {offset} has {size_bytes} bytes"),
            ),
            ReadError::Undecodable { reason, .. } => Self::new(ErrorCode::StorageUnavailable, reason),
            ReadError::Failed(problem) => problem,
        }
    }
}

/// Whole batches, and the aborted transactions in them.
type StoredBatches = (Vec<Bytes>, Vec<(ProducerId, Offset)>);

enum Leader {
    Local(Arc<Partition>),
    Remote(BrokerId),
}

impl RecordService {
    /// Reads existing records. The page is empty only if no visible record follows. The caller
    /// limits how many pages are in memory.
    ///
    /// # Errors
    /// A page ends before a record that cannot be converted. The next read returns its error.
    pub async fn read_page(&self, query: PageQuery<'_>) -> Result<ConvertedPage, ReadError> {
        self.read_decoded_page(query, None).await
    }

    /// Like [`read_page`](Self::read_page), and decodes the records that name a schema.
    ///
    /// # Errors
    /// Returns the same errors.
    pub async fn read_decoded_page(
        &self,
        mut query: PageQuery<'_>,
        mut decoder: PageDecoder,
    ) -> Result<ConvertedPage, ReadError> {
        let deadline = Instant::now() + query.timeout;
        // A leader returns the first batch regardless of the limit.
        let mut bytes_max = if query.records_max == 1 { 1 } else { READ_BYTES_MAX };
        loop {
            let (batches, aborted) = self.read_stored(&query, bytes_max, deadline).await?;
            let PageQuery { partition, from, records_max, format, .. } = query;
            let request = PageRequest {
                partition,
                from,
                records_max,
                format,
                filter: RecordFilter::default(),
                aborted,
            };
            let converted =
                convert_on_thread(self.partitions.services().decompression(), batches, request, &mut decoder)
                    .await;
            match converted.map_err(|busy| problems::decompression_busy(&busy))?.0 {
                // Visible records can follow markers and aborted records.
                Ok(page) if page.records.is_empty() && page.next > from => query.from = page.next,
                Ok(page) => return Ok(page),
                Err(UnreadableRecord { error: BatchError::RecordTooLarge { offset, size, .. }, .. }) => {
                    return Err(ReadError::TooLarge(LargeRecord { offset, size_bytes: size as u64 }));
                }
                Err(unreadable) => return Err(query.undecodable(&unreadable)),
            }
            bytes_max = READ_BYTES_MAX;
        }
    }

    /// Reads the large record at `offset`. No other one can be read until the caller drops the
    /// turn.
    ///
    /// # Errors
    /// Returns OFFSET_OUT_OF_RANGE if the record has been deleted or compacted.
    pub async fn read_large(
        &self,
        query: PageQuery<'_>,
        offset: Offset,
        part: RecordPart,
    ) -> Result<(ReadRecord, Turn), ReadError> {
        let turn = self.large_record_turn().await;
        let query = PageQuery { from: offset, ..query };
        let (batches, _) =
            self.read_stored(&query, 1, Instant::now() + query.timeout.max(LARGE_TIMEOUT)).await?;
        let PageQuery { partition, format, .. } = query;
        let job = DecompressionJob::Read { memory_bytes: convert::PAGE_MEMORY_BYTES };
        let convert = move || convert::convert_large(&batches, offset, partition, format, part);
        let converted = self.partitions.services().decompression().run(job, convert).await;
        let (record, _) = converted.map_err(|busy| Problem::new(ErrorCode::Overloaded, busy.to_string()))?;
        let record =
            record.map_err(|error| query.undecodable(&UnreadableRecord { error, next: offset + 1 }))?;
        let record = record.filter(|record| record.offset == offset);
        Ok((
            record
                .ok_or_else(|| query.problem(ErrorCode::OffsetOutOfRange, "the record no longer exists"))?,
            turn,
        ))
    }

    /// Returns when records may follow `query.from`, or after `wait`. Errors end the wait too; the
    /// next read reports them.
    pub async fn wait_for_records(&self, query: PageQuery<'_>, wait: Duration) {
        let waited = async {
            match self.find_leader(&query)? {
                Leader::Remote(leader) => self.fetch(leader, &query, 1, wait).await.map(drop),
                Leader::Local(replica) => {
                    let notify = Arc::new(Notify::new());
                    // The watch starts before the read, so no record is missed.
                    let _watch = replica.watch(PartitionEvent::Committed, &notify);
                    if self.read_once(&query, 1).await?.0.is_empty() {
                        let _ = timeout(wait, notify.notified()).await;
                    }
                    Ok(())
                }
            }
        };
        if waited.await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Queries the leaders for the log start and end offsets, as seen by a reader with this
    /// isolation level.
    ///
    /// The result omits partitions whose leader does not respond in time. It also omits partitions
    /// that do not exist, because member assignments can name arbitrary partitions.
    pub async fn log_bounds(&self, isolation: IsolationLevel, partitions: &[TopicPartition]) -> LogBounds {
        let Ok(cluster) = self.cluster() else { return LogBounds::new() };
        let partitions: Vec<&TopicPartition> = self.image.read(|state| {
            let count = |topic: &str| state.topic(topic).map_or(0, |topic| topic.partitions.len());
            let exists = |it: &TopicPartition| {
                usize::try_from(it.partition.0).is_ok_and(|index| index < count(&it.topic))
            };
            partitions.iter().filter(|partition| exists(partition)).collect()
        });
        let specs = |spec| partitions.iter().map(move |partition| ((*partition).clone(), spec));
        let query = |spec| cluster.offsets_within(isolation, specs(spec), LEADER_TIMEOUT);
        let (earliest, latest) = tokio::join!(query(OffsetSpec::Earliest), query(OffsetSpec::Latest));
        let bounds = latest.into_iter().filter_map(|(partition, latest)| {
            let earliest = earliest.get(&partition).copied().flatten()?.0;
            // The log may have changed between the two queries.
            Some((partition, (earliest, latest?.0.max(earliest))))
        });
        bounds.collect_tree()
    }

    /// Reads batches, and retries while the leader changes.
    async fn read_stored(
        &self,
        query: &PageQuery<'_>,
        bytes_max: usize,
        deadline: Instant,
    ) -> Result<StoredBatches, Problem> {
        let mut reason = "the leader did not respond in time".to_owned();
        while Instant::now() < deadline {
            match tokio::time::timeout_at(deadline, self.read_once(query, bytes_max)).await {
                Ok(Err(problem)) if problem.code == ErrorCode::LeaderNotAvailable => reason = problem.detail,
                Ok(result) => return result,
                Err(_) => {
                    if let Ok(Leader::Remote(leader)) = self.find_leader(query) {
                        self.peers.record_failure(leader);
                    }
                    break;
                }
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(query.problem(ErrorCode::LeaderUnreachable, &reason))
    }

    async fn read_once(&self, query: &PageQuery<'_>, bytes_max: usize) -> Result<StoredBatches, Problem> {
        let leader = match self.find_leader(query)? {
            Leader::Remote(leader) => leader,
            Leader::Local(replica) => {
                let read = read_batches(&replica, query.isolation, query.from, bytes_max).await;
                let (_, mut read) = read.map_err(|error| query.partition_problem(&error))?;
                return Ok((
                    read.take_batches(),
                    read.aborted.iter().flatten().map(|it| (it.producer, it.first)).collect(),
                ));
            }
        };
        let data = self.fetch(leader, query, bytes_max, Duration::ZERO).await?;
        let batches = Vec::from_iter(data.records.bytes().filter(|bytes| !bytes.is_empty()).cloned());
        let end = match query.isolation {
            Isolation::ReadUncommitted => data.high_watermark,
            Isolation::ReadCommitted => data.last_stable_offset,
        };
        // The leader is short of memory, or is loading the batch from object storage. Callers would
        // take an empty page for the end of the log.
        if batches.is_empty() && query.from.0 < end {
            return Err(Problem::new(ErrorCode::LeaderNotAvailable, "the leader has not loaded the records"));
        }
        let aborted = data.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset)));
        Ok((batches, aborted.collect()))
    }

    fn find_leader(&self, query: &PageQuery<'_>) -> Result<Leader, Problem> {
        let hint = self.partitions.leader_hint(TopicRef::Id(query.topic_id.0), query.partition.0);
        let hint = hint
            .ok_or_else(|| query.problem(ErrorCode::LeaderUnreachable, "it has no leader, or was deleted"))?;
        if hint.leader_id != self.broker_id.0 {
            return Ok(Leader::Remote(BrokerId(hint.leader_id)));
        }
        let replica = self.partitions.get_by_id(query.topic_id, query.partition);
        replica.map(Leader::Local).ok_or_else(|| query.partition_problem(&PartitionError::Unknown))
    }

    async fn fetch(
        &self,
        leader: BrokerId,
        query: &PageQuery<'_>,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<PartitionData, Problem> {
        let unreachable = |reason: &str| query.problem(ErrorCode::LeaderUnreachable, reason);
        let address = self
            .image
            .kafka_address_of(leader)
            .ok_or_else(|| unreachable("the leader has no Kafka listener"))?
            .into();
        let max_bytes = i32::try_from(bytes_max).unwrap_or(i32::MAX);
        let partition = FetchPartition {
            partition: query.partition.0,
            fetch_offset: query.from.0,
            partition_max_bytes: max_bytes,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes,
            isolation_level: i8::from(query.isolation == Isolation::ReadCommitted),
            topics: vec![FetchTopic {
                topic_id: query.topic_id.0,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        self.peers.admit(leader)?;
        let response = self.fetch_connections.call_alone(leader, &address, &request).await;
        let response = response.inspect_err(|_| self.peers.record_failure(leader));
        let mut response = response.map_err(|error| unreachable(&error.to_string()))?;
        self.peers.record_response(leader);
        let data = response.responses.pop().and_then(|mut topic| topic.partitions.pop());
        let data =
            data.ok_or_else(|| unreachable(&format!("the leader returned {}", response.error_code)))?;
        let code = match data.error_code {
            kafka_wire::ErrorCode::NONE => return Ok(data),
            kafka_wire::ErrorCode::OFFSET_OUT_OF_RANGE => ErrorCode::OffsetOutOfRange,
            kafka_wire::ErrorCode::KAFKA_STORAGE_ERROR => ErrorCode::StorageUnavailable,
            // The metadata of the two brokers can differ for a moment.
            code if code.is_retriable() => ErrorCode::LeaderNotAvailable,
            _ => ErrorCode::StorageUnavailable,
        };
        Err(query.problem(code, &format!("the leader returned {}", data.error_code)))
    }
}
