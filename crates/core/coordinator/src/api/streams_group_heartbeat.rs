//! StreamsGroupHeartbeat (88, KIP-1071): a member joins a streams group, renews its session,
//! reports its tasks, or leaves.

use std::sync::Arc;

use super::{Endpoint, EndpointInformation, InternalTopic, SubtopologyId, TaskIds, TaskLists, Topology};
use crate::{GroupError, GroupId, InstanceId, MemberId};

/// A heartbeat of a member. Fields that are `None` have not changed since the last heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsGroupHeartbeat {
    pub group_id: GroupId,
    /// The member id, which the client generates.
    pub member_id: MemberId,
    /// 0 to join, -1 to leave, -2 for a static member that leaves temporarily, otherwise the epoch
    /// from the last response.
    pub member_epoch: i32,
    /// The value from the last response.
    pub endpoint_information_epoch: i32,
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    /// The maximum time that the member needs to revoke tasks, in ms.
    pub rebalance_timeout_ms: Option<i32>,
    /// Sent only to join.
    pub topology: Option<Arc<Topology>>,
    /// The tasks that the member runs. It must send all three lists or none.
    pub active_tasks: Option<Vec<TaskIds>>,
    pub standby_tasks: Option<Vec<TaskIds>>,
    pub warmup_tasks: Option<Vec<TaskIds>>,
    /// Identifies the instance of the application. Each of its threads is a member.
    pub process_id: Option<String>,
    /// The address for interactive queries.
    pub user_endpoint: Option<Endpoint>,
    pub client_tags: Option<Vec<(String, String)>>,
    /// How much of each task's changelogs the member has in its local state.
    pub task_offsets: Option<Vec<TaskOffset>>,
    pub task_end_offsets: Option<Vec<TaskOffset>>,
    /// Whether all members of the group have to stop.
    pub shutdown_application: bool,
    /// Whether the client understands [`StatusCode::MissingClientTags`] (v1+).
    pub supports_missing_client_tags: bool,
    /// The client id in the request header, or empty if there is none.
    pub client_id: String,
    /// The client's address, in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
}

/// The sum of the offsets of a task's changelogs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskOffset {
    pub subtopology: SubtopologyId,
    pub partition: i32,
    pub offset: i64,
}

/// The reply to [`StreamsGroupHeartbeat`].
pub type StreamsGroupHeartbeatReply = Result<StreamsMemberUpdate, GroupError>;

/// The coordinator's instructions for a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsMemberUpdate {
    pub member_id: MemberId,
    /// The member epoch for the next heartbeat.
    pub member_epoch: i32,
    /// The time until the next heartbeat, in ms.
    pub heartbeat_interval_ms: i32,
    /// How often the member reports its task offsets, in ms.
    pub task_offset_interval_ms: i32,
    pub acceptable_recovery_lag: i64,
    pub statuses: Vec<StreamsStatus>,
    /// The tasks that the member may run. `None`: no change.
    pub tasks: Option<TaskLists>,
    pub endpoint_information_epoch: i32,
    /// `None`: no change.
    pub endpoints: Option<EndpointInformation>,
    /// The topology of the group. The client may see this reply only if it may describe its topics.
    pub topology: Arc<Topology>,
    /// The internal topics that do not exist yet.
    pub missing_topics: Arc<[InternalTopic]>,
    /// Whether the caller has to create `missing_topics` with the permissions of this client, and
    /// then send [`StreamsTopicsCreated`]. One member at a time gets this job.
    pub creates_topics: bool,
}

/// A condition that keeps a group or a member from working normally.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsStatus {
    pub code: StatusCode,
    pub detail: String,
}

/// The kind of a [`StreamsStatus`]. The values are Kafka's status codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

/// Ends an attempt to create internal topics. This request is not part of Kafka's protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsTopicsCreated {
    pub group_id: GroupId,
    /// Why topics were not created. It is appended to the status, after a semicolon.
    pub error: Option<String>,
}

/// The reply to [`StreamsTopicsCreated`].
pub type StreamsTopicsCreatedReply = Result<(), GroupError>;
