//! Records over REST: produce, consume and stream. The brokers serve these requests.
//!
//! Keys, values and header values are [`JsonBytes`]: any bytes, in the most readable JSON form.

use std::fmt;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use common::{BrokerId, LeaderEpoch, Offset, PartitionId, PrincipalName, SchemaId, schemas::SchemaFormat};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use crate::Problem;

/// Bytes in JSON: `null`, a string with UTF-8 text, or `{"base64": "..."}`. Any other JSON value
/// stands for its own text.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JsonBytes(Box<RawValue>);

/// Encoding of a [`JsonBytes`] value in a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum DataFormat {
    /// The bytes are the text of a JSON object or array.
    Json,
    /// The bytes are UTF-8 text.
    Text,
    /// The bytes are encoded in base64.
    Base64,
    /// The bytes were decoded with their schema. The result can be any JSON value.
    Decoded,
}

/// Encoding that a client requests for keys and values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum RequestedFormat {
    /// JSON for objects and arrays, otherwise text if the bytes are valid UTF-8, otherwise base64.
    #[default]
    Auto,
    /// Always base64.
    Base64,
    /// JSON for keys and values that name a schema in the registry, otherwise as `auto`.
    Decoded,
}

/// The schema that a key or value names, in a response with `format=decoded`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordSchema {
    /// Id of the schema. Absent if the record has a GUID that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i32>)]
    pub id: Option<SchemaId>,
    /// A subject that has the schema, preferably that of the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Version of the schema in that subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    /// Language of the schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_type: Option<SchemaFormat>,
    /// Full name of the Protobuf message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Why the bytes could not be decoded. The response then contains them as with `format=auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The schema with which the broker encodes a key or value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(untagged, deny_unknown_fields)]
#[serde(
    expecting = "a schema is the name of a subject, or an object with `subject`, `version` and `message`"
)]
pub enum SchemaChoice {
    /// The latest version of this subject.
    Latest(String),
    /// A version of a subject.
    Version {
        /// Name of the subject.
        subject: String,
        /// Default: the latest version.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<i32>,
        /// Name of a Protobuf message. Default: the first one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message: Option<String>,
    },
}

/// A [`JsonBytes`] value that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidBytes(String);

impl fmt::Display for InvalidBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Base64Object {
    base64: String,
}

#[inline]
fn is_base64_object(json: &str) -> bool {
    json.starts_with('{') && serde_json::from_str::<Base64Object>(json).is_ok()
}

impl JsonBytes {
    /// Returns the size of the JSON text in bytes.
    #[inline]
    pub fn json_bytes(&self) -> usize {
        self.0.get().len()
    }

    /// Wraps the JSON text of a decoded key or value. Returns `None` if it is not valid JSON.
    #[inline]
    pub fn from_json(json: String) -> Option<Self> {
        RawValue::from_string(json).ok().map(Self)
    }

    /// Returns the JSON text.
    #[inline]
    pub fn as_json(&self) -> &str {
        self.0.get()
    }

    /// Encodes bytes for a response and returns the encoding. Returns `None` for null.
    #[inline]
    pub fn encode(bytes: Option<&[u8]>, requested: RequestedFormat) -> Option<(Self, DataFormat)> {
        let bytes = bytes?;
        let text = std::str::from_utf8(bytes).ok().filter(|_| requested != RequestedFormat::Base64);
        let json = text.filter(|text| text.starts_with(['{', '['])).and_then(|text| {
            let json = RawValue::from_string(text.trim_end().to_owned()).ok()?;
            if !json.get().contains(['\n', '\r']) {
                return Some(json);
            }
            // Strings in valid JSON never contain a raw line feed, so this replacement is safe. It
            // keeps each record on one line.
            RawValue::from_string(json.get().replace(['\n', '\r'], " ")).ok()
        });
        // This object would decode to different bytes if a client sent it back.
        let json = json.filter(|json| !is_base64_object(json.get()));
        let (raw, format) = match (json, text) {
            (Some(json), _) => return Some((Self(json), DataFormat::Json)),
            (None, Some(text)) => (serde_json::to_string(text), DataFormat::Text),
            (None, None) => (
                serde_json::to_string(&serde_json::json!({ "base64": BASE64.encode(bytes) })),
                DataFormat::Base64,
            ),
        };
        // Serializing a string cannot fail.
        Some((Self(RawValue::from_string(raw.ok()?).ok()?), format))
    }

