//! The routes that `http-server` implements for all processes.

use access::Operation::{AlterConfigs, DescribeConfigs};

use crate::{
    Livez,
    logs::{LogLevelStatus, SetLogLevelRequest},
    rights::Right,
    route::{Audit, Cost, JSON, Param, Response, Route, Server, Shape},
    route_table,
};

route_table! {
Server::Both;

/// Check whether the process is alive
///
/// With `?watch=true`, the response ends only when the process ends.
pub static LIVEZ: Route = Route::get("/livez", Right::Anyone, Cost::PROBE, Audit::Read)
    .operation("health", "getLivez")
    .params(&[Param::Query("watch", Shape::Flag, "Keep the response open until the process ends")])
    .responses(&[Response::json::<Livez>(200)]);

/// Get the log level of this process
pub static GET_LOG_LEVEL: Route =
    Route::get("/api/v1/log-level", Right::Cluster(DescribeConfigs), Cost::BOUNDED, Audit::Read)
        .operation("health", "getLogLevel")
        .responses(&[Response::json::<LogLevelStatus>(200), Response::problem(404, "The process does not log")]);

/// Set the log level of this process for a limited time
pub static SET_LOG_LEVEL: Route =
    Route::put("/api/v1/log-level", Right::Cluster(AlterConfigs), Cost::BOUNDED, Audit::Request)
        .operation("health", "setLogLevel")
        .json::<SetLogLevelRequest>()
        .responses(&[
            Response::json::<LogLevelStatus>(200),
            Response::problem(400, "Invalid request"),
            Response::problem(404, "The process does not log"),
        ]);

/// Get this OpenAPI document
pub static OPENAPI: Route = Route::get("/openapi.json", Right::Anyone, Cost::LISTING, Audit::Read)
    .operation("health", "getOpenapi")
    .responses(&[Response::new(200, JSON, Shape::Any).about("OpenAPI 3.1")]);
}
