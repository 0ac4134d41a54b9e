//! ShareFetch (78), versions 1 and 2: delivers records to the members of share groups (KIP-932).
//!
//! - A request can contain acknowledgements. They are applied first, and stored while records are
//!   read. The response waits for both.
//! - The response contains whole batches, and the ranges of the records that the member has
//!   acquired.
//! - A long poll ends when records are available, including records that another member has
//!   released.
//! - With `IsRenewAck`, the request only extends locks and fetches nothing.
//! - With `MaxBytes` 0, the request acquires no records. `MinBytes` has no effect.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use access::{operations::Read, quota::QuotaKey};
use bytes::Bytes;
use common::{TopicId, limits::GROUP_ID_BYTES_MAX};
use futures_util::future::join_all;
use kafka_wire::{
    Records,
    messages::{
        ShareFetchRequest, ShareFetchResponse,
        share_fetch::{
            AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
        },
    },
};
use replica_manager::{ROLE_WAIT, TopicRef};
use runtime::{budget::Reservation, cpu};
use settings::broker_config;
use share::StateError;
use shares::{
    AcquireOptions, GroupPartition, MissingStart, NO_MEMORY, OWNER_TIMEOUT, PendingAcknowledgement,
    RecordWaiter, RequestedBatch, SHARE_MEMORY_EXHAUSTED, ShareGroupSettings, ShareReader, retry_until_owned,
    sessions::{CLOSE, OPEN, PartitionKey, Reported, SessionKey, SessionPartition},
};
use tokio::time::{Instant, timeout_at};

use super::{
    prelude::*,
    shared::topics::{Node, needs_new_leader},
};
use crate::{cost::LONG_WORK_BYTES, writer::RequestOutcome};

/// The maximum duration of a long poll.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The number of states that are loaded at the same time.
const CONCURRENT_LOADS: usize = 32;

/// The cost of a partition of the session, in bytes.
const PARTITION_COST_BYTES: usize = 512;

/// `ShareAcquireMode` that makes `MaxRecords` a strict limit.
const RECORD_LIMIT: i8 = 1;

/// The sentinel for an unknown leader. The default of 0 would look like a broker id to clients.
const NO_LEADER: LeaderIdAndEpoch = LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };

impl Api for ShareFetchRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Read)]),
        "Read on the group and the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Prompt;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_fetch(refusal, handle)
    }
}

async fn handle(context: RequestContext, request: ShareFetchRequest) -> RequestOutcome {
    let (response, memory) = fetch(&context, request).await;
    context.respond_with_records(response, Vec::new(), memory)
}

async fn fetch(
    context: &RequestContext,
    mut request: ShareFetchRequest,
) -> (ShareFetchResponse, Reservation) {
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(WAIT_MAX);
    let deadline = context.arrived + wait;
    let groups = &context.server.shares;
    let connection = context.client.share.id;
    let reader = reader(context);
    let release = |key: &SessionKey| groups.release(key);
    let begun = check(context, &request).and_then(|key| {
        if request.share_session_epoch == OPEN {
            let sessions_max = context.server.config.get(broker_config::GROUP_SHARE_MAX_SHARE_SESSIONS);
            groups.sessions.open(&reader, &key, connection, sessions_max, release)?;
        } else {
            groups.sessions.begin(&key, request.share_session_epoch, connection)?;
        }
        Ok(key)
    });
    let key = match begun {
        Ok(key) => key,
        Err(error_code) => return (reject(context, error_code, deadline).await, Reservation::default()),
    };
    let acknowledged = acknowledge(context, &key, &reader, &mut request).await;
    let mut result = FetchResult::default();
    if request.share_session_epoch == CLOSE {
        groups.close(&key, connection);
    } else {
        let requested = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
        });
        let added: Vec<PartitionKey> = requested.collect();
        let removed = request.forgotten_topics_data.iter();
        let removed = removed.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)));
        let removed: Vec<PartitionKey> = removed.collect();
        let partitions = match groups.sessions.update(&reader, &key, &added, &removed, release) {
            Ok(partitions) => partitions,
            Err(code) => return (reject(context, code, deadline).await, Reservation::default()),
        };
        // As in Kafka, a response has either records or a throttle time.
        let is_throttled = !context.charge(QuotaKey::ConsumerByteRate, 0.0).is_zero();
        if !request.is_renew_ack && !is_throttled {
            let fetch =
                ShareFetch { context, key: &key, reader, options: options(context, &request), deadline };
            result = fetch.run(&partitions, !acknowledged.is_empty()).await;
            cpu::credit_records(result.bytes);
            context.charge_silently(QuotaKey::ConsumerByteRate, result.bytes as f64);
        }
    }
    for (partition, pending) in acknowledged {
        let code = pending.result().await;
        result.data(partition).acknowledge_error_code = code;
    }
    let memory = std::mem::take(&mut result.memory);
    (respond(context, &key, result), memory)
}