    /// Decodes the bytes. Returns `None` for null.
    ///
    /// # Errors
    /// Returns an error if the value of `{"base64": ...}` is not valid base64.
    #[inline]
    pub fn decode(&self) -> Result<Option<Vec<u8>>, InvalidBytes> {
        let json = self.0.get();
        match json.as_bytes().first() {
            Some(b'n') => Ok(None),
            Some(b'"') => serde_json::from_str::<String>(json)
                .map(|text| Some(text.into_bytes()))
                .map_err(|error| InvalidBytes(error.to_string())),
            Some(b'{') => match serde_json::from_str::<Base64Object>(json) {
                Ok(Base64Object { base64 }) => BASE64
                    .decode(&base64)
                    .map(Some)
                    .map_err(|error| InvalidBytes(format!("`base64` is not valid base64: {error}"))),
                Err(_) => Ok(Some(json.as_bytes().to_vec())),
            },
            _ => Ok(Some(json.as_bytes().to_vec())),
        }
    }
}

/// A header of a record. Keys can repeat.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordHeader {
    /// Name of the header.
    pub key: String,
    /// Value of the header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<JsonBytes>,
}

/// A record to write.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewRecord {
    /// Key of the record. Records with the same key go to the same partition, as with Kafka's Java
    /// client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub key: Option<JsonBytes>,
    /// Value of the record. `null` deletes the key from a compacted topic, so the field must be
    /// given explicitly.
    #[serde(deserialize_with = "null_or_data")]
    #[schema(required = true, value_type = Option<serde_json::Value>)]
    pub value: Option<JsonBytes>,
    /// Headers of the record, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<RecordHeader>,
    /// Partition to write to. Default: the partition of the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionId>,
    /// Time of the record in Unix milliseconds. Default: the time at which the broker receives it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<i64>,
    /// Encode the key, which is JSON, with this schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema: Option<Box<SchemaChoice>>,
    /// Encode the value, which is JSON, with this schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_schema: Option<Box<SchemaChoice>>,
}

/// Deserializes a required field that can be `null`. By default, serde accepts a missing `Option`
/// field.
fn null_or_data<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonBytes>, D::Error> {
    Option::deserialize(deserializer)
}

/// Which replicas must store a record before the broker responds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Acks {
    /// All in-sync replicas, at least `min.insync.replicas`, have stored the record durably.
    #[default]
    All,
    /// The leader has stored the record durably.
    Leader,
    /// The broker responds immediately. The record may be lost.
    None,
}

/// `POST /api/v1/topics/{topic}/records`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProduceRequest {
    /// The records. Records of the same partition are written in this order.
    pub records: Vec<NewRecord>,
    /// Which replicas must store the records before the broker responds.
    #[serde(default)]
    pub acks: Acks,
    /// The `keySchema` of records that have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema: Option<Box<SchemaChoice>>,
    /// The `valueSchema` of records that have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_schema: Option<Box<SchemaChoice>>,
}

/// The result of writing one record: its position or a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum RecordOutcome {
    /// The record was written.
    Written(WrittenRecord),
    /// The record was not written, or the result is unknown. The problem's code shows which.
    Problem {
        /// The reason.
        problem: Box<Problem>,
    },
}

/// A record that was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WrittenRecord {
    /// Partition id.
    pub partition: PartitionId,
    /// Offset of the record. `null` with `acks: none`.
    pub offset: Option<Offset>,
    /// Time of the record in Unix milliseconds. `null` if the broker assigned the time
    /// (`message.timestamp.type=LogAppendTime`).
    pub timestamp: Option<i64>,
}

/// Response to a bulk request, which contains one record per line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkProduceResponse {
    /// Number of lines in the request.
    pub records: u64,
    /// Number of records that were written.
    pub written: u64,
    /// Written records by partition.
    pub partitions: Vec<BulkPartition>,
    /// The first problems. Each one refers to a record that was not written, or whose result is
    /// unknown.
    pub problems: Vec<BulkProblem>,
    /// Number of additional problems omitted from the response.
    pub problems_left_out: u64,
}

/// Records that a bulk request wrote to one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkPartition {
    /// Partition id.
    pub partition: PartitionId,
    /// Number of records that the request wrote to the partition.
    pub written: u64,
    /// Offset of the first record.
    pub first_offset: Option<Offset>,
    /// Offset of the last record.
    pub last_offset: Option<Offset>,
}

