//! Consumer groups: members, committed offsets, lag and offset resets. Any broker serves these
//! requests.

use common::{BrokerId, DepartureReason};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// A consumer group in a list of groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupSummary {
    /// Group id.
    pub group_id: String,
    /// Rebalance protocol of the group: `classic`, `consumer`, `share` or `streams`.
    pub group_type: String,
    /// Kafka's name for the group state: `Stable`, `Empty`, `PreparingRebalance`, `NotReady`, ...
    pub state: String,
    /// Protocol type, such as `consumer` or `connect`. Empty if the group never had members.
    pub protocol_type: String,
    /// Id of the broker that coordinates the group.
    pub coordinator_id: BrokerId,
}

/// Parameters of `GET /api/v1/groups`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct GroupsQuery {
    /// Include the number of members and the lag of each group.
    #[serde(default)]
    #[param(required = false)]
    pub lag: bool,
    /// With `lag`, also include the lag in each topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[param(required = false)]
    pub topics: bool,
    /// Return only the groups that this broker coordinates. The request then succeeds even if
    /// another coordinator is not available.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[param(required = false)]
    pub local: bool,
    /// Return at most this many groups. A page with fewer is the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Return only groups with a higher id. Pass the last id of the previous page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

impl GroupsQuery {
    /// The first page of all groups with their lag. Even with the longest names, a page stays below
    /// the 256 MiB that clients accept.
    pub const FIRST_WITH_LAG: Self =
        Self { lag: true, topics: false, local: false, limit: Some(20_000), after: None };

    /// Returns the query for the groups after `page`, or `None` if that is the last page.
    pub fn next(self, page: &[GroupListEntry]) -> Option<Self> {
        let last = page.last().filter(|_| self.limit == Some(page.len()))?;
        Some(Self { after: Some(last.summary.group_id.clone()), ..self })
    }
}

/// A consumer group in the response to `GET /api/v1/groups`. Unknown values are absent. Without
/// `?lag=true`, only the summary is present.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupListEntry {
    /// Id and state of the group.
    #[serde(flatten)]
    pub summary: GroupSummary,
    /// Number of members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<usize>,
    /// Number of records that the group has not consumed. Absent if it is unknown in one of the
    /// group's partitions, for example because the group has not committed an offset there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Age of the oldest unconsumed record in ms. If the age is unknown for some partitions, the
    /// remaining ones determine it; a result of 0 is then omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<i64>,
    /// With `?topics=true`, the topics that the group reads: at most 100, highest lag first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<GroupTopicLag>,
}

/// The lag of a consumer group in one topic. Unknown values are absent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupTopicLag {
    /// Topic name.
    pub topic: String,
    /// Number of records that the group has not consumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Age of the oldest unconsumed record in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<i64>,
}

/// A consumer group with its members and offsets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupInfo {
    /// The fields that also appear in group listings.
    #[serde(flatten)]
    pub summary: GroupSummary,
    /// Description of the state: `rebalancing for 2.1 s, waiting for member x`.
    pub state_text: String,
    /// The time for which the group has been in this state.
    #[serde(default)]
    pub state_ms: u64,
    /// The assignor or protocol of the current generation. Empty if the group has no generation.
    pub protocol: String,
    /// Generation of a classic group, or epoch of a group of another type.
    pub generation: i32,
    /// The member that computes the assignments in a classic group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Members, sorted by id.
    pub members: Vec<GroupMember>,
    /// Partitions that have a committed offset or are assigned to a member.
    pub offsets: Vec<GroupOffset>,
    /// Total number of committed records that the group has not consumed. Partitions whose end
    /// offset is unknown are not counted, so this is only a lower bound if an entry of `offsets`
    /// has an `offset` but no `lag`.
    pub lag: i64,
    /// The REST workers of a share group, which are not members. Absent for other groups, for
    /// groups without lag, and if a partition leader does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<GroupWorkers>,
    /// The conditions that the coordinator reports to the members of a streams group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statuses: Vec<StreamsStatus>,
    /// The last members that have left under this coordinator, oldest first. At most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub departures: Vec<Departure>,
    /// Whether the group keeps up, and the reason if it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<GroupExplanation>,
}

/// A member that has left its group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Departure {
    /// The first 64 bytes of its client id.
    pub client_id: String,
    /// Why it is no longer a member.
    pub reason: DepartureReason,
    /// The time since then.
    pub ago_ms: u64,
    /// The duration of its membership. Absent if it joined before the first departure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stayed_ms: Option<u64>,
    /// Its rebalance timeout, which clients take from `max.poll.interval.ms`.
    pub poll_interval_ms: u64,
}

/// A condition of a streams group, such as the reason for the state `NotReady`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamsStatus {
    /// The kind of condition.
    pub code: StreamsStatusCode,
    /// The coordinator's description. Absent if the user may not see all topics of the topology.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// With `MISSING_SOURCE_TOPICS`, those that the user may see.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
}

/// The statuses of streams groups (KIP-1071).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum StreamsStatusCode {
    /// Topics that the application reads do not exist.
    MissingSourceTopics,
    /// Joined topics differ in their partition counts, or an internal topic has the wrong count.
    IncorrectlyPartitionedTopics,
    /// Repartition or changelog topics do not exist yet.
    MissingInternalTopics,
    /// A member has asked all members to stop.
    ShutdownApplication,
    /// The first assignment waits for more members.
    AssignmentDelayed,
    /// Any other status.
    #[serde(other)]
    Other,
}

/// The recent work of the clients that poll a group over REST.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupWorkers {
    /// Estimated number of workers: the maximum of open leases and client addresses.
    pub count: usize,
    /// The period that the other fields cover, in ms. At most one minute.
    pub period_ms: u64,
    /// Records that the workers have acknowledged or rejected.
    pub finished: u64,
    /// Records in the group's partitions whose timestamps are in the period. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<u64>,
}

