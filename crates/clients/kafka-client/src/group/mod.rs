//! Membership in a consumer group with either protocol. In the classic protocol (JoinGroup,
//! SyncGroup, Heartbeat), one member assigns the partitions. In the protocol of KIP-848
//! (ConsumerGroupHeartbeat), the coordinator does.
//!
//! | module | contents |
//! |---|---|
//! | `member` | [`GroupMember`], the public handle: changes of the assignment, commits, leaving |
//! | `view` | [`GroupView`]: the members and offsets of a group, for clients outside it |
//! | `readers` | [`GroupReaders`]: the topics that the members of any kind of group can read |
//! | `streams` | the descriptions of streams groups, for `view` and `readers` |
//! | `member_task` | what both protocols share: the current assignment, requests, notifications |
//! | `classic_protocol`, `consumer_protocol` | the two protocols |
//! | `membership` | the member id and epoch, and how long they are valid |
//! | `leader`, `assignor` | how the leader of a classic group assigns partitions |
//! | `subscription` | data that members of a classic group exchange |
//!
//! **A member owns its partitions for a limited time.** It drops its assignment when the
//! coordinator has not responded for a session timeout, measured from when the last successful
//! request was sent. By then the coordinator may have assigned the partitions to other members.
//! Therefore, no partition has two owners, unless the clocks of the processes run at different
//! speeds.
//!
//! **A member has up to three connections to the coordinator**, because responses on one connection
//! arrive in order. Heartbeats are answered immediately, commits when they are replicated, and
//! joins when all members have joined. The connection for joins is open only during rebalances.
//! Kafka's classic Java consumer has one connection and sends no heartbeats during a join; it
//! relies on the coordinator not to reassign its partitions.

mod all_offsets;
mod assignor;
mod classic_protocol;
mod consumer_protocol;
mod error;
mod leader;
mod member;
mod member_task;
mod membership;
mod metadata;
mod offsets;
mod options;
mod readers;
mod share_offsets;
mod streams;
mod subscription;
mod view;

pub use all_offsets::{CommittedOffset, CommittedOffsets};
pub use error::GroupError;
pub use member::{AssignmentChange, ChangeKind, GroupMember};
pub use metadata::GroupMetadata;
pub use options::{Assignor, GroupOptions, GroupProtocol};
pub use readers::GroupReaders;
pub use view::{GroupDescription, GroupView};

use std::collections::BTreeSet;

use crate::offsets::TopicPartition;

/// A set of partitions, possibly from different topics.
pub type Partitions = BTreeSet<TopicPartition>;

#[cfg(test)]
mod tests;
