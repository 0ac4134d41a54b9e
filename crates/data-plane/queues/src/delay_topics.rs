//! Delay topics. Any Kafka client can write to them. Their records are written to another topic
//! when they are due.
//!
//! A delay topic has a queue with the same name. The owner of the queue reads the topic and
//! enqueues a job for each record. The position in the topic is stored together with the jobs, so
//! each record has exactly one job. Due jobs are written to the target with an idempotency key.
//!
//! All of a queue's deliveries use the same lease. After a failover, the new owner therefore starts
//! with the jobs that the previous one may have written. The partition leaders still remember their
//! keys, so no record is written twice.
//!
//! The user who has set the target owns this work. The queue hands out no jobs and accepts no
//! records while that user lacks a permission or has exhausted a quota.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use access::{WorkOwner, quota::QuotaKey};
use bytes::Bytes;
use common::{CollectTree, Offset, PartitionId, TopicId, TopicName};
use futures_util::future::join_all;
use http_api::{
    ErrorCode, Problem,
    records::{JsonBytes, NewRecord, ReadRecord, RecordHeader, RequestedFormat},
};
use jobs::{
    CountReadable, EnqueueJobs, FetchPositions, JobLease, JobStart, ListQueues, NewJob, PartitionCounts,
    SourcePartition, SourceRange, TakeJobs, TakenJob, UnreadRecords,
};
use kafka_client::{IsolationLevel, TopicPartition};
use record_service::{PageQuery, ReadError, convert::RecordPart};
use replica::Isolation;
use runtime::{
    TaskHandle, TaskKind, Tasks,
    budget::{Owner, Turn},
};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

use crate::{
    QueueService,
    delay_headers::{due_ms, in_due_order, is_time, job_id},
    delay_turns::SMALL_BYTES,
    delayed_record::DelayedRecord,
    due_records::{DueRecords, LEASE_MS},
    owners,
    placement::Placement,
    problems,
    requests::{self, wait_for_jobs},
    target_partitions::TargetPartitions,
};

/// Time between two checks for new and deleted delay topics.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How long to wait before retrying when the memory or the disk for jobs is full.
const FULL_PAUSE: Duration = Duration::from_secs(5);

/// How long a delivery of large bodies waits for its turn before it extends their leases.
const TURN_WAIT: Duration = Duration::from_secs(5);

/// How long a read waits for new records.
const READ_WAIT: Duration = Duration::from_secs(20);

const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of records that are read or written together. Partition leaders remember many
/// more idempotency keys.
const RECORDS_MAX: usize = 500;

/// The lease shared by all of a queue's deliveries.
const LEASE: JobLease = JobLease(Uuid::from_u128(1));

/// Rejects a request that uses the lease id reserved for deliveries. Otherwise, a client with only
/// read access could finish jobs whose records have not been written yet.
pub fn check_lease(lease: Uuid) -> Result<(), Problem> {
    if JobLease(lease) == LEASE {
        return Err(problems::invalid("lease", format!("`lease` is {lease}, which is reserved for brokers")));
    }
    Ok(())
}

/// A delay topic whose queue this broker owns.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DelayTopic {
    /// The name shared by the topic and its queue.
    name: TopicName,
    id: TopicId,
    partitions: usize,
    /// The topic to which the records are written.
    target: TopicName,
    /// The user whose quotas are charged.
    owner: Option<Arc<WorkOwner>>,
    /// The id of the target and its number of partitions, if it exists.
    target_layout: Option<(TopicId, usize)>,
    /// The number of DENY ACLs that the target has inherited. A change restarts the task, which
    /// passes them on.
    target_denials: usize,
}

/// Records of a delay topic.
struct FetchedRecords {
    records: Vec<ReadRecord>,
    next: Offset,
    /// The reason why the batch before `next` cannot be decoded.
    undecodable: Option<String>,
    /// Held while a large record or page is in memory.
    _turn: Option<Turn>,
}

impl FetchedRecords {
    fn none_before(next: Offset) -> Self {
        Self { records: Vec::new(), next, undecodable: None, _turn: None }
    }
}

pub(crate) fn start_delay_topics(tasks: &Tasks, service: &Arc<QueueService>) {
    let own_tasks = tasks.clone();
    let service = Arc::clone(service);
    tasks.spawn(TaskKind::Background, "jobs.delay_topics", move |stop| async move {
        let _ = stop.or(supervise(own_tasks, service)).await;
    });
}

