//! ConsumerGroupHeartbeat (68, KIP-848): a member joins a consumer group, renews its session,
//! reports its partitions, or leaves.

use std::{fmt, sync::Arc};

use common::TopicId;
use uuid::Uuid;

use super::TopicMatches;
use crate::{GroupError, GroupId, InstanceId, MemberId};

/// A heartbeat of a member. Fields that are `None` have not changed since the last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupHeartbeat {
    pub group_id: GroupId,
    /// The member id. The client generates it (v1+) or leaves it empty in its first heartbeat (v0).
    pub member_id: MemberId,
    /// 0 to join, -1 to leave, -2 for a static member that leaves temporarily, otherwise the epoch
    /// from the last response.
    pub member_epoch: i32,
    /// The instance id, if the member is static.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    /// The maximum time that the member needs to revoke partitions, in ms.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topics that the member subscribes to by name.
    pub subscribed_topic_names: Option<Vec<String>>,
    /// A regular expression for the topics that the member subscribes to, in RE2 syntax (v1+). An
    /// empty string removes it.
    pub subscribed_topic_regex: Option<String>,
    /// The topics that the client may see. `None`: all.
    pub visible_topics: Option<TopicFilter>,
    /// Set if the heartbeat is repeated after [`GroupError::NeedsTopicSearch`].
    pub matches: Option<Box<TopicMatches>>,
    /// `uniform` or `range`.
    pub server_assignor: Option<String>,
    /// The partitions that the member owns.
    pub topic_partitions: Option<Vec<TopicPartitions>>,
    /// The client id in the request header, or empty if there is none.
    pub client_id: String,
    /// The client's address, in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
    /// A random id, from which the coordinator can create a member id.
    pub fresh_id: Uuid,
}

/// Decides, by topic name, which topics a regular expression may match. The coordinator keeps the
/// filter for later searches, so that permission changes take effect.
#[derive(Clone)]
pub struct TopicFilter(Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl TopicFilter {
    /// Creates a filter that accepts the names for which `accepts` returns true.
    pub fn new(accepts: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(accepts))
    }

    pub(crate) fn accepts(&self, topic: &str) -> bool {
        (self.0)(topic)
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TopicFilter")
    }
}

impl PartialEq for TopicFilter {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TopicFilter {}

/// Partitions of one topic, in ascending order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartitions {
    pub topic_id: TopicId,
    /// The partition numbers.
    pub partitions: Vec<i32>,
}

/// The reply to [`ConsumerGroupHeartbeat`].
pub type ConsumerGroupHeartbeatReply = Result<MemberUpdate, GroupError>;

/// The coordinator's instructions for a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberUpdate {
    pub member_id: MemberId,
    /// The member epoch for the next heartbeat.
    pub member_epoch: i32,
    /// The time until the next heartbeat, in ms.
    pub heartbeat_interval_ms: i32,
    /// The partitions that the member may own. `None`: no change.
    pub assignment: Option<Vec<TopicPartitions>>,
}