/// A problem with one line of a bulk request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkProblem {
    /// Line number, starting at 1.
    pub line: u64,
    /// The reason.
    pub problem: Problem,
}

/// A record in a response.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadRecord {
    /// Partition id.
    pub partition: PartitionId,
    /// Offset of the record.
    pub offset: Offset,
    /// Time of the record in Unix milliseconds.
    pub timestamp: i64,
    /// Key of the record.
    #[schema(value_type = Option<serde_json::Value>)]
    pub key: Option<JsonBytes>,
    /// Encoding of the key. Absent for `null`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<DataFormat>,
    /// Value of the record.
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<JsonBytes>,
    /// Encoding of the value. Absent for `null`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_format: Option<DataFormat>,
    /// With `format=decoded`, the schema that the key names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema: Option<Box<RecordSchema>>,
    /// With `format=decoded`, the schema that the value names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_schema: Option<Box<RecordSchema>>,
    /// Headers of the record, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<RecordHeader>,
}

/// `GET /api/v1/topics/{topic}/partitions/{p}/records`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordPage {
    /// The records, in order.
    pub records: Vec<ReadRecord>,
    /// The high watermark. All records below it are committed.
    pub high_watermark: Offset,
    /// The last stable offset. No record below it belongs to an open transaction.
    /// `isolation=readCommitted` reads up to this offset.
    pub last_stable_offset: Offset,
    /// The first offset of the partition.
    pub log_start_offset: Offset,
    /// The offset at which to continue.
    pub next_offset: Offset,
}

/// `GET /api/v1/topics/{topic}/partitions/{p}/records/{offset}/trace`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordTrace {
    /// The client that wrote the record.
    pub producer: ClientInfo,
    /// When the leader received the record, in Unix milliseconds.
    pub received_at: u64,
    /// The leader that received it.
    pub broker_id: BrokerId,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The replicas that have confirmed the record, in order of confirmation. By default, a replica
    /// confirms records once they are on its disk. Empty if the leader no longer has this
    /// information.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confirmed_by: Vec<ReplicaConfirmation>,
    /// The time from the arrival of the record until it was committed, in microseconds. Producers
    /// with `acks=all` are acknowledged at that point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed_after_us: Option<u64>,
}

/// A replica that has confirmed a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaConfirmation {
    /// The broker with the replica.
    pub broker_id: BrokerId,
    /// Time from the record's arrival at the leader until this confirmation, in microseconds.
    pub after_us: u64,
}

/// A Kafka client. For records from the REST API, this is the broker that received them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientInfo {
    /// The client id, as chosen by the client.
    pub client_id: String,
    /// The address of the client.
    pub host: String,
    /// The user.
    pub user: PrincipalName,
    /// Name and version of the client software, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub software: Option<String>,
}

/// `GET /api/v1/topics/{topic}/writers`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicWriters {
    /// The clients, busiest first.
    pub writers: Vec<TopicWriter>,
    /// Leaders that did not respond, and the replicas of partitions without a leader. The records
    /// that they received are missing.
    pub missing_brokers: Vec<BrokerId>,
}

/// A client that has written to a topic in the last minute.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicWriter {
    /// The client.
    pub producer: ClientInfo,
    /// Records per second, averaged over the last minute.
    pub records_per_second: f64,
    /// When the last record was received, in Unix milliseconds.
    pub last_received_at: u64,
    /// The partitions that it has written to, in order.
    pub partitions: Vec<WrittenPartition>,
}

/// A partition that a client has written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WrittenPartition {
    /// Partition id.
    pub partition: PartitionId,
    /// Offset of the last record that the client wrote.
    pub last_offset: Offset,
}

/// Which transactional records a read returns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Isolation {
    /// All committed records, even if their transaction is open or was aborted.
    #[default]
    #[serde(alias = "read_uncommitted")]
    ReadUncommitted,
    /// Records of committed transactions, and records outside of transactions.
    #[serde(alias = "read_committed")]
    ReadCommitted,
}

/// Maximum number of records in one page.
pub const PAGE_RECORDS_MAX: usize = 10_000;

/// Default maximum number of records in one page.
pub const PAGE_RECORDS: usize = 500;

/// Maximum time that a read waits for records, in ms.
pub const WAIT_MS_MAX: u64 = 60_000;

