//! The partition leader's side of polls and acknowledgements.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use access::Operation;
use common::{
    CollectTree, Offset, PartitionId, Topic, TopicId,
    pool::{Class, Requester},
};
use futures_util::{StreamExt as _, future::join_all, stream};
use http_api::{
    ErrorCode, Problem,
    group_reading::{
        AckRefusal, AckRequest, AckResponse, Availability, FinishedRecords, PollRequest, PollResponse,
        PolledRecord, RecordWait, RefusedRecord, TopicPartitionOffset, UnusedLease,
    },
};
use kafka_wire::ErrorCode as KafkaCode;
use record_service::{
    leased::{ConversionError, LeasedRange, RecordMemory, convert_leased},
    problems,
};
use runtime::clock;
use schemas::page_decoder;
use settings::TopicConfig;
use share::{
    AcknowledgeKind, AcknowledgedRange, AcquiredRange, DeliveryState, LeaseReply, OffsetRange, Owner,
    ReplyRefusal, StateBatch,
};
use shares::{LeasedRecords, MissingStart, RecordWaiter, SHARE_MEMORY_EXHAUSTED, SharedPartition};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::{
    consume::{
        lease::{Lease, LeasedPartition, owner},
        limits::check_partition_count,
        sender::GroupSender,
        worker_table::LeaseChange,
    },
    requests::{self, unknown_group},
    service::GroupService,
};

/// Number of partitions whose state is loaded at the same time.
const CONCURRENT_LOADS: usize = 32;

/// A poll reads no further partitions once its records reach this size in JSON.
const POLL_BYTES: usize = 8 << 20;

/// A partition that this broker leads.
struct LedPartition {
    topic: Arc<Topic>,
    id: PartitionId,
    shared: SharedPartition,
}

/// Returns the partitions of these topics that this broker leads, and the first problem encountered
/// with any other partition.
///
/// # Errors
/// Returns UNKNOWN_GROUP if the group has not started in one of the partitions.
async fn led_partitions(
    sender: &GroupSender,
    topics: &[String],
) -> Result<(Vec<LedPartition>, Option<Problem>), Problem> {
    let service = &sender.service;
    let topics = topics.iter().collect_tree::<BTreeSet<_>>();
    let mut led: Vec<(Arc<Topic>, PartitionId)> = Vec::new();
    service.image.read(|state| {
        for topic in topics.iter().filter_map(|name| state.topic(name)) {
            let ids = (0..).map(PartitionId).zip(&topic.partitions);
            let own = ids.filter(|(_, partition)| partition.leader == Some(service.broker_id));
            led.extend(own.map(|(id, _)| (Arc::clone(topic), id)));
        }
    });
    check_partition_count(led.len())?;
    let load = stream::iter(led).map(|(topic, id)| async move {
        let shared = shared_partition(sender, topic.topic_id, id).await?;
        Ok::<_, Problem>(LedPartition { topic, id, shared })
    });
    let loaded: Vec<Result<LedPartition, Problem>> = load.buffered(CONCURRENT_LOADS).collect().await;
    let mut partitions = Vec::with_capacity(loaded.len());
    let mut first_problem = None;
    for loaded in loaded {
        match loaded {
            Ok(partition) => partitions.push(partition),
            Err(problem) if problem.code == ErrorCode::UnknownGroup => return Err(problem),
            Err(problem) => {
                first_problem.get_or_insert(problem);
            }
        }
    }
    Ok((partitions, first_problem))
}

async fn shared_partition(
    sender: &GroupSender,
    topic: TopicId,
    partition: PartitionId,
) -> Result<SharedPartition, Problem> {
    let GroupSender { service, group_id, reader, .. } = sender;
    let shared =
        service.shares.shared_partition(reader, group_id, topic, partition, MissingStart::Refuse).await;
    shared.map_err(|code| from_share_code(group_id, partition, code))
}

/// Converts a share group error code to a problem. All problems except `UNKNOWN_GROUP` are
/// transient.
fn from_share_code(group_id: &str, partition: PartitionId, code: KafkaCode) -> Problem {
    if code == KafkaCode::GROUP_ID_NOT_FOUND {
        return unknown_group(group_id);
    }
    if code == KafkaCode::THROTTLING_QUOTA_EXCEEDED {
        return Problem::new(ErrorCode::Overloaded, SHARE_MEMORY_EXHAUSTED);
    }
    if code == KafkaCode::GROUP_MAX_SIZE_REACHED {
        let detail = format!("group `{group_id}`: {}", share::StateError::MemoryExhausted);
        return Problem::new(ErrorCode::Overloaded, detail);
    }
    let detail = format!("partition {partition} is not ready for group `{group_id}`: {code}");
    Problem::new(ErrorCode::LeaderUnreachable, detail).with("partition", partition.0)
}

