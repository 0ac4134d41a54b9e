//! Fetch (1), versions 4 to 18: reads record batches for consumers.
//!
//! - A long poll keeps no records while it waits. It reads, drops the result if it is too small,
//!   and reads again when one of its partitions changes. The wait ends early after an error, at
//!   shutdown, and if records were read from disk, because such records are far from the end of the
//!   log.
//! - If records are available, the response contains at least one batch, however large it is.
//!   Further batches respect the limits, which shrink with the free memory of the user.
//! - A consumer that sends its rack is redirected to a replica in that rack if that replica has the
//!   records. Since version 11, followers return committed records to consumers (KIP-392). For
//!   everything else, they redirect consumers to the leader.
//! - In a session (KIP-227), requests contain only changes, and responses only partitions that have
//!   changed. See `fetch_sessions`. The handler processes all partitions of the session, except
//!   for the idle ones.
//! - A follower sends one request without partitions, which opens its stream. See `followers`.
//! - If a consumer's quota is exhausted, the response has no records, only the time after which the
//!   consumer can fetch again (KIP-219).
//! - Records in memory are sent without copying them. Records on disk are read into memory and
//!   checked, so that consumers never receive damaged data. Sending them from the page cache proved
//!   slower in benchmarks; see ADR 0005.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use access::{Allowed, operations::Read, quota::QuotaKey};
use bytes::Bytes;
use common::{BrokerEpoch, BrokerId, CollectTree, ListenerName, Offset, TopicId};
use kafka_wire::{
    Records,
    messages::{
        FetchRequest, FetchResponse,
        fetch::{
            AbortedTransaction, EpochEndOffset, FetchPartition, FetchTopic, FetchableTopicResponse,
            LeaderIdAndEpoch, NodeEndpoint, PartitionData,
        },
    },
};
use metadata_core::State;
use replica::Isolation;
use replica_manager::{
    EventMark, FIRST_BATCH_BYTES, Partition, PartitionError, PartitionEvent, PlannedRead, ROLE_WAIT,
    ReadRecords, Reader, TopicRef, Watch, replication::FollowerHandshake,
};
use runtime::{
    budget::{Class, Reservation},
    cpu, spans,
};
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::{
    prelude::*,
    shared::{
        fields::{isolation, known_epoch},
        topics::{Node, needs_new_leader},
    },
};
use crate::{
    cost::LONG_WORK_BYTES,
    fetch_sessions::{FetchContext, ReadConditions},
    memory::UNRESERVED_BYTES,
    rights::NamedTopic,
    writer::RequestOutcome,
};

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 13;

/// First version that returns the current leader (KIP-951).
const LEADERS_SINCE: i16 = 16;

/// First version in which followers respond to consumers, even if the consumer does not send its
/// rack.
const FOLLOWERS_SINCE: i16 = 11;

/// The sentinel for "no preferred read replica".
const NO_REPLICA: i32 = -1;

/// Maximum duration of a long poll.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The default wait of librdkafka and of the Java client.
const DEFAULT_WAIT: Duration = Duration::from_millis(500);

const SHORTENED_WAIT: Duration = Duration::from_millis(25);

/// Returns the time for which a request waits for records.
///
/// A new librdkafka consumer starts to fetch when it has the offset of one partition. If that one
/// is empty, the others wait for the end of the request, which `is_shortened` brings forward.
/// Longer waits stay as they are, because some clients use them as the timeout of a single read.
fn wait_of(request: &FetchRequest, is_shortened: bool) -> Duration {
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let is_default = wait <= DEFAULT_WAIT && request.min_bytes <= 1;
    wait.min(if is_shortened && is_default { SHORTENED_WAIT } else { WAIT_MAX })
}

impl Api for FetchRequest {
    const PERMISSION: Permission = Permission::new(Need::Topic(Operation::Read), "Read on the topics");
    const COST: Cost<Self> = Cost { item_bytes: 256, merge_repeats, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Prompt;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        // The functions that access records need the result of `check_topics`.
        body.run_fetch(|_, _| None, handle)
    }
}

