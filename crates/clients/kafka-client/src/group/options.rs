//! Options of a group member.

use std::time::Duration;

/// Group member options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct GroupOptions {
    /// `group.id`.
    pub group_id: String,
    /// `group.instance.id`: makes the member static (KIP-345).
    pub instance_id: Option<String>,
    /// The subscribed topics.
    pub topics: Vec<String>,
    pub protocol: GroupProtocol,
    /// The coordinator removes a member after this long without a heartbeat. In the classic
    /// protocol, the member chooses the timeout (`session.timeout.ms`). In the KIP-848 protocol,
    /// the brokers choose it (`group.consumer.session.timeout.ms`), and this value must not exceed
    /// theirs.
    pub session_timeout: Duration,
    /// How long a rebalance waits for this member to revoke partitions: `max.poll.interval.ms`.
    pub rebalance_timeout: Duration,
    /// The interval of heartbeats in the classic protocol: `heartbeat.interval.ms`. In the KIP-848
    /// protocol the coordinator chooses it.
    pub heartbeat_interval: Duration,
}

/// The protocol between the members and the coordinator: `group.protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// `classic`: one of the members assigns the partitions.
    Classic(Assignor),
    /// `consumer`: the coordinator assigns the partitions (KIP-848).
    Consumer,
}

/// How the leader of a classic group assigns partitions: `partition.assignment.strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assignor {
    /// `range`: consecutive partitions of each topic. All partitions are revoked in each rebalance.
    Range,
    /// `cooperative-sticky`: members keep their partitions as far as possible and revoke only those
    /// that move (KIP-429).
    CooperativeSticky,
}

impl Assignor {
    /// Kafka's name for the assignor.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }
}

impl GroupOptions {
    /// Creates options for a dynamic member, with Kafka's defaults.
    pub fn new(
        group_id: impl Into<String>,
        topics: impl IntoIterator<Item = String>,
        protocol: GroupProtocol,
    ) -> Self {
        Self {
            group_id: group_id.into(),
            instance_id: None,
            topics: topics.into_iter().collect(),
            protocol,
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Duration::from_secs(300),
            heartbeat_interval: Duration::from_secs(3),
        }
    }
}
