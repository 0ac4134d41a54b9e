//! The state and the members of the Raft quorum.

use access::Operation::{Alter, Describe};
use common::NodeId;

use crate::{
    RaftLogEntry, RaftMember, RaftStatus,
    members::{AddMemberRequest, MembersResponse, TransferLeaderRequest, TransferLeaderResponse},
    query::{RaftEventsQuery, RaftLogQuery, RaftTermsQuery, WriteQuery},
    raft::{RaftEvent, RaftTerm},
    rights::Right,
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape, WRITE_PROBLEMS},
    route_table,
};

route_table! {
Server::MetadataNode;

/// Get the Raft state of this node
pub static GET_RAFT_STATUS: Route =
    Route::get("/api/v1/raft/status", Right::Cluster(Describe), Cost::BOUNDED, Audit::Read)
        .operation("raft", "getRaftStatus")
        .responses(&[Response::json::<RaftStatus>(200)]);

/// Get entries of the Raft log
///
/// Returns the stored entries, oldest first.
pub static GET_RAFT_LOG: Route =
    Route::get("/api/v1/raft/log", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("raft", "getRaftLog")
        .params(&[Param::of::<RaftLogQuery>()])
        .responses(&[Response::list::<RaftLogEntry>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get recent election events
///
/// Returns the events that this node observed, oldest first. Query all nodes to see a whole
/// election.
pub static GET_RAFT_EVENTS: Route =
    Route::get("/api/v1/raft/events", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("raft", "getRaftEvents")
        .params(&[Param::of::<RaftEventsQuery>()])
        .responses(&[Response::list::<RaftEvent>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get the quorum's recent terms
///
/// Returns the terms that had a leader, newest first, each with the length of the leaderless period
/// before it. A node reports only the terms since it started.
pub static GET_RAFT_TERMS: Route =
    Route::get("/api/v1/raft/terms", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("raft", "getRaftTerms")
        .params(&[Param::of::<RaftTermsQuery>()])
        .responses(&[Response::list::<RaftTerm>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// List the members of the quorum
pub static LIST_MEMBERS: Route =
    Route::get("/api/v1/raft/members", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("raft", "listMembers")
        .responses(&[Response::list::<RaftMember>(200).about("Voters and learners by id")]);

/// Add a node to the quorum
///
/// The node must be running with an empty database and an id that was never used. It joins as a
/// learner, catches up, and then becomes a voter. The response is sent once it is a voter. The
/// request can be repeated.
pub static ADD_MEMBER: Route =
    Route::post("/api/v1/raft/members", Right::Access, Cost::COMMAND, Audit::Request)
        .operation("raft", "addMember")
        .params(&[Param::of::<WriteQuery>()])
        .json::<AddMemberRequest>()
        .responses(&[
            Response::json::<MembersResponse>(200),
            Response::problem(409, "Another change is in progress"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Remove a node from the quorum
///
/// The node's id cannot be reused. The request can be repeated.
pub static REMOVE_MEMBER: Route =
    Route::delete("/api/v1/raft/members/{id}", Right::Access, Cost::BOUNDED, Audit::Request)
        .operation("raft", "removeMember")
        .params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<NodeId>(), "")])
        .responses(&[
            Response::json::<MembersResponse>(200),
            Response::problem(404, "The id was never used"),
            Response::problem(409, "Another change is in progress"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Replace the lost database of a member
///
/// The node must be running at its address with an empty database. The quorum retires the previous
/// database, and the node catches up as a learner. The response is sent once it is a voter. The
/// request can be repeated.
pub static REPLACE_MEMBER: Route =
    Route::post("/api/v1/raft/members/{id}/replace", Right::Access, Cost::BOUNDED, Audit::Request)
        .operation("raft", "replaceMember")
        .params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<NodeId>(), "")])
        .responses(&[
            Response::json::<MembersResponse>(200),
            Response::problem(404, "Not a member"),
            Response::problem(409, "Another change is in progress"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Transfer leadership
///
/// The new leader is the node named in the body or, by default, the voter with the most complete
/// log. The response is sent once that node has become the leader.
pub static TRANSFER_LEADER: Route =
    Route::post("/api/v1/raft/transfer-leader", Right::Cluster(Alter), Cost::COMMAND, Audit::Request)
        .operation("raft", "transferLeader")
        .params(&[Param::of::<WriteQuery>()])
        .optional_json::<TransferLeaderRequest>()
        .responses(&[Response::json::<TransferLeaderResponse>(200), Response::problem(404, "Not a member")])
        .fails_with(&[WRITE_PROBLEMS]);
}
