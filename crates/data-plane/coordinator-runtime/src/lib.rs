//! Hosts replicated state machines on the partitions of internal topics. This crate has those of
//! groups and transactions. Other services implement [`StateMachine`] and start a [`Host`].
//! `OVERVIEW.md` explains the model.
//!
//! - `state_machine`: the interface that a state machine implements.
//! - `host`: the tasks that load, serve and replicate it.
//! - `topic`: the internal topics. `topic_creator` creates them.
//! - [`routing`]: finds the coordinator for a REST request, and retries while it changes.
//! - `groups`: consumer groups on `__consumer_offsets`.
//! - `transactions`: transactions on `__transaction_state`.
//! - `audit`: the audit log on `__audit`, which needs no state machine.

mod audit;
mod groups;
mod host;
pub mod memory;
mod metrics;
pub mod routing;
mod state_machine;
mod topic;
mod topic_creator;
mod topics;
mod transactions;

pub use audit::{AuditLog, AuditWriter};
pub use groups::{GroupSurvey, Groups, PendingReply};
pub use host::{CoordinatorError, Host, Inputs, ReplyReceiver};
pub use memory::{CoordinatorMemory, MemoryUsage};
pub use state_machine::{ActionSink, Decided, EncodedRecord, ReplayError, StateMachine, Transition};
pub use topic::{CoordinatorTopic, TopicOptions};
pub use topic_creator::CoordinatorTopicError;
pub use topics::update_topics;
pub use transactions::{MarkerSender, PendingAction, TransactionCheck, TransactionVerifier, Transactions};
