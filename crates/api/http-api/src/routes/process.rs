//! The routes that `http-server` implements for all processes.

use crate::{
    Livez,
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

/// Get this OpenAPI document
pub static OPENAPI: Route = Route::get("/openapi.json", Right::Anyone, Cost::LISTING, Audit::Read)
    .operation("health", "getOpenapi")
    .responses(&[Response::new(200, JSON, Shape::Any).about("OpenAPI 3.1")]);
}
