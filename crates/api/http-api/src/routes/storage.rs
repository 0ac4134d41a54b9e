//! The replicas of a broker, and the requests that other nodes send to it.

use access::Operation::{Describe, DescribeConfigs};

use crate::{
    MetadataPush, PushAck, StorageStatus,
    audit::{AppendAuditRequest, AppendAuditResponse},
    broker_configs::StartupSettings,
    holds::{HoldQuery, HoldReport},
    rights::Right,
    route::{Audit, Cost, JSON, Param, Response, Route, Server, Shape},
    route_table,
    storage::{DiskStatus, StatusQuery, StoredLogList},
};

route_table! {
Server::Broker;

/// Append entries to the audit log
///
/// Only nodes can send entries, and only to the broker that leads the log.
pub static APPEND_AUDIT: Route =
    Route::post("/api/v1/audit", Right::Node, Cost::BOUNDED.body(64 << 10), Audit::Request)
        .operation("storage", "appendAudit")
        .json::<AppendAuditRequest>()
        .responses(&[
            Response::json::<AppendAuditResponse>(200).about("The entries are in the log"),
            Response::problem(400, "Invalid request"),
            Response::problem(403, "The sender is not a node"),
            Response::problem(404, "Another broker leads the log, or it is not available"),
        ]);

/// Receive a notification from the controller
///
/// If the term or version is older than one the broker has seen, the response is `applied: false`
/// and nothing changes. Otherwise the broker asks the controllers before it responds. If they do
/// not confirm the notification, `success` is also `false`.
pub static PUSH_METADATA: Route =
    Route::post("/api/v1/storage/metadata", Right::Node, Cost::BOUNDED.body(64 << 10), Audit::Traffic)
        .operation("storage", "pushMetadata")
        .json::<MetadataPush>()
        .responses(&[
            Response::json::<PushAck>(200)
                .about("`applied` is true if the term or version is new and confirmed"),
            Response::problem(400, "Invalid request"),
            Response::problem(413, "Body too large"),
            Response::problem(421, "Wrong cluster"),
        ]);

/// Get the state of this broker and its replicas
pub static STORAGE_STATUS: Route =
    Route::get("/api/v1/storage/status", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("storage", "storageStatus")
        .params(&[Param::of::<StatusQuery>()])
        .responses(&[Response::json::<StorageStatus>(200).about("The state of this broker")]);

/// List the data directories of this broker, with their free space and the size of each topic
pub static LIST_DISKS: Route =
    Route::get("/api/v1/storage/disks", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("storage", "listDisks")
        .responses(&[Response::list::<DiskStatus>(200).about("The data directories")]);

/// Get the settings that this broker was started with
pub static STARTUP_SETTINGS: Route =
    Route::get("/api/v1/storage/settings", Right::Cluster(DescribeConfigs), Cost::LISTING, Audit::Read)
        .operation("storage", "startupSettings")
        .responses(&[Response::json::<StartupSettings>(200).about("The start options of this broker")]);

/// List the logs on this broker's disk
///
/// If the broker has not received any metadata since it started, this can take minutes.
pub static STORED_LOGS: Route =
    Route::get("/api/v1/storage/logs", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("storage", "storedLogs")
        .responses(&[
            Response::json::<StoredLogList>(200).about("The logs"),
            Response::problem(503, "The disk cannot be read"),
        ]);

/// List the records that retention and compaction must keep
///
/// The response covers the share groups and delay topics whose state is on this broker.
pub static LIST_HOLDS: Route =
    Route::get("/api/v1/storage/holds", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("storage", "listHolds")
        .params(&[Param::of::<HoldQuery>()])
        .responses(&[Response::json::<HoldReport>(200)]);

/// List the share groups whose dead letters this broker cannot write
pub static LIST_BLOCKED_GROUPS: Route =
    Route::get("/api/v1/storage/blocked-groups", Right::Everything, Cost::COLLECTED_LISTING, Audit::Read)
        .operation("storage", "listBlockedGroups")
        .responses(&[Response::new(200, JSON, Shape::TextMap).about("The reasons by group id")]);

/// Get this broker's copy of the metadata
///
/// Returns the same records as a Raft snapshot, including the keys derived from passwords. If
/// the broker has not received any metadata since it started, it returns the copy on its disk.
pub static STORED_SNAPSHOT: Route =
    Route::get("/api/v1/storage/snapshot", Right::Access, Cost::LISTING, Audit::Read)
        .operation("storage", "storedSnapshot")
        .responses(&[
            Response::new(200, JSON, Shape::List(&Shape::Any)).about("The records"),
            Response::problem(503, "The broker has no readable copy"),
        ]);
}
