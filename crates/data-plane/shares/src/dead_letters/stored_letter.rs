//! A dead letter that was read from its topic, and its position.

use std::{fmt, str::FromStr};

use common::{Offset, PartitionId};
use http_api::{
    ErrorCode, Problem,
    dead_letters::DeadLetter,
    records::{ReadRecord, RecordHeader},
};

use crate::DeadLetterOrigin;

/// The number of characters that are kept of the topic and the reason of a dead letter. Only forged
/// ones have more.
pub(crate) const ORIGIN_CHARS_MAX: usize = 2_048;

/// The position of a dead letter in its topic. Its text form is the dead letter's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LetterPosition {
    pub(crate) partition: PartitionId,
    pub(crate) offset: Offset,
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

/// A dead letter.
#[derive(Debug)]
pub(crate) struct Letter {
    pub(crate) position: LetterPosition,
    pub(crate) origin: DeadLetterOrigin,
    /// The record, with the dead letter headers removed.
    pub(crate) record: ReadRecord,
    /// The size of the record if it is too large for a page. The key and value are then omitted.
    pub(crate) large_bytes: Option<u64>,
}

impl Letter {
    /// Returns `None` if the record is not a dead letter.
    pub(crate) fn new(mut record: ReadRecord) -> Option<Self> {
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

    pub(crate) fn into_json(self) -> DeadLetter {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
}