/// Releases the leased records if the request ends before its response is ready.
struct LeaseGuard {
    owner: Owner,
    leased: Vec<(SharedPartition, Vec<AcquiredRange>)>,
}

impl LeaseGuard {
    /// Disarms the guard once the response is ready.
    fn disarm(mut self) {
        self.leased.clear();
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        for (partition, ranges) in &self.leased {
            partition.give_back(&self.owner, ranges);
        }
    }
}

/// Leases records from the partitions that this broker leads. Each poll starts with a different
/// partition. Also returns the memory reserved for the records.
///
/// # Errors
/// Returns UNKNOWN_GROUP if the group has not started in one of the partitions. Other problems are
/// returned only if no records were leased.
pub(crate) async fn lease(
    sender: &GroupSender,
    request: &PollRequest,
) -> Result<(PollResponse, Vec<RecordMemory>), Problem> {
    let GroupSender { service, group_id, permissions, .. } = sender;
    let (mut partitions, mut problem) = led_partitions(sender, &request.topics).await?;
    let first = usize::try_from(clock::unix_ms()).unwrap_or(0) % partitions.len().max(1);
    partitions.rotate_left(first);
    let id = Uuid::new_v4();
    // Compute the expiry from this point: the first records are locked now, and reading the rest
    // takes time.
    let started_ms = service.partitions.services().wall_clock().now().ms;
    let mut poll = LeaderPoll {
        service,
        permissions,
        group_id,
        request,
        guard: LeaseGuard { owner: owner(id), leased: Vec::new() },
        records: Vec::new(),
        lease: Lease { id, partitions: Vec::new() },
        memory: Vec::new(),
        bytes: 0,
    };
    for partition in &partitions {
        if poll.is_full() {
            break;
        }
        if let Err(error) = poll.lease_partition(partition).await {
            problem.get_or_insert(error);
        }
    }
    let LeaderPoll { guard, records, lease, memory, .. } = poll;
    guard.disarm();
    let opened = (!records.is_empty()).then_some(LeaseChange::Held { id, ms: request.lease_ms });
    sender.note_request(opened, 0);
    if records.is_empty() {
        return problem.map_or_else(|| Ok((PollResponse::default(), Vec::new())), Err);
    }
    let expires_at = Some(started_ms.saturating_add(request.lease_ms));
    Ok((PollResponse { lease: Some(lease.to_string()), expires_at, records }, memory))
}

/// A poll in progress.
struct LeaderPoll<'a> {
    service: &'a GroupService,
    permissions: &'a auth::Permissions,
    group_id: &'a str,
    request: &'a PollRequest,
    guard: LeaseGuard,
    records: Vec<PolledRecord>,
    lease: Lease,
    memory: Vec<RecordMemory>,
    /// Size of the batches that were converted.
    bytes: usize,
}

