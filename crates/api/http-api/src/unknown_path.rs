//! Hints for requests to paths that a process does not serve.

use crate::{ProcessRole, paths};

/// Resource names that users commonly try in a path, each with the serving process and the correct
/// path.
const RESOURCES: &[(&str, ProcessRole, &str)] = &[
    ("acls", ProcessRole::MetadataNode, paths::ACLS),
    ("brokers", ProcessRole::MetadataNode, paths::BROKERS),
    ("cluster", ProcessRole::MetadataNode, paths::CLUSTER),
    ("controller", ProcessRole::MetadataNode, paths::CONTROLLER),
    ("quotas", ProcessRole::MetadataNode, paths::QUOTAS),
    ("topics", ProcessRole::MetadataNode, paths::TOPICS),
    ("users", ProcessRole::MetadataNode, paths::USERS),
    ("connections", ProcessRole::Broker, paths::CONNECTIONS),
    ("groups", ProcessRole::Broker, paths::GROUPS),
    ("queues", ProcessRole::Broker, paths::QUEUES),
];

/// Prefixes of the paths that only metadata nodes serve.
const METADATA_NODE_PREFIXES: &[&str] = &["/api/v1/metadata", "/api/v1/raft"];

/// Prefixes of the paths that only brokers serve.
const BROKER_PREFIXES: &[&str] = &[
    "/api/v1/storage",
    "/api/v1/topics",
    "/schemas",
    "/subjects",
    paths::AUDIT,
    paths::CONNECTIONS,
    paths::GROUPS,
    paths::QUEUES,
    paths::SHARE_STATES,
    paths::TRANSACTIONS,
];

/// Describes where to send a request for `path`, which a process with this role does not serve.
pub fn unknown_path_hint(path: &str, role: ProcessRole) -> String {
    let mut segments = path
        .split('/')
        .filter(|segment| !segment.is_empty())
        .skip_while(|segment| matches!(*segment, "api" | "v1" | "metadata"));
    let name = segments.next().unwrap_or_default();
    // `topics/orders` belongs to the metadata, but `topics/orders/records` does not.
    let is_resource = segments.nth(1).is_none();
    let resource = RESOURCES.iter().find(|(resource, ..)| is_resource && *resource == name);
    let (own_name, other, other_prefixes) = match role {
        ProcessRole::MetadataNode => {
            ("metadata node", "a broker (ports 8081 to 8083 by default)", BROKER_PREFIXES)
        }
        ProcessRole::Broker => {
            ("broker", "a metadata node (ports 9091 to 9093 by default)", METADATA_NODE_PREFIXES)
        }
    };
    match resource {
        Some((_, server, correct)) if *server == role => format!("use `{correct}`"),
        Some((_, _, correct)) if !path.starts_with(correct) => format!("use `{correct}` on {other}"),
        _ if other_prefixes.iter().any(|prefix| path.starts_with(prefix)) => {
            format!("this is a {own_name}; send the request to {other}")
        }
        _ => format!("{} lists all paths", paths::OPENAPI),
    }
}