async fn handle(context: RequestContext, mut request: FetchRequest) -> RequestOutcome {
    let server = Arc::clone(&context.server);
    match server.followers.identify(&request, context.client.name.as_deref()).await {
        Ok(None) => {}
        Ok(Some(follower)) => return context.respond(open_stream(&context, &request, follower)),
        Err(error_code) => return context.respond(reject(&request, error_code)),
    }
    let owner = context.client.session.owner();
    let session = match server.fetch_sessions.resolve(&mut request, context.version(), owner, context.arrived)
    {
        Ok(session) => session,
        Err(error_code) => {
            let response = FetchResponse { error_code, ..FetchResponse::default() };
            return context.respond(response);
        }
    };
    if !context.charge(QuotaKey::ConsumerByteRate, 0.0).is_zero() {
        return context.respond(session.empty_response());
    }
    if let Some(topics) = session.activate_changed(read_conditions(&context, &request), context.arrived) {
        request.topics = topics;
    }
    let cost = cost_of(&request.topics);
    let mut thread = None;
    if cost >= LONG_WORK_BYTES {
        if context.accounts.class == Class::Guest || !context.try_raise_cost(cost) {
            // The client then sends a full request, which waits for its memory.
            let error_code = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
            return context.respond(FetchResponse { error_code, ..FetchResponse::default() });
        }
        thread = (!context.is_long_work).then(|| context.long_work_thread());
    }
    let outcome = pin!(read_and_respond(Fetch::new(context, &request), request, session));
    match thread {
        Some(thread) => thread.run(outcome).await,
        None => outcome.await,
    }
}

/// Accepts the handshake of a follower.
fn open_stream(
    context: &RequestContext,
    request: &FetchRequest,
    (broker_id, broker_epoch): (BrokerId, BrokerEpoch),
) -> FetchResponse {
    if !request.topics.is_empty() {
        return reject(request, ErrorCode::INVALID_REQUEST);
    }
    let buffer_bytes = usize::try_from(request.max_bytes).unwrap_or(0);
    context.client.follower.get_or_init(|| FollowerHandshake { broker_id, broker_epoch, buffer_bytes });
    FetchResponse::default()
}

/// Returns the memory for processing these partitions. A small request can stand for all partitions
/// of a large session.
fn cost_of(topics: &[FetchTopic]) -> usize {
    topics
        .iter()
        .map(|it| (1 + it.partitions.len()) * FetchRequest::COST.item_bytes + 2 * it.topic.len())
        .sum()
}

/// `None` without a session with the controllers: a partition can then fail without an event.
fn read_conditions(context: &RequestContext, request: &FetchRequest) -> Option<ReadConditions> {
    let server = &context.server;
    let conditions = ReadConditions {
        metadata_changes: server.image.change_count(),
        isolation_level: request.isolation_level,
    };
    server.partitions.services().has_session().then_some(conditions)
}

async fn read_and_respond(fetch: Fetch, mut request: FetchRequest, session: FetchContext) -> RequestOutcome {
    let result = fetch.read_until_enough(&mut request, &session).await;
    session.set_idle(&request, result.caught_up);
    cpu::credit_records(result.bytes);
    // As in Kafka, a response has either records or a throttle time.
    fetch.context.charge_silently(QuotaKey::ConsumerByteRate, result.bytes as f64);
    let mut response = FetchResponse::default();
    let mut records = Vec::new();
    let mut fetched = result.partitions.into_iter();
    for topic in &request.topics {
        let partitions = fetched.by_ref().take(topic.partitions.len());
        let partitions = partitions.map(|partition| partition.into_data(&mut records)).collect();
        let (topic, topic_id) = (topic.topic.clone(), topic.topic_id);
        response.responses.push(FetchableTopicResponse { topic, topic_id, partitions });
    }
    fetch.context.server.fetch_sessions.finish(session, &request, &mut response, Instant::now());
    if fetch.context.version() >= LEADERS_SINCE {
        fetch.add_leaders(&mut response);
    }
    fetch.update_metrics(&response);
    fetch.context.respond_with_records(response, records, result.memory)
}

/// Rejects each partition of the request, or the whole request if it contains none. The request has
/// no other effect.
fn reject(request: &FetchRequest, error_code: ErrorCode) -> FetchResponse {
    let failed = |requested: &FetchPartition| FetchedPartition::failed(requested.partition, error_code).data;
    let topics = request.topics.iter().map(|topic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(failed).collect(),
    });
    let responses: Vec<_> = topics.collect();
    let error_code = if responses.is_empty() { error_code } else { ErrorCode::NONE };
    FetchResponse { error_code, responses, ..FetchResponse::default() }
}

/// Returns the brokers in a rack that have this listener. Clients of the listener cannot reach the
/// other brokers, so they must not be redirected to them.
fn brokers_in_rack(state: &State, rack: &str, listener: &ListenerName) -> BTreeSet<BrokerId> {
    let in_rack = state.brokers().filter(|broker| broker.rack.as_deref() == Some(rack));
    in_rack.filter(|broker| broker.has_listener(listener)).map(|broker| broker.broker_id).collect_tree()
}

