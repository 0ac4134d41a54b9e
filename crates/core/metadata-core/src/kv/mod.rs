//! The key-value store for users: settings, counters, locks and leader election.
//!
//! It shares the Raft log with the metadata, but nothing else: it has its own state, commands,
//! limits and idempotency keys. Its changes are not part of the metadata change stream, so brokers
//! never receive them.
//!
//! | file | contents |
//! |---|---|
//! | `command` | the commands in the Raft log |
//! | `apply` | decides a command and changes the store |
//! | `store` | the replicated state |
//! | `requests` | the results of repeated requests |
//! | `snapshot` | the state as records |
//! | `history` | recent changes, for clients that watch keys |
//! | `deadlines` | the end of sessions and keys, on the controller |
//! | `limits` | the limits that protect the quorum |
//! | `memory` | the limit that follows the controller's memory |

mod apply;
mod command;
mod deadlines;
mod history;
mod key;
pub mod limits;
mod memory;
mod outcome;
mod requests;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;

pub use apply::{AppliedKvCommand, KeyChange};
pub use command::{KvBatch, KvCommand, KvCondition, KvOperation, KvProposal};
pub use deadlines::Deadlines;
pub use history::{KeyHistory, RecentChanges};
pub use key::{InvalidJson, InvalidKey, JsonText, Key, present};
pub use outcome::{KvOutcome, KvRejection, KvResult, OperationResult};
pub use snapshot::KvRecord;
pub use store::{KeyEntry, KeyValueStore, Session};