/// Starts and stops the tasks of delay topics.
async fn supervise(tasks: Tasks, service: Arc<QueueService>) {
    let mut running: BTreeMap<DelayTopic, TaskHandle> = BTreeMap::new();
    loop {
        let found = find_delay_topics(&service).await;
        running.retain(|topic, task| {
            let stays = found.contains(topic) && !task.is_ended();
            if !stays {
                task.abort();
            }
            stays
        });
        for topic in found {
            running.entry(topic).or_insert_with_key(|topic| {
                let delivery = Delivery {
                    service: Arc::clone(&service),
                    topic: topic.clone(),
                    admission: Mutex::default(),
                };
                tasks.spawn(TaskKind::Background, "jobs.delay_topic", move |stop| async move {
                    let _ = stop.or(Box::pin(delivery.run())).await;
                })
            });
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the delay topics whose queues this broker serves. A partition of `__jobs` that is
/// loading, or cannot be loaded, must not delay the queues in other partitions.
async fn find_delay_topics(service: &QueueService) -> BTreeSet<DelayTopic> {
    let queues = service.queues.call_available(&ListQueues::DELAY_TOPICS).await;
    let topics = queues.into_iter().flatten().filter_map(|queue| {
        let target = queue.settings.deliver_to?;
        let topic = service.image.read(|state| state.topic(queue.name.as_str()).cloned());
        let (id, partitions) = match topic {
            Some(topic) => (topic.topic_id, topic.partitions.len()),
            // The topic was deleted. Its queue still delivers the waiting records.
            None => (TopicId(Uuid::nil()), 0),
        };
        let target_layout = service
            .image
            .read(|state| state.topic(target.as_str()).map(|it| (it.topic_id, it.partitions.len())));
        let target_denials =
            service.image.read(|state| state.access().acls().inherited_denials(target.as_str()).count());
        Some(DelayTopic {
            name: queue.name,
            id,
            partitions,
            target,
            owner: queue.owner,
            target_layout,
            target_denials,
        })
    });
    topics.collect_tree()
}

/// Returns 0 if the topic does not exist.
fn partition_count(service: &QueueService, topic: &TopicName) -> usize {
    service.image.read(|state| state.topic(topic.as_str()).map_or(0, |topic| topic.partitions.len()))
}

/// Reads a delay topic and delivers its records.
struct Delivery {
    service: Arc<QueueService>,
    topic: DelayTopic,
    /// Lets one reader at a time wait for the end of a pause.
    admission: Mutex<()>,
}

impl Delivery {
    async fn run(self) {
        let partitions = (0..self.topic.partitions).filter_map(|id| i32::try_from(id).ok());
        let readers = join_all(partitions.map(|partition| self.read_partition(partition)));
        tokio::join!(readers, self.deliver(), self.inherit_denials());
    }

    /// A topic that was purged and created again has lost the DENY ACLs of its target.
    async fn inherit_denials(&self) {
        let DelayTopic { name, target, partitions, .. } = &self.topic;
        let denials = &self.service.inherited_denials;
        while *partitions > 0 && denials.add(target, name.as_str()).await.is_err() {
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Mirrors and restores fill read-only topics with records that another queue has delivered.
    fn is_read_only(&self) -> bool {
        self.service.image.read(|state| {
            let topic = state.topic(self.topic.name.as_str());
            topic.is_some_and(|topic| settings::topic_config::is_read_only(&topic.configs))
        })
    }

    /// Enqueues the records of a partition until the task ends.
    async fn read_partition(&self, partition: i32) {
        loop {
            while self.is_read_only() {
                sleep(CHECK_INTERVAL).await;
            }
            let Err(problem) = self.read_records(partition).await else { continue };
            let topic = &self.topic.name;
            tracing::warn!(event = "jobs.delay_topic", %topic, partition, "cannot read a delay topic: {problem}");
            // A refused page has still written its large records to the log.
            let is_full = matches!(problem.code, ErrorCode::Overloaded | ErrorCode::StorageUnavailable);
            sleep(if is_full { FULL_PAUSE } else { RETRY_PAUSE }).await;
        }
    }

    /// Waits until the queue accepts records, and returns how many to read.
    async fn wait_for_room(&self) -> Result<usize, Problem> {
        let _admission = self.admission.lock().await;
        let name = &self.topic.name;
        loop {
            match requests::call(&self.service, name, CountReadable { queue: name.clone() }).await {
                Err(problem) if problem.code == ErrorCode::Overloaded => sleep(CHECK_INTERVAL).await,
                records => return records.map(|records| records.min(RECORDS_MAX)),
            }
        }
    }

    /// Stores the first position without a read, which a pause or a quota can prevent. Only a
    /// position links the queue to a topic that gets another name.
    async fn store_start(&self, source: SourcePartition) -> Result<Offset, Problem> {
        let service = &self.service;
        let name = &self.topic.name;
        let start = self.log_range(source.partition).await?.start;
        let source = Some(SourceRange { partition: source, from: None, to: start });
        let request = EnqueueJobs { queue: name.clone(), creates_queue: false, jobs: Vec::new(), source };
        requests::call(service, name, request).await?;
        Ok(start)
    }

    /// Enqueues the next records of a partition. Waits if there are none. A page is at most 8 MiB,
    /// so its jobs and the new position fit into one batch.
    async fn read_records(&self, partition: i32) -> Result<(), Problem> {
        let DelayTopic { name, id, .. } = &self.topic;
        let source = SourcePartition { topic_id: *id, partition };
        let positions = requests::call(&self.service, name, FetchPositions { queue: name.clone() }).await?;
        let mut from = match positions.into_iter().find(|known| known.source == source) {
            Some(known) => known.next,
            None => self.store_start(source).await?,
        };
        loop {
            let records_max = self.wait_for_room().await?;
            let page = self.fetch(partition, from, records_max).await?;
            if self.is_read_only() {
                return Ok(());
            }
            if from == page.next {
                self.pause_if_stopping().await;
                continue;
            }
            let mut jobs = Vec::with_capacity(page.records.len());
            let now_ms = self.service.partitions.services().wall_clock().now().ms;
            for record in in_due_order(page.records, now_ms) {
                jobs.push(self.new_job(record).await?);
            }
            if let Some(reason) = page.undecodable {
                let unread = UnreadRecords { partition, first: from };
                jobs.push(self.unread_job(unread, page.next, &reason).await?);
            }
            let source = SourceRange { partition: source, from: Some(from), to: page.next };
            let request =
                EnqueueJobs { queue: name.clone(), creates_queue: false, jobs, source: Some(source) };
            requests::call(&self.service, name, request).await?;
            from = page.next;
        }
    }

    /// Reads a page, or the one record or batch that would otherwise block the partition.
    async fn fetch(
        &self,
        partition: i32,
        from: Offset,
        records_max: usize,
    ) -> Result<FetchedRecords, Problem> {
        let query = PageQuery {
            topic_id: self.topic.id,
            topic: &self.topic.name,
            partition: PartitionId(partition),
            from,
            records_max,
            isolation: Isolation::ReadCommitted,
            format: RequestedFormat::Base64,
            timeout: READ_TIMEOUT,
        };
        let read = match self.next_page(query).await {
            Err(ReadError::TooLarge(large)) => {
                let read = self.service.records.read_large(query, large.offset, RecordPart::All).await;
                read.map(|(record, turn)| FetchedRecords {
                    records: vec![record],
                    _turn: Some(turn),
                    ..FetchedRecords::none_before(large.offset + 1)
                })
            }
            read => read,
        };
        // The name, and with it the queue, can pass to another topic before this task is replaced.
        self.check_topic_id()?;
        match read {
            Err(ReadError::Undecodable { next, reason }) => {
                Ok(FetchedRecords { undecodable: Some(reason), ..FetchedRecords::none_before(next) })
            }
            Err(ReadError::Failed(problem)) if problem.code == ErrorCode::OffsetOutOfRange => {
                let Some(next) = start_after_gap(self.log_range(partition).await?, from) else {
                    return Err(problem);
                };
                tracing::error!(
                    event = "jobs.delay_topic_gap", topic = %self.topic.name, partition, %from,
                    "records of a delay topic were lost before they were read: {problem}",
                );
                Ok(FetchedRecords::none_before(next))
            }
            read => Ok(read?),
        }
    }

    /// Reads a page. An empty one is returned after a wait, during which no turn for reads is held.
    async fn next_page(&self, query: PageQuery<'_>) -> Result<FetchedRecords, ReadError> {
        let QueueService { records, delay_turns, .. } = &*self.service;
        let owner = self.pool_owner();
        let turn = delay_turns.reads.take(&owner).await;
        let page = records.read_page(query).await?;
        let turn = (page.bytes > SMALL_BYTES).then_some(turn);
        if page.records.is_empty()
            && let Ok(_waiting) = timeout(CHECK_INTERVAL, delay_turns.waits.take(&owner)).await
        {
            records.wait_for_records(PageQuery { from: page.next, ..query }, READ_WAIT).await;
        }
        Ok(FetchedRecords { records: page.records, next: page.next, undecodable: None, _turn: turn })
    }

    /// Returns the first offset of a partition and its last stable offset.
    async fn log_range(&self, partition: i32) -> Result<Range<Offset>, Problem> {
        let partitions = [TopicPartition::new(self.topic.name.as_str(), PartitionId(partition))];
        // ListOffsets has no topic ids.
        self.check_topic_id()?;
        let bounds = self.service.records.log_bounds(IsolationLevel::ReadCommitted, &partitions).await;
        self.check_topic_id()?;
        let range = bounds.into_values().next().map(|(start, end)| Offset(start)..Offset(end));
        range.ok_or_else(|| Problem::new(ErrorCode::NotReady, "the leader has not reported its offsets"))
    }

    fn check_topic_id(&self) -> Result<(), Problem> {
        let DelayTopic { name, id, .. } = &self.topic;
        if self.service.image.read(|state| Some(state.topic(name.as_str())?.topic_id)) == Some(*id) {
            return Ok(());
        }
        Err(Problem::new(
            ErrorCode::LeaderNotAvailable,
            format!("topic `{name}` has been deleted or replaced"),
        ))
    }

    fn pool_owner(&self) -> Owner {
        self.topic.owner.as_deref().map(WorkOwner::pool_owner).unwrap_or_default()
    }

    async fn new_job(&self, record: ReadRecord) -> Result<NewJob, Problem> {
        let id = job_id(&record);
        let due = due_ms(&record, self.service.partitions.services().wall_clock().now().ms);
        let target = partition_count(&self.service, &self.topic.target);
        let is_aligned =
            [self.topic.partitions, partition_count(&self.service, &self.topic.name)].contains(&target);
        let source =
            Some(Placement { partition: record.partition, partitions: self.topic.partitions, is_aligned });
        let headers = record.headers.into_iter().filter(|header| due.is_err() || !is_time(header));
        let headers = headers.map(|header| RecordHeader { value: readable(header.value), ..header });
        let record = NewRecord {
            key: readable(record.key),
            value: readable(record.value),
            headers: headers.collect(),
            ..NewRecord::default()
        };
        let delayed = DelayedRecord {
            idempotency_key: Uuid::new_v4(),
            record: Some(record),
            source,
            error: due.clone().err(),
        };
        self.store(id, due.unwrap_or(0), &delayed).await
    }

    /// Returns the job for the records before `next` that cannot be decoded. It becomes dead.
    async fn unread_job(&self, unread: UnreadRecords, next: Offset, reason: &str) -> Result<NewJob, Problem> {
        let UnreadRecords { partition, first } = unread;
        let last = next.0 - 1;
        let error = Some(format!(
            "offsets {first} to {last} of {}-{partition} are not delivered, and stay in that topic while this job \
             exists; read them with a Kafka client, write them to `{}`, and cancel this job. Cause: {reason}",
            self.topic.name, self.topic.target,
        ));
        let delayed = DelayedRecord { idempotency_key: Uuid::nil(), record: None, source: None, error };
        self.store(unread.job_id(), 0, &delayed).await
    }

    async fn store(&self, id: String, due_ms: i64, delayed: &DelayedRecord) -> Result<NewJob, Problem> {
        let start = JobStart::At(due_ms);
        // Serializing the API's own types cannot fail.
        let body = Bytes::from(serde_json::to_vec(delayed).unwrap_or_default());
        for key in [QuotaKey::ConsumerByteRate, QuotaKey::ProducerByteRate] {
            owners::charge(&self.service.quotas, self.topic.owner.as_deref(), key, body.len());
        }
        let body = self.service.queues.store_body(self.topic.name.as_str(), body).await?;
        Ok(NewJob {
            id: id.into(),
            body,
            priority: 0,
            start,
            expires_ms: None,
            max_attempts: None,
            order_key: delayed.order_key(),
        })
    }

    /// Writes due records to the target until the task ends.
    async fn deliver(&self) {
        let DelayTopic { name, target, partitions, target_layout, .. } = &self.topic;
        let due = DueRecords {
            service: &self.service,
            queue: name,
            target,
            owner: self.topic.owner.as_deref(),
            lease: LEASE,
            failures: TargetPartitions::default(),
        };
        let counts = target_layout.map(|(target_id, target)| PartitionCounts {
            delay_topic: *partitions,
            target,
            target_id,
        });
        loop {
            let take = TakeJobs {
                queue: self.topic.name.clone(),
                lease: LEASE,
                jobs_max: RECORDS_MAX,
                lease_ms: LEASE_MS,
                waits: true,
                deliver_to: Some(target.clone()),
                partitions: counts,
            };
            let deadline = Instant::now() + READ_TIMEOUT;
            let delivered = match wait_for_jobs(&self.service, None, &self.topic.name, take, deadline).await {
                Ok(jobs) => self.deliver_in_turn(&due, &jobs).await,
                Err(problem) => Err(problem),
            };
            if delivered.is_err() {
                sleep(RETRY_PAUSE).await;
            }
            self.pause_if_stopping().await;
        }
    }

    /// Delivers jobs once their bodies may be loaded. If that takes too long, the next take
    /// returns them again.
    async fn deliver_in_turn(&self, due: &DueRecords<'_>, jobs: &[TakenJob]) -> Result<(), Problem> {
        let bytes: u64 = jobs.iter().map(|job| job.body.size_bytes()).sum();
        let _turn = if bytes > SMALL_BYTES as u64 {
            let turns = &self.service.delay_turns.deliveries;
            let owner = self.pool_owner();
            let Ok(turn) = timeout(TURN_WAIT, turns.take(&owner)).await else {
                return due.extend_lease().await;
            };
            Some(turn)
        } else {
            None
        };
        due.deliver(jobs).await
    }

    /// While the broker transfers its leaderships, requests no longer wait for records or jobs. A
    /// loop that relies on their waits would use a whole core.
    async fn pause_if_stopping(&self) {
        if self.service.records.is_stopping() {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns the offset at which to continue after `from` was out of range. If the log ends before
/// `from`, it has lost its last records, and the others were already read. Returns `None` if the
/// log contains `from` by now.
fn start_after_gap(log: Range<Offset>, from: Offset) -> Option<Offset> {
    Some(from.min(log.end).max(log.start)).filter(|next| *next != from)
}

/// Replaces base64 with text or JSON, if this does not change the bytes. Text with many escapes
/// stays as base64, because the jobs of a page must fit into one batch.
fn readable(encoded: Option<JsonBytes>) -> Option<JsonBytes> {
    let bytes = encoded.as_ref()?.decode().ok().flatten();
    let text = JsonBytes::encode(bytes.as_deref(), RequestedFormat::Auto).map(|(text, _)| text);
    let length = |value: &JsonBytes| serde_json::to_string(value).map_or(0, |json| json.len());
    let length_max = encoded.as_ref().map_or(0, length);
    let is_same = |text: &JsonBytes| text.decode().is_ok_and(|decoded| decoded == bytes);
    text.filter(|text| is_same(text) && length(text) <= length_max).or(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_stay_the_same() {
        let samples: [&[u8]; 5] = [b"text", b"{\"a\": 1}", b"{\n \"a\": 1}\n", &[0, 255], b""];
        for bytes in samples {
            let encoded = JsonBytes::encode(Some(bytes), RequestedFormat::Base64).map(|(json, _)| json);
            let text = readable(encoded).unwrap();
            assert_eq!(text.decode().unwrap().unwrap(), bytes);
        }
        assert!(readable(None).is_none());
    }

    #[test]
    fn escapes_do_not_multiply_the_size_of_a_record() {
        let bytes = [1; 1_000];
        let encoded = JsonBytes::encode(Some(bytes.as_slice()), RequestedFormat::Base64);
        let encoded = encoded.map(|(json, _)| json);
        let json = serde_json::to_string(&readable(encoded)).unwrap();
        assert!(json.len() < 1_400, "{} bytes", json.len());
    }

    #[test]
    fn a_lost_end_of_the_log_does_not_repeat_its_start() {
        assert_eq!(start_after_gap(Offset(9)..Offset(12), Offset(5)), Some(Offset(9)));
        assert_eq!(start_after_gap(Offset(0)..Offset(3), Offset(5)), Some(Offset(3)));
        assert_eq!(start_after_gap(Offset(0)..Offset(7), Offset(5)), None);
    }
}
