//! States and types of groups, with the names that Kafka uses.

use std::fmt;

/// The state of a group. `Assigning` and `Reconciling` apply to consumer groups and streams
/// groups, the two rebalance states only to classic groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// Classic: the members have to join again.
    PreparingRebalance,
    /// Classic: all members have joined, and the leader has not sent the assignments yet.
    CompletingRebalance,
    /// Consumer: the target assignment is older than the group epoch.
    Assigning,
    /// Consumer: members are moving to the target assignment.
    Reconciling,
    /// Streams: topics are missing or have the wrong number of partitions.
    NotReady,
    /// All members have their assignment.
    Stable,
    /// The group does not exist.
    Dead,
}

impl GroupState {
    pub const ALL: [Self; 8] = [
        Self::Empty,
        Self::PreparingRebalance,
        Self::CompletingRebalance,
        Self::Assigning,
        Self::Reconciling,
        Self::NotReady,
        Self::Stable,
        Self::Dead,
    ];

    /// The name in Kafka's protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::NotReady => "NotReady",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }

    /// Parses a state name as Kafka spells it, ignoring case.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.as_str().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The protocol of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupType {
    /// JoinGroup and SyncGroup: a member computes the assignment. Groups that only have offsets are
    /// also of this type.
    Classic,
    /// ConsumerGroupHeartbeat (KIP-848): the coordinator computes the assignment.
    Consumer,
    /// ShareGroupHeartbeat (KIP-932): members share partitions.
    Share,
    /// StreamsGroupHeartbeat (KIP-1071): the coordinator assigns the tasks of Kafka Streams.
    Streams,
}

impl GroupType {
    pub const ALL: [Self; 4] = [Self::Classic, Self::Consumer, Self::Share, Self::Streams];

    /// The name in Kafka's protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }

    /// Parses a group type as Kafka spells it, ignoring case.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|group_type| group_type.as_str().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for GroupType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
