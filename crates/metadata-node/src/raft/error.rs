//! Errors of requests to the quorum. A rejection by the state machine is not one of them; it is a
//! valid outcome.

use common::NodeId;

use super::LeaderHint;

/// Why a proposal failed, or why its outcome is unknown.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ProposeError {
    /// This node does not lead; nothing was proposed.
    #[error("this node is not the controller")]
    NotController(LeaderHint),
    /// The command was proposed, but the outcome is unknown: this node lost leadership, or no
    /// quorum responded in time.
    #[error("the outcome is unknown after {waited_ms} ms: the entry may or may not commit")]
    OutcomeUnknown { waited_ms: u64 },
    /// The command exceeds the maximum size of a log entry; nothing was proposed.
    #[error("the command is {bytes} bytes long; the maximum for a log entry is {bound}")]
    TooLarge { bytes: usize, bound: usize },
    /// This node's database accepts no writes; nothing was proposed.
    #[error("{0}")]
    Storage(String),
    /// Too many proposals are waiting; nothing was proposed.
    #[error("{waiting} proposals are already waiting, which is the maximum; retry later")]
    Overloaded { waiting: usize },
    /// The node is shutting down, or its Raft core has stopped; nothing was proposed.
    #[error("the node is shutting down")]
    ShuttingDown,
}

/// Why a linearizable read failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ReadError {
    /// No quorum confirmed the read index in time, or no leader is known.
    #[error("a quorum did not confirm within {waited_ms} ms that this node's state is current")]
    NotCurrent { hint: LeaderHint, waited_ms: u64 },
    /// The node is shutting down, or its Raft core has stopped.
    #[error("the node is shutting down")]
    ShuttingDown,
    #[error("cannot read from the database: {0}")]
    Storage(String),
}

/// Why the membership was not changed, or leadership was not transferred.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum MembershipError {
    #[error("this node is not the controller")]
    NotController(LeaderHint),
    #[error("node {0} is not a member")]
    UnknownMember(NodeId),
    #[error("node {0} is already a member")]
    AlreadyMember(NodeId),
    /// The id of a removed node is never reused, so that the node cannot return.
    #[error("node id {0} belonged to a former member and cannot be reused; give the node a new id")]
    IdUsed(NodeId),
    #[error("node {0} is the last voter and cannot be removed; add another voter first")]
    LastVoter(NodeId),
    #[error(
        "node {0} was started with its database, so there is nothing to replace. To discard that \
         database, restart the node with an empty one first"
    )]
    NothingToReplace(NodeId),
    /// Only a voter that is caught up can become the leader.
    #[error("node {id} cannot become the leader: {reason}")]
    CannotLead { id: NodeId, reason: String },
    #[error("another membership change is in progress")]
    InProgress,
    /// The node cannot be reached, or is not the expected node.
    #[error("node {id} at {url}: {reason}")]
    Unusable { id: NodeId, url: String, reason: String },
    /// This node's database accepts no writes; nothing was proposed.
    #[error("{0}")]
    Storage(String),
    /// The change was proposed, and its outcome is unknown.
    #[error("the outcome of the membership change is unknown after {waited_ms} ms")]
    OutcomeUnknown { waited_ms: u64 },
    /// The node is shutting down, or its Raft core has stopped.
    #[error("the node is shutting down")]
    ShuttingDown,
}
