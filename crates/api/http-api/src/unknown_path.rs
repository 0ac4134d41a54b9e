//! Hints for requests to paths that a process does not serve.

use crate::{health::ProcessRole, route::Route, routes};

const PREFIX: &str = "/api/v1";

/// Describes where to send a request for `path`, which a process with this role does not serve.
pub fn unknown_path_hint(path: &str, role: ProcessRole) -> String {
    let (own_name, other) = match role {
        ProcessRole::MetadataNode => ("metadata node", "a broker (ports 8081 to 8083 by default)"),
        ProcessRole::Broker => ("broker", "a metadata node (ports 9091 to 9093 by default)"),
    };
    let is_own = |route: &Route| route.server.includes(role);
    // `topics/orders` belongs to the metadata, but `topics/orders/records` does not.
    let name = names(path).next().filter(|_| names(path).count() <= 2);
    let is_resource =
        |it: &&Route| it.method == "GET" && it.path.starts_with(PREFIX) && names(it.path).eq(name);
    let similar = || routes::all().filter(|it| area(it.path).is_some() && area(it.path) == area(path));
    match routes::all().filter(is_resource).max_by_key(|route| is_own(route)) {
        Some(route) if is_own(route) => format!("use `{}`", route.path),
        Some(route) if !path.starts_with(route.path) => format!("use `{}` on {other}", route.path),
        _ if similar().next().is_some() && !similar().any(is_own) => {
            format!("this is a {own_name}; send the request to {other}")
        }
        _ => format!("{} lists all paths", routes::OPENAPI.path),
    }
}

/// Returns the segments of a path after those that users commonly omit.
fn names(path: &str) -> impl Iterator<Item = &str> {
    let segments = path.split('/').filter(|segment| !segment.is_empty());
    segments.skip_while(|segment| matches!(*segment, "api" | "v1" | "metadata"))
}

/// Returns the first segment after the version of the API, such as `raft`.
fn area(path: &str) -> Option<&str> {
    path.strip_prefix(PREFIX).unwrap_or(path).split('/').find(|segment| !segment.is_empty())
}
