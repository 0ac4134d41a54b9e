//! openraft's types for this quorum, and the contents of log entries. Only `raft` and its log
//! adapter use them.

use std::{fmt, sync::Arc};

use common::NodeId;
use metadata_core::{
    CommandResult, Proposal,
    kv::{KvProposal, KvResult},
};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::value::{RawValue, to_raw_value};
use uuid::Uuid;

use super::async_runtime::RaftRuntime;
pub(crate) use crate::store::RaftId;

openraft::declare_raft_types!(
    /// Standard Raft has one leader per term, so a log id is (term, index).
    pub(crate) TypeConfig:
        D = LogCommand,
        // `None` for blank and membership entries.
        R = Option<Decision>,
        NodeId = RaftId,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, RaftId>,
        AsyncRuntime = RaftRuntime,
);

/// (term, index) of an entry.
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// (term, candidate or leader, whether a quorum granted the vote).
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
/// A blank entry, a command or a membership.
pub(crate) type EntryPayload = openraft::EntryPayload<LogCommand, Membership>;
/// Voters and learners.
pub(crate) type Membership = openraft::Membership<RaftId, Member>;
/// A membership with the log id of its entry.
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The last entry and the membership that a snapshot covers.
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// A member, as the membership records it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Member {
    /// The base URL of the member's REST API, without a trailing slash.
    pub(crate) url: String,
    /// The random, immutable id of the member's database. A node that returns with a different
    /// database has lost its votes and acknowledged entries, and must not participate under its old
    /// Raft id. `None` until the leader has recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) storage_id: Option<Uuid>,
    /// The number of times that the node had opened that database when it last participated. A
    /// lower count at startup means that the database is an older copy. `None` until the leader has
    /// recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) starts: Option<u64>,
}

impl Member {
    /// Creates a member whose address is all that is known.
    pub(crate) fn at(url: impl Into<String>) -> Self {
        Self { url: url.into(), ..Self::default() }
    }
}

/// Finds the member with the id that users see. During a replacement, a node is a member in two
/// generations, and this is the newer one.
pub(crate) fn find_member(membership: &Membership, node: NodeId) -> Option<(RaftId, &Member)> {
    let generations = membership.nodes().filter(|(id, _)| id.node() == node);
    generations.map(|(id, member)| (*id, member)).max_by_key(|(id, _)| *id)
}

/// The contents of a command in the log. The metadata and the key-value store share one log but
/// have separate states.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum LogProposal {
    Metadata(Proposal),
    KeyValue(KvProposal),
}

impl LogProposal {
    /// Parses a command. The `kv` field marks key-value commands.
    fn parse(json: &str) -> Result<Self, serde_json::Error> {
        #[derive(Deserialize)]
        struct Kind {
            kv: Option<IgnoredAny>,
        }
        // Most commands are for the key-value store. For other commands, this attempt fails early,
        // at the first unknown field.
        let key_value_error = match serde_json::from_str(json) {
            Ok(proposal) => return Ok(Self::KeyValue(proposal)),
            Err(error) => error,
        };
        serde_json::from_str(json).map(Self::Metadata).map_err(|error| {
            let is_key_value = serde_json::from_str::<Kind>(json).is_ok_and(|kind| kind.kv.is_some());
            if is_key_value { key_value_error } else { error }
        })
    }
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    Metadata(CommandResult),
    KeyValue(KvResult),
}

/// A command in the log. The leader serializes it once, and the same text goes to the log and to
/// the followers. The leader also keeps the parsed form, so only followers parse the text.
#[derive(Clone)]
pub(crate) struct LogCommand {
    json: Arc<RawValue>,
    proposal: Option<Arc<LogProposal>>,
}

impl LogCommand {
    /// Serializes a proposal. Only the leader calls this.
    pub(crate) fn new(proposal: LogProposal) -> Result<Self, serde_json::Error> {
        Ok(Self { json: to_raw_value(&proposal)?.into(), proposal: Some(Arc::new(proposal)) })
    }

    /// Creates a command from the wire or from the log. It is parsed when it is applied.
    pub(crate) fn from_shared(json: Arc<RawValue>) -> Self {
        Self { json, proposal: None }
    }

    pub(crate) fn json(&self) -> &RawValue {
        &self.json
    }

    pub(crate) fn into_json(self) -> Arc<RawValue> {
        self.json
    }

    pub(crate) fn proposal(&self) -> Result<Arc<LogProposal>, serde_json::Error> {
        match &self.proposal {
            Some(proposal) => Ok(Arc::clone(proposal)),
            None => LogProposal::parse(self.json.get()).map(Arc::new),
        }
    }
}

impl PartialEq for LogCommand {
    fn eq(&self, other: &Self) -> bool {
        self.json.get() == other.json.get()
    }
}

impl Eq for LogCommand {}

impl fmt::Debug for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for LogCommand {
    /// Writes only the size: openraft logs entries, and a command may be long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.json.get().len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_both_kinds_are_parsed() {
        let parse = |command: &str| LogProposal::parse(&format!(r#"{{"timeMs":1,"author":"a",{command}}}"#));
        assert!(matches!(parse(r#""kv":{"batch":{}}"#), Ok(LogProposal::KeyValue(_))));
        let purge = parse(r#""command":{"type":"purgeTopics","topicIds":[]}"#);
        assert!(matches!(purge, Ok(LogProposal::Metadata(_))), "{purge:?}");
        for (command, unknown) in
            [(r#""kv":{"rename":{}}"#, "rename"), (r#""command":{"type":"paintTopics"}"#, "paintTopics")]
        {
            let error = parse(command).unwrap_err().to_string();
            assert!(error.contains(unknown), "{error}");
        }
    }
}
