//! Sends dead letters back to their original topics.
//!
//! Each record is written with an idempotency key that is derived from the position of its dead
//! letter. The group then marks the dead letter as finished. If the request fails in between, it
//! can be retried, because the partition leader recognizes the duplicate.
//!
//! Each write needs the requester's current permissions, and counts against its quotas.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use access::{Operation, WorkOwner, quota::QuotaKey};
use auth::{QuotaLimiter, quotas::exhausted};
use common::{BrokerId, CollectTree, Offset, PartitionId, Topic, TopicId};
use futures_util::{StreamExt as _, future::BoxFuture, stream};
use http_api::{
    ErrorCode, Problem,
    dead_letters::{DEAD_LETTERS_MAX, RedriveRequest, RedriveResponse, RedrivenLetter},
    group_reading::FinishedRecords,
    records::{NewRecord, ReadRecord, RequestedFormat},
};
use record_service::{
    PageQuery, ReadError, RecordService,
    convert::RecordPart,
    idempotent::{self, DELIVERY_TIMEOUT},
    problems,
};
use runtime::connections::current_client;
use settings::topic_config::is_read_only;
use share::{LeaseReply, Owner, ReplyRefusal, ShareConfig, SharePartition};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::{
    DeadLetterOrigin,
    dead_letters::{
        queue::{Cursor, DeadLetterQueue, DeadLetterReader, LetterPage, record_bytes},
        redrive_marks::{RedriveMarks, RedriveStep},
        stored_letter::{Letter, LetterPosition},
    },
    permissions::require_group,
};

/// Keys and values are copied byte for byte.
const FORMAT: RequestedFormat = RequestedFormat::Base64;

/// Number of records that are written at the same time.
const CONCURRENT_WRITES: usize = 16;

/// Original records up to this size in JSON are written without a turn, in bytes.
const SMALL_BYTES: usize = 256 << 10;

/// How long a request waits for a quota before it reads, and before it writes. Backups wait for
/// the writes, so this is short.
const QUOTA_WAIT: Duration = Duration::from_secs(2);

/// Ranges per request. Until it is stored, each offset counts towards the size limit of the state.
const RANGES_MAX: usize = 2_000;

/// Reaches the leaders of the dead letter topic, which hold the state of the group.
pub trait MarkStore: Sync {
    /// Marks records as finished at `leader`, which can be this broker.
    fn finish(&self, leader: BrokerId, records: FinishedRecords) -> BoxFuture<'_, Result<(), Problem>>;
}

/// The redrive of one user.
pub struct Redrive<'a> {
    pub reader: DeadLetterReader<'a>,
    pub quotas: &'a QuotaLimiter,
    /// `None` for a node, which has no quotas.
    pub user: Option<&'a WorkOwner>,
    pub marks: &'a dyn MarkStore,
}

/// The effect of a redrive.
#[derive(Debug)]
pub enum RedriveOutcome {
    /// The request is a dry run, or the group has no dead letter topic.
    Unchanged(RedriveResponse),
    /// The dead letters without a problem were sent back.
    Sent(RedriveResponse),
}

