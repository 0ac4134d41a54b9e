//! [`EventStream`]: follows a topic, and returns its records as server-sent events.
//!
//! The id of each event contains the next offset of every partition, such as `0:17,1:4`. A client
//! that reconnects to any broker with the last id as `Last-Event-ID` gets exactly the events after
//! it. Browsers do this automatically.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Duration};

use access::Operation;
use auth::Permissions;
use bytes::Bytes;
use common::{LeaderEpoch, Offset, PartitionId, Topic, pool::Charge};
use http_api::{
    ErrorCode, Problem,
    records::{Isolation, RequestedFormat, StartOffset, StreamQuery},
};
use kafka_client::{
    ConsumeError, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, OffsetSpec, StartAt,
    TopicPartition,
};
use record_batch::BatchError;
use replica_manager::ReservedMemory;
use tokio::time::Instant;

use crate::{
    RecordService,
    convert::{self, UnreadableRecord},
    decoding::{PageDecoder, RecordView},
    local_read::run_conversion,
    permissions::check_again,
    problems,
};

/// A comment is sent after this time without events, so that proxies do not close the connection.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Interval between checks for new partitions of the topic.
const PARTITION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of a fetch response in bytes. A stream holds at most two responses per leader.
const FETCH_BYTES_MAX: usize = 512 << 10;

/// The size of a response that a stream accepts without reserving more memory, in bytes. It holds a
/// batch with the default `max.message.bytes`.
const RESPONSE_BYTES: usize = 1_280 << 10;

/// The number of larger responses that a stream reserves: one from each of three leaders, and one
/// that is being sent.
const RESERVED_RESPONSES: usize = 4;

/// Buffered events are sent once they reach this size, in bytes. The id of each event lists every
/// partition, so for a topic with many partitions the events are much larger than their records.
const EVENTS_BYTES: usize = 1 << 20;

/// Creates the decoder for one page of a topic.
pub type DecoderSource = Box<dyn Fn(&Permissions, &str) -> PageDecoder + Send + Sync>;

/// A stream of server-sent events.
pub struct EventStream {
    service: Arc<RecordService>,
    permissions: Permissions,
    decoder: DecoderSource,
    topic: String,
    /// The partition to which the stream is restricted. `None` for all partitions.
    partition: Option<PartitionId>,
    format: RequestedFormat,
    isolation: IsolationLevel,
    consumer: Consumer,
    /// The leader epochs of all partitions when the consumer was created.
    leader_epochs: Vec<LeaderEpoch>,
    /// Fetched records that have not all been sent yet.
    rest: Option<FetchedRecords>,
    /// Next offset of each partition, as in the event ids.
    next: BTreeMap<PartitionId, Offset>,
    sent_at: Instant,
    /// Time of the last check for new partitions and leaders.
    checked_at: Instant,
    /// Whether the first event was sent. It contains only an id, so that clients can reconnect
    /// before the first record.
    is_started: bool,
    /// The size of the largest response that `charge` covers.
    response_bytes_max: usize,
    charge: Charge,
}

/// Events with a large record, which count as a page until they are sent.
struct LargeEvents {
    text: String,
    _memory: ReservedMemory,
}

