//! The table of the console's own routes. `gate.rs` applies the rows, and `server.rs` attaches the
//! handlers. The audit rule of a row is that of the change which its handler sends to the cluster.

use access::{
    Operation::{Alter, Describe, DescribeConfigs, Read, Write},
    ResourceType::{Group, Topic, TransactionalId},
};
use http_api::{
    query::HistoryQuery,
    rights::{Items, Right},
    route::{Audit, Cost, Param, Route, Server, Shape},
    route_table,
};

use crate::{
    audit::AuditQuery,
    drills::StartRequest,
    lists,
    logs::LogQuery,
    mirrors::ChangeMirrorRequest,
    moves::StartMovesRequest,
    overview_api::SeriesQuery,
    permissions::{self, PlanQuery, WhyQuery},
    session_api::LogInRequest,
    settings_api::SettingsQuery,
    tiers::TiersQuery,
    topic_details::PartitionsQuery,
    transactions::TransactionsQuery,
};

/// Returns the routes that the console serves itself. It forwards those of [`http_api::routes`].
pub fn own_routes() -> impl Iterator<Item = &'static Route> {
    ROWS.iter().copied()
}

route_table! {
Server::Console;

/// The HTML page. The paths of all other pages return it, too
pub(crate) static PAGE: Route = Route::get("/", Right::Anyone, Cost::BOUNDED, Audit::Read);

/// A script, a style sheet or the icon
pub(crate) static ASSET: Route =
    Route::get("/assets/{hash}/{name}", Right::Anyone, Cost::BOUNDED, Audit::Read)
        .params(&[Param::Path("hash", Shape::Text, ""), Param::Path("name", Shape::Text, "")]);

/// The pools of this process
pub(crate) static METRICS: Route = Route::get("/metrics", Right::Anyone, Cost::BOUNDED, Audit::Read);

/// The current user, and whether a login is required
pub(crate) static SESSION: Route = Route::get("/api/v1/session", Right::Anyone, Cost::BOUNDED, Audit::Read);

/// Start a session. The cluster checks the password, and records the login
pub(crate) static LOG_IN: Route =
    Route::post("/api/v1/session", Right::Anyone, Cost::BOUNDED.body(64 << 10), Audit::Read)
        .json::<LogInRequest>();

/// End the session
pub(crate) static LOG_OUT: Route =
    Route::delete("/api/v1/session", Right::Anyone, Cost::BOUNDED, Audit::Read);

/// The state of the cluster, as far as the user may see it
pub(crate) static OVERVIEW: Route = Route::get("/api/v1/overview", Right::User, Cost::BOUNDED, Audit::Read);

/// Each new overview
pub(crate) static LIVE: Route = Route::get("/api/v1/live", Right::User, Cost::STREAM, Audit::Read);

/// The throughput or the lag in the last hour
pub(crate) static SERIES: Route = Route::get("/api/v1/series", Right::User, Cost::BOUNDED, Audit::Read)
    .params(&[Param::of::<SeriesQuery>()]);

/// A page of topics
pub(crate) static TOPICS: Route =
    Route::get("/api/v1/lists/topics", Right::Contents(Items::Listed(Topic)), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<lists::ListQuery>()]);

/// A page of groups
pub(crate) static GROUPS: Route =
    Route::get("/api/v1/lists/groups", Right::Contents(Items::Listed(Group)), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<lists::ListQuery>()]);

/// The offsets and sizes of the partitions of a topic
pub(crate) static PARTITIONS: Route =
    Route::get("/api/v1/lists/partitions", Right::Contents(Items::Listed(Topic)), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<PartitionsQuery>()]);

/// The state of each replica
pub(crate) static REPLICAS: Route =
    Route::get("/api/v1/lists/replicas", Right::Contents(Items::Listed(Topic)), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<lists::ReplicasQuery>()]);

/// Topics, groups and brokers by name
pub(crate) static FIND: Route =
    Route::get("/api/v1/find", Right::Contents(Items::Listed(Topic)), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<lists::ListQuery>()]);

/// The elections that all metadata nodes have observed
pub(crate) static ELECTIONS: Route =
    Route::get("/api/v1/raft/events", Right::Cluster(Describe), Cost::LISTING, Audit::Read);

/// The history of the metadata in sentences
pub(crate) static TIMELINE: Route =
    Route::get("/api/v1/timeline", Right::Everything, Cost::LISTING, Audit::Read)
        .params(&[Param::of::<HistoryQuery>()]);