impl Redrive<'_> {
    /// Sends the selected dead letters back.
    pub async fn run(&self, request: &RedriveRequest) -> Result<RedriveOutcome, Problem> {
        let _turn = self.reader.records.page_turns.letters.take(&current_client().0).await;
        let queue = DeadLetterQueue::find(self.reader)?;
        let dry_run = request.dry_run;
        let Some(queue) = queue else {
            return Ok(RedriveOutcome::Unchanged(RedriveResponse {
                dry_run,
                dead_letters: Vec::new(),
                unreadable: Vec::new(),
                next: None,
            }));
        };
        // An unfinished copy lacks the marks of earlier redrives, and can name unrelated topics.
        if is_read_only(&queue.topic.configs) {
            let name = &queue.topic.topic_name;
            let advice = "finish its promotion or restore, or reset `read.only`";
            let detail =
                format!("dead letter topic `{name}` is read-only and may be an unfinished copy; {advice}");
            return Err(Problem::new(ErrorCode::ReadOnlyTopic, detail));
        }
        wait_for_quota(self, QuotaKey::ConsumerByteRate, Instant::now() + QUOTA_WAIT).await?;
        let LetterPage { letters, unreadable, foreign, trimmed, next, read_bytes, .. } =
            select(&queue, request).await?;
        charge(self, QuotaKey::ConsumerByteRate, read_bytes);
        let next = next.map(|cursor| cursor.to_string());
        if dry_run {
            let shown = letters.iter().map(|letter| unsent(self, letter, None));
            return Ok(RedriveOutcome::Unchanged(RedriveResponse {
                dry_run,
                dead_letters: shown.collect(),
                unreadable,
                next,
            }));
        }
        // Gaps between dead letters that no longer exist must not take up room.
        trimmed.store(self, &queue).await?;
        let dead_letters = send_and_mark(self, &queue, letters, foreign).await?;
        Ok(RedriveOutcome::Sent(RedriveResponse { dry_run, dead_letters, unreadable, next }))
    }
}

/// Waits until the user has quota left. Fails at once if that would take until after `deadline`.
async fn wait_for_quota(redrive: &Redrive<'_>, key: QuotaKey, deadline: Instant) -> Result<(), Problem> {
    let Some(user) = redrive.user else { return Ok(()) };
    loop {
        let wait = redrive.quotas.owner_wait(key, user);
        if wait.is_zero() {
            return Ok(());
        }
        if Instant::now() + wait > deadline {
            return Err(exhausted(key, wait));
        }
        sleep(wait).await;
    }
}

fn charge(redrive: &Redrive<'_>, key: QuotaKey, bytes: u64) {
    if let Some(user) = redrive.user {
        redrive.quotas.charge_owner(key, user, bytes as f64);
    }
}

/// Sends dead letters back, and stores their marks together with `marks`.
async fn send_and_mark(
    redrive: &Redrive<'_>,
    queue: &DeadLetterQueue<'_>,
    letters: Vec<Letter>,
    marks: RedriveMarks,
) -> Result<Vec<RedrivenLetter>, Problem> {
    // A record that is written but not marked would be written again by the next redrive.
    let mut planned = marks.clone();
    for letter in &letters {
        if find_target(redrive, &letter.origin).is_ok_and(|topic| !is_read_only(&topic.configs)) {
            planned.add(letter.position);
        }
    }
    if let Some(problem) = planned.find_overflow(queue, "this request has written nothing").await? {
        return Err(problem);
    }
    // Any write can fail, so each step can leave a gap.
    let mut steps = marks.into_steps(letters).into_iter();
    let mut results = Vec::new();
    let deadline = Instant::now() + QUOTA_WAIT;
    while !steps.as_slice().is_empty() {
        let free_gaps = count_free_gaps(queue, steps.as_slice()).await?;
        let mut letters = Vec::new();
        let mut marks = RedriveMarks::default();
        let mut planned = RedriveMarks::default();
        for RedriveStep { partition, range, letter } in steps.by_ref().take(free_gaps.max(1)) {
            planned.add_range(partition, range.first, range.last + 1);
            match letter {
                Some(letter) => letters.push(letter),
                None => marks.add_range(partition, range.first, range.last + 1),
            }
        }
        // A single step still fits if it opens no new gap.
        if free_gaps == 0
            && let Some(problem) = planned.find_overflow(queue, "this record is not written").await?
        {
            results.extend(letters.iter().map(|letter| unsent(redrive, letter, Some(problem.clone()))));
        } else {
            results.extend(send_chunk(redrive, queue, letters, marks, deadline).await?);
        }
    }
    Ok(results)
}

/// Returns the result for a dead letter whose record is not written.
fn unsent(redrive: &Redrive<'_>, letter: &Letter, problem: Option<Problem>) -> RedrivenLetter {
    RedrivenLetter {
        id: letter.position.to_string(),
        topic: target_name(&letter.origin, &find_target(redrive, &letter.origin)),
        partition: PartitionId(letter.origin.partition),
        offset: None,
        problem,
    }
}