impl AsRef<[u8]> for LargeEvents {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

/// Returns the bytes to send. `memory` is the reservation of their conversion.
fn to_frame(mut text: String, memory: Option<ReservedMemory>) -> Bytes {
    text.shrink_to_fit();
    match memory {
        Some(mut memory) if text.len() > 2 * EVENTS_BYTES => {
            memory.shrink_to(text.len());
            Bytes::from_owner(LargeEvents { text, _memory: memory })
        }
        _ => text.into(),
    }
}

impl EventStream {
    pub async fn start(
        service: Arc<RecordService>,
        permissions: Permissions,
        decoder: DecoderSource,
        topic: &Topic,
        query: &StreamQuery,
        after: Option<BTreeMap<PartitionId, Offset>>,
        charge: Charge,
    ) -> Result<Self, Problem> {
        let isolation = match query.isolation {
            Isolation::ReadUncommitted => IsolationLevel::ReadUncommitted,
            Isolation::ReadCommitted => IsolationLevel::ReadCommitted,
        };
        let mut events = Self {
            consumer: new_consumer(&service, isolation, RESPONSE_BYTES)?,
            leader_epochs: leader_epochs(topic),
            rest: None,
            service,
            permissions,
            decoder,
            topic: topic.topic_name.to_string(),
            partition: query.partition,
            format: query.format,
            isolation,
            next: BTreeMap::new(),
            sent_at: Instant::now(),
            checked_at: Instant::now(),
            is_started: false,
            response_bytes_max: RESPONSE_BYTES,
            charge,
        };
        let start = match query.offset {
            StartOffset::Earliest => StartAt::Listed(OffsetSpec::Earliest),
            StartOffset::Latest => StartAt::Listed(OffsetSpec::Latest),
            StartOffset::At(offset) => StartAt::Offset(offset),
            StartOffset::Since(timestamp_ms) => StartAt::Listed(OffsetSpec::Timestamp(timestamp_ms)),
        };
        let ids = topic.partitions.iter().map(|partition| partition.id).filter(|id| events.includes(*id));
        let starts: Vec<_> = ids
            .map(|id| match &after {
                // A partition missing from the client's event id was added later, so start at its
                // first record.
                Some(after) => (id, StartAt::Offset(after.get(&id).copied().unwrap_or_default())),
                None => (id, start),
            })
            .collect();
        events.assign(starts).await?;
        Ok(events)
    }

    fn includes(&self, id: PartitionId) -> bool {
        self.partition.is_none_or(|only| only == id)
    }

    async fn assign(&mut self, starts: Vec<(PartitionId, StartAt)>) -> Result<(), Problem> {
        let ids: Vec<PartitionId> = starts.iter().map(|(id, _)| *id).collect();
        let starts = starts.into_iter().map(|(id, start)| (TopicPartition::new(&self.topic, id), start));
        self.consumer.assign(starts).await.map_err(|error| from_consume_error(&error))?;
        for id in ids {
            self.next.insert(id, self.consumer.position(&self.topic, id).unwrap_or_default());
        }
        Ok(())
    }

    /// Returns the next bytes to send, and the rest of the stream unless it ends.
    pub async fn next(mut self) -> (Bytes, Option<Self>) {
        if !self.is_started {
            self.is_started = true;
            let id = format!("id: {}\n\n", id(&self.next));
            return (id.into(), Some(self));
        }
        loop {
            let service = Arc::clone(&self.service);
            let fetched = tokio::select! {
                biased;
                _ = service.shutdown.requested() => {
                    return ("event: leaving\ndata: {}\n\n".into(), None);
                }
                fetched = tokio::time::timeout(PARTITION_CHECK_INTERVAL, self.fetch()) => fetched,
            };
            let events = match fetched {
                Ok(Ok(fetched)) => self.convert(fetched).await,
                Ok(Err(ConsumeError::OffsetOutOfRange { partition, offset, .. })) => {
                    self.skip_missing_offsets(partition, offset).await.map(Bytes::from)
                }
                Ok(Err(ConsumeError::BatchTooLarge { size_bytes, .. }))
                    if size_bytes > self.response_bytes_max =>
                {
                    Box::pin(self.reserve_response(size_bytes)).await.map(|()| Bytes::new())
                }
                Ok(Err(error)) => Err(from_consume_error(&error)),
                Err(_) => Ok(Bytes::new()),
            };
            // Run the periodic check even if new records keep arriving.
            let is_check_due = self.checked_at.elapsed() >= PARTITION_CHECK_INTERVAL;
            let checked = match self.check_permission(is_check_due) {
                Ok(()) if is_check_due => self.follow_metadata().await,
                checked => checked,
            };
            match events.and_then(|events| checked.map(|()| events)) {
                Ok(events) if events.is_empty() && self.sent_at.elapsed() < KEEP_ALIVE => {}
                Ok(events) => {
                    self.sent_at = Instant::now();
                    let events = if events.is_empty() { Bytes::from(": keep-alive\n\n") } else { events };
                    return (events, Some(self));
                }
                Err(problem) => return (problem_event(&problem).into(), None),
            }
        }
    }