/// A short explanation of the state of a group or a job queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupExplanation {
    /// Whether the group keeps up with the producers.
    pub healthy: bool,
    /// The sentence, without a full stop.
    pub text: String,
    /// Shell commands that solve the problem or show its details, most useful first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next: Vec<String>,
    /// The record that the group does not pass, if the evidence points to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<BlockingRecord>,
    /// The transaction that the group waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// Findings that may be harmless, as sentences without a full stop.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The record at which a group has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BlockingRecord {
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: i32,
    /// Offset of the record.
    pub offset: i64,
}

/// A member of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupMember {
    /// Member id.
    pub member_id: String,
    /// Instance id of a static member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    /// Client id that the consumer sent.
    pub client_id: String,
    /// Address of the client.
    pub client_host: String,
    /// The topics that a consumer has subscribed to by name. Empty during a classic rebalance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscription: Vec<String>,
    /// Assigned partitions. Empty if the protocol type uses its own assignment format. In a
    /// streams group, the partitions that the active tasks read.
    pub assignment: Vec<AssignedTopic>,
    /// Set if a member of a classic group has sent no heartbeat for 15 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<MemberSilence>,
    /// The process and the tasks of a member of a streams group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams: Option<StreamsMember>,
}

/// A member that keeps its partitions without heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSilence {
    /// The time since its last heartbeat.
    pub for_ms: u64,
    /// The time after which the coordinator removes it.
    pub session_timeout_ms: u64,
}

/// A member of a streams group, which is one thread of a Kafka Streams application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamsMember {
    /// Id of the application's instance. Its threads share their local state.
    pub process_id: String,
    /// The instance's `application.server`, as `host:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Tasks that process records.
    pub active_tasks: Vec<AssignedTasks>,
    /// Tasks that keep a copy of the state of an active task.
    pub standby_tasks: Vec<AssignedTasks>,
}

/// Tasks of one subtopology. Kafka Streams names a task `SUBTOPOLOGY_PARTITION`, such as `0_3`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AssignedTasks {
    /// Id of the subtopology.
    pub subtopology: String,
    /// Partition ids, one for each task.
    pub partitions: Vec<i32>,
}

/// Partitions of one topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AssignedTopic {
    /// Name of the topic.
    pub topic: String,
    /// Partition ids.
    pub partitions: Vec<i32>,
}

/// Position of a group in a partition. Unknown values are absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupOffset {
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: i32,
    /// The committed offset, which is the next one to read. In a share group, the first offset that
    /// is not acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// In a share group, the number of records after the offset that are already acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<i64>,
    /// Metadata that the client committed with the offset.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata: String,
    /// Time of the commit in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed_at: Option<i64>,
    /// When the group first committed this offset, in Unix milliseconds. After a coordinator
    /// change, a later time may be reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged_since: Option<i64>,
    /// The records that the group has skipped in this partition, because they were deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<i64>,
    /// When it last skipped some, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_at: Option<i64>,
    /// First offset of the partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_start_offset: Option<i64>,
    /// End offset of the partition, as visible to consumers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_end_offset: Option<i64>,
    /// Number of unacknowledged records between the committed offset and the end offset. Never
    /// negative.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Age of the first unacknowledged record in ms. 0 if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<i64>,
    /// The member that the partition is assigned to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<String>,
}

/// `POST /api/v1/groups/{group}/offsets`: resets the offsets of a group without members, or
/// previews the reset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResetGroupRequest {
    /// The new position.
    pub to: ResetTo,
    /// Partitions to reset. Default: all partitions with a committed offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<ResetTopic>>,
    /// Whether to preview the result without changing anything. Default: `true`.
    #[serde(default = "yes")]
    pub dry_run: bool,
}

fn yes() -> bool {
    true
}

/// New position of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ResetTo {
    /// At the first available record.
    Earliest,
    /// After the last record.
    Latest,
    /// At the first record whose timestamp is at or after this time, in Unix milliseconds. After
    /// the last record if no such record exists.
    Timestamp(i64),
    /// At this offset, or at the nearest existing one.
    Offset(i64),
    /// Forward by this number of records, or backward if negative. The result is clamped to the
    /// partition's offset range.
    Shift(i64),
}

/// Partitions of one topic to reset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResetTopic {
    /// Name of the topic.
    pub topic: String,
    /// Partition ids. Default: all partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<Vec<i32>>,
}

/// Result of an offset reset or of its dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResetGroupResponse {
    /// Group id.
    pub group_id: String,
    /// Whether this was a dry run, which changes nothing.
    pub dry_run: bool,
    /// Result for each partition.
    pub partitions: Vec<ResetPartition>,
}

/// New and previous offset of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResetPartition {
    /// Name of the topic.
    pub topic: String,
    /// Partition id.
    pub partition: i32,
    /// Previous committed offset, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<i64>,
    /// New committed offset.
    pub to: i64,
    /// Number of records that the group skips, or rereads if negative. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<i64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resets_are_dry_runs_by_default() {
        let read = |text: &str| serde_json::from_str::<ResetGroupRequest>(text);
        let earliest = read(r#"{"to": "earliest"}"#).unwrap();
        assert_eq!((earliest.to, earliest.dry_run), (ResetTo::Earliest, true));
        let shift = read(r#"{"to": {"shift": -5}, "dryRun": false}"#).unwrap();
        assert_eq!((shift.to, shift.dry_run), (ResetTo::Shift(-5), false));
        assert!(read(r#"{"to": "yesterday"}"#).is_err());
        assert!(read(r#"{"to": "latest", "dryrun": false}"#).is_err());
    }
}