impl LeaderPoll<'_> {
    fn is_full(&self) -> bool {
        let has_large_record = matches!(self.memory.last(), Some(RecordMemory::Large { .. }));
        has_large_record || self.records.len() >= self.request.max_records || self.bytes >= POLL_BYTES
    }

    async fn lease_partition(&mut self, partition: &LedPartition) -> Result<(), Problem> {
        let LedPartition { topic, id, shared } = partition;
        let owner = self.guard.owner.clone();
        let records_max = self.request.max_records.saturating_sub(self.records.len());
        let records_max = i64::try_from(records_max).unwrap_or(i64::MAX);
        let leased = shared.lease(&owner, records_max, self.request.lease_ms).await;
        let topic_name = topic.topic_name.as_str();
        let leased = leased.map_err(|error| {
            let problem = problems::from_partition_error(&error, topic_name, *id);
            match problem.code {
                ErrorCode::LeaderNotAvailable => Problem::new(ErrorCode::LeaderUnreachable, problem.detail),
                _ => problem,
            }
        })?;
        let LeasedRecords { batches, ranges, .. } = leased;
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(()) };
        self.guard.leased.push((shared.clone(), ranges.clone()));
        if let Err(code) = shared.store_lease(self.request.lease_ms).await {
            shared.give_back(&owner, &ranges);
            return Err(from_share_code(self.group_id, *id, code));
        }
        self.bytes += batches.iter().map(bytes::Bytes::len).sum::<usize>();
        let format = self.request.format;
        let is_first = self.records.is_empty();
        let range = LeasedRange { partition: *id, first: first.first, last: last.last, format, is_first };
        let decoder = page_decoder(&self.service.schema_cache, self.permissions, topic_name, format);
        let converted =
            match convert_leased(&self.service.records, shared.log(), batches, range, decoder).await {
                Ok(converted) => converted,
                Err(error) => return Err(give_up(shared, &owner, &ranges, error)),
            };
        self.memory.extend(converted.memory);
        let is_leased = |offset: Offset| find(&ranges, offset).is_some();
        let offsets: Vec<Offset> = converted.records.iter().map(|record| record.offset).collect();
        let offsets: Vec<Offset> = offsets.into_iter().filter(|offset| is_leased(*offset)).collect();
        let split = LeasedOffsets::split(&ranges, &offsets, converted.next);
        shared.settle(&owner, &split.gaps);
        shared.give_back(&owner, &split.unread);
        for record in converted.records {
            if let Some(range) = find(&ranges, record.offset) {
                let topic = topic_name.to_owned();
                let delivery_count = range.delivery_count;
                self.records.push(PolledRecord { topic, delivery_count, record });
            }
        }
        if !split.returned.is_empty() {
            self.lease.partitions.push(LeasedPartition {
                topic_id: topic.topic_id,
                partition: *id,
                state_epoch: shared.state_epoch(),
                signature: shared.sign(self.lease.id, &split.returned),
                ranges: split.returned,
            });
        }
        Ok(())
    }
}

/// Ends the lease on records that cannot be converted. Unreadable records are rejected, so that
/// they become dead letters and do not block the group.
fn give_up(
    shared: &SharedPartition,
    owner: &Owner,
    ranges: &[AcquiredRange],
    error: ConversionError,
) -> Problem {
    match error {
        ConversionError::Busy(problem) => {
            shared.give_back(owner, ranges);
            problem
        }
        ConversionError::Unreadable { problem, reason, next } => {
            let split = LeasedOffsets::split(ranges, &[], next);
            let unreadable = split.gaps.iter().map(|gap| OffsetRange { first: gap.first, last: gap.last });
            shared.reject(owner, &unreadable.collect::<Vec<_>>(), &reason);
            shared.give_back(owner, &split.unread);
            *problem
        }
    }
}

/// Returns the range that contains an offset.
fn find(ranges: &[AcquiredRange], offset: Offset) -> Option<&AcquiredRange> {
    let index = ranges.partition_point(|range| range.last < offset);
    ranges.get(index).filter(|range| range.first <= offset)
}

/// The leased offsets, classified by the result of the conversion.
#[derive(Debug, Default, PartialEq, Eq)]
struct LeasedOffsets {
    /// Records in the response.
    returned: Vec<OffsetRange>,
    /// Offsets at which the log has no record.
    gaps: Vec<AcknowledgedRange>,
    /// Records that do not fit into the response.
    unread: Vec<AcquiredRange>,
}

impl LeasedOffsets {
    /// Classifies the offsets in `ranges`. `returned` lists the offsets in the response, all of
    /// which are leased. The conversion stopped before `next`.
    fn split(ranges: &[AcquiredRange], returned: &[Offset], next: Offset) -> Self {
        let mut split = Self::default();
        let mut returned = returned.iter().copied().peekable();
        for range in ranges {
            if range.last >= next {
                split.unread.push(AcquiredRange { first: range.first.max(next), ..*range });
            }
            let mut from = range.first;
            let end = (range.last + 1).min(next);
            while let Some(offset) = returned.next_if(|offset| *offset < end) {
                split.add_gap(from, offset);
                match split.returned.last_mut() {
                    Some(before) if before.last + 1 == offset => before.last = offset,
                    _ => split.returned.push(OffsetRange { first: offset, last: offset }),
                }
                from = offset + 1;
            }
            split.add_gap(from, end);
        }
        split
    }

    /// Adds the offsets from `first` (inclusive) to `end` (exclusive) as a gap.
    fn add_gap(&mut self, first: Offset, end: Offset) {
        if first < end {
            let last = Offset(end.0.saturating_sub(1));
            self.gaps.push(AcknowledgedRange { first, last, kind: AcknowledgeKind::Gap });
        }
    }
}

