//! Topics, their leaders and their replicas.

use access::{
    Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs},
    ResourceType::Topic,
};
use common::{PartitionId, TopicId};
use metadata_core::DeletedTopic;

use crate::{
    AlterTopicRequest, CreateTopicRequest, PartitionLeader, TopicInfo,
    elections::{ElectLeadersRequest, ElectLeadersResponse},
    query::{DeleteTopicQuery, ReadQuery, WriteQuery},
    reassignments::{ReassignRequest, ReassignResponse, ReassignmentInfo},
    rights::{Items, Right},
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape, WRITE_PROBLEMS},
    route_table,
    topics::{RaiseLeaderEpochsRequest, RestoreTopicRequest},
};

const NAME: Param = Param::Path("name", Shape::Text, "");

route_table! {
Server::MetadataNode;

/// Create a topic
///
/// The response is sent after a majority has committed the topic and the controller has applied it.
pub static CREATE_TOPIC: Route =
    Route::post("/api/v1/metadata/topics", Right::Contents(Items::NewTopic), Cost::COMMAND, Audit::History)
        .operation("topics", "createTopic")
        .params(&[Param::of::<WriteQuery>()])
        .json::<CreateTopicRequest>()
        .responses(&[
            Response::json::<TopicInfo>(201),
            Response::problem(403, "Internal topic"),
            Response::problem(409, "The topic exists"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// List all topics
///
/// The topics are sorted by name and include their partitions.
pub static LIST_TOPICS: Route =
    Route::get("/api/v1/metadata/topics", Right::Contents(Items::Listed(Topic)), Cost::LISTING, Audit::Read)
        .operation("topics", "listTopics")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::list::<TopicInfo>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get a topic
pub static GET_TOPIC: Route =
    Route::get("/api/v1/metadata/topics/{name}", Right::Topic(&[Describe]), Cost::LISTING, Audit::Read)
        .operation("topics", "getTopic")
        .params(&[Param::of::<ReadQuery>(), NAME])
        .responses(&[Response::json::<TopicInfo>(200), Response::problem(404, "No such topic")])
        .fails_with(&[READ_PROBLEMS]);

/// Alter a topic
///
/// Adds partitions and changes settings. The number of partitions cannot decrease. `null` resets a
/// setting to its default.
pub static ALTER_TOPIC: Route = Route::patch(
    "/api/v1/metadata/topics/{name}",
    Right::Topic(&[Alter, AlterConfigs]),
    Cost::COMMAND,
    Audit::History,
)
.operation("topics", "alterTopic")
.params(&[Param::of::<WriteQuery>(), NAME])
.json::<AlterTopicRequest>()
.responses(&[
    Response::json::<TopicInfo>(200),
    Response::problem(403, "Internal topic"),
    Response::problem(404, "No such topic"),
])
.fails_with(&[WRITE_PROBLEMS]);

/// Delete a topic
///
/// Without `purge`, the topic can be restored until its `deletion.retention.ms` has elapsed.
/// The response is sent once each broker has applied the deletion or is fenced.
pub static DELETE_TOPIC: Route =
    Route::delete("/api/v1/metadata/topics/{name}", Right::Topic(&[Delete]), Cost::BOUNDED, Audit::History)
        .operation("topics", "deleteTopic")
        .params(&[Param::of::<DeleteTopicQuery>(), NAME])
        .responses(&[
            Response::empty(204, "The topic was deleted"),
            Response::problem(403, "Internal topic, or the topic has `deletion.protection=true`"),
            Response::problem(404, "No such topic"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// List deleted topics
///
/// These topics can be restored until `restorableUntilMs`. The oldest deletion comes first.
pub static LIST_DELETED_TOPICS: Route = Route::get(
    "/api/v1/metadata/deleted-topics",
    Right::Cluster(DescribeConfigs),
    Cost::LISTING,
    Audit::Read,
)
.operation("topics", "listDeletedTopics")
.params(&[Param::of::<ReadQuery>()])
.responses(&[Response::list::<DeletedTopic>(200)])
.fails_with(&[READ_PROBLEMS]);

/// Restore a deleted topic
///
/// The topic regains all of its records and settings, and keeps its id. Without `force`, the
/// request fails with `INVALID_CONFIG` if defaults that remove records may have become stricter.
pub static RESTORE_TOPIC: Route =
    Route::post("/api/v1/metadata/deleted-topics/{id}", Right::Cluster(Alter), Cost::COMMAND, Audit::History)
        .operation("topics", "restoreTopic")
        .params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<TopicId>(), "")])
        .json::<RestoreTopicRequest>()
        .responses(&[
            Response::json::<TopicInfo>(200),
            Response::problem(403, "Internal topic"),
            Response::problem(404, "No such deleted topic"),
            Response::problem(409, "A topic with this name exists"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Delete the records of a deleted topic
///
/// Frees the topic's disk space. The topic can no longer be restored.
pub static PURGE_TOPIC: Route = Route::delete(
    "/api/v1/metadata/deleted-topics/{id}",
    Right::Cluster(Alter),
    Cost::BOUNDED,
    Audit::History,
)
.operation("topics", "purgeTopic")
.params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<TopicId>(), "")])
.responses(&[
    Response::empty(204, "The records were deleted"),
    Response::problem(404, "No such deleted topic"),
])
.fails_with(&[WRITE_PROBLEMS]);

/// Get the leader of a partition
///
/// Responds with 503 `LEADER_NOT_AVAILABLE` while the partition has no leader.
pub static GET_PARTITION_LEADER: Route = Route::get(
    "/api/v1/metadata/topics/{name}/partitions/{partition}/leader",
    Right::Topic(&[Describe]),
    Cost::BOUNDED,
    Audit::Read,
)
.operation("topics", "getPartitionLeader")
.params(&[Param::of::<ReadQuery>(), NAME, Param::Path("partition", Shape::of::<PartitionId>(), "")])
.responses(&[Response::json::<PartitionLeader>(200), Response::problem(404, "No such topic or partition")])
.fails_with(&[READ_PROBLEMS]);

/// Raise the leader epochs of a topic
///
/// Records cannot be imported if their leader epoch is higher than the partition's.
pub static RAISE_LEADER_EPOCHS: Route =
    Route::post("/api/v1/metadata/leader-epochs", Right::Cluster(Alter), Cost::COMMAND, Audit::History)
        .operation("topics", "raiseLeaderEpochs")
        .params(&[Param::of::<WriteQuery>()])
        .json::<RaiseLeaderEpochsRequest>()
        .responses(&[
            Response::empty(204, "All partitions have at least this leader epoch"),
            Response::problem(403, "Internal topic"),
            Response::problem(404, "No such topic"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Elect partition leaders
///
/// Moves leadership back to the preferred replicas that are online and in sync. Without a body,
/// this applies to all partitions. With `unclean`, any online replica can be elected for a
/// leaderless partition, which can lose acknowledged records.
pub static ELECT_LEADERS: Route =
    Route::post("/api/v1/metadata/elections", Right::Cluster(Alter), Cost::COMMAND, Audit::History)
        .operation("topics", "electLeaders")
        .params(&[Param::of::<WriteQuery>()])
        .optional_json::<ElectLeadersRequest>()
        .responses(&[
            Response::json::<ElectLeadersResponse>(200),
            Response::problem(404, "No such topic or partition"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Reassign partitions
///
/// The new replicas copy the data. After all of them are in sync, the old replicas are removed.
/// `"replicas": null` cancels a reassignment. Each reassignment succeeds or fails independently.
/// To check a whole plan first, send it with `dryRun`. A plan must not name a partition twice.
pub static REASSIGN_PARTITIONS: Route =
    Route::post("/api/v1/metadata/reassignments", Right::Cluster(Alter), Cost::COMMAND, Audit::History)
        .operation("topics", "reassignPartitions")
        .params(&[Param::of::<WriteQuery>()])
        .json::<ReassignRequest>()
        .responses(&[Response::json::<ReassignResponse>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// List reassignments
///
/// Returns the reassignments that are in progress.
pub static LIST_REASSIGNMENTS: Route =
    Route::get("/api/v1/metadata/reassignments", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("topics", "listReassignments")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::list::<ReassignmentInfo>(200)])
        .fails_with(&[READ_PROBLEMS]);
}