/// Checks the fields that do not depend on the session.
fn check(context: &RequestContext, request: &ShareFetchRequest) -> Result<SessionKey, ErrorCode> {
    let has_acknowledgements = || {
        let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| !partition.acknowledgement_batches.is_empty())
    };
    let fetches = request.max_wait_ms != 0
        || request.min_bytes != 0
        || request.max_bytes != 0
        || request.max_records != 0
        || request.batch_size != 0;
    if request.is_renew_ack && fetches || request.share_session_epoch == OPEN && has_acknowledgements() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    session_key(context, request.group_id.as_deref(), request.member_id.as_deref())
}

/// Returns the client as a reader of share groups.
pub(super) fn reader(context: &RequestContext) -> ShareReader {
    ShareReader::new(context.client.session.work_owner(), context.accounts.class)
}

/// Returns the key of a session. Both ids are required.
pub(super) fn session_key(
    context: &RequestContext,
    group_id: Option<&str>,
    member_id: Option<&str>,
) -> Result<SessionKey, ErrorCode> {
    match (group_id, member_id) {
        (Some(group_id), _) if group_id.len() > GROUP_ID_BYTES_MAX => Err(ErrorCode::INVALID_GROUP_ID),
        (Some(group_id), Some(member_id)) if !group_id.is_empty() && !member_id.is_empty() => {
            Ok(SessionKey::new(group_id, context.client.session.principal().name(), member_id))
        }
        _ => Err(ErrorCode::INVALID_REQUEST),
    }
}

/// Returns an error for the whole request. Clients retry immediately when the session table is
/// full, so this response is delayed.
async fn reject(context: &RequestContext, error_code: ErrorCode, deadline: Instant) -> ShareFetchResponse {
    if error_code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
        let _ = context.client.stop.or(tokio::time::sleep_until(deadline)).await;
    }
    ShareFetchResponse { error_code, ..ShareFetchResponse::default() }
}

fn options(context: &RequestContext, request: &ShareFetchRequest) -> AcquireOptions {
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0);
    let bytes_max = bytes_max.min(context.server.limits.fetch_bytes_max).min(context.fetch_quota_bytes());
    let bytes_max = context.accounts.responses.offer(bytes_max);
    AcquireOptions {
        // Read at least 1 byte, because a 0-byte read would find no batch on disk.
        bytes_max: if request.max_bytes > 0 { bytes_max.max(1) } else { 0 },
        records_max: request.max_records.max(1).into(),
        is_strict: request.share_acquire_mode == RECORD_LIMIT,
        range_records_max: request.batch_size.into(),
        lock_duration_ms: None,
        isolation: None,
        may_wait: true,
    }
}

