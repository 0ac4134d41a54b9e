//! The JSON format of the RPCs between nodes. openraft's types are converted here and never
//! serialized, so this format changes only deliberately. Every request has a [`Header`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{ClusterId, CollectTree, NodeId, ProcessSecret, SecretDigest};
use openraft::{EntryPayload as Payload, entry::RaftEntry};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::types::{Entry, LogCommand, LogId, Member, Membership, RaftId, StoredMembership, Vote};

/// The version of this format. A node refuses other versions. A release that changes the format
/// must support both during a rolling upgrade.
pub(crate) const WIRE_VERSION: u16 = 6;

/// The sender and the recipient of a request. The header is checked first, because a request for
/// another cluster or node must not reach Raft. Such requests come from copied configurations or
/// reused ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Header {
    /// [`WIRE_VERSION`] of the sender.
    pub(crate) version: u16,
    pub(crate) cluster_id: ClusterId,
    pub(crate) from: RaftId,
    /// The id of the sender's database.
    pub(crate) storage_id: Uuid,
    /// The recipient. Its generation matters only in the RPCs of Raft.
    pub(crate) to: RaftId,
    /// The sender's proof from the HTTP header [`PROOF_HEADER`](super::net::PROOF_HEADER).
    #[serde(skip)]
    pub(crate) proof: Option<ProcessSecret>,
    /// The sender's factor from the HTTP header [`SLOWDOWN_HEADER`](super::net::SLOWDOWN_HEADER).
    #[serde(skip)]
    pub(crate) slowdown: Option<u32>,
}

/// A request with its header.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request<T> {
    pub(crate) header: Header,
    pub(crate) body: T,
}

/// The term and the index of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WireLogId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

impl From<LogId> for WireLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.committed_leader_id().term, index: id.index }
    }
}

impl From<WireLogId> for LogId {
    fn from(id: WireLogId) -> Self {
        Self::new_term_index(id.term, id.index)
    }
}

/// A vote for `node` in `term`. If it is committed, a quorum granted it and `node` leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WireVote {
    pub(crate) term: u64,
    pub(crate) node: RaftId,
    pub(crate) committed: bool,
}

impl From<Vote> for WireVote {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl From<WireVote> for Vote {
    fn from(vote: WireVote) -> Self {
        if vote.committed {
            Self::new_committed(vote.term, vote.node)
        } else {
            Self::new(vote.term, vote.node)
        }
    }
}

/// The voter sets, and all members with their records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct WireMembership {
    /// One voter set, or several in a joint membership.
    pub(crate) configs: Vec<BTreeSet<RaftId>>,
    /// Voters and learners.
    pub(crate) nodes: BTreeMap<RaftId, Member>,
}

impl From<&Membership> for WireMembership {
    fn from(membership: &Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(id, member)| (*id, member.clone())).collect_tree(),
        }
    }
}

impl TryFrom<WireMembership> for Membership {
    type Error = WireError;

    fn try_from(wire: WireMembership) -> Result<Self, WireError> {
        Self::new(wire.configs, wire.nodes).map_err(|error| WireError::Membership(error.to_string()))
    }
}

/// A membership with the log id of its entry, as stored in the head of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct WireStoredMembership {
    pub(crate) log_id: Option<WireLogId>,
    pub(crate) membership: WireMembership,
}

impl From<&StoredMembership> for WireStoredMembership {
    fn from(stored: &StoredMembership) -> Self {
        Self { log_id: stored.log_id().map(Into::into), membership: stored.membership().into() }
    }
}

impl TryFrom<WireStoredMembership> for StoredMembership {
    type Error = WireError;

    fn try_from(wire: WireStoredMembership) -> Result<Self, WireError> {
        Ok(Self::new(wire.log_id.map(Into::into), wire.membership.try_into()?))
    }
}

/// A value is valid JSON, but has invalid contents.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WireError {
    #[error("invalid membership: {0}")]
    Membership(String),
    #[error("entry {index}: {reason}")]
    Entry { index: u64, reason: String },
}

/// The kind of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum WireKind {
    Blank,
    Command,
    Membership,
}

/// A log entry. Its payload is forwarded as text.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct WireEntry {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) kind: WireKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<Arc<RawValue>>,
}

