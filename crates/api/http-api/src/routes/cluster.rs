//! The controller, the complete metadata and its history.

use access::Operation::Alter;

use crate::{
    ClusterMetadata, ControllerInfo, HistoryEntry,
    backups::KeyRevision,
    features::{FeatureLevel, SetFeatureLevelRequest},
    history::MetadataDiff,
    kv::KeyList,
    query::{ClusterQuery, DiffQuery, HistoryQuery, ReadQuery, WriteQuery},
    rights::Right,
    route::{
        Audit, Cost, JSON, KV_WRITE_PROBLEMS, Param, READ_PROBLEMS, Response, Route, Server, Shape,
        WRITE_PROBLEMS,
    },
    route_table,
};

route_table! {
Server::MetadataNode;

/// Get the controller
///
/// Returns the metadata quorum's leader as known to this node, or 503 if no leader is known.
pub static GET_CONTROLLER: Route =
    Route::get("/api/v1/metadata/controller", Right::User, Cost::BOUNDED, Audit::Read)
        .operation("cluster", "getController")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[
            Response::json::<ControllerInfo>(200),
            Response::problem(400, ""),
            Response::problem(503, "No controller is known"),
        ]);

/// Get the metadata of the cluster
///
/// Returns the full image. With `?since=V`, returns the changes after version V, or the full image
/// with `full: true` if the node no longer has these changes. `ETag` is the version. With
/// `If-None-Match`, the response for an unchanged image is 304. Only registered brokers receive the
/// secrets of users.
///
/// With `?version=` or `?at=`, returns a historical image. It omits the controller, the metadata
/// nodes, and the settings of brokers that have since been removed.
pub static GET_CLUSTER: Route =
    Route::get("/api/v1/metadata/cluster", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("cluster", "getCluster")
        .params(&[Param::of::<ClusterQuery>(), Param::Header("If-None-Match", "ETag of the client's image")])
        .responses(&[
            Response::json::<ClusterMetadata>(200).header("ETag", "The version in quotes"),
            Response::empty(304, "The image has not changed"),
            Response::problem(410, "The image of this time cannot be restored"),
        ])
        .fails_with(&[READ_PROBLEMS]);

/// Get the history of the metadata
///
/// Each event contains its author, its time, and the object before and after the change. All nodes
/// store the events in the SQL table `metadata_events`.
pub static GET_HISTORY: Route =
    Route::get("/api/v1/metadata/history", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("cluster", "getHistory")
        .params(&[Param::of::<HistoryQuery>()])
        .responses(&[Response::list::<HistoryEntry>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Compare the metadata at two moments
///
/// Returns the changed values of brokers, topics, settings, users, ACLs and quotas. The author and
/// time are those of each object's most recent change. A response contains at most 10,000 values.
pub static GET_DIFF: Route =
    Route::get("/api/v1/metadata/diff", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("cluster", "getDiff")
        .params(&[Param::of::<DiffQuery>()])
        .responses(&[
            Response::json::<MetadataDiff>(200),
            Response::problem(410, "The metadata of this time cannot be restored"),
        ])
        .fails_with(&[READ_PROBLEMS]);

/// Get a snapshot of the metadata
///
/// Returns the same records as a Raft snapshot: settings, users with their password-derived keys,
/// ACLs, quotas and topics. The first record is a header.
pub static GET_SNAPSHOT: Route =
    Route::get("/api/v1/metadata/snapshot", Right::Access, Cost::LISTING, Audit::Read)
        .operation("cluster", "getSnapshot")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::new(200, JSON, Shape::List(&Shape::Any))])
        .fails_with(&[READ_PROBLEMS]);

/// Get a snapshot of the key-value store
///
/// Returns all keys with their owners at one revision, with every change that was acknowledged
/// before the request.
pub static GET_KEY_SNAPSHOT: Route =
    Route::get("/api/v1/metadata/key-snapshot", Right::Access, Cost::LISTING, Audit::Read)
        .operation("key-value store", "getKeySnapshot")
        .responses(&[Response::json::<KeyList>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Raise the revision of the key-value store
///
/// Subsequent changes get revisions above the given one, and clients that follow changes must read
/// all keys again. A revision below the current one has no effect.
pub static RAISE_KEY_REVISION: Route =
    Route::post("/api/v1/metadata/key-revision", Right::Cluster(Alter), Cost::COMMAND, Audit::Request)
        .operation("key-value store", "raiseKeyRevision")
        .json::<KeyRevision>()
        .responses(&[Response::json::<KeyRevision>(200)])
        .fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Get the feature level
pub static GET_FEATURE_LEVEL: Route =
    Route::get("/api/v1/metadata/features", Right::User, Cost::LISTING, Audit::Read)
        .operation("cluster", "getFeatureLevel")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::json::<FeatureLevel>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Raise the feature level
///
/// This finalizes an upgrade. It is refused if any metadata node or broker is unreachable or does
/// not support the level. The level cannot be lowered.
pub static SET_FEATURE_LEVEL: Route =
    Route::post("/api/v1/metadata/features", Right::Cluster(Alter), Cost::COMMAND, Audit::History)
        .operation("cluster", "setFeatureLevel")
        .params(&[Param::of::<WriteQuery>()])
        .json::<SetFeatureLevelRequest>()
        .responses(&[Response::json::<FeatureLevel>(200)])
        .fails_with(&[WRITE_PROBLEMS]);
}