/// Waits until one of the partitions that this broker leads has records.
///
/// # Errors
/// Returns the same errors as [`lease`].
pub(crate) async fn wait(sender: &GroupSender, request: &RecordWait) -> Result<Availability, Problem> {
    let deadline = Instant::now() + Duration::from_millis(request.max_wait_ms);
    let (partitions, problem) = led_partitions(sender, &request.topics).await?;
    if let Some(problem) = problem.filter(|_| partitions.is_empty()) {
        return Err(problem);
    }
    let _memory = sender.charge_wait(&request.topics, partitions.len())?;
    let mut waiter = RecordWaiter::default();
    loop {
        // Notifications are one-shot, so register again on each iteration.
        for partition in &partitions {
            partition.shared.wait(&mut waiter);
        }
        let has_news = |partition: &LedPartition| {
            let shared = &partition.shared;
            // If the share partition is no longer current, the next request finds the new state or
            // the new leader.
            !shared.is_current() || shared.has_records()
        };
        if partitions.iter().any(has_news) {
            return Ok(Availability { available: true });
        }
        if timeout_at(deadline, waiter.notified()).await.is_err() {
            return Ok(Availability { available: false });
        }
    }
}

/// Releases a lease that never reached the reader.
pub(crate) async fn give_back(sender: &GroupSender, unused: &UnusedLease) -> Result<(), Problem> {
    let lease: Lease = unused.lease.parse()?;
    sender.note_request(Some(LeaseChange::Ended(lease.id)), 0);
    for leased in &lease.partitions {
        // If the partition has a new leader, it holds none of this broker's leases.
        let found = shared_partition(sender, leased.topic_id, leased.partition).await;
        let Ok(shared) = found else { continue };
        let range =
            |range: &OffsetRange| AcquiredRange { first: range.first, last: range.last, delivery_count: 0 };
        shared.give_back(&lease.owner(), &leased.ranges.iter().map(range).collect::<Vec<_>>());
    }
    Ok(())
}

/// Acknowledges records in partitions that this broker leads. Safe to retry.
///
/// # Errors
/// Returns LEASE_EXPIRED if other readers have received all of the records.
pub(crate) async fn acknowledge(sender: &GroupSender, request: &AckRequest) -> Result<AckResponse, Problem> {
    let lease: Lease = request.lease.parse()?;
    let acknowledgement = LeaderAcknowledgement { sender, request, lease: &lease };
    // Each partition waits for its own writes and dead letters. These waits must overlap, not add
    // up.
    let partitions: Vec<_> = lease.partitions.iter().map(|leased| acknowledgement.apply(leased)).collect();
    let mut response = AckResponse::default();
    let mut is_expired = false;
    for result in join_all(partitions).await {
        let (part, is_part_expired) = result?;
        response.add(part);
        is_expired |= is_part_expired;
    }
    let change = if request.release || response.left == 0 {
        Some(LeaseChange::Ended(lease.id))
    } else {
        request.lease_ms.map(|ms| LeaseChange::Held { id: lease.id, ms })
    };
    sender.note_request(change, response.acknowledged);
    if is_expired && response.acknowledged == 0 && response.left == 0 {
        return Err(lease_expired(&sender.group_id, &response.refused));
    }
    Ok(response)
}

/// An acknowledgement in progress.
struct LeaderAcknowledgement<'a> {
    sender: &'a GroupSender,
    request: &'a AckRequest,
    lease: &'a Lease,
}

