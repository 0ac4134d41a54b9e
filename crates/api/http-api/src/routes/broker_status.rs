//! The health, metrics, logs and clients of a broker.

use access::Operation::Describe;

use crate::{
    Readiness,
    connections::ConnectedClients,
    evidence::{BrokerReport, ClientReport, SilentNodes},
    logs::{LogLine, LogsQuery},
    rights::Right,
    route::{Audit, Cost, Param, Response, Route, Server, Shape},
    route_table,
    would_refuse::WouldRefuse,
};

route_table! {
Server::Broker;

/// Check whether this broker is ready
///
/// A broker becomes ready when its replicas have joined their ISRs. After that, only a local
/// failure or its shutdown makes it unready. With `?verbose`, the response describes the result of
/// each check.
pub static BROKER_READYZ: Route = Route::get("/readyz", Right::Anyone, Cost::PROBE, Audit::Read)
    .operation("health", "readyz")
    .params(&[Param::Query("verbose", Shape::Text, "Describe the result of each check")])
    .responses(&[
        Response::json::<Readiness>(200).about("Ready"),
        Response::json::<Readiness>(503).about("Not ready"),
    ]);

/// Get the evidence of this broker
///
/// Metadata nodes derive `GET /api/v1/problems` from it.
pub static GET_EVIDENCE: Route = Route::get("/api/v1/evidence", Right::Everything, Cost::BOUNDED, Audit::Read)
    .operation("health", "evidence")
    .responses(&[Response::json::<BrokerReport>(200)]);

/// List the URLs of the metadata nodes that do not respond to this broker
pub static BROKER_PROBE_QUORUM: Route =
    Route::get("/api/v1/evidence/quorum", Right::Node, Cost::BOUNDED, Audit::Read)
        .operation("health", "probeQuorum")
        .responses(&[Response::json::<SilentNodes>(200)]);

/// Get the evidence of this broker about its clients
///
/// Coordinators use it to explain the lag of their groups.
pub static GET_CLIENT_EVIDENCE: Route =
    Route::get("/api/v1/evidence/clients", Right::Everything, Cost::BOUNDED, Audit::Read)
        .operation("health", "clientEvidence")
        .responses(&[Response::json::<ClientReport>(200)]);

/// Prometheus metrics
pub static BROKER_METRICS: Route =
    Route::get("/metrics", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("health", "metrics")
        .params(&[
            Param::Query(
                "local",
                Shape::Text,
                "Do not wait for other brokers: consumer groups and job queues keep the values of the \
                 previous request",
            ),
        ])
        .responses(&[
            Response::new(200, "application/openmetrics-text; version=1.0.0; charset=utf-8", Shape::Text)
                .about("OpenMetrics text"),
        ]);

/// Get the recent log lines of this broker
///
/// Returns the newest lines that match the query, oldest first. The broker keeps up to 10,000 lines
/// in memory.
pub static GET_BROKER_LOGS: Route = Route::get("/api/v1/logs", Right::Everything, Cost::LISTING, Audit::Read)
    .operation("health", "logs")
    .params(&[Param::of::<LogsQuery>()])
    .responses(&[Response::list::<LogLine>(200).about("The log lines")]);

/// List requests to this broker that would be refused
///
/// The list covers the last 24 hours. It is empty unless `security.authorization` is `report`.
pub static BROKER_WOULD_REFUSE: Route =
    Route::get("/api/v1/access/would-refuse", Right::Everything, Cost::LISTING, Audit::Read)
        .operation("access", "wouldRefuse")
        .responses(&[Response::json::<WouldRefuse>(200).about("The missing permissions")]);

/// List the connected Kafka clients
///
/// Connections with the same client id, user, address and software are merged into one entry. At
/// most the 10,000 most recently active entries are returned. `throttled` lists up to 1,000
/// exhausted quotas, and `usage` the rates and errors of the heaviest and the troubled clients.
pub static LIST_CONNECTIONS: Route = Route::get(
    "/api/v1/connections",
    Right::Cluster(Describe),
    Cost::COLLECTED_LISTING.metered(),
    Audit::Read,
)
.operation("health", "listConnections")
.responses(&[Response::json::<ConnectedClients>(200)]);
}
