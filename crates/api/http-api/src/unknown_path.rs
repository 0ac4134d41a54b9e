//! Hints for requests to paths and methods that a process does not serve.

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

/// Describes what to do instead of sending `method` to `path`, which supports only other methods.
pub fn unknown_method_hint(method: &str, path: &str) -> String {
    // Records are written to a topic, but read from one of its partitions.
    let nested = routes::all().filter(|it| it.matches(it.method, path)).find_map(|known| {
        let (parent, name) = known.path.split_at_checked(known.path.rfind('/')?)?;
        routes::all().find(|it| it.method == method && it.path.starts_with(parent) && it.path.ends_with(name))
    });
    match nested.filter(|it| !it.path.ends_with('}') && !it.matches(method, path)) {
        Some(route) => format!("use `{method} {}`", route.path),
        None => "the `Allow` header lists the supported methods".to_owned(),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_method_leads_to_the_path_that_supports_it() {
        let hint = |method| unknown_method_hint(method, "/api/v1/topics/orders/records");
        assert_eq!(hint("GET"), format!("use `GET {}`", routes::READ_RECORDS.path));
        assert!(hint("PUT").contains("`Allow`"));
    }
}
