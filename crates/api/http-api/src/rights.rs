//! The permission required by each request in both REST APIs. Routes that are not listed are
//! restricted to nodes.

use access::Operation;

use crate::{paths, schemas::routes::REGISTRY_RIGHTS};

/// A permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// All clients may send the request.
    Anyone,
    /// All users who have logged in may send the request.
    User,
    /// Only cluster processes may send the request. They authenticate with their certificate.
    Node,
    /// Describe and DescribeConfigs on the cluster, on all topics and on all groups, because the
    /// response shows them with their settings.
    Everything,
    /// An operation on the cluster.
    Cluster(Operation),
    /// Alter on the cluster, to change users, ACLs or metadata nodes. It is enforced even in
    /// `report` mode; otherwise any client could grant itself permissions that `enforce` mode would
    /// later honor.
    Access,
    /// Operations on the topic in the path. All of them are required.
    Topic(&'static [Operation]),
    /// An operation on the group in the path. The server also checks the topics in the body.
    Group(Operation),
    /// An operation on the key in the path.
    Key(Operation),
    /// An operation on at least one key. The server also checks each key. Sessions and waiting
    /// requests draw on limits shared by all clients, so they are restricted to users of the store.
    AnyKey(Operation),
    /// The server checks the names in the body, or omits everything that the user may not see.
    Contents,
}

use Operation::{Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};

