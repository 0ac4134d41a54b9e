//! Errors of requests to the quorum and of RPCs between its nodes. A rejection by the state machine
//! is not one of them; it is a valid outcome.

use common::NodeId;
use uuid::Uuid;

use super::{LeaderHint, bounds::OutOfBounds, identity::MisdirectedRequest, types::RaftId, wire::WireError};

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
    /// The node does not respond, for example because it is still starting. Nothing was proposed.
    #[error("node {id} at {url} does not respond: {reason}")]
    Unreachable { id: NodeId, url: String, reason: String },
    /// The node is not the expected one, or is not in the required state.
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

/// Why an RPC did not reach Raft.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RpcRefusal {
    /// The request is addressed to a different node.
    #[error(transparent)]
    Misdirected(#[from] MisdirectedRequest),
    /// The sender was removed or replaced, and its Raft id cannot become a member again.
    #[error("node {0} was removed from the quorum, or its database was replaced")]
    Removed(RaftId),
    /// The sender's database differs from the recorded one.
    #[error(
        "node {id} uses database {found}, but the quorum has recorded {known}: the node has lost its votes \
         and acknowledged entries. Give it an empty database, and run `dmq raft members replace {id}`"
    )]
    ForeignStorage {
        id: NodeId,
        /// The storage id that the quorum has recorded.
        known: Uuid,
        /// The storage id in the request.
        found: Uuid,
    },
    /// The process at the sender's address does not confirm the request.
    #[error(
        "the request names node {0} as its sender, but does not come from the process at that node's \
         address. If the node has moved, or was added while this node was away, set its address in this \
         node's services.json"
    )]
    UnverifiedSender(NodeId),
    /// The request contains a number that a correct node would never send.
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
    /// This node cannot store anything at present.
    #[error("{0}")]
    Storage(String),
    #[error("this node has not been admitted to the quorum yet")]
    NotAdmitted,
    /// The request's content is invalid.
    #[error(transparent)]
    Malformed(#[from] WireError),
    /// The snapshot is damaged, or the transfer was interrupted.
    #[error("cannot receive the snapshot: {0}")]
    Snapshot(std::io::Error),
    /// The Raft core has stopped.
    #[error("this node is shutting down")]
    Stopped,
}

/// Describes a node that waits to be replaced.
pub(super) fn describe_lost_database(id: NodeId) -> String {
    format!(
        "this node has lost its database, and with it its votes and acknowledged entries. Run `dmq raft \
         members replace {id}` to make it a voter again, or start it with its previous database"
    )
}
