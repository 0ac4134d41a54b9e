//! Query parameters of the metadata API.

use common::{BrokerId, MetadataVersion, TopicId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Consistency of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Consistency {
    /// State that this node has applied. It may be older than the controller's state.
    #[default]
    Local,
    /// State that includes every change acknowledged before the request. Without a quorum, the
    /// response is 503.
    Linearizable,
}

/// Parameters of reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadQuery {
    /// Consistency of the response.
    #[serde(default)]
    #[param(inline, required = false)]
    pub consistency: Consistency,
}

/// Parameters of `GET /api/v1/metadata/cluster`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ClusterQuery {
    /// Return only the changes after this version, if they are still available.
    pub since: Option<MetadataVersion>,
    /// Return the full image as of this version, which can be in the past.
    pub version: Option<MetadataVersion>,
    /// Return the full image at this time, in Unix milliseconds.
    pub at: Option<u64>,
    /// Consistency of the response.
    #[serde(default)]
    #[param(inline, required = false)]
    pub consistency: Consistency,
}

/// Parameters of writes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct WriteQuery {
    /// If this node is not the leader, respond with 307 and the leader's address instead of 503.
    #[serde(default)]
    #[param(required = false)]
    pub redirect: bool,
}

/// Parameters of `DELETE /api/v1/metadata/topics/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DeleteTopicQuery {
    /// Fail with `UNKNOWN_TOPIC` unless the topic has this id. A recreated topic has another one.
    pub topic_id: Option<TopicId>,
    /// Delete the records too, so that the topic cannot be restored. Needs Alter on the cluster.
    #[serde(default)]
    #[param(required = false)]
    pub purge: bool,
    /// If this node is not the leader, respond with 307 and the leader's address instead of 503.
    #[serde(default)]
    #[param(required = false)]
    pub redirect: bool,
}

/// Parameters of `GET /api/v1/metadata/history`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct HistoryQuery {
    /// Return only events about this topic.
    pub topic: Option<String>,
    /// Omit events about topics whose names begin with this text.
    pub except_topics: Option<String>,
    /// Return only events about this broker.
    pub broker: Option<BrokerId>,
    /// Return only events whose author contains this text, such as `alice` or `broker:101`.
    pub author: Option<String>,
    /// Return only events of this kind, such as `TOPIC_CONFIGS_CHANGED`.
    pub kind: Option<String>,
    /// Return only events at this time or later, in Unix milliseconds.
    pub from_time: Option<u64>,
    /// Return only events before this time, in Unix milliseconds.
    pub to_time: Option<u64>,
    /// Return only events after this version, oldest first. Default: the newest events, newest
    /// first.
    pub since: Option<MetadataVersion>,
    /// Return only events before this version. Together with `limit`, this reads older events page
    /// by page.
    pub before: Option<MetadataVersion>,
    /// Maximum number of events. Default: 100, maximum: 1000.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
}

/// Maximum number of events in one response.
pub const HISTORY_LIMIT_MAX: u32 = 1000;

/// Parameters of `GET /api/v1/raft/log`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RaftLogQuery {
    /// Index of the first entry. Default: return the newest entries.
    pub from: Option<u64>,
    /// Maximum number of entries. Default: 100, maximum: 1000.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
}

/// Parameters of `GET /api/v1/raft/events`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RaftEventsQuery {
    /// Return only events after the one with this id. Default: all events that the node retains.
    #[serde(default)]
    #[param(required = false)]
    pub since: u64,
}

/// Parameters of `GET /api/v1/raft/terms`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RaftTermsQuery {
    /// Maximum number of terms. Default: 100, maximum: 1000.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
}

/// Maximum number of terms in one response.
pub const RAFT_TERMS_LIMIT_MAX: u32 = 1000;

/// Parameters of `GET /api/v1/metadata/diff`. Each side of the comparison is given as either a
/// version or a time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DiffQuery {
    /// Version of the earlier state.
    pub from: Option<MetadataVersion>,
    /// Time of the earlier state, in Unix milliseconds. Default: one hour ago.
    pub from_time: Option<u64>,
    /// Version of the later state.
    pub to: Option<MetadataVersion>,
    /// Time of the later state, in Unix milliseconds. Default: now.
    pub to_time: Option<u64>,
}

/// Maximum number of Raft log entries in one response.
pub const RAFT_LOG_LIMIT_MAX: u32 = 1000;

/// Parameters of the requests that describe a group or a job queue.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DescribeQuery {
    /// Ignored, because every response contains `explanation`. Any value, or none, is accepted.
    pub explain: Option<String>,
}
