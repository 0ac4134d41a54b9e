//! Consuming from a share group without joining it: poll, process, acknowledge. Any HTTP client can
//! do this on any broker.

use common::{Offset, PartitionId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    Problem,
    records::{ReadRecord, RequestedFormat},
};

/// Maximum number of records in one poll.
pub const POLL_RECORDS_MAX: usize = 1_000;

/// Default maximum number of records in one poll.
const POLL_RECORDS: usize = 100;

/// Maximum number of topics in one poll.
pub const POLL_TOPICS_MAX: usize = 100;

/// Maximum number of partitions in one poll, across all topics.
pub const POLL_PARTITIONS_MAX: usize = 1_000;

/// Allowed lease durations in ms.
pub const LEASE_MS: std::ops::RangeInclusive<i64> = 100..=43_200_000;

/// Default lease duration in ms.
const LEASE_MS_USUAL: i64 = 30_000;

/// Maximum length of the reason for a rejection, in bytes.
pub const REASON_BYTES_MAX: usize = 1_000;

/// `POST /api/v1/groups/{group}/poll`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PollRequest {
    /// Topics to read: 1 to 100, with at most 1,000 partitions in total.
    pub topics: Vec<String>,
    /// Maximum number of records to return: 1 to 1,000.
    #[serde(default = "poll_records")]
    pub max_records: usize,
    /// Maximum time to wait for records, in ms: 0 to 60,000.
    #[serde(default)]
    pub max_wait_ms: u64,
    /// Duration of the lease in ms: 100 to 43,200,000 (12 hours).
    #[serde(default = "lease_ms")]
    pub lease_ms: i64,
    /// Where a new group starts.
    #[serde(default)]
    pub start: PollStart,
    /// Format of keys and values.
    #[serde(default)]
    pub format: RequestedFormat,
}

fn poll_records() -> usize {
    POLL_RECORDS
}

fn lease_ms() -> i64 {
    LEASE_MS_USUAL
}

/// Where a new group starts to read a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum PollStart {
    /// At the first available record.
    #[default]
    Earliest,
    /// After the last record.
    Latest,
}

/// Leased records.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PollResponse {
    /// The lease token. Clients send it back unchanged to acknowledge the records. Absent if no
    /// records were returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    /// Time at which unacknowledged records become available again, in Unix milliseconds. Absent if
    /// no records were returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<i64>,
    /// The records, in offset order within each partition.
    pub records: Vec<PolledRecord>,
}

/// A record with the name of its topic.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolledRecord {
    /// Name of the topic.
    pub topic: String,
    /// Number of times the record has been delivered, including this delivery.
    #[serde(default)]
    pub delivery_count: i16,
    /// The record.
    #[serde(flatten)]
    pub record: ReadRecord,
}

/// `POST /api/v1/groups/{group}/ack`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AckRequest {
    /// The lease from the poll response.
    pub lease: String,
    /// The processed records, at most 1,000. Default: none with `release` or `leaseMs`, otherwise
    /// all records of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<Vec<TopicPartitionOffset>>,
    /// Whether to reject the records as unprocessable. Rejected records become dead letters and are
    /// not delivered again.
    #[serde(default)]
    pub reject: bool,
    /// The reason for a rejection, at most 1,000 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether to release the lease's remaining records immediately.
    #[serde(default)]
    pub release: bool,
    /// New lease duration for the remaining records, in ms from now: 100 to 43,200,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<i64>,
}

/// The position of a record, or the progress of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicPartitionOffset {
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: PartitionId,
    /// Offset in the partition.
    pub offset: Offset,
}

/// A record that an acknowledgement did not finish.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RefusedRecord {
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: PartitionId,
    /// Offset in the partition.
    pub offset: Offset,
    /// The reason.
    pub reason: AckRefusal,
}

impl RefusedRecord {
    /// The field of a `LEASE_EXPIRED` problem that lists all records in the request.
    pub const FIELD: &str = "refused";

    /// Returns the refused records listed in a problem.
    pub fn in_problem(problem: &Problem) -> Vec<Self> {
        let refused = problem.fields.get(Self::FIELD).and_then(|refused| Vec::deserialize(refused).ok());
        refused.unwrap_or_default()
    }
}