/// A fetch in progress.
struct Fetch {
    context: RequestContext,
    by_id: bool,
    isolation: Isolation,
    bytes_max: usize,
    /// The consumer's rack. Empty if it did not send one.
    rack: String,
    /// The brokers in this rack that the consumer can reach.
    in_rack: BTreeSet<BrokerId>,
}

/// A topic that the sender of the fetch may read.
type ReadableTopic<'a> = Allowed<Read, NamedTopic<'a>>;

/// The result of reading all partitions once.
#[derive(Default)]
struct FetchResult {
    partitions: Vec<FetchedPartition>,
    bytes: usize,
    /// Whether the response must be sent without waiting for more records.
    urgent: bool,
    /// The maximum of `bytes`, except for the first batch.
    bytes_max: usize,
    /// The memory that the first read from disk needs, if it was not available. Otherwise 0.
    missing_bytes: usize,
    /// The memory reserved for the records.
    memory: Reservation,
    /// The partitions in which the consumer has all records, by their index in `partitions`.
    caught_up: Vec<(usize, EventMark)>,
}

/// The response for one partition.
struct FetchedPartition {
    data: PartitionData,
    /// The batches, in buffers that are sent one after the other.
    records: Vec<Bytes>,
}

impl Fetch {
    fn new(context: RequestContext, request: &FetchRequest) -> Self {
        let bytes_max =
            usize::try_from(request.max_bytes).unwrap_or(0).min(context.server.limits.fetch_bytes_max);
        let bytes_max = bytes_max.min(context.fetch_quota_bytes());
        Self {
            by_id: context.version() >= TOPIC_IDS_SINCE,
            isolation: isolation(request.isolation_level),
            bytes_max,
            in_rack: if request.rack_id.is_empty() {
                BTreeSet::new()
            } else {
                context
                    .server
                    .image
                    .read(|state| brokers_in_rack(state, &request.rack_id, context.listener()))
            },
            rack: request.rack_id.clone(),
            context,
        }
    }

