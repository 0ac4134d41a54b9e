//! The health, metrics, logs and clients of a broker.

use access::Operation::Describe;

use crate::{
    Readiness,
    connections::ConnectedClients,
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
/// exhausted quotas.
pub static LIST_CONNECTIONS: Route = Route::get(
    "/api/v1/connections",
    Right::Cluster(Describe),
    Cost::COLLECTED_LISTING.metered(),
    Audit::Read,
)
.operation("health", "listConnections")
.responses(&[Response::json::<ConnectedClients>(200)]);
}
