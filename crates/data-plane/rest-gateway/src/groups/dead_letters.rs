//! `GET /api/v1/groups/{group}/dead`: lists the dead letters of a share group.
//!
//! Dead letters are stored as records in a topic. The group's state for that topic tracks which of
//! them have been redriven. Several groups can use the same topic.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt,
    ops::Range,
    str::FromStr,
    sync::Arc,
};

use access::Operation;
use auth::Permissions;
use axum::{Json, extract::State};
use common::{Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem,
    dead_letters::{
        DEAD_LETTERS, DEAD_LETTERS_MAX, DeadLetter, DeadLetters, DeadLettersQuery, UnreadableLetters,
    },
    paths,
    records::{JsonBytes, ReadRecord, RecordHeader, RequestedFormat},
};
use http_server::{PathParams, ProblemResponse, QueryParams};
use kafka_client::{IsolationLevel, TopicPartition};
use record_service::{PageQuery, ReadError, convert::RecordPart};
use replica::Isolation;
use runtime::connections::current_client;
use share::ShareState;
use shares::DeadLetterOrigin;
use tokio::time::Instant;

use super::{redrive_marks::RedriveMarks, shared_offsets::OWNER_TIMEOUT};
use crate::{context::Context, forward::check_metadata, records::schema_decoder};

/// Maximum number of reads per request. The next request continues where this one stopped.
const READS_MAX: usize = 50;

/// A page keeps no further keys and values once its dead letters have this size in memory.
const PAGE_BYTES: u64 = 16 << 20;

/// The memory of a header without its name and value, in bytes.
const HEADER_BYTES: u64 = 64;

/// The number of characters that are kept of the topic and the reason of a dead letter. Only forged
/// ones have more.
const ORIGIN_CHARS_MAX: usize = 2_048;

/// Returns the memory of a record. Even empty headers need some.
fn memory_bytes(record: &ReadRecord) -> u64 {
    record_bytes(record).saturating_add(HEADER_BYTES * record.headers.len() as u64)
}

/// Returns the size of a record in JSON, without the names of its fields.
pub(super) fn record_bytes(record: &ReadRecord) -> u64 {
    let values = record.headers.iter().map(|header| &header.value).chain([&record.key, &record.value]);
    let names: usize = record.headers.iter().map(|header| header.key.len()).sum();
    u64::try_from(names + values.flatten().map(JsonBytes::json_bytes).sum::<usize>()).unwrap_or(u64::MAX)
}

/// List dead letters
///
/// A dead letter is a record that the group does not deliver again, because a consumer has rejected
/// it or because it was delivered too often. `POST .../redrive` sends dead letters back.
#[utoipa::path(
    get,
    path = paths::GROUP_DEAD,
    tag = "groups",
    operation_id = "listDeadLetters",
    params(("group" = String, Path, description = "The group's id"), DeadLettersQuery),
    responses(
        (status = 200, body = DeadLetters),
        (status = 503, description = "A leader is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list_dead(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    QueryParams(query): QueryParams<DeadLettersQuery>,
    permissions: Permissions,
) -> Result<Json<DeadLetters>, ProblemResponse> {
    let limit = query.limit.unwrap_or(DEAD_LETTERS);
    if !(1..=DEAD_LETTERS_MAX).contains(&limit) {
        let detail = format!("query: `limit` is {limit}; use a value from 1 to {DEAD_LETTERS_MAX}");
        return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "limit").into());
    }
    let cursor: Option<Cursor> = query.after.as_deref().map(str::parse).transpose()?;
    let _turn = context.records.page_turns.letters.take(&current_client().0).await;
    let Some(queue) = DeadLetterQueue::find(&context, &group_id, &permissions)? else {
        return Ok(Json(DeadLetters {
            topic: None,
            dead_letters: Vec::new(),
            unreadable: Vec::new(),
            next: None,
        }));
    };
    let page = queue.read(cursor.as_ref(), limit, query.format.unwrap_or_default(), |_| true).await?;
    Ok(Json(DeadLetters {
        topic: Some(queue.topic.topic_name.to_string()),
        dead_letters: page.letters.into_iter().map(Letter::into_json).collect(),
        unreadable: page.unreadable,
        next: page.next.map(|cursor| cursor.to_string()),
    }))
}