    /// Reads the partitions until there are enough bytes or the timeout expires. The result has the
    /// partitions of `request`, to which idle partitions are added when they change.
    async fn read_until_enough(&self, request: &mut FetchRequest, session: &FetchContext) -> FetchResult {
        let wait = wait_of(request, self.context.server.settings.is_dev_cluster);
        let deadline = self.context.arrived + wait;
        let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0);
        let result = self.read_partitions(request).await;
        let has_no_partitions = result.partitions.is_empty() && !session.is_incremental();
        if result.is_enough(bytes_min) || wait.is_zero() || has_no_partitions {
            return result;
        }
        drop(result);
        let _span = spans::start_part("wait for records");
        let news = Arc::default();
        let mut _watches = self.watch(request, &news);
        let stop = &self.context.client.stop;
        let mut must_end = false;
        loop {
            match session.activate_changed(read_conditions(&self.context, request), Instant::now()) {
                Some(topics) if cost_of(&topics) < LONG_WORK_BYTES => {
                    request.topics = topics;
                    _watches = self.watch(request, &news);
                }
                // The next request reserves the memory and the thread for that many partitions.
                Some(_) => must_end = true,
                None => {}
            }
            // The watch started before this read, so no change is missed.
            let result = self.read_partitions(request).await;
            let is_over = must_end || stop.is_requested() || Instant::now() >= deadline;
            if result.is_enough(bytes_min) || is_over {
                return result;
            }
            drop(result);
            // Always read again, whether the wait ended because of a change, a timeout or a
            // shutdown.
            must_end = tokio::select! {
                _ = timeout_at(deadline, stop.or(news.notified())) => false,
                () = session.wait_for_change() => false,
                // The request itself uses memory while it waits.
                () = self.context.client.memory.release_requested(self.context.arrived) => true,
            };
        }
    }

    fn watch(&self, request: &FetchRequest, notify: &Arc<Notify>) -> Vec<Watch> {
        let partitions = request.topics.iter().flat_map(|topic| {
            let name = TopicRef::new(self.by_id, &topic.topic, topic.topic_id);
            topic.partitions.iter().filter_map(move |requested| {
                self.context.server.partitions.requested(name, requested.partition).ok()
            })
        });
        partitions.map(|partition| partition.watch(PartitionEvent::Committed, notify)).collect()
    }

    /// Reads as many records as the user's memory allows. Keeps none while it waits for memory.
    async fn read_partitions(&self, request: &FetchRequest) -> FetchResult {
        cpu::take_turn().await;
        let account = &self.context.accounts.responses;
        let mut memory = Reservation::default();
        let mut bytes_max = account.offer(self.bytes_max);
        loop {
            let mut result =
                self.read_once(request, FetchResult { bytes_max, memory, ..FetchResult::default() }).await;
            let needs_no_memory = result.bytes <= UNRESERVED_BYTES / 2;
            if result.missing_bytes == 0
                && (needs_no_memory || account.try_grow(&mut result.memory, result.bytes))
            {
                result.memory.shrink_to(result.bytes);
                // A reduced response might never reach the client's minimum size.
                result.urgent |= bytes_max < self.bytes_max && result.bytes >= bytes_max / 2;
                return result;
            }
            let needed = result.bytes.max(result.missing_bytes);
            drop(result);
            memory = account.reserve(needed).await;
            bytes_max = self.bytes_max.min(needed);
        }
    }

    async fn read_once(&self, request: &FetchRequest, mut result: FetchResult) -> FetchResult {
        let changes = self.context.server.image.change_count();
        // Checked on each read, because permissions can change during a long poll.
        let readable = self.readable_topics(request);
        for (topic, readable) in request.topics.iter().zip(&readable) {
            for requested in &topic.partitions {
                let readable = match readable {
                    Ok(readable) => readable,
                    Err(code) => {
                        result.partitions.push(FetchedPartition::failed(requested.partition, *code));
                        result.urgent = true;
                        continue;
                    }
                };
                let fetched = self.find_and_read(readable, requested, &mut result).await;
                result.urgent |= fetched.is_err();
                result
                    .partitions
                    .push(fetched.unwrap_or_else(|code| FetchedPartition::failed(requested.partition, code)));
            }
        }
        if result.bytes > 0 && changes != self.context.server.image.change_count() {
            self.remove_denied(request, &mut result);
        }
        result
    }

    /// Checks the permissions again, because a copy of records can arrive with its DENY during a
    /// read.
    fn remove_denied(&self, request: &FetchRequest, result: &mut FetchResult) {
        let mut partitions = result.partitions.iter_mut();
        for (topic, readable) in request.topics.iter().zip(self.readable_topics(request)) {
            for (requested, fetched) in topic.partitions.iter().zip(partitions.by_ref()) {
                if let Err(code) = readable {
                    *fetched = FetchedPartition::failed(requested.partition, code);
                }
            }
        }
    }

    /// Checks which topics the sender may read.
    fn readable_topics<'a>(&self, request: &'a FetchRequest) -> Vec<Result<ReadableTopic<'a>, ErrorCode>> {
        let by_id = self.by_id;
        let topics = request.topics.iter();
        let topics = topics.map(|topic| TopicRef::new(by_id, &topic.topic, topic.topic_id));
        self.context.check_topics(topics)
    }

    async fn find_and_read(
        &self,
        readable: &ReadableTopic<'_>,
        requested: &FetchPartition,
        result: &mut FetchResult,
    ) -> Result<FetchedPartition, ErrorCode> {
        let topic = readable.resource().topic;
        let deadline = self.context.arrived + ROLE_WAIT;
        let partition = self
            .context
            .server
            .partitions
            .leader_partition_until(topic, requested.partition, deadline)
            .await?;
        self.read_partition(&partition, requested, result).await.map_err(|error| error.code())
    }

    /// Returns a replica in the consumer's rack that has the records, if this replica is in another
    /// rack (KIP-392).
    fn preferred_replica(&self, partition: &Partition, from: Offset) -> Option<BrokerId> {
        if self.rack.is_empty() {
            return None;
        }
        partition.preferred_replica(&self.rack, from, |id| self.in_rack.contains(&id).then_some(&*self.rack))
    }

    fn note_out_of_range(&self, partition: &Partition, error: &PartitionError) {
        let PartitionError::OffsetOutOfRange { offset, range } = error else { return };
        let (context, name) = (&self.context, partition.name());
        context.note_error(error.code(), name.topic.as_str(), &error.to_string());
        if *offset < range.start && !context.is_from_broker() {
            let place = (name.topic.as_str(), name.partition.0);
            context.server.activity.usage.note_missed(context.client_id(), place, offset.0, range.start.0);
        }
    }

    async fn read_partition(
        &self,
        partition: &Arc<Partition>,
        requested: &FetchPartition,
        result: &mut FetchResult,
    ) -> Result<FetchedPartition, PartitionError> {
        let bytes_left = result.bytes_max.saturating_sub(result.bytes);
        let bytes_max = usize::try_from(requested.partition_max_bytes).unwrap_or(0).min(bytes_left);
        let from = Offset(requested.fetch_offset);
        let preferred = self.preferred_replica(partition, from);
        let reader = self.reader(requested);
        let mark = partition.commit_mark();
        let planned = partition.plan_client_read(reader, from, bytes_max, self.context.arrived).await;
        let planned = planned.inspect_err(|error| self.note_out_of_range(partition, error))?;
        let offsets = planned.offsets.clone();
        result.urgent |= offsets.diverged.is_some() || preferred.is_some();
        let is_first = result.bytes == 0;
        let mut read = ReadRecords::default();
        if preferred.is_none() && result.missing_bytes == 0 && (is_first || bytes_max > 0) {
            let is_ready = planned.is_ready();
            read = self.read(planned, bytes_max, result).await?;
            if !is_first && read.size_bytes() > bytes_left {
                read.pieces.clear();
                if !is_ready {
                    // Do not read and discard a batch of each remaining partition.
                    result.bytes_max = result.bytes;
                }
            }
            result.urgent |= !is_ready && !read.pieces.is_empty();
        }
        result.bytes += read.size_bytes();
        let end = match self.isolation {
            Isolation::ReadUncommitted => offsets.high_watermark,
            Isolation::ReadCommitted => offsets.last_stable,
        };
        if from == end && offsets.diverged.is_none() && preferred.is_none() {
            result.caught_up.push((result.partitions.len(), mark));
        }
        let aborted = read.aborted.map(|aborted| {
            let transaction = |it: commit_log::AbortedTransaction| AbortedTransaction {
                producer_id: it.producer.0,
                first_offset: it.first.0,
            };
            aborted.into_iter().map(transaction).collect()
        });
        let diverging_epoch = offsets.diverged.map_or_else(EpochEndOffset::default, |end| EpochEndOffset {
            epoch: end.epoch.0,
            end_offset: end.end.0,
        });
        let data = PartitionData {
            partition_index: requested.partition,
            high_watermark: offsets.high_watermark.0,
            last_stable_offset: offsets.last_stable.0,
            log_start_offset: offsets.log_start.0,
            diverging_epoch,
            aborted_transactions: aborted,
            preferred_read_replica: preferred.map_or(NO_REPLICA, |id| id.0),
            ..PartitionData::default()
        };
        Ok(FetchedPartition { data, records: read.pieces })
    }

    /// Reads cached records directly, and on-disk records on another thread. Returns no records if
    /// no memory is available for a read from disk.
    async fn read(
        &self,
        planned: PlannedRead,
        bytes_max: usize,
        result: &mut FetchResult,
    ) -> Result<ReadRecords, PartitionError> {
        if planned.is_ready() {
            return planned.read();
        }
        let is_first = result.bytes == 0;
        let needed = if is_first { bytes_max.max(FIRST_BATCH_BYTES) } else { result.bytes + bytes_max };
        if !self.context.accounts.responses.try_grow(&mut result.memory, needed) {
            result.missing_bytes = if is_first { needed } else { 0 };
            return Ok(ReadRecords::default());
        }
        planned.load().await
    }

    fn reader(&self, requested: &FetchPartition) -> Reader {
        Reader {
            isolation: self.isolation,
            leader_epoch: known_epoch(requested.current_leader_epoch),
            last_fetched_epoch: known_epoch(requested.last_fetched_epoch),
            from_follower: self.context.version() >= FOLLOWERS_SINCE,
        }
    }

    /// Adds the current leaders of partitions for which the client contacted the wrong broker
    /// (KIP-951).
    fn add_leaders(&self, response: &mut FetchResponse) {
        let mut nodes: BTreeMap<i32, Node> = BTreeMap::new();
        for topic in &mut response.responses {
            let name = TopicRef::new(self.by_id, &topic.topic, topic.topic_id);
            for data in topic.partitions.iter_mut().filter(|data| needs_new_leader(data.error_code)) {
                let Some((hint, node)) = self.context.other_leader(name, data.partition_index) else {
                    continue;
                };
                data.current_leader =
                    LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
                nodes.insert(node.id, node);
            }
        }
        let endpoint =
            |node: Node| NodeEndpoint { node_id: node.id, host: node.host, port: node.port, rack: node.rack };
        response.node_endpoints = nodes.into_values().map(endpoint).collect();
    }

    fn update_metrics(&self, response: &FetchResponse) {
        let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
        let metrics = &self.context.server.metrics;
        let failures = partitions().filter(|data| !data.error_code.is_none()).count();
        metrics.fetch_requests.inc_by(partitions().count() as u64);
        metrics.failed_fetch.inc_by(failures as u64);
        for topic in &response.responses {
            let bytes: u64 = topic.partitions.iter().map(|data| data.records.len() as u64).sum();
            if bytes == 0 {
                continue;
            }
            if topic.topic.is_empty() {
                metrics.bytes_out.add_by_id(TopicId(topic.topic_id), bytes);
            } else {
                metrics.bytes_out.add(&topic.topic, bytes);
            }
        }
    }
}

