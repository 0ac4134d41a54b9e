//! A dead letter: a copy of the record, with headers that contain its origin and the reason.

use bytes::Bytes;
use common::{Fnv1a, Offset, TopicId};
use record_batch::{
    Batch, BatchBuilder, BatchError, BuildError, NewRecord, ProducerId, ProducerStamp, Record, RecordCopy,
    RecordHeader, RecordStream,
};
use sha2::{Digest as _, Sha256};

/// The names of the headers, as in Kafka.
const TOPIC: &str = "__dlq.errors.topic";
const PARTITION: &str = "__dlq.errors.partition";
const OFFSET: &str = "__dlq.errors.offset";
const GROUP: &str = share::DEAD_LETTER_GROUP_HEADER;
const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
const MESSAGE: &str = "__dlq.errors.message";

/// Kafka has no such header. The name of a deleted topic can be reused, but its id cannot.
const TOPIC_ID: &str = "__dlq.errors.topic.id";

/// Kafka has no such header. It identifies the record in a copy of its topic, which has a new id.
const FINGERPRINT: &str = "__dlq.errors.fingerprint";

/// The reason for a dead letter without its record.
pub(super) const REMOVED: &str = "retention or compaction has removed it";

/// The maximum size of a compressed batch after decompression.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// The record size for which the first attempt reserves memory. Few records are larger.
pub(super) const RECORD_BYTES: usize = 16 << 20;

/// The result of [`build`].
#[derive(Debug)]
pub(super) enum BuiltLetter {
    /// The batch to write.
    Batch(Vec<u8>),
    /// The record is larger than the reserved memory. The value is its size in bytes.
    NeedsMemory(usize),
    /// The memory limit of the broker prevents the copy.
    ExceedsMemoryLimit(BatchError),
}

/// The origin of a dead letter, as stored in its headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterOrigin {
    /// The original record's topic.
    pub topic: String,
    /// The id of this topic. Dead letters from Kafka have none.
    pub topic_id: Option<TopicId>,
    /// The fingerprint of the original record, if the group does not copy records.
    pub fingerprint: Option<u32>,
    /// The original record's partition.
    pub partition: i32,
    /// The original record's offset.
    pub offset: Offset,
    pub group_id: String,
    /// The number of times the record was delivered.
    pub delivery_count: i16,
    pub message: String,
}

impl DeadLetterOrigin {
    /// The header that names the topic of the original record.
    pub const TOPIC_HEADER: &str = TOPIC;

