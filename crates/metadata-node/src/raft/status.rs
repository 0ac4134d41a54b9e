//! The Raft state of a node, as the REST API and the metrics show it.

use std::{collections::BTreeMap, sync::Arc};

use common::{MetadataVersion, NodeId, Term};
use http_api::{RaftMember, raft::MemberContact};
use serde_json::value::RawValue;

/// The role of a node in its term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    Follower,
    Candidate,
    /// Replicates the log but does not vote.
    Learner,
}

/// The Raft state of a node. An index is 0 if no such entry exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RaftStatus {
    pub(crate) node_id: NodeId,
    pub(crate) role: Role,
    pub(crate) current_term: Term,
    /// The known leader; this node if it is the leader.
    pub(crate) leader_id: Option<NodeId>,
    /// The last index that this node knows to be committed.
    pub(crate) commit_index: u64,
    /// The last index applied to the state.
    pub(crate) last_applied: u64,
    /// The metadata version of the applied state.
    pub(crate) metadata_version: MetadataVersion,
    pub(crate) last_log_index: u64,
    pub(crate) snapshot_index: u64,
    pub(crate) purged_index: u64,
    /// Voters and learners, by id.
    pub(crate) members: Vec<RaftMember>,
    /// On the leader: the last index that each member has. Empty on other nodes.
    pub(crate) replication: BTreeMap<NodeId, u64>,
    /// On the leader: the time of each member's last response. Empty on other nodes.
    pub(crate) contacts: BTreeMap<NodeId, MemberContact>,
    /// `sqlite` or `postgres`.
    pub(crate) storage: &'static str,
    /// The reason why the node is currently not operational, if any.
    pub(crate) problem: Option<String>,
    /// The members that wait to be replaced. Only the leader knows of others than itself.
    pub(crate) lost_databases: Vec<NodeId>,
    /// The digest of the applied state and its index, to compare nodes.
    pub(crate) state_digest: (u64, u64),
}

/// A log entry, as the REST API shows it.
#[derive(Debug, Clone)]
pub(crate) struct LogEntryView {
    pub(crate) index: u64,
    pub(crate) term: Term,
    /// `blank`, `membership` or `command`.
    pub(crate) kind: &'static str,
    /// The stored payload. `None` for a blank entry.
    pub(crate) payload: Option<Arc<RawValue>>,
}
