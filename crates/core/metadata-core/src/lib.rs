//! The cluster metadata as a pure state machine.
//!
//! The controller proposes a [`Command`], Raft commits it, and each node then *applies* it:
//! [`State::apply`] first decides (`decide(state, command) -> events`) and then evolves
//! (`evolve(state, event)`). Both functions depend only on their arguments. The controller
//! therefore stores the time, new ids and random seeds in the command (see [`Proposal`]). An
//! invalid command is rejected when it is applied, and the caller gets a [`Rejection`].
//!
//! The events, in order, are the metadata change stream that brokers follow. `metadataVersion` is
//! the Raft index of the last command that produced an event.
//!
//! The same log also carries the commands of the user-facing key-value store; see [`kv`].

mod apply;
pub mod balance;
pub mod change;
pub mod change_log;
pub mod command;
pub mod decide;
pub mod diff;
mod digest;
mod election;
pub mod event;
mod evolve;
pub mod health;
pub mod kv;
mod lineage;
pub mod outcome;
pub mod placement;
mod position;
mod reassignment;
pub mod recovery;
mod request_table;
mod revert;
mod sender;
pub mod sessions;
pub mod snapshot;
pub mod state;
mod stop_impact;

pub use change::{AppliedCommand, Change, PreviousValue};
pub use change_log::ChangeLog;
pub use command::{Command, Proposal, RequestId};
pub use event::Event;
pub use lineage::Lineage;
pub use outcome::{CommandOutcome, CommandResult, Rejection};
pub use position::{MetadataPosition, PositionClaim};
pub use recovery::{BrokerLogs, RecoveredMetadata, StoredLog};
pub use sender::{Allowance, Sender};
pub use sessions::BrokerSessions;
pub use snapshot::Record;
pub use state::{
    AccessControl, BrokerConfigs, BrokerPool, DeletedTopic, DeletedTopics, GroupConfigs, LostDisk,
    MetadataPool, OwnedObject, State,
};
pub use stop_impact::StopImpact;
