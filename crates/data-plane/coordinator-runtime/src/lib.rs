//! Hosts replicated state machines on the partitions of internal topics: consumer groups,
//! transactions, the states of share groups, job queues and the schema registry. `OVERVIEW.md`
//! explains the model.
//!
//! - `state_machine`: the interface that a state machine implements.
//! - `host`: the tasks that load, serve and replicate it.
//! - `topic`: the internal topics. `topic_creator` creates them.
//! - `groups`: consumer groups on `__consumer_offsets`.
//! - `transactions`: transactions on `__transaction_state`.
//! - `share_states`: the states of share groups on `__share_group_state`.
//! - `jobs`: job queues on `__jobs`.
//! - `schemas`: the schema registry on `__schema_registry`.
//! - `audit`: the audit log on `__audit`, which needs no state machine.

mod audit;
mod groups;
mod host;
mod jobs;
mod memory;
mod schemas;
mod share_states;
mod state_machine;
mod topic;
mod topic_creator;
mod topics;
mod transactions;

pub use audit::{AuditLog, AuditWriter};
pub use groups::{GroupCollector, GroupSurvey, Groups, PendingReply};
pub use host::CoordinatorError;
pub use jobs::{BODY_BYTES_MAX, INLINE_BYTES_MAX, JobQueues};
pub use memory::{CoordinatorMemory, MemoryUsage};
pub use schemas::SchemaStore;
pub use share_states::{PendingStateWrite, ShareGroupStates, ShareStateClient};
pub use topic::{CoordinatorTopic, CoordinatorTopicError, TopicOptions};
pub use transactions::{
    MarkerSender, PendingAction, TransactionCheck, TransactionCollector, TransactionVerifier, Transactions,
};