impl WireEntry {
    pub(crate) fn from_entry(entry: Entry) -> Result<Self, WireError> {
        let WireLogId { term, index } = entry.log_id.into();
        let (kind, payload) = match entry.payload {
            Payload::Blank => (WireKind::Blank, None),
            Payload::Normal(command) => (WireKind::Command, Some(command.into_json())),
            Payload::Membership(membership) => {
                let json = serde_json::value::to_raw_value(&WireMembership::from(&membership))
                    .map_err(|error| WireError::Entry { index, reason: error.to_string() })?;
                (WireKind::Membership, Some(json.into()))
            }
        };
        Ok(Self { term, index, kind, payload })
    }

    pub(crate) fn into_entry(self) -> Result<Entry, WireError> {
        let log_id = LogId::new_term_index(self.term, self.index);
        let wrong = |reason: String| WireError::Entry { index: self.index, reason };
        let payload = match (self.kind, self.payload) {
            (WireKind::Blank, None) => Payload::Blank,
            (WireKind::Command, Some(json)) => Payload::Normal(LogCommand::from_shared(json)),
            (WireKind::Membership, Some(json)) => {
                let membership: WireMembership =
                    serde_json::from_str(json.get()).map_err(|error| wrong(error.to_string()))?;
                Payload::Membership(membership.try_into()?)
            }
            (kind, payload) => {
                let has = if payload.is_some() { "an unexpected" } else { "no" };
                return Err(wrong(format!("an entry of kind {kind:?} has {has} payload")));
            }
        };
        Ok(Entry::new(log_id, payload))
    }
}

/// An AppendEntries request. A heartbeat has no entries.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct AppendEntries {
    pub(crate) vote: WireVote,
    pub(crate) prev_log_id: Option<WireLogId>,
    pub(crate) leader_commit: Option<WireLogId>,
    pub(crate) entries: Vec<WireEntry>,
}

/// The response to [`AppendEntries`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(crate) enum AppendResponse {
    /// All entries are stored durably.
    Success,
    /// The log does not contain `prev_log_id`.
    Conflict,
    /// This node has voted for, or follows, a node with a higher vote.
    HigherVote { vote: WireVote },
}

/// A RequestVote or a Pre-Vote (Raft thesis 9.6).
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct VoteRequest {
    pub(crate) vote: WireVote,
    pub(crate) last_log_id: Option<WireLogId>,
    /// Whether the leader itself requested this election (Raft thesis 4.2.3), in which case voters
    /// ignore its lease.
    #[serde(default)]
    pub(crate) leadership_transfer: bool,
}

/// The response to [`VoteRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct VoteResponse {
    pub(crate) vote: WireVote,
    pub(crate) granted: bool,
    pub(crate) last_log_id: Option<WireLogId>,
}

/// The leader transfers leadership to `to`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct TransferLeader {
    pub(crate) vote: WireVote,
    pub(crate) to: RaftId,
    pub(crate) last_log_id: Option<WireLogId>,
}

/// The response to [`TransferLeader`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct TransferResponse {
    /// Why the node refused, or `None` if it has started an election.
    pub(crate) refused: Option<String>,
}

/// The head of a snapshot transfer. The body of the HTTP request is the stored snapshot.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct InstallSnapshot {
    pub(crate) vote: WireVote,
}

/// The response to [`InstallSnapshot`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SnapshotResponse {
    pub(crate) vote: WireVote,
}

/// The response to a ReadIndex request. The state is current after this index has been applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ReadIndexResponse {
    /// `None` if the node is not the leader, or no quorum confirmed its leadership.
    pub(crate) read_index: Option<u64>,
}

/// A request for the [`NodeCard`] of a node.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CardRequest {
    /// The digest of the proof that the sender uses for the recipient. The recipient does not trust
    /// it. A new digest means that the sender has restarted, and the recipient then requests the
    /// sender's own card.
    #[serde(default)]
    pub(crate) proof_digest: Option<SecretDigest>,
}

/// The identity of a node. Each node publishes it only at its own address, so other nodes can
/// verify that a request comes from that address. Later versions may add fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeCard {
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
    /// The digest of the proof that this node uses for the requesting node.
    pub(crate) proof_digest: SecretDigest,
    /// Whether the database accepts writes.
    #[serde(default = "yes")]
    pub(crate) is_writable: bool,
    /// The usual duration of its recent commits, in microseconds.
    #[serde(default)]
    pub(crate) commit_us: Option<u64>,
    /// The addresses of the members that this node knows.
    #[serde(default)]
    pub(crate) members: BTreeMap<NodeId, String>,
    /// The facts that this node knows about the requesting node's database.
    #[serde(default)]
    pub(crate) remembered: DatabaseFacts,
    /// Whether a later generation has replaced the requesting node's database.
    #[serde(default)]
    pub(crate) is_replaced: bool,
}