/// The position of a dead letter in its topic. Its text form is the dead letter's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LetterPosition {
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
}

impl fmt::Display for LetterPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.partition, self.offset)
    }
}

impl FromStr for LetterPosition {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let parsed = text.split_once(':').and_then(|(partition, offset)| {
            let partition = partition.parse().ok()?;
            let offset = offset.parse().ok()?;
            Some(Self { partition: PartitionId(partition), offset: Offset(offset) })
        });
        parsed.ok_or_else(|| {
            let id: String = text.chars().take(50).collect();
            let detail = format!("`{id}` is not the id of a dead letter; an example is `0:17`");
            Problem::new(ErrorCode::InvalidParameter, detail).with("value", id)
        })
    }
}

/// Where a request continues.
///
/// It contains the partitions' end offsets at the time of the first request. A series of requests
/// therefore terminates, even if redriven records become dead letters again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cursor {
    after: LetterPosition,
    /// The end offsets of this partition and all later ones. Empty if the cursor is unbounded.
    ends: Vec<i64>,
}

/// Formats the cursor as `0:17,20,9`, or as just a dead letter id.
impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.after)?;
        self.ends.iter().try_for_each(|end| write!(f, ",{end}"))
    }
}

impl FromStr for Cursor {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let (after, ends) = text.split_once(',').map_or((text, None), |(after, ends)| (after, Some(ends)));
        let ends: Result<Vec<i64>, _> =
            ends.into_iter().flat_map(|it| it.split(',')).map(str::parse).collect();
        let invalid = |_| {
            let detail = "`after` is not valid; use the `next` value from a response";
            Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "after")
        };
        Ok(Self { after: after.parse()?, ends: ends.map_err(invalid)? })
    }
}

/// A dead letter.
#[derive(Debug)]
pub(super) struct Letter {
    pub(super) position: LetterPosition,
    pub(super) origin: DeadLetterOrigin,
    /// The record, with the dead letter headers removed.
    pub(super) record: ReadRecord,
    /// The size of the record if it is too large for a page. The key and value are then omitted.
    pub(super) large_bytes: Option<u64>,
}

impl Letter {
    /// Returns `None` if the record is not a dead letter.
    pub(super) fn new(mut record: ReadRecord) -> Option<Self> {
        let text = |header: &RecordHeader| {
            let value = header.value.as_ref()?.decode().ok()??;
            Some((header.key.clone(), String::from_utf8(value).ok()?))
        };
        let own = record.headers.iter().filter(|header| DeadLetterOrigin::is_header(&header.key));
        let own: Vec<(String, String)> = own.filter_map(text).collect();
        let own: Vec<(&str, &str)> = own.iter().map(|(name, value)| (&**name, &**value)).collect();
        let mut origin = DeadLetterOrigin::from_headers(&own)?;
        for field in [&mut origin.topic, &mut origin.message] {
            *field = field.chars().take(ORIGIN_CHARS_MAX).collect();
        }
        // Earlier headers with these names belong to the record, which can be a dead letter itself.
        let first = record.headers.iter().rposition(|header| header.key == DeadLetterOrigin::TOPIC_HEADER)?;
        let added = record.headers.split_off(first);
        record.headers.extend(added.into_iter().filter(|header| !DeadLetterOrigin::is_header(&header.key)));
        record.headers.shrink_to_fit();
        let position = LetterPosition { partition: record.partition, offset: record.offset };
        Some(Self { position, origin, record, large_bytes: None })
    }