/// Sends and marks dead letters. The marks must fit, regardless of which writes fail.
async fn send_chunk(
    redrive: &Redrive<'_>,
    queue: &DeadLetterQueue<'_>,
    letters: Vec<Letter>,
    mut marks: RedriveMarks,
    deadline: Instant,
) -> Result<Vec<RedrivenLetter>, Problem> {
    // A backup must contain both the records and their marks, or neither.
    let _delivery = redrive.reader.records.delivery_hold.start_delivery().await;
    let is_compacted = |letter: &Letter| {
        let target = find_target(redrive, &letter.origin);
        target.is_ok_and(|topic| redrive.reader.records.settings_of(&topic).cleanup_policy.compact)
    };
    let sequences = stream::iter(into_sequences(letters, is_compacted));
    let sequences = sequences.map(|letters| send_sequence(redrive, &queue.topic, letters, deadline));
    let mut written = sequences.buffer_unordered(CONCURRENT_WRITES).concat().await;
    written.sort_by_key(|(position, _)| *position);
    for (position, _) in written.iter().filter(|(_, letter)| letter.problem.is_none()) {
        marks.add(*position);
    }
    marks.store(redrive, queue).await?;
    Ok(written.into_iter().map(|(_, letter)| letter).collect())
}

/// Groups dead letters into sequences that can be written concurrently. In a compacted topic, the
/// order decides which value of a key remains, so a key's records are in their original order.
fn into_sequences(letters: Vec<Letter>, is_compacted: impl Fn(&Letter) -> bool) -> Vec<Vec<Letter>> {
    let (ordered, others): (Vec<_>, Vec<_>) = letters.into_iter().partition(is_compacted);
    let mut sequences: Vec<Vec<Letter>> = others.into_iter().map(|letter| vec![letter]).collect();
    let mut partitions: BTreeMap<_, Vec<Letter>> = BTreeMap::new();
    for letter in ordered {
        partitions.entry((letter.origin.topic.clone(), letter.origin.partition)).or_default().push(letter);
    }
    for mut letters in partitions.into_values() {
        letters.sort_by_key(|letter| letter.origin.offset);
        // The key of a large dead letter, or of one without a copy, is read only later.
        let are_keys_known = letters.iter().all(|letter| letter.record.key.is_some());
        let mut keys: BTreeMap<_, Vec<Letter>> = BTreeMap::new();
        for letter in letters {
            let key = letter.record.key.as_ref().filter(|_| are_keys_known);
            keys.entry(key.and_then(|key| key.decode().ok().flatten())).or_default().push(letter);
        }
        sequences.extend(keys.into_values());
    }
    sequences
}

/// Sends one dead letter after the other. Those after a failed one remain, because its next
/// redrive would overwrite them.
async fn send_sequence(
    redrive: &Redrive<'_>,
    dead_letter_topic: &Topic,
    letters: Vec<Letter>,
    deadline: Instant,
) -> Vec<(LetterPosition, RedrivenLetter)> {
    let mut results = Vec::new();
    let mut blocker = None;
    for letter in letters {
        let position = letter.position;
        if blocker.is_some() {
            results.push((position, unsent(redrive, &letter, blocker.clone())));
            continue;
        }
        let result = send_back(redrive, dead_letter_topic, letter, deadline).await;
        // A record that no longer exists cannot be written later either.
        let problem = result.problem.as_ref().filter(|problem| problem.code != ErrorCode::OffsetOutOfRange);
        blocker = problem.map(|problem| {
            let detail = format!(
                "the topic is compacted, and the earlier dead letter `{position}` was not written; \
                 redrive that one first, or skip it by naming the others"
            );
            Problem::new(problem.code, detail)
        });
        results.push((position, result));
    }
    results
}

