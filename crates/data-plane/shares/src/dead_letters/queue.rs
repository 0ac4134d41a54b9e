//! [`DeadLetterQueue`]: reads the dead letters of a share group.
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
use common::{Offset, PartitionId, Topic};
use coordinator_runtime::routing::check_metadata;
use http_api::{
    ErrorCode, Problem,
    dead_letters::{DEAD_LETTERS, DEAD_LETTERS_MAX, DeadLetters, DeadLettersQuery, UnreadableLetters},
    records::{JsonBytes, ReadRecord, RequestedFormat},
};
use kafka_client::{IsolationLevel, TopicPartition};
use record_service::{PageQuery, ReadError, RecordService, convert::RecordPart, decoding::PageDecoder};
use replica::Isolation;
use runtime::connections::current_client;
use share::ShareState;
use tokio::time::Instant;

use crate::{
    ShareManager,
    dead_letters::{
        redrive_marks::RedriveMarks,
        stored_letter::{Letter, LetterPosition},
    },
    share_offsets::OWNER_TIMEOUT,
};

/// Maximum number of reads per request. The next request continues where this one stopped.
const READS_MAX: usize = 50;

/// A page keeps no further keys and values once its dead letters have this size in memory.
const PAGE_BYTES: u64 = 16 << 20;

/// The memory of a header without its name and value, in bytes.
const HEADER_BYTES: u64 = 64;

/// Returns the memory of a record. Even empty headers need some.
fn memory_bytes(record: &ReadRecord) -> u64 {
    record_bytes(record).saturating_add(HEADER_BYTES * record.headers.len() as u64)
}

/// Returns the size of a record in JSON, without the names of its fields.
pub(crate) fn record_bytes(record: &ReadRecord) -> u64 {
    let values = record.headers.iter().map(|header| &header.value).chain([&record.key, &record.value]);
    let names: usize = record.headers.iter().map(|header| header.key.len()).sum();
    u64::try_from(names + values.flatten().map(JsonBytes::json_bytes).sum::<usize>()).unwrap_or(u64::MAX)
}

/// A user who reads the dead letters of a group.
#[derive(Clone, Copy)]
pub struct DeadLetterReader<'a> {
    pub shares: &'a ShareManager,
    pub records: &'a RecordService,
    pub group_id: &'a str,
    pub permissions: &'a Permissions,
    /// Creates the decoder for a page of the dead letter topic with this name.
    pub decoder: &'a (dyn Fn(&str) -> PageDecoder + Sync),
}

impl DeadLetterReader<'_> {
    /// Returns a page of the dead letters that have not been redriven.
    pub async fn list(self, query: &DeadLettersQuery) -> Result<DeadLetters, Problem> {
        let limit = query.limit.unwrap_or(DEAD_LETTERS);
        if !(1..=DEAD_LETTERS_MAX).contains(&limit) {
            let detail = format!("query: `limit` is {limit}; use a value from 1 to {DEAD_LETTERS_MAX}");
            return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "limit"));
        }
        let cursor: Option<Cursor> = query.after.as_deref().map(str::parse).transpose()?;
        let _turn = self.records.page_turns.letters.take(&current_client().0).await;
        let Some(queue) = DeadLetterQueue::find(self)? else {
            return Ok(DeadLetters {
                topic: None,
                dead_letters: Vec::new(),
                unreadable: Vec::new(),
                next: None,
            });
        };
        let page = queue.read(cursor.as_ref(), limit, query.format.unwrap_or_default(), |_| true).await?;
        Ok(DeadLetters {
            topic: Some(queue.topic.topic_name.to_string()),
            dead_letters: page.letters.into_iter().map(Letter::into_json).collect(),
            unreadable: page.unreadable,
            next: page.next.map(|cursor| cursor.to_string()),
        })
    }
}

/// Where a request continues.
///
/// It contains the partitions' end offsets at the time of the first request. A series of requests
/// therefore terminates, even if redriven records become dead letters again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cursor {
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

/// Dead letters that were read.
#[derive(Debug, Default)]
pub(crate) struct LetterPage {
    pub(crate) letters: Vec<Letter>,
    /// Records that may be dead letters of this group, so no filter excludes them.
    pub(crate) unreadable: Vec<UnreadableLetters>,
    /// Offsets without a dead letter of this group, such as those of transaction markers.
    pub(crate) foreign: RedriveMarks,
    /// Unfinished offsets before the start of the log.
    pub(crate) trimmed: RedriveMarks,
    /// Where to continue. `None` at the end.
    pub(crate) next: Option<Cursor>,
    /// The size of all records that were read, including those that were not selected.
    pub(crate) read_bytes: u64,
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
pub(crate) struct DeadLetterQueue<'a> {
    pub(crate) topic: Arc<Topic>,
    reader: DeadLetterReader<'a>,
    /// The deadline for responses from the brokers that own the group's state.
    deadline: Instant,
}

impl<'a> DeadLetterQueue<'a> {
    /// Returns `None` if the group has no dead letters.
    pub(crate) fn find(reader: DeadLetterReader<'a>) -> Result<Option<Self>, Problem> {
        let DeadLetterReader { shares, group_id, permissions, .. } = reader;
        check_metadata(&shares.image)?;
        let Some(name) = shares.dead_letter_topic(group_id) else { return Ok(None) };
        permissions.require_topic(Operation::Read, &name)?;
        let topic = shares.image.read(|state| state.topic(&name).cloned());
        let deadline = Instant::now() + OWNER_TIMEOUT;
        Ok(topic.map(|topic| Self { topic, reader, deadline }))
    }

    /// Reads dead letters that have not been redriven, in order of position. `format` is the
    /// encoding of keys and values.
    pub(crate) async fn read(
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
            let id = *id;
            let end = *end;
            let state = self.state(id).await?;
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
                    match letter.filter(|letter| letter.origin.group_id == self.reader.group_id) {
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
        let records = self.reader.records;
        let query = PageQuery::single(&self.topic, partition, from, format);
        let query = PageQuery { records_max: limit, isolation: Isolation::ReadCommitted, ..query };
        let mut large_bytes = None;
        let decoder = (self.reader.decoder)(self.topic.topic_name.as_str());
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
        let bounds = self.reader.records.log_bounds(IsolationLevel::ReadCommitted, &partitions).await;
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
    pub(crate) async fn read_each(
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
            let Some(mut letter) = found.filter(|letter| letter.origin.group_id == self.reader.group_id)
            else {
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
    pub(crate) async fn state(&self, partition: PartitionId) -> Result<ShareState, Problem> {
        let shares = self.reader.shares;
        let state =
            shares.share_state(self.reader.group_id, self.topic.topic_id, partition, self.deadline).await;
        let state = state.map_err(|code| {
            let detail = format!("the state of group `{}` is not available: {code}", self.reader.group_id);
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
    use crate::dead_letters::stored_letter::ORIGIN_CHARS_MAX;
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