    /// Ends the stream when the client loses its permission, its password or its token.
    fn check_permission(&self, is_check_due: bool) -> Result<(), Problem> {
        if !is_check_due {
            return check_again(&self.permissions, &self.topic);
        }
        if !self.permissions.are_current() {
            return Err(Problem::new(ErrorCode::NotAuthenticated, "the password or the token was deleted"));
        }
        self.permissions.require_topic(Operation::Read, &self.topic)
    }

    /// Returns the next records to send. Cancel safe.
    async fn fetch(&mut self) -> Result<FetchedRecords, ConsumeError> {
        match self.rest.take() {
            Some(rest) => Ok(rest),
            None => self.consumer.next().await,
        }
    }

    /// Reserves the memory for a response that the consumer has refused, and fetches it again.
    async fn reserve_response(&mut self, size_bytes: usize) -> Result<(), Problem> {
        self.response_bytes_max = size_bytes.saturating_add(RESPONSE_BYTES);
        let bytes = self.response_bytes_max.saturating_mul(RESERVED_RESPONSES);
        RecordService::enlarge_stream(&mut self.charge, bytes)?;
        // The limit belongs to the connections, so the stream needs a new consumer.
        self.leader_epochs.clear();
        self.follow_metadata().await
    }

    /// Creates events until their size reaches [`EVENTS_BYTES`]. Large or compressed batches are
    /// converted on another thread.
    async fn convert(&mut self, fetched: FetchedRecords) -> Result<Bytes, Problem> {
        let threads = self.service.partitions.services().decompression();
        let mut decoder = (self.decoder)(&self.permissions, &self.topic);
        let sizes = (fetched.bytes(), fetched.decompression_memory_bytes());
        let input = (fetched, self.format, std::mem::take(&mut self.next));
        let created =
            run_conversion(threads, sizes, input, &mut decoder, |(fetched, format, next), decoder| {
                events(fetched, *format, decoder, next.clone())
            });
        let (Events { mut text, next, has_more, error }, (mut fetched, ..), memory) =
            created.await.map_err(|busy| problems::decompression_busy(&busy))?;
        self.next = next;
        if let Some(error) = error {
            text.push_str(&self.skip_unreadable(&fetched, error)?);
        }
        let partition = fetched.partition;
        let position = self.next.get(&fetched.partition).copied();
        match position.filter(|position| has_more && *position < fetched.next) {
            Some(from) => {
                fetched.from = from;
                self.rest = Some(fetched);
            }
            None => {
                self.next.insert(partition, fetched.next);
            }
        }
        Ok(to_frame(text, memory))
    }

    /// Reports a record or batch that cannot be converted, and continues after it. Otherwise, a
    /// client that reconnects would receive the same error again. Damaged batches end the stream,
    /// because a later attempt may succeed.
    fn skip_unreadable(&mut self, fetched: &FetchedRecords, error: BatchError) -> Result<String, Problem> {
        let partition = fetched.partition;
        let position = self.next.get(&partition).copied().unwrap_or_default();
        let next = match error {
            BatchError::CrcMismatch { .. }
            | BatchError::Truncated { .. }
            | BatchError::UnsupportedMagic(_) => None,
            BatchError::RecordTooLarge { offset, .. } => Some(offset + 1),
            _ => fetched.end_of_batch(position),
        };
        let Some(next) = next else {
            let detail = format!("partition {}-{partition} cannot be read: {error}", self.topic);
            return Err(Problem::new(ErrorCode::StorageUnavailable, detail));
        };
        self.next.insert(partition, next);
        let problem = problems::unreadable_record(&UnreadableRecord { error, next }, &self.topic, partition);
        Ok(format!("id: {}\n{}", id(&self.next), problem_event(&problem)))
    }