    fn into_json(self) -> DeadLetter {
        let Self { position, origin, record, large_bytes } = self;
        DeadLetter {
            id: position.to_string(),
            topic: origin.topic,
            partition: PartitionId(origin.partition),
            offset: origin.offset,
            delivery_count: origin.delivery_count,
            error: origin.message,
            timestamp: record.timestamp,
            large_bytes,
            key: record.key,
            key_format: record.key_format,
            value: record.value,
            value_format: record.value_format,
            key_schema: record.key_schema,
            value_schema: record.value_schema,
            headers: record.headers,
        }
    }
}

/// Dead letters that were read.
#[derive(Debug, Default)]
pub(super) struct LetterPage {
    pub(super) letters: Vec<Letter>,
    /// Records that may be dead letters of this group, so no filter excludes them.
    pub(super) unreadable: Vec<UnreadableLetters>,
    /// Offsets without a dead letter of this group, such as those of transaction markers.
    pub(super) foreign: RedriveMarks,
    /// Unfinished offsets before the start of the log.
    pub(super) trimmed: RedriveMarks,
    /// Where to continue. `None` at the end.
    pub(super) next: Option<Cursor>,
    /// The size of all records that were read, including those that were not selected.
    pub(super) read_bytes: u64,
    /// The size of the records in `letters`.
    kept_bytes: u64,
}

impl LetterPage {
    fn push(&mut self, letter: Letter) {
        self.kept_bytes += memory_bytes(&letter.record);
        self.letters.push(letter);
    }
}

/// Consecutive records of the topic.
struct RecordRange {
    records: Vec<ReadRecord>,
    /// The record's size, if the range is a single record that is too large for a page.
    large_bytes: Option<u64>,
    next: Offset,
    /// Why the records cannot be read. `records` is then empty.
    error: Option<String>,
}

impl RecordRange {
    /// Describes the unreadable records at `offsets`, unless all of them have been redriven.
    fn unreadable(
        &self,
        partition: PartitionId,
        offsets: Range<Offset>,
        state: &ShareState,
    ) -> Option<UnreadableLetters> {
        let reason = self.error.clone()?;
        let mut offset = offsets.start;
        for batch in state.batches.iter().filter(|batch| batch.state.is_finished()) {
            if (batch.first..=batch.last).contains(&offset) {
                offset = batch.last + 1;
            }
        }
        let id = LetterPosition { partition, offset }.to_string();
        let count = self.next.min(offsets.end) - offset;
        (count > 0).then_some(UnreadableLetters { id, count, reason })
    }

    fn bytes(&self) -> u64 {
        self.large_bytes.unwrap_or_else(|| self.records.iter().map(record_bytes).sum())
    }

    fn letters(self) -> impl Iterator<Item = (Offset, Option<Letter>)> {
        let Self { records, large_bytes, .. } = self;
        let letter = move |record| Letter::new(record).map(|letter| Letter { large_bytes, ..letter });
        records.into_iter().map(move |record| (record.offset, letter(record)))
    }
}

/// The part of a partition that a request reads.
struct Part {
    id: PartitionId,
    log_start: Offset,
    from: Offset,
    end: i64,
}

/// The topic that holds a group's dead letters.
pub(super) struct DeadLetterQueue<'a> {
    pub(super) topic: Arc<Topic>,
    context: &'a Context,
    permissions: Permissions,
    group_id: &'a str,
    /// The deadline for responses from the brokers that own the group's state.
    deadline: Instant,
}

impl<'a> DeadLetterQueue<'a> {
    /// Returns `None` if the group has no dead letters.
    pub(super) fn find(
        context: &'a Context,
        group_id: &'a str,
        permissions: &Permissions,
    ) -> Result<Option<Self>, Problem> {
        check_metadata(context)?;
        let Some(name) = context.shares.dead_letter_topic(group_id) else { return Ok(None) };
        permissions.require_topic(Operation::Read, &name)?;
        let topic = context.image.read(|state| state.topic(&name).cloned());
        let deadline = Instant::now() + OWNER_TIMEOUT;
        Ok(topic.map(|topic| Self { topic, context, permissions: permissions.clone(), group_id, deadline }))
    }