/// Parameters of `GET /api/v1/topics/{topic}/partitions/{p}/records`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadRecordsQuery {
    /// Where to start: an offset, `earliest`, `latest`, or `timestamp:<Unix milliseconds>`.
    #[serde(default)]
    #[param(value_type = Option<String>)]
    pub offset: StartOffset,
    /// Maximum number of records.
    pub max_records: Option<usize>,
    /// Maximum time to wait for records, in ms.
    #[serde(default)]
    #[param(required = false)]
    pub max_wait_ms: u64,
    /// Return only records with this key. Each request scans about 1 MiB of the log, so a response
    /// can be empty. Continue at `nextOffset`.
    pub key: Option<String>,
    /// Return only records whose value contains this text. See `key`.
    pub contains: Option<String>,
    /// Return only records that meet this condition, such as `value.total>100`. It compares `key`,
    /// `value`, a JSON field within either, or `header.NAME` with `=`, `!=`, `<`, `<=`, `>` or
    /// `>=`. See `key`.
    #[serde(rename = "where")]
    pub condition: Option<String>,
    /// Which transactional records to return.
    #[serde(default)]
    #[param(inline, required = false)]
    pub isolation: Isolation,
    /// Encoding of keys and values.
    #[serde(default)]
    #[param(inline, required = false)]
    pub format: RequestedFormat,
}

/// Parameters of `GET /api/v1/topics/{topic}/stream`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct StreamQuery {
    /// Where to start without a `Last-Event-ID`: an offset, `earliest`, `latest`, or
    /// `timestamp:<Unix milliseconds>`.
    #[serde(default = "StartOffset::latest")]
    #[param(value_type = Option<String>)]
    pub offset: StartOffset,
    /// Read only this partition. Default: all partitions.
    pub partition: Option<PartitionId>,
    /// Which transactional records to return.
    #[serde(default)]
    #[param(inline, required = false)]
    pub isolation: Isolation,
    /// Encoding of keys and values.
    #[serde(default)]
    #[param(inline, required = false)]
    pub format: RequestedFormat,
}

/// Where to start reading: an offset, `earliest`, `latest`, or `timestamp:<Unix milliseconds>`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum StartOffset {
    /// At the first available record.
    #[default]
    Earliest,
    /// After the last record.
    Latest,
    /// At this offset.
    At(Offset),
    /// At the first record whose timestamp is at or after this time, in Unix milliseconds. After
    /// the last record if no such record exists.
    Since(i64),
}

impl StartOffset {
    /// Returns [`Self::Latest`], for serde's `default` attribute.
    pub fn latest() -> Self {
        Self::Latest
    }
}

impl TryFrom<String> for StartOffset {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.as_str() {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            other => {
                let parse_non_negative = |text: &str| text.parse().ok().filter(|number: &i64| *number >= 0);
                let since = other.strip_prefix("timestamp:").and_then(parse_non_negative).map(Self::Since);
                let offset = || parse_non_negative(other).map(|offset| Self::At(Offset(offset)));
                since.or_else(offset).ok_or_else(|| {
                    format!(
                        "`{other}` is not a valid start position; use a non-negative offset, `earliest`, \
                         `latest` or `timestamp:<Unix milliseconds>`"
                    )
                })
            }
        }
    }
}