/// Applies the acknowledgements of a request.
async fn acknowledge(
    context: &RequestContext,
    key: &SessionKey,
    reader: &ShareReader,
    request: &mut ShareFetchRequest,
) -> Vec<(PartitionKey, PendingAcknowledgement)> {
    let mut pending = Vec::new();
    for topic in &mut request.topics {
        for partition in &mut topic.partitions {
            let batches = std::mem::take(&mut partition.acknowledgement_batches).into_iter();
            let batches: Vec<RequestedBatch> = batches
                .map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types))
                .collect();
            if batches.is_empty() {
                continue;
            }
            let id = (topic.topic_id, partition.partition_index);
            let started = match find(context, reader, &key.group_id, id, context.arrived + ROLE_WAIT).await {
                Ok(found) => {
                    PendingAcknowledgement::start(&found, reader, &key.holder, batches, request.is_renew_ack)
                }
                Err(code) => PendingAcknowledgement::Complete(code),
            };
            pending.push((id, started));
        }
    }
    pending
}

/// Returns the state of a partition for a group, if the client may read the topic.
pub(super) async fn find(
    context: &RequestContext,
    reader: &ShareReader,
    group_id: &str,
    (topic_id, index): PartitionKey,
    deadline: Instant,
) -> Result<Arc<GroupPartition>, ErrorCode> {
    let allowed = context.check_topic::<Read>(TopicRef::Id(topic_id))?;
    let partition =
        context.server.partitions.leader_partition_until(allowed.resource().topic, index, deadline).await?;
    context
        .server
        .shares
        .partitions
        .get(reader, group_id, &partition, MissingStart::Determine(&context.requester()))
        .await
}

/// A fetch in progress.
struct ShareFetch<'a> {
    context: &'a RequestContext,
    key: &'a SessionKey,
    reader: ShareReader,
    options: AcquireOptions,
    deadline: Instant,
}

/// The result of reading all partitions once.
#[derive(Default)]
struct FetchResult {
    partitions: BTreeMap<PartitionKey, PartitionData>,
    bytes: usize,
    records: i64,
    /// Whether the response must be sent without waiting for records.
    is_urgent: bool,
    /// `None`: no records were acquired.
    lock_duration_ms: Option<i64>,
    memory: Reservation,
}

impl FetchResult {
    fn data(&mut self, (topic_id, partition_index): PartitionKey) -> &mut PartitionData {
        let new = || PartitionData { partition_index, current_leader: NO_LEADER, ..PartitionData::default() };
        self.partitions.entry((topic_id, partition_index)).or_insert_with(new)
    }
}

