//! Requests for the diagnosis of groups. They are not part of Kafka's protocol.

use common::TopicName;

use crate::{Departure, GroupError, GroupId, MemberId};

/// Lists the members that have recently left a group, and those that send no heartbeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListDepartures {
    pub group_id: GroupId,
}

/// The reply to [`ListDepartures`]: the departures, oldest first, and for each member of a classic
/// group the time since its last heartbeat and its session timeout, in ms.
pub type ListDeparturesReply = Result<(Vec<Departure>, Vec<(MemberId, i64, i32)>), GroupError>;

/// Stores with a committed offset that the group has skipped deleted records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordSkip {
    pub group_id: GroupId,
    pub topic: TopicName,
    pub partition: i32,
    pub records: i64,
}

/// The reply to [`RecordSkip`]. After UNSTABLE_OFFSET_COMMIT, repeat the request later.
pub type RecordSkipReply = Result<(), GroupError>;