    /// Reads dead letters that have not been redriven, in order of position. `format` is the
    /// encoding of keys and values.
    pub(super) async fn read(
        &self,
        cursor: Option<&Cursor>,
        limit: usize,
        format: RequestedFormat,
        is_selected: impl Fn(&Letter) -> bool,
    ) -> Result<LetterPage, Problem> {
        let parts = self.parts(cursor).await?;
        let mut page = LetterPage::default();
        let mut reads = 0;
        for (index, Part { id, log_start, from, end }) in parts.iter().enumerate() {
            let (id, end, state) = (*id, *end, self.state(*id).await?);
            let continue_after = |offset: Offset| Cursor {
                after: LetterPosition { partition: id, offset },
                ends: parts.iter().skip(index).map(|part| part.end).collect(),
            };
            page.trimmed.add_range(id, state.start.unwrap_or(*log_start), *log_start);
            let mut from = (*from).max(state.start.unwrap_or_default());
            let skip = |marks: &mut RedriveMarks, first: Offset, next: Offset| {
                if !is_finished(&state, first) {
                    marks.add_range(id, first, next.min(Offset(end)));
                }
            };
            while from.0 < end {
                if reads == READS_MAX || page.kept_bytes >= PAGE_BYTES {
                    page.next = Some(continue_after(Offset(from.0 - 1)));
                    return Ok(page);
                }
                reads += 1;
                let range = self.read_range(id, from, limit, format).await?;
                page.read_bytes += range.bytes();
                page.unreadable.extend(range.unreadable(id, from..Offset(end), &state));
                // An empty range can be a damaged batch, which a repair may still restore.
                let mut unread = if range.records.is_empty() { range.next } else { from };
                let read_end = range.next;
                from = range.next.max(from + 1);
                for (offset, letter) in range.letters() {
                    skip(&mut page.foreign, unread, offset);
                    unread = offset + 1;
                    if offset.0 >= end || is_finished(&state, offset) {
                        continue;
                    }
                    match letter.filter(|letter| letter.origin.group_id == self.group_id) {
                        Some(letter) if is_selected(&letter) => page.push(letter),
                        Some(_) => {}
                        None => page.foreign.add(LetterPosition { partition: id, offset }),
                    }
                    if page.letters.len() == limit {
                        page.next = Some(continue_after(offset));
                        return Ok(page);
                    }
                }
                skip(&mut page.foreign, unread, read_end);
            }
        }
        Ok(page)
    }