impl LeaderAcknowledgement<'_> {
    /// Acknowledges the records of one partition. Also returns whether its lease has ended.
    async fn apply(&self, leased: &LeasedPartition) -> Result<(AckResponse, bool), Problem> {
        let Self { sender, request, lease } = self;
        let GroupSender { service, permissions, group_id, .. } = sender;
        let mut response = AckResponse::default();
        let partition = leased.partition;
        let topic = service.image.read(|state| state.topic_by_id(leased.topic_id).cloned());
        let Some(topic) = topic else { return Ok((response, true)) };
        let name = topic.topic_name.as_str();
        permissions.require_topic(Operation::Read, name)?;
        let requested = requested_ranges(leased, name, request.records.as_deref());
        let shared = match shared_partition(sender, leased.topic_id, partition).await {
            Ok(shared) => Some(shared).filter(|shared| shared.state_epoch() == leased.state_epoch),
            Err(problem) if problem.code == ErrorCode::UnknownGroup => None,
            Err(problem) => return Err(problem),
        };
        let refusal = if shared.is_some() { AckRefusal::NotLeased } else { AckRefusal::GroupReset };
        let Some(shared) = shared.filter(|it| it.sign(lease.id, &leased.ranges) == leased.signature) else {
            let refused = requested.iter().flat_map(|range| refuse(name, partition, range, refusal));
            response.refused.extend(refused);
            return Ok((response, true));
        };
        let owner = lease.owner();
        let before = shared.start();
        let reply = if request.reject { LeaseReply::Reject } else { LeaseReply::Accept };
        let result = shared.acknowledge(&owner, &requested, reply, request.error.as_deref()).await;
        let result = result.map_err(|code| from_share_code(group_id, partition, code))?;
        let held = shared.count_held(&owner, &leased.ranges);
        match request.lease_ms {
            _ if request.release => shared.release(&owner),
            Some(ms) => {
                shared.extend(&owner, &leased.ranges, ms);
                shared.store_lease(ms).await.map_err(|code| from_share_code(group_id, partition, code))?;
            }
            None => {}
        }
        let is_lost = requested.is_empty() && request.lease_ms.is_some() && held == 0;
        response.acknowledged = usize::try_from(result.acknowledged).unwrap_or(0);
        response.left = usize::try_from(held).unwrap_or(0);
        for (range, refusal) in &result.refused {
            response.refused.extend(refuse(name, partition, range, reason(*refusal)));
        }
        let offset = shared.start();
        if offset > before {
            response.committed.push(TopicPartitionOffset { topic: name.to_owned(), partition, offset });
        }
        Ok((response, result.lost > 0 || is_lost))
    }
}

fn reason(refusal: ReplyRefusal) -> AckRefusal {
    match refusal {
        ReplyRefusal::Finished => AckRefusal::Finished,
        ReplyRefusal::Lost => AckRefusal::LeaseExpired,
        ReplyRefusal::NoRoom => AckRefusal::TooManyGaps,
    }
}

/// Marks each leased record in `range` as refused for `reason`.
fn refuse(
    topic: &str,
    partition: PartitionId,
    range: &OffsetRange,
    reason: AckRefusal,
) -> impl Iterator<Item = RefusedRecord> {
    (range.first.0..=range.last.0).map(move |offset| RefusedRecord {
        topic: topic.to_owned(),
        partition,
        offset: Offset(offset),
        reason,
    })
}

/// Returns the problem for a lease whose records have since been delivered to other readers.
pub(crate) fn lease_expired(group_id: &str, refused: &[RefusedRecord]) -> Problem {
    let detail =
        format!("group `{group_id}`: the lease has expired, and its records will be delivered again");
    let problem = Problem::new(ErrorCode::LeaseExpired, detail);
    if refused.is_empty() {
        return problem;
    }
    // Serializing the API's own types cannot fail.
    problem.with(RefusedRecord::FIELD, serde_json::to_value(refused).unwrap_or_default())
}

/// Returns the leased ranges that `records` selects, or all of them if it is `None`.
fn requested_ranges(
    leased: &LeasedPartition,
    topic: &str,
    records: Option<&[TopicPartitionOffset]>,
) -> Vec<OffsetRange> {
    let Some(records) = records else { return leased.ranges.clone() };
    let own = records.iter().filter(|record| record.partition == leased.partition && record.topic == topic);
    let mut offsets: Vec<Offset> =
        own.map(|record| record.offset).filter(|it| leased.contains(*it)).collect();
    offsets.sort_unstable();
    offsets.dedup();
    offsets.into_iter().map(|offset| OffsetRange { first: offset, last: offset }).collect()
}