/// The latest log lines of all processes
pub(crate) static LOGS: Route = Route::get("/api/v1/logs", Right::Everything, Cost::LISTING, Audit::Read)
    .params(&[Param::of::<LogQuery>()]);

/// Entries of the audit log. The permission applies to its topic
pub(crate) static AUDIT: Route =
    Route::get("/api/v1/lists/audit", Right::Topic(&[Read]), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<AuditQuery>()]);

/// ACLs as sentences
pub(crate) static PERMISSIONS: Route =
    Route::get("/api/v1/permissions", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<permissions::ListQuery>()]);

/// The ACLs that a grant stands for
pub(crate) static PLAN_GRANT: Route =
    Route::get("/api/v1/permissions/plan", Right::User, Cost::LISTING, Audit::Read)
        .params(&[Param::of::<PlanQuery>()]);

/// The reason why an operation is allowed or refused
pub(crate) static EXPLAIN_ACCESS: Route =
    Route::get("/api/v1/permissions/why", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<WhyQuery>()]);

/// The settings in effect
pub(crate) static SETTINGS: Route =
    Route::get("/api/v1/settings", Right::Cluster(DescribeConfigs), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<SettingsQuery>()]);

/// The names of all settings
pub(crate) static SETTING_NAMES: Route =
    Route::get("/api/v1/settings/names", Right::User, Cost::BOUNDED, Audit::Read);

/// The drills and their results. A cluster that checks permissions has none
pub(crate) static DRILLS: Route = Route::get("/api/v1/drills", Right::User, Cost::LISTING, Audit::Read);

/// Start a drill
pub(crate) static START_DRILL: Route =
    Route::post("/api/v1/drills", Right::Cluster(Alter), Cost::BOUNDED, Audit::History)
        .json::<StartRequest>();

/// Stop a drill
pub(crate) static STOP_DRILL: Route =
    Route::delete("/api/v1/drills/{id}", Right::Cluster(Alter), Cost::BOUNDED, Audit::History)
        .params(&[Param::Path("id", Shape::Int64, "")]);

/// The moves in progress, and the last run
pub(crate) static MOVES: Route =
    Route::get("/api/v1/moves", Right::Cluster(Describe), Cost::LISTING, Audit::Read);

/// Drain brokers, or rebalance. A dry run needs only the permission to read the metadata
pub(crate) static START_MOVES: Route =
    Route::post("/api/v1/moves", Right::Cluster(Alter), Cost::LISTING, Audit::History)
        .json::<StartMovesRequest>();

/// Cancel all moves
pub(crate) static CANCEL_MOVES: Route =
    Route::delete("/api/v1/moves", Right::Cluster(Alter), Cost::LISTING, Audit::History);

/// The open and the most recent transactions
pub(crate) static TRANSACTIONS: Route = Route::get(
    "/api/v1/transactional-ids",
    Right::Contents(Items::Listed(TransactionalId)),
    Cost::LISTING,
    Audit::Read,
)
.params(&[Param::of::<TransactionsQuery>()]);

/// Abort a transaction, as a new producer would. The broker requires Write on the id
pub(crate) static ABORT_TRANSACTION: Route =
    Route::post("/api/v1/transactional-ids/{id}/abort", Right::User, Cost::BOUNDED, Audit::Traffic)
        .params(&[Param::Path("id", Shape::Text, "")]);

/// The state of the mirrors
pub(crate) static MIRRORS: Route =
    Route::get("/api/v1/mirrors", Right::AnyKey(Read), Cost::LISTING, Audit::Read);

/// Stop or resume a mirror
pub(crate) static CHANGE_MIRROR: Route =
    Route::patch("/api/v1/mirrors/{name}", Right::AnyKey(Write), Cost::BOUNDED, Audit::Handler)
        .params(&[Param::Path("name", Shape::Text, "")])
        .json::<ChangeMirrorRequest>();

/// Delete a mirror
pub(crate) static DELETE_MIRROR: Route =
    Route::delete("/api/v1/mirrors/{name}", Right::AnyKey(Write), Cost::LISTING, Audit::Handler)
        .params(&[Param::Path("name", Shape::Text, "")]);

/// The tiered topics
pub(crate) static TIERS: Route =
    Route::get("/api/v1/tiers", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .params(&[Param::of::<TiersQuery>()]);
}