/// The required permission for each method and path.
pub static RIGHTS: &[(&str, &str, Right)] = &[
    ("GET", paths::LIVEZ, Right::Anyone),
    ("GET", paths::READYZ, Right::Anyone),
    ("GET", paths::OPENAPI, Right::Anyone),
    ("GET", paths::METRICS, Right::Cluster(Describe)),
    ("GET", paths::LOGS, Right::Everything),
    ("GET", paths::WOULD_REFUSE, Right::Everything),
    ("GET", paths::CONTROLLER, Right::User),
    ("GET", paths::CLUSTER, Right::Everything),
    ("GET", paths::HISTORY, Right::Everything),
    ("GET", paths::DIFF, Right::Everything),
    ("POST", paths::TOPICS, Right::Contents),
    ("GET", paths::TOPICS, Right::Contents),
    ("GET", paths::TOPIC, Right::Topic(&[Describe])),
    ("PATCH", paths::TOPIC, Right::Topic(&[Alter, AlterConfigs])),
    ("DELETE", paths::TOPIC, Right::Topic(&[Delete])),
    ("GET", paths::DELETED_TOPICS, Right::Cluster(DescribeConfigs)),
    ("POST", paths::DELETED_TOPIC, Right::Cluster(Alter)),
    ("DELETE", paths::DELETED_TOPIC, Right::Cluster(Alter)),
    ("GET", paths::PARTITION_LEADER, Right::Topic(&[Describe])),
    ("GET", paths::BROKERS, Right::User),
    ("POST", paths::BROKERS, Right::Node),
    ("GET", paths::BROKER, Right::User),
    ("DELETE", paths::BROKER, Right::Cluster(Alter)),
    ("GET", paths::BROKER_CONFIGS, Right::Cluster(DescribeConfigs)),
    ("PATCH", paths::BROKER_CONFIGS, Right::Cluster(AlterConfigs)),
    ("GET", paths::CONFIGS_OF_BROKER, Right::Cluster(DescribeConfigs)),
    ("PATCH", paths::CONFIGS_OF_BROKER, Right::Cluster(AlterConfigs)),
    ("GET", paths::GROUP_CONFIGS, Right::Cluster(DescribeConfigs)),
    ("GET", paths::CONFIGS_OF_GROUP, Right::Group(DescribeConfigs)),
    ("PATCH", paths::CONFIGS_OF_GROUP, Right::Group(AlterConfigs)),
    ("GET", paths::ACLS, Right::Cluster(Describe)),
    ("POST", paths::ACLS, Right::Access),
    ("GET", paths::USERS, Right::Cluster(Describe)),
    ("GET", paths::USER, Right::Cluster(Describe)),
    ("DELETE", paths::USER, Right::Access),
    ("PUT", paths::USER_PASSWORD, Right::Access),
    ("PUT", paths::USER_CREDENTIALS, Right::Access),
    ("DELETE", paths::USER_CREDENTIAL, Right::Access),
    ("POST", paths::USER_TOKENS, Right::Access),
    ("DELETE", paths::USER_TOKEN, Right::Access),
    ("PUT", paths::USER_ROLE, Right::Access),
    ("DELETE", paths::USER_ROLE, Right::Access),
    ("GET", paths::QUOTAS, Right::Cluster(DescribeConfigs)),
    ("PATCH", paths::QUOTAS, Right::Cluster(AlterConfigs)),
    ("POST", paths::HEARTBEAT, Right::Node),
    ("POST", paths::ISR, Right::Node),
    ("POST", paths::SUSPICIONS, Right::Node),
    ("POST", paths::INTERNAL_TOPICS, Right::Node),
    ("POST", paths::PRODUCER_IDS, Right::Node),
    ("POST", paths::TIERS, Right::Node),
    ("POST", paths::LEADER_EPOCHS, Right::Cluster(Alter)),
    ("GET", paths::SNAPSHOT, Right::Access),
    ("GET", paths::KEY_SNAPSHOT, Right::Access),
    ("POST", paths::KEY_REVISION, Right::Cluster(Alter)),
    ("POST", paths::ELECTIONS, Right::Cluster(Alter)),
    ("POST", paths::REASSIGNMENTS, Right::Cluster(Alter)),
    ("GET", paths::REASSIGNMENTS, Right::Cluster(Describe)),
    ("GET", paths::FEATURES, Right::User),
    ("POST", paths::FEATURES, Right::Cluster(Alter)),
    ("GET", paths::RAFT_STATUS, Right::Cluster(Describe)),
    ("GET", paths::RAFT_LOG, Right::Everything),
    ("GET", paths::RAFT_EVENTS, Right::Cluster(Describe)),
    ("GET", paths::RAFT_TERMS, Right::Cluster(Describe)),
    ("GET", paths::RAFT_MEMBERS, Right::Cluster(Describe)),
    ("POST", paths::RAFT_MEMBERS, Right::Access),
    ("DELETE", paths::RAFT_MEMBER, Right::Access),
    ("POST", paths::RAFT_MEMBER_REPLACE, Right::Access),
    ("POST", paths::RAFT_TRANSFER_LEADER, Right::Cluster(Alter)),
    ("POST", paths::AUDIT, Right::Node),
    ("POST", paths::STORAGE_METADATA, Right::Node),
    ("GET", paths::STORAGE_STATUS, Right::Cluster(Describe)),
    ("GET", paths::STORAGE_SETTINGS, Right::Cluster(DescribeConfigs)),
    ("GET", paths::STORAGE_LOGS, Right::Cluster(Describe)),
    ("GET", paths::STORAGE_HOLDS, Right::Cluster(Describe)),
    ("GET", paths::STORAGE_BLOCKED_GROUPS, Right::Everything),
    ("GET", paths::STORAGE_SNAPSHOT, Right::Access),
    ("GET", paths::CONNECTIONS, Right::Cluster(Describe)),
    ("POST", paths::RECORDS, Right::Topic(&[Write])),
    ("GET", paths::PARTITION_RECORDS, Right::Topic(&[Read])),
    ("GET", paths::RECORD_TRACE, Right::Topic(&[Read])),
    ("GET", paths::STREAM, Right::Topic(&[Read])),
    ("GET", paths::WRITERS, Right::Topic(&[Read])),
    ("POST", paths::TRANSACTIONS, Right::Contents),
    ("POST", paths::MARKER_HOLD, Right::Cluster(Alter)),
    ("POST", paths::COMPACTION_PAUSE, Right::Cluster(Alter)),
    ("POST", paths::IMPORT, Right::Cluster(Alter)),
    ("GET", paths::GROUPS, Right::Contents),
    ("GET", paths::GROUP, Right::Group(Describe)),
    ("DELETE", paths::GROUP, Right::Group(Delete)),
    ("POST", paths::GROUP_OFFSETS, Right::Group(Read)),
    ("POST", paths::GROUP_POLL, Right::Group(Read)),
    ("POST", paths::GROUP_ACK, Right::Group(Read)),
    ("GET", paths::QUEUES, Right::Contents),
    ("GET", paths::QUEUE, Right::Topic(&[Describe])),
    ("PUT", paths::QUEUE, Right::Topic(&[Create, AlterConfigs])),
    ("DELETE", paths::QUEUE, Right::Topic(&[Delete])),
    ("POST", paths::JOBS, Right::Topic(&[Write])),
    ("GET", paths::JOBS, Right::Topic(&[Read])),
    ("PUT", paths::JOB, Right::Topic(&[Write])),
    ("GET", paths::JOB, Right::Topic(&[Read])),
    ("PATCH", paths::JOB, Right::Topic(&[Write])),
    ("DELETE", paths::JOB, Right::Topic(&[Write])),
    ("GET", paths::JOB_BODY, Right::Topic(&[Read])),
    ("POST", paths::TAKE_JOBS, Right::Topic(&[Read])),
    ("POST", paths::ACK_JOBS, Right::Topic(&[Read])),
    ("POST", paths::FAIL_JOBS, Right::Topic(&[Read])),
    ("POST", paths::REDRIVE_JOBS, Right::Topic(&[Write])),
    ("GET", paths::SCHEDULES, Right::Topic(&[Read])),
    ("PUT", paths::SCHEDULE, Right::Topic(&[Write])),
    ("DELETE", paths::SCHEDULE, Right::Topic(&[Write])),
    ("POST", paths::GROUP_PARTITIONS, Right::Group(Read)),
    ("GET", paths::GROUP_DEAD, Right::Group(Read)),
    ("GET", paths::GROUP_FINISHED, Right::Group(Describe)),
    ("GET", paths::SHARE_STATES, Right::Cluster(Alter)),
    ("POST", paths::GROUP_REDRIVE, Right::Group(Read)),
    ("GET", paths::KV_KEY, Right::Key(Read)),
    ("PUT", paths::KV_KEY, Right::Key(Write)),
    ("POST", paths::KV_KEY, Right::Key(Write)),
    ("DELETE", paths::KV_KEY, Right::Key(Write)),
    ("GET", paths::KV_KEYS, Right::AnyKey(Read)),
    ("GET", paths::KV_CHANGES, Right::AnyKey(Read)),
    ("GET", paths::KV_STREAM, Right::AnyKey(Read)),
    ("POST", paths::KV_BATCH, Right::Contents),
    ("POST", paths::KV_SESSIONS, Right::AnyKey(Write)),
    ("POST", paths::KV_SESSION, Right::AnyKey(Write)),
    ("DELETE", paths::KV_SESSION, Right::AnyKey(Write)),
    ("GET", paths::KV_STATUS, Right::User),
];

