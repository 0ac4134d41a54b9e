//! The health, metrics and logs of a metadata node.

use access::Operation::Describe;
use serde::{Deserialize, Deserializer, de};
use utoipa::IntoParams;

use crate::{
    Readiness,
    diagnosis::Diagnosis,
    evidence::SilentNodes,
    logs::{LogLine, LogsQuery},
    rights::Right,
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape},
    route_table,
    would_refuse::WouldRefuse,
};

/// Parameters of `GET /readyz`.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadyQuery {
    /// Include the individual checks and their results. `?verbose` works without a value.
    #[serde(default, deserialize_with = "flag")]
    #[param(required = false, allow_reserved)]
    pub verbose: bool,
}

/// Parses a flag: `?verbose` and `?verbose=true` set it.
fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "" | "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        other => Err(de::Error::custom(format!("`{}` is neither true nor false", other.escape_debug()))),
    }
}

route_table! {
Server::MetadataNode;

/// Check whether the node is ready
///
/// A node is ready if it knows a leader, its applied state is up to date, and its database accepts
/// writes.
pub static READYZ: Route = Route::get("/readyz", Right::Anyone, Cost::PROBE, Audit::Read)
    .operation("health", "getReadyz")
    .params(&[Param::of::<ReadyQuery>()])
    .responses(&[
        Response::json::<Readiness>(200),
        Response::problem(400, ""),
        Response::json::<Readiness>(503).about("Not ready; the checks contain the reason"),
    ]);

/// List the problems of the cluster
///
/// The node asks all metadata nodes and brokers for their evidence, and waits up to 3 s for each.
/// Problems of topics, groups and transactions that the user may not describe are omitted.
pub static LIST_PROBLEMS: Route =
    Route::get("/api/v1/problems", Right::Cluster(Describe), Cost::BOUNDED, Audit::Read)
        .operation("health", "listProblems")
        .responses(&[Response::json::<Diagnosis>(200)]);

/// List the URLs of the metadata nodes that do not respond to this node
pub static PROBE_QUORUM: Route = Route::get("/api/v1/evidence/quorum", Right::Node, Cost::BOUNDED, Audit::Read)
    .operation("health", "probeQuorum")
    .responses(&[Response::json::<SilentNodes>(200)]);

/// Get the Prometheus metrics
pub static METRICS: Route = Route::get("/metrics", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
    .operation("health", "getMetrics")
    .responses(&[Response::new(200, "application/openmetrics-text", Shape::Text).about("OpenMetrics text")]);

/// Get the recent log lines of this node
///
/// Returns the newest lines that match the query, oldest first. The node keeps up to 10,000 lines
/// in memory. Brokers serve their own lines at the same path.
pub static GET_LOGS: Route = Route::get("/api/v1/logs", Right::Everything, Cost::LISTING, Audit::Read)
    .operation("health", "getLogs")
    .params(&[Param::of::<LogsQuery>()])
    .responses(&[Response::list::<LogLine>(200)])
    .fails_with(&[READ_PROBLEMS]);

/// List requests to this node that would be refused
///
/// The list covers the last 24 hours. It is empty unless `security.authorization` is `report`.
/// Brokers have their own lists at the same path.
pub static WOULD_REFUSE: Route =
    Route::get("/api/v1/access/would-refuse", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("access", "wouldRefuse")
        .responses(&[Response::json::<WouldRefuse>(200)]);
}