    /// Returns the fingerprint of a record. It is short, to reveal little about confidential ones.
    pub fn fingerprint_of(timestamp_ms: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> u32 {
        let mut hash = Sha256::new_with_prefix(timestamp_ms.to_be_bytes());
        for part in [key, value] {
            hash.update(part.map(Sha256::digest).unwrap_or_default());
        }
        hash.finalize().iter().take(4).fold(0, |short, byte| (short << 8) | u32::from(*byte))
    }

    /// Whether a header with this name was added by the dead letter, rather than copied from the
    /// original record.
    pub fn is_header(name: &str) -> bool {
        [TOPIC, TOPIC_ID, FINGERPRINT, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE].contains(&name)
    }

    /// Reads the headers of a dead letter. Returns `None` for other records. If a name is repeated,
    /// the last header is used, because a record can become a dead letter more than once.
    pub fn from_headers(headers: &[(&str, &str)]) -> Option<Self> {
        let value = |name: &str| {
            let found = headers.iter().rev().find(|(known, _)| *known == name);
            found.map(|(_, value)| *value)
        };
        // Headers before the last topic name belong to the copied record.
        let own_value = |name: &str| {
            let mut own = headers.iter().rev().take_while(|(known, _)| *known != TOPIC);
            own.find(|(known, _)| *known == name).map(|(_, value)| *value)
        };
        Some(Self {
            topic: value(TOPIC)?.to_owned(),
            topic_id: own_value(TOPIC_ID).and_then(|id| id.parse().ok()).map(TopicId),
            fingerprint: own_value(FINGERPRINT).and_then(|hash| hash.parse().ok()),
            partition: value(PARTITION)?.parse().ok()?,
            offset: Offset(value(OFFSET)?.parse().ok()?),
            group_id: value(GROUP)?.to_owned(),
            delivery_count: value(DELIVERY_COUNT).and_then(|count| count.parse().ok()).unwrap_or(0),
            message: value(MESSAGE).unwrap_or_default().to_owned(),
        })
    }

    fn headers(&self) -> Vec<(&'static str, String)> {
        let mut headers = vec![
            (TOPIC, self.topic.clone()),
            (PARTITION, self.partition.to_string()),
            (OFFSET, self.offset.to_string()),
            (GROUP, self.group_id.clone()),
            (DELIVERY_COUNT, self.delivery_count.to_string()),
            (MESSAGE, self.message.clone()),
        ];
        headers.extend(self.topic_id.map(|id| (TOPIC_ID, id.0.to_string())));
        headers.extend(self.fingerprint.map(|hash| (FINGERPRINT, hash.to_string())));
        headers
    }

    /// Returns the producer identity under which the dead letter is written. Each producer writes
    /// only one batch, so the leader recognizes a duplicate. After a reset, which raises the state
    /// epoch, a record can get another dead letter.
    pub(super) fn producer(&self, topic_id: TopicId, state_epoch: i32) -> ProducerStamp {
        let hash = Fnv1a::default()
            .bytes(topic_id.0.as_bytes())
            .bytes(&self.partition.to_be_bytes())
            .bytes(&self.offset.0.to_be_bytes())
            .bytes(&state_epoch.to_be_bytes())
            .bytes(self.group_id.as_bytes());
        ProducerStamp { id: ProducerId::of_request(hash.value()), epoch: 0, base_sequence: 0 }
    }
}

/// Returns the memory that [`build`] needs for a record of `record_bytes` in these batches.
pub(super) fn memory_bytes(batches: &[Bytes], record_bytes: usize) -> usize {
    let parsed = batches.iter().flat_map(|piece| Batch::all(piece)).flatten();
    match parsed.map(|batch| batch.decompression_memory_bytes()).max() {
        None | Some(0) => 3 * batches.iter().map(Bytes::len).sum::<usize>(),
        Some(decompression) => decompression + 2 * record_bytes.min(DECOMPRESSED_BYTES_MAX),
    }
}

/// Builds a batch that contains a record's dead letter. The record is looked up in `batches`; if it
/// is not there, the dead letter has no key and no value. The caller has reserved memory for a
/// record of `record_bytes`.
pub(super) fn build(
    batches: &[Bytes],
    record_bytes: usize,
    origin: &DeadLetterOrigin,
    producer: ProducerStamp,
    now_ms: i64,
) -> Result<BuiltLetter, BuildError> {
    let copied = match find(batches, origin.offset) {
        Ok(Some(FoundRecord { size_bytes, .. })) if size_bytes > record_bytes => {
            return Ok(BuiltLetter::NeedsMemory(size_bytes));
        }
        Ok(Some(FoundRecord { batch, records, .. })) => {
            // Its window would stay in memory during the copy.
            drop(records);
            let values = origin.headers();
            // The original's headers come first, because clients use the last one with a name.
            let added_headers = &record_headers(&values);
            let copy = RecordCopy { offset: origin.offset, timestamp_ms: now_ms, added_headers, producer };
            copy.build(&batch, DECOMPRESSED_BYTES_MAX).map(Some)
        }
        other => other.map(|_| None),
    };
    let batch = match copied {
        Ok(Some(batch)) => Ok(batch),
        Ok(None) if batches.is_empty() => origin.encode(producer, now_ms),
        Ok(None) => origin.without_copy(REMOVED).encode(producer, now_ms),
        Err(error @ BatchError::DecompressedTooLarge { limit, .. }) if limit < DECOMPRESSED_BYTES_MAX => {
            return Ok(BuiltLetter::ExceedsMemoryLimit(error));
        }
        Err(error) => origin.without_copy(&error.to_string()).encode(producer, now_ms),
    };
    batch.map(BuiltLetter::Batch)
}

/// Whether the batches have no record at an offset. A record that cannot be read is not missing.
pub(super) fn is_missing(batches: &[Bytes], offset: Offset) -> bool {
    matches!(find(batches, offset), Ok(None))
}

/// Returns the fingerprint of the record at an offset, unless it is unreadable or too large.
pub(super) fn fingerprint(batches: &[Bytes], offset: Offset) -> Option<u32> {
    let mut records = find(batches, offset).ok()??.records.with_record_bytes_max(RECORD_BYTES);
    let Record { timestamp_ms, key, value, .. } = records.next()?.ok()?;
    Some(DeadLetterOrigin::fingerprint_of(timestamp_ms, key, value))
}

/// A record that was not read yet.
struct FoundRecord<'a> {
    batch: Batch<'a>,
    /// Continues with the record.
    records: RecordStream<'a>,
    size_bytes: usize,
}

