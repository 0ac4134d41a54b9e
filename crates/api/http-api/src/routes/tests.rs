//! Checks that hold for each row, and the table of permissions in the documentation.

use std::collections::BTreeSet;

use access::Operation::{Alter, Describe, DescribeConfigs, Read, Write};

use super::*;
use crate::{
    ProcessRole,
    rights::{CREATE_TOPICS, Items, Right},
    route::{Audit, Param, Server},
};

fn is_documented(route: &Route) -> bool {
    !matches!(route.server, Server::Raft | Server::Registry)
}

#[test]
fn each_request_has_one_row_in_a_process_and_the_same_rules_in_all() {
    for role in [ProcessRole::MetadataNode, ProcessRole::Broker] {
        let mut requests = BTreeSet::new();
        for route in all().filter(|route| route.server.includes(role)) {
            assert!(requests.insert(route.to_string()), "{route}");
            let found = find(route.method, route.path).unwrap();
            assert_eq!(found, route);
            assert_eq!(
                (found.right, found.cost, found.audit),
                (route.right, route.cost, route.audit),
                "{route}"
            );
        }
    }
}

#[test]
fn each_row_is_consistent() {
    for route in all() {
        let placeholders: Vec<&str> = route.path.split(['{', '}']).skip(1).step_by(2).collect();
        let described = route.params.iter().filter_map(|param| match param {
            Param::Path(name, ..) | Param::Tail(name, _) => Some(*name),
            _ => None,
        });
        assert_eq!(described.collect::<Vec<_>>(), placeholders, "{route}");
        let names_resource = match route.right {
            Right::Topic(_) => matches!(placeholders[..], ["name" | "topic" | "queue", ..]),
            Right::Group(_) => matches!(placeholders[..], ["group", ..]),
            Right::Key(_) => placeholders == ["key"],
            _ => true,
        };
        assert!(names_resource, "the permission of {route} applies to its first parameter");
        assert_eq!(route.operation.is_some(), is_documented(route), "{route}");
        // Only the registry reads with POST.
        if route.method != "POST" || route.server != Server::Registry {
            assert_eq!(route.audit == Audit::Read, route.method == "GET", "{route}");
        }
    }
}

#[test]
fn responses_with_the_names_of_all_topics_and_groups_need_everything() {
    for route in [&GET_CLUSTER, &GET_HISTORY, &GET_DIFF, &GET_RAFT_LOG, &GET_LOGS] {
        assert_eq!(route.right, Right::Everything, "{route}");
    }
}

/// A dry run lists the dead jobs, and `errorContains` searches their errors.
#[test]
fn a_redrive_of_jobs_is_also_a_read() {
    assert_eq!(REDRIVE_JOBS.right, Right::Topic(&[Read, Write]));
}

#[test]
fn requests_have_the_row_of_their_template() {
    assert_eq!(find("GET", "/api/v1/metadata/topics/a%2Fb"), Some(&GET_TOPIC));
    assert_eq!(find("HEAD", "/api/v1/groups"), Some(&LIST_GROUPS));
    assert_eq!(find("POST", "/api/v1/groups/billing/offsets"), Some(&RESET_GROUP));
    assert_eq!(find("PUT", "/api/v1/kv/keys/app/db"), Some(&PUT_KEY));
    assert_eq!(find("GET", "/api/v1/kv/keys"), Some(&LIST_KEYS));
    assert_eq!(find("GET", "/api/v1/kv/keys/a/../../sessions"), None);
    for path in ["/api/v1/groups/", "/api/v1/groups/..", "/api/v1/groups/a/b", "/api/v1", ""] {
        assert_eq!(find("GET", path), None, "{path}");
    }
    assert_eq!(find("PUT", "/api/v1/groups"), None);
}

#[test]
fn segments_are_encoded() {
    assert_eq!(GET_TOPIC.path_with(&[&"a.b_c-d"]), "/api/v1/metadata/topics/a.b_c-d");
    assert_eq!(GET_TOPIC.path_with(&[&"a b/ü?"]), "/api/v1/metadata/topics/a%20b%2F%C3%BC%3F");
    assert_eq!(GET_KEY.path_with(&[&"app/a b%2F"]), "/api/v1/kv/keys/app/a%20b%252F");
    assert_eq!(GET_PARTITION_LEADER.path_with(&[&"t", &3]), "/api/v1/metadata/topics/t/partitions/3/leader");
}

fn permission(route: &Route) -> String {
    match route.right {
        Right::Anyone if *route == READYZ => {
            format!("none; {Describe} on the cluster for `?verbose` and for the reasons of failed checks")
        }
        Right::Anyone => "none".to_owned(),
        Right::User => "any user".to_owned(),
        Right::Node => "certificate of a node".to_owned(),
        Right::Everything => {
            format!("{Describe} and {DescribeConfigs} on the cluster, all topics and all groups")
        }
        Right::Cluster(operation) | Right::Contents(Items::Context(operation)) => {
            format!("{operation} on the cluster")
        }
        Right::Access => format!("{Alter} on the cluster"),
        Right::Topic(operations) => {
            let names: Vec<String> = operations.iter().map(ToString::to_string).collect();
            format!("{} on the topic", names.join(" and "))
        }
        Right::Group(operation) => format!("{operation} on the group"),
        Right::Key(operation) => format!("{operation} on the key"),
        Right::AnyKey(Read) => format!("{Read} on at least one key; others are omitted"),
        Right::AnyKey(operation) => format!("{operation} on at least one key"),
        Right::Contents(Items::Listed(_)) => "Describe on each item; others are omitted".to_owned(),
        Right::Contents(Items::NewTopic) => format!("{CREATE_TOPICS} on the topic or on the cluster"),
        Right::Contents(Items::WrittenTopics) => format!("{Write} on the topics"),
        Right::Contents(Items::Keys) => format!("{Read} or {Write} on each key"),
        Right::Contents(Items::Subjects(operation)) => format!("{operation} on the subject"),
    }
}

fn markdown() -> String {
    let mut table = "| request | permission |\n|---|---|\n".to_owned();
    for route in all().filter(|route| is_documented(route)) {
        let line = format!("| `{route}` | {} |\n", permission(route));
        if !table.contains(&line) {
            table += &line;
        }
    }
    table
}

#[test]
fn the_table_in_docs_matches_the_code() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/permissions.md");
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
