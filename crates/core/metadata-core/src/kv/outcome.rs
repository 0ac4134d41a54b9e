//! The results of key-value commands. All types are small or cheap to clone.

use std::sync::Arc;

use common::{Revision, SessionId, pool::Owner};
use serde::{Deserialize, Serialize};

use super::{Key, KeyEntry};
use crate::RequestId;

/// The size of an [`OperationResult`], in bytes. It must be the same on all platforms, because it
/// determines which results the nodes remember.
const OPERATION_RESULT_BYTES: usize = 16;
/// The size of a [`KeyEntry`] with its allocations, excluding the value, in bytes.
const ENTRY_BYTES: usize = 128;

/// A command's result, with the store's revision after the command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KvResult {
    /// The outcome, or the rejection.
    pub result: Result<KvOutcome, KvRejection>,
    /// The revision of the change. If nothing changed, the store's current revision.
    pub revision: Revision,
}

/// The outcome of a successful command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum KvOutcome {
    /// All of the batch's conditions held, and all operations were performed.
    Done {
        /// One result per operation.
        results: Arc<[OperationResult]>,
    },
    /// A condition did not hold.
    Otherwise {
        /// The key of the first condition that failed.
        key: Key,
        /// The key's current revision, or 0 if the key does not exist.
        revision: Revision,
        /// One result per `else` operation.
        results: Arc<[OperationResult]>,
    },
    SessionStarted {
        session: SessionId,
    },
    /// Sessions ended, or keys expired.
    Ended,
    /// An earlier attempt of the batch was applied, but its results have been dropped.
    Forgotten {
        /// Whether its conditions held.
        succeeded: bool,
    },
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OperationResult {
    Put,
    /// The new value of the counter.
    Number(i64),
    /// Whether the key existed before it was deleted.
    Deleted(bool),
    /// The entry, if the key exists.
    Entry(Option<Arc<KeyEntry>>),
}

impl KvOutcome {
    /// The total length of all values in the result, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.entries().map(|entry| entry.value.get().len()).sum()
    }

    /// The estimated size of the data that the result keeps in memory, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        let key = if let Self::Otherwise { key, .. } = self { key.as_str().len() } else { 0 };
        let results = self.results().len() * OPERATION_RESULT_BYTES;
        key + results + self.entries().count() * ENTRY_BYTES + self.bytes()
    }

    fn results(&self) -> &[OperationResult] {
        match self {
            Self::Done { results } | Self::Otherwise { results, .. } => results.as_ref(),
            Self::SessionStarted { .. } | Self::Ended | Self::Forgotten { .. } => &[],
        }
    }

    /// The entries that the batch has read.
    fn entries(&self) -> impl Iterator<Item = &KeyEntry> {
        self.results().iter().filter_map(|result| match result {
            OperationResult::Entry(entry) => entry.as_deref(),
            OperationResult::Put | OperationResult::Number(_) | OperationResult::Deleted(_) => None,
        })
    }
}

/// The reason why a command changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "SCREAMING_SNAKE_CASE", rename_all_fields = "camelCase")]
pub enum KvRejection {
    /// `add` requires an integer.
    #[error("the value of key `{key}` is not an integer")]
    NotANumber { key: Key },
    /// The store would exceed its size limit.
    #[error("the store would have {value} {what}; the maximum is {bound}. Delete keys first")]
    StoreFull {
        /// The limited quantity.
        what: String,
        /// The quantity that the change would result in.
        value: u64,
        bound: u64,
    },
    /// The sender would exceed its share of the store or of the sessions.
    #[error(
        "{owner} would have {value} {what}, but its share of the store is now {bound}; a user can hold three \
         times as much as remains free. Delete keys or end sessions first"
    )]
    ShareFull {
        /// The party that would be charged.
        owner: Owner,
        /// The limited quantity.
        what: String,
        /// The quantity that the change would result in.
        value: u64,
        bound: u64,
    },
    /// The session does not exist, or belongs to another user.
    #[error("session {session} does not exist, or has ended")]
    UnknownSession { session: SessionId },
    /// A value in the command is outside its limits.
    #[error(
        "{what}: {value} {} {bound}",
        if value.unsigned_abs() < bound.unsigned_abs() { "is below the minimum of" } else { "exceeds the limit of" }
    )]
    LimitExceeded {
        /// The limited quantity.
        what: String,
        value: i64,
        bound: i64,
    },
    #[error("idempotency key {request_id} was already used for another request; use a new key")]
    IdempotencyKeyReused { request_id: RequestId },
}