fn yes() -> bool {
    true
}

/// Facts about another node's database. The values only increase, so a database that is behind them
/// is an older copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DatabaseFacts {
    /// The highest term in which the node requested votes or led.
    #[serde(default)]
    pub(crate) term: u64,
    /// The last entry that the node acknowledged to this leader, and this leader's term.
    #[serde(default)]
    pub(crate) acknowledged: Option<WireLogId>,
    /// The number of times that the node had opened its database when it last participated.
    #[serde(default)]
    pub(crate) starts: Option<u64>,
}

/// A node's state and what it knows about the requesting node. Nodes exchange this before they
/// participate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Hello {
    pub(crate) version: u16,
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
    pub(crate) storage_id: Uuid,
    /// Whether the node has a log entry or a vote, which means that it belongs to a cluster.
    pub(crate) initialized: bool,
    /// Whether the node participates and responds to Raft's RPCs.
    #[serde(default)]
    pub(crate) admitted: bool,
    /// Whether the node's log holds only the first entry, meaning that the cluster has not had a
    /// leader yet.
    pub(crate) forming: bool,
    /// Whether the node has learned that its empty database is not the recorded one. The cluster
    /// therefore exists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_lost_database: bool,
    /// Whether this process has started with an empty database that replaces a lost one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_replacement: bool,
    /// The id of the node's database server, if known. Two voters on one server fail together.
    #[serde(default)]
    pub(crate) server_id: Option<u64>,
    /// The founders with which the node would form a cluster.
    pub(crate) founders: BTreeMap<NodeId, String>,
    /// The committed membership record of the requesting node, in its newest generation.
    pub(crate) committed: MemberStatus,
    /// The requesting node's storage id, from a log entry that may not be committed yet.
    pub(crate) in_log: Option<Uuid>,
}

/// Another node's status according to the committed membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "standing", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum MemberStatus {
    /// The node has never been a member, as far as this node knows.
    Unknown,
    Member {
        /// The recorded database. `None`: the leader has not recorded it yet.
        storage_id: Option<Uuid>,
        /// The generation of that database; see [`RaftId`].
        #[serde(default)]
        generation: u16,
    },
    /// The node was removed. Its id cannot be used again.
    Removed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_unchanged_after_a_round_trip() {
        let json = RawValue::from_string(r#"{"a":[1,2]}"#.to_owned()).unwrap();
        let membership = Membership::new(
            vec![BTreeSet::from([RaftId(1), RaftId(2)])],
            BTreeMap::from([
                (
                    RaftId(1),
                    Member {
                        storage_id: Some(Uuid::from_u128(7)),
                        starts: Some(3),
                        ..Member::at("http://a:1")
                    },
                ),
                (RaftId(2), Member::at("http://b:2")),
            ]),
        )
        .unwrap();
        for payload in [
            Payload::Blank,
            Payload::Normal(LogCommand::from_shared(json.into())),
            Payload::Membership(membership),
        ] {
            let entry = Entry::new(LogId::new_term_index(3, 9), payload);
            let text = serde_json::to_string(&WireEntry::from_entry(entry.clone()).unwrap()).unwrap();
            let back = serde_json::from_str::<WireEntry>(&text).unwrap().into_entry().unwrap();
            assert_eq!(entry, back, "{text}");
        }
    }

    #[test]
    fn invalid_entries_are_refused() {
        for text in [
            r#"{"term":1,"index":1,"kind":"blank","payload":{}}"#,
            r#"{"term":1,"index":1,"kind":"command"}"#,
            r#"{"term":1,"index":1,"kind":"membership","payload":{"configs":[[1]],"nodes":{}}}"#,
        ] {
            let wire: WireEntry = serde_json::from_str(text).unwrap();
            assert!(wire.into_entry().is_err(), "{text}");
        }
        assert!(serde_json::from_str::<WireEntry>(r#"{"term":1,"index":1,"kind":"blank","x":1}"#).is_err());
    }
}