impl From<StartOffset> for String {
    fn from(start: StartOffset) -> Self {
        match start {
            StartOffset::Earliest => "earliest".to_owned(),
            StartOffset::Latest => "latest".to_owned(),
            StartOffset::At(offset) => offset.to_string(),
            StartOffset::Since(timestamp_ms) => format!("timestamp:{timestamp_ms}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn decode(json: &str) -> Result<Option<Vec<u8>>, InvalidBytes> {
        serde_json::from_str::<JsonBytes>(json).unwrap().decode()
    }

    fn encode(bytes: &[u8]) -> (String, DataFormat) {
        let (data, format) = JsonBytes::encode(Some(bytes), RequestedFormat::Auto).unwrap();
        (serde_json::to_string(&data).unwrap(), format)
    }

    #[test]
    fn json_values_decode_to_bytes() {
        assert_eq!(decode("null").unwrap(), None);
        assert_eq!(decode(r#""a\nb""#).unwrap().unwrap(), b"a\nb");
        assert_eq!(decode(r#"{"base64": "/wA="}"#).unwrap().unwrap(), [0xff, 0]);
        assert_eq!(decode(r#"{"n": 1.50}"#).unwrap().unwrap(), br#"{"n": 1.50}"#, "the text is unchanged");
        assert_eq!(decode("12345678901234567890").unwrap().unwrap(), b"12345678901234567890");
        assert_eq!(decode(r#"{"base64": 1, "x": 2}"#).unwrap().unwrap(), br#"{"base64": 1, "x": 2}"#);
        assert!(decode(r#"{"base64": "!"}"#).unwrap_err().to_string().contains("not valid base64"));
    }

    #[test]
    fn bytes_are_encoded_in_the_most_readable_form() {
        assert_eq!(encode(b""), (r#""""#.to_owned(), DataFormat::Text));
        assert_eq!(encode(b"a\"b"), (r#""a\"b""#.to_owned(), DataFormat::Text));
        assert_eq!(encode(b"{\"a\":\n1}\n"), (r#"{"a": 1}"#.to_owned(), DataFormat::Json));
        assert_eq!(encode(b"{\"a\":").1, DataFormat::Text, "not valid JSON");
        assert_eq!(encode(b"17").1, DataFormat::Text);
        assert_eq!(encode(&[0xff]), (r#"{"base64":"/w=="}"#.to_owned(), DataFormat::Base64));
        assert!(JsonBytes::encode(None, RequestedFormat::Auto).is_none());
        assert_eq!(JsonBytes::encode(Some(b"a"), RequestedFormat::Base64).unwrap().1, DataFormat::Base64);
    }

    #[test]
    fn encoded_bytes_decode_to_the_same_bytes() {
        for bytes in [
            &b"text"[..],
            b"",
            b"[1,2]",
            br#"{"base64":"AA=="}"#,
            br#"{"n":19.90,"n":1e400}"#,
            b"{\"a\":{\"b\":null}}",
            &[0, 0xff, 0x80],
            b"null",
            b"\"q\"",
        ] {
            let (json, _) = encode(bytes);
            assert_eq!(decode(&json).unwrap().unwrap(), bytes);
        }
    }

    #[test]
    fn start_offsets_round_trip_as_text() {
        let parse = |text: &str| StartOffset::try_from(text.to_owned());
        for text in ["earliest", "latest", "17", "timestamp:1700000000000"] {
            assert_eq!(String::from(parse(text).unwrap()), text);
        }
        for text in ["", "-1", "timestamp:", "timestamp:-1", "timestamp:now", "first"] {
            assert!(parse(text).unwrap_err().contains("timestamp:<Unix milliseconds>"), "{text}");
        }
    }

    #[test]
    fn requests_with_unknown_or_missing_fields_are_rejected() {
        let parse = |json| serde_json::from_value::<ProduceRequest>(json);
        let request =
            parse(json!({"records": [{"value": {"a": 1}, "headers": [{"key": "h", "value": "v"}]}]}));
        assert_eq!(request.unwrap().acks, Acks::All);
        assert!(parse(json!({"records": [{"valeu": 1}]})).is_err());
        let error = parse(json!({"records": [{"key": "a"}]})).unwrap_err().to_string();
        assert!(error.contains("missing field `value`"), "{error}");
        assert!(parse(json!({"records": [{"key": "a", "value": null}]})).unwrap().records[0].value.is_none());
        assert!(parse(json!({"records": [], "acks": "most"})).is_err());
    }

    #[test]
    fn a_schema_is_a_subject_or_an_object() {
        let parse = |json| serde_json::from_value::<SchemaChoice>(json);
        assert_eq!(parse(json!("a")).unwrap(), SchemaChoice::Latest("a".to_owned()));
        let second = SchemaChoice::Version { subject: "a".to_owned(), version: Some(2), message: None };
        assert_eq!(parse(json!({"subject": "a", "version": 2})).unwrap(), second);
        let error = parse(json!({"subject": "a", "verison": 2})).unwrap_err().to_string();
        assert!(error.contains("the name of a subject"), "{error}");
    }

    #[test]
    fn start_offsets_are_numbers_or_keywords() {
        let parse = |text: &str| StartOffset::try_from(text.to_owned());
        assert_eq!(parse("17"), Ok(StartOffset::At(Offset(17))));
        assert_eq!(parse("latest"), Ok(StartOffset::Latest));
        assert!(parse("-1").is_err() && parse("first").is_err());
    }
}