/// Finds the record at an offset. Returns `None` if the batches do not contain it.
fn find(batches: &[Bytes], offset: Offset) -> Result<Option<FoundRecord<'_>>, BatchError> {
    for batch in batches.iter().flat_map(|piece| Batch::all(piece)) {
        let batch = batch?;
        if batch.header().last_offset() < offset {
            continue;
        }
        let mut records = batch.stream(DECOMPRESSED_BYTES_MAX)?;
        records.skip_to(offset)?;
        let position = records.peek().transpose()?.filter(|position| position.offset == offset);
        return Ok(position.map(|position| FoundRecord { batch, records, size_bytes: position.size_bytes }));
    }
    Ok(None)
}

fn record_headers<'a>(values: &'a [(&'static str, String)]) -> Vec<RecordHeader<'a>> {
    values
        .iter()
        .map(|(name, value)| RecordHeader { key: name.as_bytes(), value: Some(value.as_bytes()) })
        .collect()
}

impl DeadLetterOrigin {
    /// Returns the origin for a dead letter that cannot contain the record.
    pub(super) fn without_copy(&self, reason: &str) -> Self {
        let message = format!("{}; the record is not copied: {reason}", self.message);
        Self { message, ..self.clone() }
    }

    /// Encodes a dead letter that has only these headers.
    fn encode(&self, producer: ProducerStamp, now_ms: i64) -> Result<Vec<u8>, BuildError> {
        let values = self.headers();
        let mut batch = BatchBuilder::default().producer(producer);
        batch.push(&NewRecord {
            timestamp_ms: now_ms,
            headers: &record_headers(&values),
            ..NewRecord::default()
        });
        batch.build(Offset(0))
    }
}

#[cfg(test)]
mod tests {
    use record_batch::Compression;

    use super::*;

    fn origin(offset: i64) -> DeadLetterOrigin {
        DeadLetterOrigin {
            topic: "orders".to_owned(),
            topic_id: Some(TopicId(uuid::Uuid::from_u128(7))),
            fingerprint: None,
            partition: 3,
            offset: Offset(offset),
            group_id: "a:b".to_owned(),
            delivery_count: 5,
            message: "no disk space".to_owned(),
        }
    }

    /// Builds the dead letter of a record, and returns its value and its headers.
    fn build_and_read(
        batches: &[Bytes],
        record_bytes: usize,
        origin: &DeadLetterOrigin,
    ) -> (Option<Vec<u8>>, Vec<(String, String)>) {
        let producer = origin.producer(TopicId(uuid::Uuid::nil()), 1);
        let BuiltLetter::Batch(batch) = build(batches, record_bytes, origin, producer, 99).unwrap() else {
            panic!("the record has more than {record_bytes} bytes");
        };
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let (batch, rest) = Batch::split_first(&batch).unwrap();
        assert!(rest.is_empty());
        let payload = batch.payload(DECOMPRESSED_BYTES_MAX).unwrap();
        let record = payload.records().next().unwrap().unwrap();
        let header = |header: RecordHeader<'_>| (text(header.key), text(header.value.unwrap()));
        (record.value.map(<[u8]>::to_vec), record.headers.iter().map(header).collect())
    }

    #[test]
    fn dead_letters_contain_the_record_and_its_origin() {
        let mut source = BatchBuilder::new(Compression::Zstd);
        let header = RecordHeader { key: b"trace", value: Some(b"7") };
        for value in [b"a", b"b", b"c"] {
            source.push(&NewRecord { timestamp_ms: 1, key: None, value: Some(value), headers: &[header] });
        }
        let batches = [Bytes::from(source.build(Offset(10)).unwrap())];
        let (value, headers) = build_and_read(&batches, RECORD_BYTES, &origin(11));
        assert_eq!(value.as_deref(), Some(&b"b"[..]));
        assert_eq!(headers[0], ("trace".to_owned(), "7".to_owned()));
        let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(DeadLetterOrigin::from_headers(&headers), Some(origin(11)));
        assert_eq!(headers.iter().filter(|(name, _)| !DeadLetterOrigin::is_header(name)).count(), 1);
        assert!(memory_bytes(&batches, RECORD_BYTES) > RECORD_BYTES);
    }

    #[test]
    fn a_large_record_is_copied_when_its_memory_is_reserved() {
        let large = vec![b'a'; RECORD_BYTES + 1];
        for codec in [Compression::None, Compression::Zstd] {
            let mut source = BatchBuilder::new(codec);
            source.record(0, None, Some(&large));
            let batches = [Bytes::from(source.build(Offset(7)).unwrap())];
            let producer = origin(7).producer(TopicId(uuid::Uuid::nil()), 1);
            let built = build(&batches, RECORD_BYTES, &origin(7), producer, 99).unwrap();
            let BuiltLetter::NeedsMemory(size) = built else { panic!("{codec:?}: no memory is reserved") };
            let (value, headers) = build_and_read(&batches, size, &origin(7));
            assert!(value.as_ref() == Some(&large), "{codec:?}");
            assert_eq!(headers[5].1, "no disk space");
        }
    }

    #[test]
    fn a_record_that_does_not_exist_has_a_dead_letter_without_a_value() {
        let (value, headers) = build_and_read(&[], RECORD_BYTES, &origin(5));
        assert_eq!((value, headers.len()), (None, 7));
        let later = BatchBuilder::default().record(0, None, Some(b"v")).build(Offset(6)).unwrap();
        let (_, headers) = build_and_read(&[later.into()], RECORD_BYTES, &origin(5));
        assert!(headers[5].1.ends_with(REMOVED), "{headers:?}");
        let damaged = [Bytes::from_static(b"damaged")];
        let (_, headers) = build_and_read(&damaged, RECORD_BYTES, &origin(5));
        assert!(headers[5].1.starts_with("no disk space; the record is not copied: "), "{headers:?}");
    }

    #[test]
    fn each_record_of_each_group_has_its_own_producer() {
        let topic = TopicId(uuid::Uuid::nil());
        let other_group = DeadLetterOrigin { group_id: "c".to_owned(), ..origin(5) };
        let producers = [origin(5), origin(6), other_group].map(|origin| origin.producer(topic, 1).id);
        assert!(producers[0] != producers[1] && producers[0] != producers[2]);
        assert_eq!(producers[0], origin(5).producer(topic, 1).id);
        assert_ne!(producers[0], origin(5).producer(topic, 2).id, "the offsets were reset");
    }
}