/// Returns the topic that receives a dead letter's record, if the user may write to it. The name
/// counts only if the id is unknown, because restored backups and mirrors have new ids.
fn find_target(redrive: &Redrive<'_>, origin: &DeadLetterOrigin) -> Result<Arc<Topic>, Problem> {
    let name = &origin.topic;
    let target = redrive.reader.shares.image.read(|state| {
        if let Some(id) = origin.topic_id.filter(|id| state.deleted_topics().get(*id).is_some()) {
            let detail = format!(
                "topic `{name}` with id {id} is deleted; run `dmq topic restore`, or purge it to redrive \
                 to a new topic with this name"
            );
            return Err(Problem::new(ErrorCode::UnknownTopic, detail));
        }
        let topic = origin.topic_id.and_then(|id| state.topic_by_id(id)).or_else(|| state.topic(name));
        topic.cloned().ok_or_else(|| problems::unknown_topic(name))
    });
    redrive.reader.permissions.require_topic(Operation::Write, &target_name(origin, &target))?;
    target
}

fn target_name(origin: &DeadLetterOrigin, target: &Result<Arc<Topic>, Problem>) -> String {
    target.as_ref().map_or_else(|_| origin.topic.clone(), |topic| topic.topic_name.to_string())
}

async fn select(queue: &DeadLetterQueue<'_>, request: &RedriveRequest) -> Result<LetterPage, Problem> {
    let has_error = |letter: &Letter| {
        let wanted = request.error_contains.as_ref();
        wanted.is_none_or(|error| letter.origin.message.contains(error))
    };
    let Some(ids) = &request.ids else {
        let cursor: Option<Cursor> = request.after.as_deref().map(str::parse).transpose()?;
        return queue.read(cursor.as_ref(), DEAD_LETTERS_MAX, FORMAT, has_error).await;
    };
    if ids.len() > DEAD_LETTERS_MAX {
        let detail = format!("`ids` has {} items; the maximum is {DEAD_LETTERS_MAX}", ids.len());
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "ids"));
    }
    let mut positions = ids.iter().map(|id| id.parse()).collect::<Result<Vec<LetterPosition>, Problem>>()?;
    positions.sort_unstable();
    positions.dedup();
    let mut page = queue.read_each(&positions, FORMAT).await?;
    page.letters.retain(has_error);
    Ok(page)
}

/// Writes a dead letter's record back to its original topic.
async fn send_back(
    redrive: &Redrive<'_>,
    dead_letter_topic: &Topic,
    letter: Letter,
    deadline: Instant,
) -> RedrivenLetter {
    let admitted = wait_for_quota(redrive, QuotaKey::ProducerByteRate, deadline).await;
    let target = find_target(redrive, &letter.origin);
    let id = letter.position.to_string();
    let topic = target_name(&letter.origin, &target);
    let partition = PartitionId(letter.origin.partition);
    let written = async {
        write(redrive, dead_letter_topic, target.and_then(|topic| admitted.map(|()| topic))?, letter).await
    };
    match written.await {
        Ok((partition, offset)) => RedrivenLetter { id, topic, partition, offset, problem: None },
        Err(problem) => RedrivenLetter { id, topic, partition, offset: None, problem: Some(problem) },
    }
}

