//! Dead letters: records that a share group does not deliver again. Any broker accepts the
//! requests.

use common::{Offset, PartitionId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    Problem,
    records::{DataFormat, JsonBytes, RecordHeader, RecordSchema, RequestedFormat},
};

/// Maximum number of dead letters in a response.
pub const DEAD_LETTERS_MAX: usize = 1_000;

/// Default number of dead letters in a response.
pub const DEAD_LETTERS: usize = 100;

/// Parameters of `GET /api/v1/groups/{group}/dead`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DeadLettersQuery {
    /// Maximum number of dead letters: 1 to 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Pagination cursor: the `next` value from the previous response, or a dead letter id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Encoding of keys and values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[param(inline)]
    pub format: Option<RequestedFormat>,
}

/// Dead letters of a share group.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeadLetters {
    /// The dead letter topic. Absent if the group has no dead letters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The dead letters, sorted by partition and offset.
    pub dead_letters: Vec<DeadLetter>,
    /// The records of this page that the broker cannot read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<UnreadableLetters>,
    /// The value of `after` for the next request. Absent on the last page. Dead letters that are
    /// written after the first request are not included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Consecutive records of a dead letter topic that are too large for the broker, or cannot be
/// decoded. Their headers are unknown, so they can also belong to another group of this topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnreadableLetters {
    /// The partition and offset of the first record, such as `0:17`.
    pub id: String,
    /// The number of offsets.
    pub count: i64,
    /// Why the broker cannot read them.
    pub reason: String,
}

/// A dead letter.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeadLetter {
    /// Its partition and offset in the dead letter topic, such as `0:17`.
    pub id: String,
    /// The topic of the original record.
    pub topic: String,
    /// The partition of the original record.
    pub partition: PartitionId,
    /// The offset of the original record.
    pub offset: Offset,
    /// Number of times the record was delivered.
    pub delivery_count: i16,
    /// Why the group gave up on the record: the `error` given when it was rejected, or the number
    /// of deliveries.
    pub error: String,
    /// When the dead letter was written, in Unix milliseconds.
    pub timestamp: i64,
    /// Size of the record in bytes, if it is too large for a response. In that case the key and
    /// value are omitted here; the topic still contains them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub large_bytes: Option<u64>,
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
    /// Headers of the record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<RecordHeader>,
}

/// `POST /api/v1/groups/{group}/redrive`: sends dead letters back to their topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RedriveRequest {
    /// The ids of the dead letters, at most 1,000. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ids: Option<Vec<String>>,
    /// Redrive only dead letters whose `error` contains this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_contains: Option<String>,
    /// Pagination cursor: the `next` value from the previous response, or a dead letter id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Whether to preview the result without changing anything. Default: `true`.
    #[serde(default = "yes")]
    pub dry_run: bool,
}

fn yes() -> bool {
    true
}

/// The result of a redrive or of its dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RedriveResponse {
    /// Whether this was a dry run.
    pub dry_run: bool,
    /// The selected dead letters, at most 1,000.
    pub dead_letters: Vec<RedrivenLetter>,
    /// The records that the broker cannot read. They are kept, and the redrive is incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<UnreadableLetters>,
    /// The value of `after` for the next request. Absent on the last page. Dead letters that are
    /// written after the first request are not included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The result for a dead letter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RedrivenLetter {
    /// The id of the dead letter.
    pub id: String,
    /// The topic to which its record is sent.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The new offset of the record. Absent in a dry run and after an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Offset>,
    /// Why the record was not redriven. The dead letter is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redrive_is_a_dry_run_by_default() {
        let request: RedriveRequest = serde_json::from_str("{}").unwrap();
        assert!(request.dry_run && request.ids.is_none());
        assert!(serde_json::from_str::<RedriveRequest>(r#"{"dryrun": false}"#).is_err());
    }
}