    /// Reads at most `limit` records starting at `from`. A record that is too large for a page is
    /// returned alone, without its key and value.
    async fn read_range(
        &self,
        partition: PartitionId,
        from: Offset,
        limit: usize,
        format: RequestedFormat,
    ) -> Result<RecordRange, Problem> {
        let records = &self.context.records;
        let query = PageQuery::single(&self.topic, partition, from, format);
        let query = PageQuery { records_max: limit, isolation: Isolation::ReadCommitted, ..query };
        let mut large_bytes = None;
        let decoder = (format == RequestedFormat::Decoded).then(|| {
            let decoder = schema_decoder(self.context, &self.permissions, self.topic.topic_name.as_str());
            Box::new(decoder.with_topic_header(DeadLetterOrigin::TOPIC_HEADER)) as _
        });
        let read = match records.read_decoded_page(query, decoder).await {
            Err(ReadError::TooLarge(large)) => {
                large_bytes = Some(large.size_bytes);
                let read = records.read_large(query, large.offset, RecordPart::Headers).await;
                read.map(|(record, _)| (vec![record], large.offset + 1))
            }
            read => read.map(|page| (page.records, page.next)),
        };
        match read {
            Ok((records, next)) => Ok(RecordRange { records, large_bytes, next, error: None }),
            // Other clients can write to the topic. Their records must not hide the dead letters.
            Err(ReadError::Undecodable { next, reason }) => {
                Ok(RecordRange { records: Vec::new(), large_bytes, next, error: Some(reason) })
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the parts of the partitions that a request reads.
    async fn parts(&self, cursor: Option<&Cursor>) -> Result<Vec<Part>, Problem> {
        let name = self.topic.topic_name.as_str();
        let first = cursor.map_or(PartitionId(0), |cursor| cursor.after.partition);
        let ids = (0..).map(PartitionId).take(self.topic.partitions.len());
        let partitions: Vec<TopicPartition> =
            ids.filter(|id| *id >= first).map(|id| TopicPartition::new(name, id)).collect();
        let bounds = self.context.records.log_bounds(IsolationLevel::ReadCommitted, &partitions).await;
        let known_ends = cursor.map(|cursor| &cursor.ends).filter(|ends| !ends.is_empty());
        let mut parts = Vec::with_capacity(partitions.len());
        for (index, partition) in partitions.iter().enumerate() {
            let id = partition.partition;
            let (start, end) = *bounds.get(partition).ok_or_else(|| {
                let detail = format!("the leader of {name}-{id} does not respond");
                Problem::new(ErrorCode::LeaderUnreachable, detail)
            })?;
            let after = cursor.map(|cursor| cursor.after).filter(|after| after.partition == id);
            let from = after.map_or(start, |after| after.offset.0.saturating_add(1).max(start));
            // Partitions added after the first request have no recorded end and are skipped.
            let end = known_ends.map_or(end, |ends| ends.get(index).map_or(0, |known| end.min(*known)));
            parts.push(Part { id, log_start: Offset(start), from: Offset(from), end });
        }
        Ok(parts)
    }

    /// Reads the dead letters at these positions. Omits those that do not exist or have been
    /// redriven. Once the page is full, it treats further ones as large, so they are read again.
    pub(super) async fn read_each(
        &self,
        positions: &[LetterPosition],
        format: RequestedFormat,
    ) -> Result<LetterPage, Problem> {
        let mut page = LetterPage::default();
        let mut states = BTreeMap::new();
        for position in positions {
            let LetterPosition { partition, offset } = *position;
            let is_known =
                usize::try_from(partition.0).is_ok_and(|index| index < self.topic.partitions.len());
            if !is_known {
                continue;
            }
            let state = match states.entry(partition) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.state(partition).await?),
            };
            if is_finished(state, offset) {
                continue;
            }
            let range = match self.read_range(partition, offset, 1, format).await {
                Ok(range) => range,
                Err(problem) if problem.code == ErrorCode::OffsetOutOfRange => continue,
                Err(problem) => return Err(problem),
            };
            let bytes = range.bytes();
            page.read_bytes += bytes;
            page.unreadable.extend(range.unreadable(partition, offset..offset + 1, state));
            let found = range.letters().find(|(found, _)| *found == offset).and_then(|(_, letter)| letter);
            let Some(mut letter) = found.filter(|letter| letter.origin.group_id == self.group_id) else {
                continue;
            };
            // A dead letter without a copy is small, and is redriven in another way.
            if page.kept_bytes >= PAGE_BYTES && memory_bytes(&letter.record) > 0 {
                letter.record = ReadRecord { key: None, value: None, headers: Vec::new(), ..letter.record };
                letter.large_bytes = Some(bytes);
            }
            page.push(letter);
        }
        Ok(page)
    }

    /// Returns the state that shows which dead letters have been redriven.
    pub(super) async fn state(&self, partition: PartitionId) -> Result<ShareState, Problem> {
        let shares = &self.context.shares;
        let state = shares.share_state(self.group_id, self.topic.topic_id, partition, self.deadline).await;
        let state = state.map_err(|code| {
            let detail = format!("the state of group `{}` is not available: {code}", self.group_id);
            Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
        })?;
        let none = ShareState {
            state_epoch: 0,
            charged_to: Default::default(),
            leader_epoch: None,
            start: None,
            batches: Vec::new(),
            leader_data: Vec::new(),
        };
        Ok(state.unwrap_or(none))
    }
}

/// Whether a dead letter has been redriven.
fn is_finished(state: &ShareState, offset: Offset) -> bool {
    let index = state.batches.partition_point(|batch| batch.last < offset);
    let batch = state.batches.get(index).filter(|batch| batch.first <= offset);
    state.start.is_some_and(|start| offset < start) || batch.is_some_and(|batch| batch.state.is_finished())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use share::{DeliveryState, StateBatch};

    use super::*;

    #[test]
    fn ids_are_positions() {
        let position = LetterPosition { partition: PartitionId(2), offset: Offset(17) };
        assert_eq!(position.to_string().parse::<LetterPosition>().unwrap(), position);
        for invalid in ["", "2", "2:", ":17", "2:x", "2:17:1"] {
            assert_eq!(invalid.parse::<LetterPosition>().unwrap_err().code, ErrorCode::InvalidParameter);
        }
        for ends in [vec![], vec![20, 9]] {
            let cursor = Cursor { after: position, ends };
            assert_eq!(cursor.to_string().parse::<Cursor>().unwrap(), cursor);
        }
        assert!("2:17,".parse::<Cursor>().is_err());
    }

    #[test]
    fn dead_letters_are_separated_from_their_records() {
        let header = |key: &str, value: &str| json!({"key": key, "value": value});
        let mut headers = vec![
            header("trace", "7"),
            header("__dlq.errors.topic", "orders"),
            header("__dlq.errors.partition", "1"),
            header("__dlq.errors.offset", "5"),
            header("__dlq.errors.group", "g"),
            header("__dlq.errors.message", "no disk space"),
        ];
        let record = |headers: &[serde_json::Value]| -> ReadRecord {
            let record = json!({
                "partition": 0, "offset": 3, "timestamp": 9, "key": null, "value": "v", "headers": headers,
            });
            serde_json::from_str(&record.to_string()).unwrap()
        };
        let letter = Letter::new(record(&headers)).unwrap().into_json();
        assert_eq!((letter.id.as_str(), letter.topic.as_str(), letter.offset), ("0:3", "orders", Offset(5)));
        assert_eq!((letter.error.as_str(), letter.headers.len()), ("no disk space", 1));
        headers.remove(4);
        assert!(Letter::new(record(&headers)).is_none());
    }

    #[test]
    fn acknowledged_dead_letters_were_sent_back() {
        let batch = |first, last, state| StateBatch {
            first: Offset(first),
            last: Offset(last),
            state,
            delivery_count: 0,
        };
        let batches = vec![batch(5, 6, DeliveryState::Available), batch(7, 8, DeliveryState::Acknowledged)];
        let state = ShareState {
            state_epoch: 1,
            charged_to: Default::default(),
            leader_epoch: None,
            start: Some(Offset(5)),
            batches,
            leader_data: Vec::new(),
        };
        let finished: Vec<i64> = (3..11).filter(|offset| is_finished(&state, Offset(*offset))).collect();
        assert_eq!(finished, [3, 4, 7, 8]);
    }

    #[test]
    fn a_forged_dead_letter_holds_no_memory_that_its_page_does_not_count() {
        let long = "x".repeat(100_000);
        let own = [
            ("topic", long.as_str()),
            ("message", long.as_str()),
            ("partition", "0"),
            ("offset", "0"),
            ("group", "g"),
        ];
        let mut headers = vec![json!({"key": "", "value": null}); 1_000];
        headers
            .extend(own.map(|(name, value)| json!({"key": format!("__dlq.errors.{name}"), "value": value})));
        let record = json!({
            "partition": 0, "offset": 3, "timestamp": 9, "key": null, "value": null, "headers": headers,
        });
        let letter = Letter::new(serde_json::from_str(&record.to_string()).unwrap()).unwrap();
        assert_eq!([letter.origin.topic.len(), letter.origin.message.len()], [ORIGIN_CHARS_MAX; 2]);
        let mut page = LetterPage::default();
        page.push(letter);
        assert!(page.kept_bytes >= 1_000 * HEADER_BYTES);
    }
}