async fn write(
    redrive: &Redrive<'_>,
    dead_letter_topic: &Topic,
    topic: Arc<Topic>,
    letter: Letter,
) -> Result<(PartitionId, Option<Offset>), Problem> {
    let Letter { position, origin, record, large_bytes } = letter;
    let service = redrive.reader.records;
    let require_source = || {
        require_group(redrive.reader.permissions, redrive.reader.group_id)?;
        redrive.reader.permissions.require_topic(Operation::Read, dead_letter_topic.topic_name.as_str())
    };
    require_source()?;
    // Charge before the first wait, so that concurrent writes find the quota used.
    let known_bytes = large_bytes.unwrap_or_else(|| record_bytes(&record));
    charge(redrive, QuotaKey::ProducerByteRate, known_bytes);
    let has_copy = record.key.is_some() || record.value.is_some() || !record.headers.is_empty();
    let (original, _turn) = if large_bytes.is_some() {
        let query = PageQuery::single(dead_letter_topic, position.partition, position.offset, FORMAT);
        let (record, turn) = service.read_large(query, position.offset, RecordPart::All).await?;
        let letter = Letter::new(record).ok_or_else(|| {
            Problem::new(ErrorCode::OffsetOutOfRange, format!("`{position}` is not a dead letter"))
        })?;
        (letter.record, Some(turn))
    } else if has_copy {
        (record, None)
    } else {
        let name = topic.topic_name.as_str();
        // Require read permission, because any client that can write to the dead letter topic can
        // forge a dead letter that refers to any record.
        redrive.reader.permissions.require_topic(Operation::Read, name)?;
        let partition = PartitionId(origin.partition);
        // Without the id of the topic, only the time reveals another topic with the same name.
        let latest_ms = if origin.topic_id.is_some() { i64::MAX } else { record.timestamp };
        let (original, turn) = read_original(service, &topic, partition, origin.offset, latest_ms).await?;
        for key in [QuotaKey::ConsumerByteRate, QuotaKey::ProducerByteRate] {
            charge(redrive, key, record_bytes(&original));
        }
        if origin.topic_id.is_some_and(|id| id != topic.topic_id) {
            check_fingerprint(&origin, &original)?;
        }
        (original, turn)
    };
    // Permissions and names can change while a record is read.
    require_source()?;
    let current = find_target(redrive, &origin)?;
    if (current.topic_id, &current.topic_name) != (topic.topic_id, &topic.topic_name) {
        return Err(problems::unknown_topic(topic.topic_name.as_str()));
    }
    let partition = usize::try_from(origin.partition).ok().filter(|index| *index < topic.partitions.len());
    let record = NewRecord {
        key: original.key,
        value: original.value,
        headers: original.headers,
        partition: partition.map(|_| PartitionId(origin.partition)),
        ..NewRecord::default()
    };
    let key = idempotency_key(dead_letter_topic.topic_id, position);
    let (owner, _) = current_client();
    let written =
        idempotent::write_copy(service, &topic, &record, key, &owner, &|_| DELIVERY_TIMEOUT).await?;
    Ok((written.partition, written.offset))
}

/// Checks that a record from a topic with another id is a copy of the original record.
fn check_fingerprint(origin: &DeadLetterOrigin, record: &ReadRecord) -> Result<(), Problem> {
    let [key, value] = [&record.key, &record.value].map(|part| part.as_ref()?.decode().ok()?);
    let found = DeadLetterOrigin::fingerprint_of(record.timestamp, key.as_deref(), value.as_deref());
    if origin.fingerprint == Some(found) {
        return Ok(());
    }
    let DeadLetterOrigin { topic, partition, offset, .. } = origin;
    let detail = format!(
        "the dead letter has no copy of the record, and `{topic}` is not its original topic; if it \
         is a copy of that topic, read offset {offset} of partition {partition} and write the record again"
    );
    Err(Problem::new(ErrorCode::OffsetOutOfRange, detail))
}

/// Reads the original record of a dead letter that contains no copy of it. A record with a
/// timestamp after `latest_ms` is another one.
async fn read_original(
    service: &RecordService,
    topic: &Topic,
    partition: PartitionId,
    offset: Offset,
    latest_ms: i64,
) -> Result<(ReadRecord, Option<runtime::budget::Turn>), Problem> {
    let query = PageQuery::single(topic, partition, offset, FORMAT);
    let turn = service.page_turns.originals.take(&current_client().0).await;
    let (records, turn) = match service.read_page(query).await {
        Ok(page) => (page.records, (page.bytes > SMALL_BYTES).then_some(turn)),
        Err(ReadError::Failed(problem)) if problem.code == ErrorCode::OffsetOutOfRange => (Vec::new(), None),
        Err(ReadError::TooLarge(large)) => {
            drop(turn);
            let (record, turn) = service.read_large(query, large.offset, RecordPart::All).await?;
            (vec![record], Some(turn))
        }
        Err(error) => return Err(error.into()),
    };
    let topic = &topic.topic_name;
    let is_original = |record: &ReadRecord| record.offset == offset && record.timestamp <= latest_ms;
    let original = records.into_iter().find(is_original).ok_or_else(|| {
        let detail = format!(
            "the dead letter has no copy of the record, and {topic}-{partition} no longer has offset {offset}"
        );
        Problem::new(ErrorCode::OffsetOutOfRange, detail)
    })?;
    Ok((original, turn))
}

