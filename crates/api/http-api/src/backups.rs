//! Requests used by `dmq backup` and `dmq mirror`.

use common::{LeaderEpoch, Offset, Revision, TopicId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

/// `POST /api/v1/transactions/hold`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HoldMarkersRequest {
    /// Maximum time to hold back transaction markers, up to 1000 ms. 0 ends the hold.
    pub limit_ms: u64,
}

/// The maximum value of [`HoldMarkersRequest::limit_ms`].
pub const HOLD_MS_MAX: u64 = 1_000;

/// The result of a hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HoldMarkersResponse {
    /// Whether the markers of all earlier transactions have been written. For a request that ends a
    /// hold: whether the hold was still in effect.
    pub complete: bool,
}

/// `POST /api/v1/compaction/pause`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PauseCompactionRequest {
    /// Identifies the pause. Repeat the request with the same id to extend it.
    pub id: Uuid,
    /// Duration of the pause, up to 60000 ms. 0 ends it.
    pub limit_ms: u64,
}

/// The maximum value of [`PauseCompactionRequest::limit_ms`].
pub const PAUSE_MS_MAX: u64 = 60_000;

/// The state of a pause before the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PauseCompactionResponse {
    /// Whether the pause expired because it was not extended in time.
    pub expired: bool,
}

/// The request and the response of `POST /api/v1/metadata/key-revision`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyRevision {
    /// All later changes to the key-value store have a higher revision.
    pub revision: Revision,
}

/// Parameters of `POST /api/v1/topics/{topic}/partitions/{p}/import`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ImportQuery {
    /// Fail unless the topic has this id. A recreated topic has another one.
    pub topic_id: Option<TopicId>,
    /// The expected log end offset. If the actual one differs, nothing is appended.
    pub end: Offset,
    /// Ends the import. The next record gets a higher offset than this one.
    pub finish_at: Option<Offset>,
    /// The new log start offset. Without `finishAt`, only committed records are deleted.
    pub start: Option<Offset>,
}

/// Maximum size of the batches in an import request, in bytes. It exceeds the largest batch that a
/// topic accepts, because compaction can enlarge a batch when it encodes it again.
pub const IMPORT_BYTES_MAX: usize = 120 << 20;

/// The end of the log after an import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportResponse {
    /// ID of the topic. Send it with the next request.
    pub topic_id: TopicId,
    /// Offset after the last batch. The next request continues here.
    pub log_end: Offset,
    /// Leader epoch of the last batch. Absent if the log is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_epoch: Option<LeaderEpoch>,
}
