//! The group and transaction coordinators.
//!
//! This crate is pure: it uses no log, network, clock or randomness. A [`Coordinator`] manages the
//! groups of one partition of `__consumer_offsets`. [`Transactions`](transactions::Transactions)
//! does the same for the producers of one partition of `__transaction_state`.
//!
//! A coordinator takes a [`Request`] and the [current time](common::Now), and returns a
//! [`Decision`]: records to append and replies to send. A reply carries the
//! [token](common::Token) of its request, because replies to JoinGroup and SyncGroup can be part of
//! a later decision or of a [`tick`](Coordinator::tick).
//!
//! The owner of a coordinator must do the following:
//!
//! 1. Load it: call [`Coordinator::new`], [`replay`](Coordinator::replay) for each record of the
//!    partition in order, and [`activate`](Coordinator::activate). Do not send replies before that.
//! 2. Append the records of each decision as **one batch**, in the order of the decisions. Split a
//!    decision only if it is too large for one batch, and keep the order of its records.
//! 3. Send a reply only when all records up to and including its own decision are committed (below
//!    the high watermark). This also applies to reads, so that OffsetFetch never returns a commit
//!    that can still be lost.
//! 4. If an append fails or leadership is lost, drop the coordinator and return NOT_COORDINATOR for
//!    all tokens that are still waiting. Uncommitted decisions are lost with it, so nothing has to
//!    be undone.
//! 5. Call [`set_topics`](Coordinator::set_topics) when a topic is created or deleted, or gets more
//!    partitions.
//! 6. Call [`tick`](Coordinator::tick) when [`next_deadline`](Coordinator::next_deadline) has
//!    passed.
//!
//! `OVERVIEW.md` describes the rules of groups and the failure model.

pub mod api;
pub mod records;
pub mod share_records;
pub mod streams_records;
pub mod transactions;

mod assignment;
mod config;
mod context;
mod coordinator;
mod decision;
mod departures;
mod embedded;
mod error;
mod group;
mod group_state;
mod ids;
mod memory;
mod offsets;
mod re2_syntax;
mod regular_expression;
mod routing;
mod shared_total;
mod sizes;
mod streams_config;
mod timers;
mod topics;

pub use api::{Call, Reply, Request};
pub use config::{CoordinatorConfig, GroupConfig, MigrationPolicy, UnknownMigrationPolicy};
pub use coordinator::Coordinator;
pub use decision::Decision;
pub use departures::Departure;
pub use error::GroupError;
/// For the comparison with Kafka's assignor in the system tests.
#[doc(hidden)]
pub use group::streams::assignor as streams_assignor;
pub use group_state::{GroupState, GroupType};
pub use ids::{GroupId, InstanceId, MemberId, ProducerId, Transaction, TransactionalId};
pub use memory::refuses_groups;
pub use records::Record;
pub use regular_expression::{InvalidRegularExpression, compile as compile_regular_expression};
pub use routing::partition_of;
pub use streams_config::{StreamsConfig, StreamsGroupConfig};
pub use topics::{TopicInfo, Topics};