/// Returns the idempotency key for redriving a dead letter. It is the same for every attempt.
fn idempotency_key(topic: TopicId, position: LetterPosition) -> Uuid {
    let partition = u128::try_from(position.partition.0).unwrap_or_default();
    let offset = u128::try_from(position.offset.0).unwrap_or_default();
    Uuid::from_u128(topic.0.as_u128() ^ ((partition << 64) | offset))
}

/// Returns a number of new gaps that fits in each partition of these steps.
async fn count_free_gaps(queue: &DeadLetterQueue<'_>, steps: &[RedriveStep]) -> Result<usize, Problem> {
    let partitions: BTreeSet<PartitionId> = steps.iter().map(|step| step.partition).collect_tree();
    let mut runs = 0;
    for partition in partitions {
        let batches = queue.state(partition).await?.batches;
        let holes =
            batches.iter().zip(batches.iter().skip(1)).filter(|(one, next)| one.last + 1 < next.first);
        // The leader can also have a run before the first batch, and one after the last.
        runs = runs.max(batches.len() + holes.count() + 2);
    }
    Ok(ShareConfig::default().runs_max.saturating_sub(runs) / 2)
}

impl RedriveMarks {
    /// Applies the marks to copies of the states. If a leader has no room for them, returns a
    /// problem that starts with `consequence`.
    async fn find_overflow(
        &self,
        queue: &DeadLetterQueue<'_>,
        consequence: &str,
    ) -> Result<Option<Problem>, Problem> {
        let config = ShareConfig::default();
        let owner = Owner::from("redrive");
        for (partition, ranges) in &self.0 {
            let state = queue.state(*partition).await?;
            let mut copy = SharePartition::new(state.start.unwrap_or_default(), &state.batches);
            for ranges in ranges.chunks(RANGES_MAX) {
                let result = copy.acknowledge_lease(&owner, ranges, LeaseReply::Accept, &config);
                if result.refused.iter().any(|(_, refusal)| *refusal == ReplyRefusal::NoRoom) {
                    let topic = &queue.topic.topic_name;
                    let gaps_max = config.runs_max / 2;
                    let detail = format!(
                        "{consequence}, because it would leave more than {gaps_max} gaps between the redriven \
                         dead letters of {topic}-{partition}; redrive the oldest ones first, or \
                         remove them with `dmq topic trim`"
                    );
                    return Ok(Some(Problem::new(ErrorCode::InvalidRequest, detail)));
                }
                copy.take_write();
                copy.finish_write(true, &config, 0);
            }
        }
        Ok(None)
    }

    /// Stores the marks in the state of the group.
    async fn store(self, redrive: &Redrive<'_>, queue: &DeadLetterQueue<'_>) -> Result<(), Problem> {
        let topic = &queue.topic.topic_name;
        for (partition, ranges) in self.0 {
            let index = usize::try_from(partition.0).ok();
            let leader = index.and_then(|index| queue.topic.partitions.get(index)?.leader);
            let leader = leader.ok_or_else(|| {
                Problem::new(ErrorCode::LeaderUnreachable, format!("{topic}-{partition} has no leader"))
            })?;
            for ranges in ranges.chunks(RANGES_MAX) {
                let ranges = ranges.iter().map(|range| [range.first, range.last]).collect();
                let finished =
                    FinishedRecords { topic: topic.to_string(), partition, ranges, unfinished: Vec::new() };
                redrive.marks.finish(leader, finished).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dead_letter_has_its_own_key() {
        let topic = TopicId(Uuid::from_u128(7 << 100));
        let key = |partition, offset| {
            idempotency_key(
                topic,
                LetterPosition { partition: PartitionId(partition), offset: Offset(offset) },
            )
        };
        assert_eq!(key(1, 5), key(1, 5));
        assert!(key(1, 5) != key(5, 1) && key(0, 5) != key(0, 6));
    }
}