impl ShareFetch<'_> {
    /// Pays for the partitions of the session, which a small request can stand for, and reads them.
    /// Without memory, the response has no records.
    async fn run(&self, partitions: &[SessionPartition], is_urgent: bool) -> FetchResult {
        let context = self.context;
        let cost = partitions.len() * PARTITION_COST_BYTES;
        let is_long = cost >= LONG_WORK_BYTES;
        if is_long && !context.try_raise_cost(cost) {
            return FetchResult::default();
        }
        let result = pin!(self.read_until_available(partitions, is_urgent));
        match (is_long && !context.is_long_work).then(|| context.long_work_thread()) {
            Some(thread) => thread.run(result).await,
            None => result.await,
        }
    }

    /// Reads the partitions until records are available or the timeout expires.
    async fn read_until_available(&self, partitions: &[SessionPartition], is_urgent: bool) -> FetchResult {
        let stop = &self.context.client.stop;
        let mut waiter = RecordWaiter::default();
        let mut must_release_memory = false;
        self.load(partitions).await;
        loop {
            cpu::take_turn().await;
            let result = self.read(partitions, &mut waiter).await;
            let is_over = must_release_memory || stop.is_requested() || Instant::now() >= self.deadline;
            if is_urgent || result.is_urgent || result.records > 0 || is_over {
                return result;
            }
            // Always read again, whether the wait ended because of a notification, a timeout or a
            // shutdown.
            must_release_memory = tokio::select! {
                _ = timeout_at(self.deadline, stop.or(waiter.notified())) => false,
                // The request itself uses memory while it waits.
                () = self.context.client.memory.release_requested(self.context.arrived) => true,
            };
            // The client can lose its permission while it waits. Each read checks the topics.
            if !self.context.permissions().group(Operation::Read, &self.key.group_id) {
                return FetchResult::default();
            }
        }
    }

    /// Loads the states of new partitions concurrently. Otherwise, the last partitions would delay
    /// the records of the first, whose lock timers are already running.
    ///
    /// Waits for the states' owners, because a new group has no start offset until its state is
    /// loaded. Without this wait, a group that starts at `latest` would skip the records written
    /// before the client retries.
    async fn load(&self, partitions: &[SessionPartition]) {
        let new = partitions.iter().filter(|partition| partition.reported == Reported::Nothing);
        let new: Vec<PartitionKey> = new.map(|partition| partition.key).collect();
        let wait = self.context.arrived + ROLE_WAIT;
        let deadline = self.deadline.min(self.context.arrived + OWNER_TIMEOUT);
        let load = |key| {
            retry_until_owned(deadline, move || {
                find(self.context, &self.reader, &self.key.group_id, key, wait)
            })
        };
        for keys in new.chunks(CONCURRENT_LOADS) {
            // Errors are ignored here, because reading the partition reports them.
            let _ = self.context.client.stop.or(join_all(keys.iter().copied().map(&load))).await;
        }
    }

    async fn read(&self, partitions: &[SessionPartition], waiter: &mut RecordWaiter) -> FetchResult {
        let mut result = FetchResult::default();
        for SessionPartition { key, reported } in partitions {
            if self.is_full(&result) {
                waiter.remove(TopicId(key.0), key.1);
                continue;
            }
            if *reported != Reported::Success {
                result.data(*key);
            }
            if let Err(code) = self.read_partition(*key, waiter, &mut result).await {
                result.data(*key).error_code = fetch_error(code);
                if code == ErrorCode::GROUP_MAX_SIZE_REACHED {
                    result.data(*key).error_message = Some(StateError::MemoryExhausted.to_string());
                }
                if code == NO_MEMORY {
                    result.data(*key).error_message = Some(SHARE_MEMORY_EXHAUSTED.to_owned());
                }
                result.is_urgent |= *reported != Reported::Error;
            }
        }
        // A session without partitions does not wait.
        result.is_urgent |= partitions.is_empty();
        result
    }

    /// Whether the response has no room for another partition. The first batch can exceed limits.
    fn is_full(&self, result: &FetchResult) -> bool {
        let has_room = result.bytes < self.options.bytes_max && result.records < self.options.records_max;
        result.records > 0 && !has_room
    }

    async fn read_partition(
        &self,
        key: PartitionKey,
        waiter: &mut RecordWaiter,
        result: &mut FetchResult,
    ) -> Result<(), ErrorCode> {
        let wait = self.context.arrived + ROLE_WAIT;
        let partition = find(self.context, &self.reader, &self.key.group_id, key, wait).await?;
        if self.options.bytes_max == 0 {
            return Ok(());
        }
        waiter.add(&partition, partition.settings().isolation);
        let options = AcquireOptions {
            bytes_max: self.options.bytes_max.saturating_sub(result.bytes),
            records_max: self.options.records_max.saturating_sub(result.records),
            may_wait: result.records == 0,
            ..self.options
        };
        let acquired = partition
            .acquire(&self.reader, &self.key.holder, options, &self.context.accounts.responses)
            .await;
        let acquired = acquired.map_err(|error| error.code())?;
        if acquired.ranges.is_empty() {
            return Ok(());
        }
        result.bytes = result.bytes.saturating_add(acquired.pieces.iter().map(Bytes::len).sum());
        let records = acquired.ranges.iter().map(|range| (range.last - range.first).saturating_add(1));
        result.records = result.records.saturating_add(records.sum());
        result.lock_duration_ms = Some(partition.settings().share.record_lock_duration_ms);
        result.memory.merge(acquired.memory);
        let range = |range: share::AcquiredRange| AcquiredRecords {
            first_offset: range.first.0,
            last_offset: range.last.0,
            delivery_count: range.delivery_count,
        };
        let data = result.data(key);
        data.acquired_records = acquired.ranges.into_iter().map(range).collect();
        data.records = Records::Pieces(acquired.pieces);
        Ok(())
    }
}

