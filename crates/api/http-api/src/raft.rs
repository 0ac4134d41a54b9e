//! `GET /api/v1/raft/status`, `/log`, `/events` and `/terms`: the Raft quorum as seen by one node.

use std::collections::BTreeMap;

use common::{MetadataVersion, NodeId, Term};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Raft role of a metadata node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RaftState {
    /// The leader of the quorum.
    Leader,
    /// A voter that follows the leader, or waits for one.
    Follower,
    /// A node that requests votes.
    Candidate,
    /// A non-voting member that receives the log.
    Learner,
}

/// The database that stores the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum StorageKind {
    /// A Postgres server.
    Postgres,
    /// An embedded SQLite file.
    Sqlite,
}

/// A member of the Raft quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftMember {
    /// Node id.
    pub node_id: NodeId,
    /// Base URL of the node's REST API.
    pub url: String,
    /// Whether the node votes. Learners do not.
    pub voter: bool,
}

/// Times of the leader's last contact with a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberContact {
    /// Time of the member's last response, in Unix milliseconds.
    pub last_answer: u64,
    /// Time at which the member last had the leader's complete log, in Unix milliseconds. Absent if
    /// that has not happened under this leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_caught_up: Option<u64>,
}

/// The Raft state of one node. An index of 0 means that no such entry exists yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftStatus {
    /// Id of the node that responds.
    pub node_id: NodeId,
    /// Raft role of the node.
    pub state: RaftState,
    /// Whether the node is the leader.
    pub is_leader: bool,
    /// The highest term that the node has seen.
    pub current_term: Term,
    /// The current leader, if the node knows it.
    pub leader_id: Option<NodeId>,
    /// Highest index that the node knows to be committed.
    pub commit_index: u64,
    /// Highest index that the node has applied.
    pub last_applied: u64,
    /// Metadata version of the applied state: the index of the last entry that changed the
    /// metadata.
    #[serde(default)]
    pub metadata_version: MetadataVersion,
    /// Highest index in the node's log.
    pub last_log_index: u64,
    /// Last index in the node's newest snapshot.
    pub snapshot_index: u64,
    /// Last index that has been deleted from the node's log.
    pub purged_index: u64,
    /// Voters and learners, sorted by id.
    pub members: Vec<RaftMember>,
    /// Highest replicated index of each member. Empty on nodes that are not the leader.
    #[schema(value_type = BTreeMap<String, u64>)]
    pub replication: BTreeMap<NodeId, u64>,
    /// Last contact with each member. Empty on nodes that are not the leader.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, MemberContact>)]
    pub contacts: BTreeMap<NodeId, MemberContact>,
    /// The database that stores the log.
    pub storage: StorageKind,
    /// Why the node currently cannot take part in the quorum, for example because its disk is full.
    /// Absent if it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The duration of the commits of its database, if each has taken at least 100 ms for 8 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_commit_ms: Option<u64>,
    /// The readiness check of the node's certificates, if one expires soon.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<crate::Check>,
    /// Members that run without their database, and must be replaced. The leader reports all of
    /// them; any other node reports only itself. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_databases: Vec<NodeId>,
    /// Hash of the applied state, in hexadecimal. Nodes that have applied the same entries have the
    /// same hash.
    pub state_digest: String,
    /// Index of the state that `state_digest` describes.
    pub state_digest_index: u64,
}

/// An entry of the Raft log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftLogEntry {
    /// Index of the entry.
    pub index: u64,
    /// Term of the leader that proposed the entry.
    pub term: Term,
    /// Kind of the entry.
    pub kind: RaftLogKind,
    /// The command with its time and author, or the new membership. `null` for a blank entry.
    pub payload: serde_json::Value,
}

/// Kind of a Raft log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RaftLogKind {
    /// A metadata command.
    Command,
    /// A change of the quorum's members.
    Membership,
    /// An entry without content. A new leader writes it to commit the entries of earlier terms.
    Blank,
}

/// An election event, as seen by one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftEvent {
    /// Sequence number of the event. Each node numbers its own events, starting over when it
    /// restarts.
    pub id: u64,
    /// The node's wall-clock time in Unix microseconds.
    pub time_us: u64,
    /// The node that observed the event.
    pub node_id: NodeId,
    /// The term that the event is about.
    pub term: Term,
    /// The event.
    pub kind: RaftEventKind,
    /// The other node that took part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<NodeId>,
    /// The reason, if the node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The kind of a [`RaftEvent`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RaftEventKind {
    /// The node detected that the leader process, `peer`, has exited.
    LeaderLost,
    /// The node requested a pre-vote from `peer`.
    PreVoteRequested,
    /// The node granted `peer` a pre-vote.
    PreVoteGranted,
    /// The node rejected a pre-vote request from `peer`.
    PreVoteRejected,
    /// The node asked `peer` for its vote.
    VoteRequested,
    /// The node voted for `peer`, and the vote is on disk.
    VoteGranted,
    /// The node rejected a vote request from `peer`.
    VoteRejected,
    /// A majority voted for the node.
    Elected,
    /// The node committed and applied its first entry. It accepts changes from now on.
    TermCommitted,
    /// The node accepted `peer` as the leader.
    LeaderFollowed,
}

/// A term that had a leader, as seen by one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftTerm {
    /// The term.
    pub term: Term,
    /// The leader.
    pub leader_id: NodeId,
    /// When the node learned of the leader, in Unix milliseconds.
    pub since: u64,
    /// How long the quorum had no leader before this term, in milliseconds. Absent if the node did
    /// not detect the loss of the previous leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_ms: Option<f64>,
    /// The previous leader, if the node detected its loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_leader_id: Option<NodeId>,
    /// Why the previous leader was lost, if the node knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