/// The operation, on the cluster or on the topic, that is required to create a topic.
pub const CREATE_TOPICS: Operation = Create;

/// Returns the rows of [`RIGHTS`], followed by those of the schema registry.
#[inline]
pub fn all() -> impl Iterator<Item = &'static (&'static str, &'static str, Right)> {
    RIGHTS.iter().chain(REGISTRY_RIGHTS)
}

/// Returns the permission for a request. `path` is the template of the route.
#[inline]
pub fn find(method: &str, path: &str) -> Option<Right> {
    // HEAD is handled like GET.
    let method = if method == "HEAD" { "GET" } else { method };
    let path = if path == paths::KV_KEY_ROUTE { paths::KV_KEY } else { path };
    let found = all().find(|(known, template, _)| (*known, *template) == (method, path));
    found.map(|(_, _, right)| *right)
}

/// Returns the route template and required permission for a request. `path` is the actual request
/// path, with percent-encoded segments.
#[inline]
pub fn find_request(method: &str, path: &str) -> Option<(&'static str, Right)> {
    let method = if method == "HEAD" { "GET" } else { method };
    let found = all().find(|(known, template, _)| *known == method && is_instance(path, template));
    found.map(|(_, template, right)| (*template, *right))
}

/// Whether `path` matches `template`, where each `{name}` matches one segment. Keys in the
/// key-value store can span several segments.
#[inline]
fn is_instance(path: &str, template: &str) -> bool {
    if template == paths::KV_KEY {
        let key = path.strip_prefix(paths::KV_KEYS).and_then(|rest| rest.strip_prefix('/'));
        return key.is_some_and(|key| !key.is_empty() && !key.split('/').any(|it| matches!(it, "." | "..")));
    }
    let mut segments = path.split('/');
    let mut expected = template.split('/');
    loop {
        match (segments.next(), expected.next()) {
            (None, None) => return true,
            (Some(segment), Some(expected)) => {
                let is_any = expected.starts_with('{') && !matches!(segment, "" | "." | "..");
                if !is_any && segment != expected {
                    return false;
                }
            }
            _ => return false,
        }
    }
}