    /// Reports that an offset does not exist, and continues at the nearest one that does. Either
    /// the records were deleted before they could be sent, or the partition ends before this
    /// offset.
    async fn skip_missing_offsets(
        &mut self,
        partition: PartitionId,
        offset: Offset,
    ) -> Result<String, Problem> {
        let start = self.log_bound(partition, OffsetSpec::Earliest).await?;
        let end = self.log_bound(partition, OffsetSpec::Latest).await?;
        let next = if offset < start { start } else { offset.min(end) };
        self.consumer.seek(&self.topic, partition, next);
        self.next.insert(partition, next);
        let name = format!("partition {}-{partition}", self.topic);
        let detail = if offset < start {
            format!("offsets {offset} to {start} of {name} no longer exist")
        } else {
            format!("{name} does not have offset {offset}; it ends at {end}")
        };
        let problem = Problem::new(ErrorCode::OffsetOutOfRange, detail)
            .with("partition", partition.0)
            .with("value", offset.0)
            .with("logStartOffset", start.0)
            .with("logEndOffset", end.0);
        Ok(format!("id: {}\n{}", id(&self.next), problem_event(&problem)))
    }

    /// Returns the start or end of a partition, as this stream sees it.
    async fn log_bound(&mut self, partition: PartitionId, spec: OffsetSpec) -> Result<Offset, Problem> {
        let partition = TopicPartition::new(&self.topic, partition);
        let found = self.service.cluster()?.offsets_as(self.isolation, [(partition, spec)]).await;
        let found = found.map_err(|error| problems::from_cluster_error(&error))?;
        Ok(found.into_values().flatten().next().unwrap_or_default())
    }