/// Returns the error code for a partition that cannot be read. `KafkaShareConsumer.poll` fails on
/// any code that `ShareFetchCollector` does not recognize, such as a coordinator error.
fn fetch_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::REPLICA_NOT_AVAILABLE
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::FENCED_LEADER_EPOCH
        | ErrorCode::UNKNOWN_LEADER_EPOCH
        | ErrorCode::OFFSET_NOT_AVAILABLE
        | ErrorCode::UNKNOWN_TOPIC_ID => code,
        ErrorCode::FENCED_STATE_EPOCH => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        _ if code.is_retriable() => ErrorCode::OFFSET_NOT_AVAILABLE,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

/// Returns the lock duration for a response. Responses without records include it too, because Java
/// consumers report the value from the latest response. `known_ms` avoids a lookup of the settings.
pub(super) fn lock_timeout_ms(context: &RequestContext, key: &SessionKey, known_ms: Option<i64>) -> i32 {
    let settings = || ShareGroupSettings::of(&key.group_id, &context.server.config, &context.server.image);
    let duration_ms = known_ms.unwrap_or_else(|| settings().share.record_lock_duration_ms);
    i32::try_from(duration_ms).unwrap_or(i32::MAX)
}

fn respond(context: &RequestContext, key: &SessionKey, result: FetchResult) -> ShareFetchResponse {
    let mut nodes: BTreeMap<i32, Node> = BTreeMap::new();
    let mut topics: BTreeMap<uuid::Uuid, Vec<PartitionData>> = BTreeMap::new();
    for ((topic_id, index), mut data) in result.partitions {
        let reported = if data.error_code.is_none() { Reported::Success } else { Reported::Error };
        context.server.shares.sessions.set_reported(key, (topic_id, index), reported);
        if (needs_new_leader(data.error_code) || needs_new_leader(data.acknowledge_error_code))
            && let Some((hint, node)) = context.other_leader(TopicRef::Id(topic_id), index)
        {
            data.current_leader =
                LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
            nodes.insert(node.id, node);
        }
        if let bytes @ 1.. = data.records.len() {
            context.server.metrics.bytes_out.add_by_id(TopicId(topic_id), bytes as u64);
        }
        topics.entry(topic_id).or_default().push(data);
    }
    let endpoint =
        |node: Node| NodeEndpoint { node_id: node.id, host: node.host, port: node.port, rack: node.rack };
    let topic = |(topic_id, partitions)| ShareFetchableTopicResponse { topic_id, partitions };
    ShareFetchResponse {
        acquisition_lock_timeout_ms: lock_timeout_ms(context, key, result.lock_duration_ms),
        responses: topics.into_iter().map(topic).collect(),
        node_endpoints: nodes.into_values().map(endpoint).collect(),
        ..ShareFetchResponse::default()
    }
}

fn refusal(request: &ShareFetchRequest, guard: &Guard<'_>) -> Option<ShareFetchResponse> {
    if guard.group(Operation::Read, request.group_id.as_deref().unwrap_or_default()) {
        return None;
    }
    Some(ShareFetchResponse {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ..ShareFetchResponse::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_have_only_errors_that_java_consumers_know() {
        // From `ShareFetchCollector.handleInitializeErrors`. CORRUPT_MESSAGE ends a poll, too.
        let known = [-1, 3, 6, 9, 29, 56, 74, 75, 78, 100, 103];
        for code in ErrorCode::all().filter(|code| !code.is_none()) {
            let error = fetch_error(code);
            assert!(known.contains(&error.0), "{code} becomes {error}");
            assert!(error.is_retriable() || !code.is_retriable(), "{code} is retriable, {error} is not");
        }
    }
}
