//! The stored records as plain types, independent of openraft and of the database.

use std::sync::Arc;

use common::{BrokerId, MetadataVersion};
use metadata_core::Change;
use serde_json::value::RawValue;
use uuid::Uuid;

use super::RaftId;

/// The term and the index of a log entry. If two logs contain an entry at the same position, they
/// are identical up to that entry (Log Matching in Raft).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The index. Indexes are consecutive.
    pub index: u64,
}

impl std::fmt::Display for LogPosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The vote of this node in a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoteRecord {
    pub term: u64,
    /// The candidate, or the leader.
    pub node: RaftId,
    /// Whether a quorum granted the vote, so that `node` leads or led this term.
    pub committed: bool,
}

/// The kind of a log entry. The names are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// An entry without a payload, written first by each new leader.
    Blank,
    /// A [`metadata_core::Proposal`].
    Command,
    /// Voters and learners.
    Membership,
}

impl EntryKind {
    /// The name in the tables and in the REST API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Blank => "blank",
            Self::Command => "command",
            Self::Membership => "membership",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Blank, Self::Command, Self::Membership].into_iter().find(|kind| kind.name() == name)
    }
}

/// A stored log entry.
#[derive(Debug, Clone)]
pub struct LogRow {
    /// The term and the index.
    pub position: LogPosition,
    pub kind: EntryKind,
    /// The payload as JSON. `None` for a blank entry.
    pub payload: Option<Arc<RawValue>>,
}

impl LogRow {
    /// The approximate size in memory and in a message, in bytes.
    pub fn bytes(&self) -> usize {
        64 + self.payload.as_ref().map_or(0, |payload| payload.get().len())
    }
}

/// An applied log entry, for the projection.
#[derive(Debug, Clone)]
pub struct AppliedEntry {
    /// The term and the index.
    pub position: LogPosition,
    /// The changes. Blank entries, memberships, rejected commands and commands without effect have
    /// none.
    pub changes: Vec<Change>,
}

/// The description of a stored snapshot.
#[derive(Debug, Clone)]
pub struct SnapshotRecord {
    /// The last entry in the snapshot. `None`: the state is empty.
    pub last: Option<LogPosition>,
    /// The membership and its log position, as JSON.
    pub membership: Box<RawValue>,
    pub format: u16,
    /// The compression, `zstd`.
    pub codec: String,
}

/// Selects metadata events. By default, the newest come first.
#[derive(Debug, Clone, Default)]
pub struct HistoryQuery {
    /// Return only events about this topic.
    pub topic: Option<String>,
    /// Omit events about topics whose names begin with this text.
    pub except_topics: Option<String>,
    /// Return only events about this broker.
    pub broker: Option<BrokerId>,
    /// Return only events whose author contains this text.
    pub author: Option<String>,
    /// Return only events of this kind.
    pub kind: Option<String>,
    /// Return only events at this time or later, in Unix milliseconds.
    pub from_ms: Option<u64>,
    /// Return only events before this time, in Unix milliseconds.
    pub to_ms: Option<u64>,
    /// Return only events after this version, oldest first, so that a reader can resume where it
    /// left off.
    pub since: Option<MetadataVersion>,
    /// Return only events before this version.
    pub before: Option<MetadataVersion>,
    /// The maximum number of events.
    pub limit: usize,
}

impl HistoryQuery {
    /// The start of the subjects whose events are omitted.
    pub(super) fn omitted_subjects(&self) -> Option<String> {
        self.except_topics.as_ref().map(|start| format!("topic:{start}"))
    }
}

/// A metadata event in the history.
#[derive(Debug, Clone)]
pub struct HistoryEntry {
    /// The Raft index of the command.
    pub version: MetadataVersion,
    /// The event's zero-based position within its command.
    pub seq: u32,
    /// The time of the proposal on the leader's wall clock, in Unix milliseconds.
    pub time_ms: u64,
    pub author: String,
    /// The idempotency key of the client.
    pub request_id: Option<Uuid>,
    /// The `kind` of the [`metadata_core::Event`].
    pub kind: String,
    /// The changed object: `topic:orders`, `broker:101`, `cluster`.
    pub subject: String,
    /// The object before the event. `None` if it is new.
    pub before: Option<Box<RawValue>>,
    /// The event.
    pub after: Option<Box<RawValue>>,
}

/// Renumbers each term above `above` to `offset` plus the term modulo `period`. Use this only on
/// stopped nodes; see `raft::term_reset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermRenumbering {
    /// Terms up to this one do not change.
    pub above: u64,
    /// The first new term.
    pub offset: u64,
    /// The number of new terms.
    pub period: u64,
}

impl TermRenumbering {
    /// Returns the renumbered term.
    pub fn apply(&self, term: u64) -> u64 {
        if term > self.above { self.offset + term % self.period } else { term }
    }
}