    /// Adds new partitions, and follows new leaders.
    async fn follow_metadata(&mut self) -> Result<(), Problem> {
        self.checked_at = Instant::now();
        let topic = self.service.image.read(|state| state.topic(&self.topic).cloned());
        let topic = topic.ok_or_else(|| problems::unknown_topic(&self.topic))?;
        let epochs = leader_epochs(&topic);
        if epochs == self.leader_epochs {
            return Ok(());
        }
        // The consumer would notice a replaced leader that hangs only after a timeout.
        (self.consumer, self.rest) =
            (new_consumer(&self.service, self.isolation, self.response_bytes_max)?, None);
        self.leader_epochs = epochs;
        let ids = topic.partitions.iter().map(|partition| partition.id).filter(|id| self.includes(*id));
        let starts = ids.map(|id| (id, StartAt::Offset(self.next.get(&id).copied().unwrap_or_default())));
        self.assign(starts.collect()).await
    }
}

fn new_consumer(
    service: &RecordService,
    isolation: IsolationLevel,
    response_bytes_max: usize,
) -> Result<Consumer, Problem> {
    let options = ConsumerOptions {
        fetch_max_bytes: FETCH_BYTES_MAX,
        partition_fetch_max_bytes: FETCH_BYTES_MAX,
        response_bytes_max,
        isolation_level: isolation,
        batch_bytes_max: convert::DECOMPRESSED_BYTES_MAX,
        record_bytes_max: convert::RECORD_BYTES_MAX,
        ..ConsumerOptions::default()
    };
    Ok(Consumer::new(service.cluster()?, options))
}

fn leader_epochs(topic: &Topic) -> Vec<LeaderEpoch> {
    topic.partitions.iter().map(|partition| partition.leader_epoch).collect()
}

/// Events with records of one partition.
struct Events {
    text: String,
    /// The next offset of each partition, after these events.
    next: BTreeMap<PartitionId, Offset>,
    /// Whether some records did not fit.
    has_more: bool,
    error: Option<BatchError>,
}

/// Creates events and advances the next offset of the partition.
fn events(
    fetched: &FetchedRecords,
    format: RequestedFormat,
    decoder: &mut PageDecoder,
    next: BTreeMap<PartitionId, Offset>,
) -> Events {
    let mut events = Events { text: String::new(), next, has_more: false, error: None };
    let mut too_large = None;
    let ended = fetched.for_each_record(|record| {
        events.has_more = events.text.len() >= EVENTS_BYTES;
        too_large = convert::check_size(&record).err();
        if events.has_more || too_large.is_some() {
            return false;
        }
        let Some(view) = RecordView::new(record, decoder) else {
            events.has_more = true;
            return false;
        };
        events.next.insert(fetched.partition, record.offset + 1);
        let record = view.into_json(fetched.partition, format);
        // Serializing the API's own types cannot fail, and their JSON contains no line feeds.
        let data = serde_json::to_string(&record).unwrap_or_default();
        let _ = write!(events.text, "id: {}\ndata: {data}\n\n", id(&events.next));
        true
    });
    if !events.has_more {
        events.error = ended.err().or(too_large);
        events.has_more = events.error.is_some();
    }
    events
}

/// Returns the id of an event: the next offset of each partition.
fn id(next: &BTreeMap<PartitionId, Offset>) -> String {
    let mut id = String::new();
    for (partition, next) in next {
        let separator = if id.is_empty() { "" } else { "," };
        // Writing to a String cannot fail.
        let _ = write!(id, "{separator}{partition}:{next}");
    }
    id
}

fn problem_event(problem: &Problem) -> String {
    let data = serde_json::to_string(problem).unwrap_or_default();
    format!("event: problem\ndata: {data}\n\n")
}

fn from_consume_error(error: &ConsumeError) -> Problem {
    match error {
        ConsumeError::Cluster(error) => problems::from_cluster_error(error),
        ConsumeError::Refused { code, .. } => problems::from_kafka_code(*code, error.to_string()),
        ConsumeError::OffsetOutOfRange { .. } => Problem::new(ErrorCode::OffsetOutOfRange, error.to_string()),
        ConsumeError::InvalidBatch { .. } | ConsumeError::BatchTooLarge { .. } => {
            Problem::new(ErrorCode::StorageUnavailable, error.to_string())
        }
    }
}

/// Parses the id of an event.
pub fn parse_id(id: &str) -> Result<BTreeMap<PartitionId, Offset>, Problem> {
    let position = |part: &str| {
        let (partition, offset) = part.split_once(':')?;
        let partition: i32 = partition.parse().ok()?;
        let offset: i64 = offset.parse().ok()?;
        (partition >= 0 && offset >= 0).then_some((PartitionId(partition), Offset(offset)))
    };
    id.split(',').map(position).collect::<Option<_>>().ok_or_else(|| {
        let value: String = id.chars().take(100).collect();
        let detail = format!(
            "header Last-Event-ID is `{value}`; it must contain partitions and offsets, such as 0:17,1:4"
        );
        Problem::new(ErrorCode::InvalidParameter, detail).with("header", "Last-Event-ID").with("value", value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_id_contains_the_next_offset_of_each_partition() {
        let positions = parse_id("0:17,12:4").unwrap();
        assert_eq!(positions, BTreeMap::from([(PartitionId(0), Offset(17)), (PartitionId(12), Offset(4))]));
        for id in ["", "0", "0:", "0:x", "-1:4", "0:-4", "0:1;1:2"] {
            assert_eq!(parse_id(id).unwrap_err().code, ErrorCode::InvalidParameter, "{id}");
        }
    }

    #[tokio::test]
    async fn large_events_count_as_a_page_until_they_are_sent() {
        let decompression = replica_manager::Decompression::default();
        let mut frames = Vec::new();
        while !decompression.waits_for_client() {
            assert!(frames.len() < 200, "the largest pool has 512 MiB");
            let ((), memory) =
                decompression.run(crate::local_read::conversion_job(1, 1).unwrap(), || ()).await.unwrap();
            frames.push(to_frame("x".repeat(3 * EVENTS_BYTES), Some(memory)));
        }
        drop(frames);
        assert!(!decompression.waits_for_client());
    }
}