/// Marks these records as finished for the group, and restores the unfinished ones.
///
/// This needs no lease. Readers can therefore use it only for the marks of a redrive. A restore
/// needs the same permission as for importing the records.
pub(crate) async fn finish_records(sender: &GroupSender, finished: &FinishedRecords) -> Result<(), Problem> {
    let GroupSender { service, group_id, permissions, reader, .. } = sender;
    let topic = service.image.read(|state| state.topic(&finished.topic).cloned());
    let topic = topic.ok_or_else(|| problems::unknown_topic(&finished.topic))?;
    // A restore creates the states of all users, which do not fit into one share.
    let is_administrator = permissions.is_unlimited() || permissions.budget_class() == Class::Administrator;
    let requester = if is_administrator { Requester::CLUSTER } else { requests::requester() };
    let id = finished.partition;
    let is_first = MissingStart::Determine(&requester);
    let is_own = service.shares.dead_letter_topic(group_id).as_ref() == Some(&finished.topic);
    let has_letters = is_own || TopicConfig::new(&topic.configs).accepts_dead_letters;
    let is_redrive = has_letters && finished.unfinished.is_empty();
    if !is_redrive && !permissions.cluster(Operation::Alter) {
        let detail = "you lack the permission for Alter on the cluster, which is needed to finish records \
                      without a lease; use `poll` and `ack` instead";
        return Err(Problem::new(ErrorCode::PermissionDenied, detail));
    }
    if !has_letters {
        // In a former dead letter topic, a new state would start at the end and hide all letters.
        let started =
            service.shares.start_share_group(group_id, topic.topic_id, id, Offset(0), &requester).await;
        started.map_err(|code| from_share_code(group_id, id, code))?;
    }
    let shared = service.shares.shared_partition(reader, group_id, topic.topic_id, id, is_first).await;
    let shared = shared.map_err(|code| from_share_code(group_id, id, code))?;
    if has_letters && !finished.ranges.is_empty() {
        shared.note_redrive();
    }
    let unfinished = finished.unfinished.iter().map(|range| StateBatch {
        first: range.first,
        last: range.last,
        state: if range.rejected { DeliveryState::Archiving } else { DeliveryState::Available },
        delivery_count: range.delivery_count,
    });
    let unfinished: Vec<StateBatch> = unfinished.collect();
    let has_room = shared.restore_unfinished(&unfinished).await;
    let has_room = has_room.map_err(|code| from_share_code(group_id, id, code))?;
    let ranges = finished.ranges.iter().map(|&[first, last]| OffsetRange { first, last });
    let ranges: Vec<OffsetRange> = ranges.collect();
    let result = shared.acknowledge(&owner(Uuid::new_v4()), &ranges, LeaseReply::Accept, None).await;
    let result = result.map_err(|code| from_share_code(group_id, id, code))?;
    if result.lost == 0 && has_room {
        return Ok(());
    }
    let detail = format!(
        "a consumer of group `{group_id}` holds {} of the records, or there are too many gaps between \
         them",
        result.lost
    );
    Err(Problem::new(ErrorCode::Overloaded, detail).with(FinishedRecords::HELD_RECORDS, result.lost))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acquired(first: i64, last: i64) -> AcquiredRange {
        AcquiredRange { first: Offset(first), last: Offset(last), delivery_count: 1 }
    }

    fn range(first: i64, last: i64) -> OffsetRange {
        OffsetRange { first: Offset(first), last: Offset(last) }
    }

    fn gap(first: i64, last: i64) -> AcknowledgedRange {
        AcknowledgedRange { first: Offset(first), last: Offset(last), kind: AcknowledgeKind::Gap }
    }

    #[test]
    fn leased_offsets_are_returned_or_skipped_or_given_back() {
        let ranges = [acquired(0, 4), acquired(7, 9)];
        let offsets = [1, 2, 4, 7].map(Offset);
        let split = LeasedOffsets::split(&ranges, &offsets, Offset(9));
        let expected = LeasedOffsets {
            returned: vec![range(1, 2), range(4, 4), range(7, 7)],
            gaps: vec![gap(0, 0), gap(3, 3), gap(8, 8)],
            unread: vec![acquired(9, 9)],
        };
        assert_eq!(split, expected);
        let nothing = LeasedOffsets::split(&ranges, &[], Offset(0));
        assert_eq!((nothing.gaps, nothing.unread), (Vec::new(), ranges.to_vec()));
    }

    #[test]
    fn only_records_of_the_lease_are_acknowledged() {
        let topic_id = TopicId(Uuid::nil());
        let ranges = vec![range(0, 2), range(5, 6)];
        let leased =
            LeasedPartition { topic_id, partition: PartitionId(1), state_epoch: 0, ranges, signature: 0 };
        let record = |topic: &str, partition, offset| TopicPartitionOffset {
            topic: topic.to_owned(),
            partition: PartitionId(partition),
            offset: Offset(offset),
        };
        let records = [("t", 1, 6), ("t", 1, 0), ("t", 1, 3), ("t", 0, 1), ("u", 1, 1), ("t", 1, 6)]
            .map(|(topic, partition, offset)| record(topic, partition, offset));
        assert_eq!(requested_ranges(&leased, "t", Some(&records)), [range(0, 0), range(6, 6)]);
        assert_eq!(requested_ranges(&leased, "t", None), leased.ranges);
    }
}
