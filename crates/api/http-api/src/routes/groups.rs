//! Consumer groups and share groups. The largest bodies fit 1,000 records with long topic names.

use access::{
    Operation::{Alter, Delete, Describe, Read},
    ResourceType::Group,
};

use crate::{
    dead_letters::{DeadLetters, DeadLettersQuery, RedriveRequest, RedriveResponse},
    group_reading::{
        AckRequest, AckResponse, FinishedRecords, GroupPartitionsRequest, PollRequest, PollResponse,
        ShareStateList,
    },
    groups::{GroupInfo, GroupListEntry, GroupsQuery, ResetGroupRequest, ResetGroupResponse},
    query::DescribeQuery,
    rights::{Items, Right},
    route::{Audit, Cost, Param, Response, Route, Server, Shape},
    route_table,
};

const GROUP: Param = Param::Path("group", Shape::Text, "The group's id");

route_table! {
Server::Broker;

/// List groups
///
/// Groups are sorted by id. Groups that the user may not see are omitted. The request fails if a
/// coordinator is not available. With `?lag=true`, it can take several seconds to query the leaders
/// of all partitions. Unknown values are omitted. Read long lists in pages, with `limit` and
/// `after`.
pub static LIST_GROUPS: Route =
    Route::get("/api/v1/groups", Right::Contents(Items::Listed(Group)), Cost::LISTING.metered(), Audit::Read)
        .operation("groups", "listGroups")
        .params(&[Param::of::<GroupsQuery>()])
        .responses(&[
            Response::list::<GroupListEntry>(200),
            Response::problem(503, "A coordinator is not available"),
        ]);

/// Describe a group
///
/// `stateText` describes what the group is doing and which members it waits for. `lag` is measured
/// in records and `lagMs` in milliseconds. `explanation` gives the reason for high lag, or for a
/// streams group that is not ready. Topics that the user may not see are omitted.
pub static GET_GROUP: Route =
    Route::get("/api/v1/groups/{group}", Right::Group(Describe), Cost::LISTING.metered(), Audit::Read)
        .operation("groups", "getGroup")
        .params(&[GROUP, Param::of::<DescribeQuery>()])
        .responses(&[
            Response::json::<GroupInfo>(200),
            Response::problem(404, "The group does not exist"),
            Response::problem(503, "The coordinator is not available"),
        ]);

/// Delete a group
pub static DELETE_GROUP: Route =
    Route::delete("/api/v1/groups/{group}", Right::Group(Delete), Cost::BOUNDED.metered(), Audit::Request)
        .operation("groups", "deleteGroup")
        .params(&[GROUP])
        .responses(&[
            Response::empty(204, "The group was deleted"),
            Response::problem(404, "The group does not exist"),
            Response::problem(409, "The group has members or pending dead letters"),
            Response::problem(503, "The coordinator is not available; nothing was changed"),
            Response::problem(504, "The coordinator failed; the group may or may not have been deleted"),
        ]);

/// Reset the offsets of a group
///
/// The group must not have members. Unless `dryRun` is `false`, nothing is changed and the response
/// previews the result.
pub static RESET_GROUP: Route = Route::post(
    "/api/v1/groups/{group}/offsets",
    Right::Group(Read),
    Cost::BOUNDED.body(64 << 10).metered(),
    Audit::Request,
)
.operation("groups", "resetGroup")
.params(&[GROUP])
.json::<ResetGroupRequest>()
.responses(&[
    Response::json::<ResetGroupResponse>(200),
    Response::problem(404, "The group, topic or partition does not exist"),
    Response::problem(409, "The group has members or pending dead letters"),
    Response::problem(503, "The coordinator or a leader is not available; nothing was changed"),
    Response::problem(504, "The coordinator failed; the offsets may or may not have been changed"),
]);

/// Read records as a group
///
/// The records are leased for `leaseMs`. Acknowledge them within this time, or they are delivered
/// again. Share consumers that use the Kafka protocol can be members of the group at the same time.
pub static POLL_GROUP: Route = Route::post(
    "/api/v1/groups/{group}/poll",
    Right::Group(Read),
    Cost::REPEATABLE.body(64 << 10).consumes(),
    Audit::Traffic,
)
.operation("groups", "pollGroup")
.params(&[GROUP])
.json::<PollRequest>()
.responses(&[
    Response::json::<PollResponse>(200).about("The records, or none after `maxWaitMs`"),
    Response::problem(400, "The request is invalid, or the group is a streams group"),
    Response::problem(404, "The topic does not exist"),
    Response::problem(409, "The group is a consumer group with members"),
    Response::problem(416, "The group's offset does not exist; reset the group"),
    Response::problem(503, "The coordinator or a leader is not available"),
]);

/// Acknowledge records
///
/// Once the request succeeds, acknowledged records are never delivered again. You can acknowledge
/// records in any order and across several requests. A late acknowledgement is accepted until
/// another consumer has received the record. The request is safe to retry. `refused` lists the
/// records that were not acknowledged; a `LEASE_EXPIRED` problem has the same field.
pub static ACK_GROUP: Route = Route::post(
    "/api/v1/groups/{group}/ack",
    Right::Group(Read),
    Cost::BOUNDED.body(512 << 10).metered(),
    Audit::Traffic,
)
.operation("groups", "ackGroup")
.params(&[GROUP])
.json::<AckRequest>()
.responses(&[
    Response::json::<AckResponse>(200),
    Response::problem(409, "The lease has expired, and other readers have the records"),
    Response::problem(503, "A leader is not available"),
]);

/// Handle an inter-broker request
///
/// Brokers use this endpoint to lease and acknowledge records for share groups. Clients should use
/// `poll` and `ack` instead.
pub static LEAD_GROUP_PARTITIONS: Route = Route::post(
    "/api/v1/groups/{group}/partitions",
    Right::Group(Read),
    Cost::REPEATABLE.body(1 << 20).consumes(),
    Audit::Request,
)
.operation("groups", "leadGroupPartitions")
.params(&[GROUP])
.json::<GroupPartitionsRequest>()
.responses(&[
    Response::empty(200, "The result, which depends on the request"),
    Response::problem(404, "The group has not started in the topics"),
]);

/// List dead letters
///
/// A dead letter is a record that the group does not deliver again, because a consumer has rejected
/// it or because it was delivered too often. `POST .../redrive` sends dead letters back.
pub static LIST_DEAD_LETTERS: Route =
    Route::get("/api/v1/groups/{group}/dead", Right::Group(Read), Cost::LISTING.consumes(), Audit::Read)
        .operation("groups", "listDeadLetters")
        .params(&[GROUP, Param::of::<DeadLettersQuery>()])
        .responses(&[
            Response::json::<DeadLetters>(200),
            Response::problem(503, "A leader is not available"),
        ]);

/// List the finished records of a share group
///
/// The response covers the dead letters that were redriven, and the partitions in which records
/// were finished out of order. Topics that the user may not see are omitted.
pub static LIST_FINISHED_RECORDS: Route = Route::get(
    "/api/v1/groups/{group}/finished",
    Right::Group(Describe),
    Cost::LISTING.metered(),
    Audit::Read,
)
.operation("groups", "listFinishedRecords")
.params(&[GROUP])
.responses(&[
    Response::list::<FinishedRecords>(200),
    Response::problem(404, "The group does not exist"),
    Response::problem(503, "A coordinator is not available"),
]);

/// List the share group states of this broker
///
/// Backups combine the lists of all brokers. They include the redriven dead letters of deleted
/// groups. Groups and topics that the user may not see are omitted.
pub static LIST_SHARE_STATES: Route =
    Route::get("/api/v1/share-states", Right::Cluster(Alter), Cost::LISTING.metered(), Audit::Read)
        .operation("groups", "listShareStates")
        .responses(&[Response::json::<ShareStateList>(200)]);

/// Redrive dead letters
///
/// The records are written to their topics again, and all groups that consume those topics receive
/// them. Unless `dryRun` is `false`, nothing is changed and the response shows the selected dead
/// letters.
pub static REDRIVE_DEAD_LETTERS: Route = Route::post(
    "/api/v1/groups/{group}/redrive",
    Right::Group(Read),
    Cost::BOUNDED.body(64 << 10).metered(),
    Audit::Request,
)
.operation("groups", "redriveDeadLetters")
.params(&[GROUP])
.json::<RedriveRequest>()
.responses(&[
    Response::json::<RedriveResponse>(200),
    Response::problem(409, "Some dead letters remain; the problem also has the members of the result"),
    Response::problem(503, "A leader is not available; repeat the request"),
]);
}
