//! The consumer protocol (KIP-848): members report their subscriptions and the partitions that they
//! own, and the coordinator assigns partitions.
//!
//! There are three levels, each with an epoch:
//!
//! - The **group epoch** increases when a member joins, leaves or changes its subscription, and
//!   when a topic changes.
//! - The **target assignment** is computed by an `assignor` for each group epoch, in the same step.
//! - The **current assignment** of each member moves towards its target with each heartbeat
//!   (`reconcile`). The member first revokes partitions that are not in its target, then moves to
//!   the new epoch, and then receives partitions that other members have revoked.
//!
//! Members learn about changes only from heartbeat responses, so the heartbeat interval
//! determines the duration of a rebalance. It is in the module `members`, with the other parts
//! that streams groups share.
//!
//! The group changes only through records. `store` applies them, both new and replayed ones.
//! Members that still use the classic protocol take part with JoinGroup, SyncGroup and Heartbeat
//! (`classic_member`).

pub(super) mod assignor;
mod classic_member;
mod describe;
mod expressions;
mod group;
mod heartbeat;
mod leave;
mod member;
mod memory;
mod offsets;
mod reconcile;
mod store;
mod subscriptions;
mod target;
mod timeouts;

pub(crate) use group::ConsumerGroup;
pub(crate) use heartbeat::{check as check_heartbeat, complete_join, memory_of_consumer};
pub(super) use member::CurrentAssignment;