/// The reason why an acknowledgement did not finish a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum AckRefusal {
    /// The record was already finished, possibly by an earlier attempt of the request. It is not
    /// delivered again.
    Finished,
    /// The record's lease has expired, and the record was delivered to another reader.
    LeaseExpired,
    /// The group was reset or deleted after the poll.
    GroupReset,
    /// The lease does not contain the record.
    NotLeased,
    /// The group has too many gaps between its finished records. Repeat the request later.
    TooManyGaps,
    /// A reason that was added in a later version.
    #[serde(other)]
    Unknown,
}

/// The result of an acknowledgement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AckResponse {
    /// Number of records that this request acknowledged or rejected.
    pub acknowledged: usize,
    /// The records in the request that were refused, each with its reason. Absent if there are
    /// none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedRecord>,
    /// Number of unacknowledged records that remain in the lease.
    pub left: usize,
    /// The group's new offsets. An offset advances only past contiguous acknowledged records.
    pub committed: Vec<TopicPartitionOffset>,
}

impl AckResponse {
    /// Merges the result for other partitions into this one.
    pub fn add(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.refused.extend(other.refused);
        self.left += other.left;
        self.committed.extend(other.committed);
    }
}

/// `POST /api/v1/groups/{group}/partitions`: requests from a broker to a group coordinator or a
/// partition leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum GroupPartitionsRequest {
    /// The coordinator initializes the group's start offsets in these topics.
    Start(GroupStart),
    /// The leader waits until one of its partitions has records. Returns [`Availability`].
    Wait(RecordWait),
    /// The leader leases records of its partitions. Returns a [`PollResponse`].
    Lease(PollRequest),
    /// The leader releases a lease that never reached the reader.
    GiveBack(UnusedLease),
    /// The leader acknowledges records of its partitions. Returns an [`AckResponse`].
    Acknowledge(AckRequest),
    /// The leader marks records as finished without a lease: dead letters that were redriven or
    /// belong to other groups, and records that were finished before a backup.
    Finish(FinishedRecords),
    /// The leader reports the recent polls and acknowledgements. Returns a [`LeaderActivity`], or
    /// `null` if it observes too many other groups.
    Activity,
}

/// The polls and acknowledgements that one leader has served for a group in the last minute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LeaderActivity {
    /// The time since the workers began, up to one minute, in ms.
    pub period_ms: u64,
    /// The number of client addresses. At least 1 if there was a request.
    pub clients: usize,
    /// The number of leases that are open now.
    pub leases: usize,
    /// The number of acknowledged or rejected records.
    pub finished: u64,
}

/// The topics that a group starts consuming.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GroupStart {
    /// The topics.
    pub topics: Vec<String>,
    /// Where to start in partitions that have no committed offset.
    pub start: PollStart,
}

/// A request to wait until records are available.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RecordWait {
    /// The topics.
    pub topics: Vec<String>,
    /// Maximum time to wait, in ms.
    pub max_wait_ms: u64,
}

/// The result of a wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Availability {
    /// Whether records are available.
    pub available: bool,
}

/// A lease that never reached the reader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnusedLease {
    /// The lease.
    pub lease: String,
}

/// Records that a group no longer needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FinishedRecords {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The first and the last offset of each range, in ascending order.
    #[schema(value_type = Vec<Vec<i64>>)]
    pub ranges: Vec<[Offset; 2]>,
    /// The records around these ranges that were delivered, but are not finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<UnfinishedRange>,
}

impl FinishedRecords {
    /// The member of a problem that counts the records that consumers hold. It is present if the
    /// state of the group, not a lack of memory, prevents the change.
    pub const HELD_RECORDS: &str = "heldRecords";
}

/// Consecutive records that a share group has received, but not finished. Backups store this type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnfinishedRange {
    /// The first offset.
    #[schema(value_type = i64)]
    pub first: Offset,
    /// The last offset, inclusive.
    #[schema(value_type = i64)]
    pub last: Offset,
    /// The number of times the records were delivered.
    pub delivery_count: i16,
    /// Whether their dead letters are pending. Otherwise, the records are delivered again.
    pub rejected: bool,
}

/// The states of share groups that one broker stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShareStateList {
    /// The partitions of `__share_group_state` that the list covers.
    pub state_partitions: Vec<PartitionId>,
    /// The states in which a record was finished or delivered.
    pub states: Vec<ListedShareState>,
}

/// The progress of a share group in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedShareState {
    /// The group, which may have been deleted.
    pub group_id: String,
    /// Whether the topic is the group's current dead letter topic.
    pub is_dead_letter_topic: bool,
    /// The partition and its records.
    pub records: FinishedRecords,
}
