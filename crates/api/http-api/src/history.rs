//! `GET /api/v1/metadata/history`: metadata events from the SQL database; `/diff`: the differences
//! between two points in time.

use common::MetadataVersion;
use metadata_core::RequestId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One metadata event, with its time, its author and the state before and after it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    /// Raft index of the command.
    pub version: MetadataVersion,
    /// The controller's wall clock in Unix milliseconds.
    pub time: u64,
    /// Author of the change, such as `User:alice at 10.0.0.7`, `broker:101` or `controller:1`.
    pub author: String,
    /// Idempotency key of the request, if it had one.
    #[schema(value_type = Option<String>, format = Uuid)]
    pub request_id: Option<RequestId>,
    /// Kind of the event, such as `TOPIC_CREATED` or `BROKER_STATUS_CHANGED`.
    pub kind: String,
    /// Subject of the event, such as `topic:orders`, `broker:101` or `cluster`.
    pub subject: String,
    /// State before the event. `null` if the subject is new.
    pub before: serde_json::Value,
    /// The event, which contains the new state.
    pub after: serde_json::Value,
}

/// Differences in the metadata between two points in time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetadataDiff {
    /// Version of the earlier state.
    pub from: MetadataVersion,
    /// Version of the later state.
    pub to: MetadataVersion,
    /// The changed values, sorted by subject.
    pub changes: Vec<ChangedValue>,
    /// Number of additional changed values omitted from the response.
    pub omitted: usize,
}

/// A value that differs between two points in time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangedValue {
    /// The changed object, such as `topic:orders`, `broker:101` or `cluster`.
    pub subject: String,
    /// Path to the value within the object, such as `configs.retention.ms`. Empty if the object is
    /// new or was removed.
    pub path: String,
    /// The earlier value. `null` if it did not exist.
    pub before: serde_json::Value,
    /// The later value. `null` if it no longer exists.
    pub after: serde_json::Value,
    /// Author of the object's most recent change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Time of that change, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
}