impl FetchResult {
    fn is_enough(&self, bytes: usize) -> bool {
        self.urgent || self.bytes >= bytes
    }
}

impl FetchedPartition {
    fn failed(partition_index: i32, error_code: ErrorCode) -> Self {
        let data = PartitionData {
            partition_index,
            error_code,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            ..PartitionData::default()
        };
        Self { data, records: Vec::new() }
    }

    /// Returns the partition's response. Records that span several buffers are moved to `records`,
    /// and the response gets a placeholder for them.
    fn into_data(mut self, records: &mut Vec<Vec<Bytes>>) -> PartitionData {
        let mut pieces = self.records;
        self.data.records = match pieces.len() {
            0 => Records::default(),
            1 => Records::Bytes(pieces.pop().unwrap_or_default()),
            _ => {
                let len: usize = pieces.iter().map(Bytes::len).sum();
                records.push(pieces);
                Records::Deferred(u32::try_from(len).unwrap_or(u32::MAX))
            }
        };
        self.data
    }
}

/// Topics are not merged, because clients repeat them to set the order of partitions.
fn merge_repeats(request: &mut FetchRequest) {
    if let [topic] = request.topics.as_slice()
        && topic.partitions.is_sorted_by(|first, second| first.partition < second.partition)
    {
        return;
    }
    let mut seen: BTreeMap<_, BTreeSet<i32>> = BTreeMap::new();
    for topic in &mut request.topics {
        let seen = seen.entry((topic.topic_id, topic.topic.as_str())).or_default();
        topic.partitions.retain(|it| seen.insert(it.partition));
    }
}