/// Returns the table for `docs/operate/security.md`.
pub fn markdown() -> String {
    let names = |operations: &[Operation]| {
        operations.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
    };
    let mut table = "| request | permission |\n|---|---|\n".to_owned();
    for (method, path, right) in RIGHTS {
        let right = match right {
            Right::Anyone if *path == paths::READYZ => {
                format!("none; {Describe} on the cluster for `?verbose` and for the reasons of failed checks")
            }
            Right::Anyone => "none".to_owned(),
            Right::User => "any user".to_owned(),
            Right::Node => "certificate of a node".to_owned(),
            Right::Everything => {
                format!("{Describe} and {DescribeConfigs} on the cluster, all topics and all groups")
            }
            Right::Cluster(operation) => format!("{operation} on the cluster"),
            Right::Access => format!("{Alter} on the cluster"),
            Right::Topic(operations) => format!("{} on the topic", names(operations)),
            Right::Group(operation) => format!("{operation} on the group"),
            Right::Key(operation) => format!("{operation} on the key"),
            Right::AnyKey(operation) if *method == "GET" => {
                format!("{operation} on at least one key; others are omitted")
            }
            Right::AnyKey(operation) => format!("{operation} on at least one key"),
            Right::Contents if *path == paths::KV_BATCH => format!("{Read} or {Write} on each key"),
            Right::Contents if *method == "GET" => "Describe on each item; others are omitted".to_owned(),
            Right::Contents if *path == paths::TRANSACTIONS => format!("{Write} on the topics"),
            Right::Contents => format!("{CREATE_TOPICS} on the topic or on the cluster"),
        };
        table += &format!("| `{method} {path}` | {right} |\n");
    }
    table
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_request_has_one_right() {
        let requests: BTreeSet<_> = all().map(|(method, path, _)| (method, path)).collect();
        assert_eq!(requests.len(), all().count());
        assert_eq!(find("HEAD", paths::TOPIC), Some(Right::Topic(&[Describe])));
        assert_eq!(find("PUT", paths::TOPIC), None);
        assert_eq!(find("GET", paths::KV_KEY_ROUTE), Some(Right::Key(Read)));
    }

    #[test]
    fn responses_with_the_names_of_all_topics_and_groups_need_everything() {
        for path in [paths::CLUSTER, paths::HISTORY, paths::DIFF, paths::RAFT_LOG, paths::LOGS] {
            assert_eq!(find("GET", path), Some(Right::Everything), "{path}");
        }
    }

    #[test]
    fn requests_have_the_right_of_their_template() {
        let template = |method, path| find_request(method, path).map(|(template, _)| template);
        assert_eq!(template("GET", "/api/v1/metadata/topics/a%2Fb"), Some(paths::TOPIC));
        assert_eq!(template("HEAD", "/api/v1/groups"), Some(paths::GROUPS));
        assert_eq!(template("POST", "/api/v1/groups/billing/offsets"), Some(paths::GROUP_OFFSETS));
        assert_eq!(template("PUT", "/api/v1/kv/keys/app/db"), Some(paths::KV_KEY));
        assert_eq!(template("GET", "/api/v1/kv/keys"), Some(paths::KV_KEYS));
        assert_eq!(template("GET", "/api/v1/kv/keys/a/../../sessions"), None);
        let unknown = ["/api/v1/groups/", "/api/v1/groups/..", "/api/v1/groups/a/b", "/api/v1", ""];
        for path in unknown {
            assert_eq!(template("GET", path), None, "{path}");
        }
        assert_eq!(template("PUT", "/api/v1/groups"), None);
    }

    #[test]
    fn the_table_in_docs_matches_the_code() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/operate/security.md");
        let text = std::fs::read_to_string(page).unwrap();
        let begin = "<!-- rest rights: begin -->\n";
        let end = "<!-- rest rights: end -->\n";
        let (before, rest) = text.split_once(begin).expect("the page contains both marks");
        let (table, after) = rest.split_once(end).expect("the page contains both marks");
        if std::env::var_os("DMQ_REWRITE").is_some() {
            std::fs::write(page, format!("{before}{begin}{}{end}{after}", markdown())).unwrap();
            return;
        }
        assert_eq!(table, markdown(), "run this test with DMQ_REWRITE=1 and check the difference");
    }
}