#[cfg(test)]
mod tests {
    use common::{Broker, BrokerStatus, ClusterId, IncarnationId, Listener, MetadataVersion};
    use metadata_core::Event;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn consumers_are_redirected_only_to_brokers_with_their_listener() {
        let mut state = State::new(ClusterId("test".to_owned()));
        let listener = |text: &str| text.parse::<Listener>().unwrap();
        let internal = listener("INTERNAL://10.0.0.1:1");
        let external = listener("EXTERNAL://example.com:2");
        let registrations = [(1, vec![internal.clone(), external.clone()]), (2, vec![internal.clone()])];
        for (id, listeners) in registrations {
            let broker = Broker {
                broker_id: BrokerId(id),
                broker_epoch: BrokerEpoch(1),
                incarnation_id: IncarnationId(Uuid::nil()),
                directory_id: None,
                directory_stamp: None,
                disk_lost_at: None,
                demotion: None,
                public_key: None,
                host: "localhost".to_owned(),
                port: 1,
                kafka_port: Some(1),
                listeners,
                rack: Some("a".to_owned()),
                remote_storage: false,
                capacity: None,
                status: BrokerStatus::Online,
            };
            state.evolve(MetadataVersion(1), &Event::BrokerRegistered { broker });
        }
        let ids = |listener: &Listener| Vec::from_iter(brokers_in_rack(&state, "a", &listener.name));
        assert_eq!(ids(&internal), [BrokerId(1), BrokerId(2)]);
        assert_eq!(ids(&external), [BrokerId(1)]);
    }

    #[test]
    fn only_short_waits_for_any_record_are_shortened() {
        let wait_ms = |max_wait_ms, min_bytes, is_shortened| {
            let request = FetchRequest { max_wait_ms, min_bytes, ..FetchRequest::default() };
            wait_of(&request, is_shortened).as_millis()
        };
        assert_eq!([wait_ms(500, 1, true), wait_ms(10, 1, true), wait_ms(-1, 1, true)], [25, 10, 0]);
        assert_eq!([wait_ms(500, 1, false), wait_ms(500, 2, true), wait_ms(501, 1, true)], [500, 500, 501]);
    }
}
