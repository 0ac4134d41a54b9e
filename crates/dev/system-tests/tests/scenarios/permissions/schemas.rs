//! The permissions of the schema registry. Each request goes to both brokers, so the owner receives
//! it once directly and once forwarded.

use access::{
    Operation::{AlterConfigs, Read, Write},
    ResourceType::{Cluster, Subject, Topic},
    binding::CLUSTER_NAME,
};
use http_api::{
    rights::{Items, Right},
    route::{Route, Server},
    routes,
};
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};

use super::{
    Grant, Grants,
    cluster::{SecureCluster, Sender, Tokens},
    users,
};

const PRODUCER: &[Grant] = &[(Write, Topic, "orders")];
const CONSUMER: &[Grant] = &[(Read, Topic, "orders"), (Read, Topic, "salaries")];
const OUTSIDER: &[Grant] = &[(Read, Subject, "own"), (Write, Subject, "own")];
const SUBJECT_ADMINISTRATOR: &[Grant] = &[(AlterConfigs, Subject, "own")];

/// The subject of the matrix. Its only version has the id 1.
const PLAIN: &str = "plain";

fn record(name: &str, field_type: &str, reference: Option<&str>) -> Value {
    let fields = json!([{"name": "a", "type": field_type}]);
    let references =
        Vec::from_iter(reference.map(|it| json!({"name": field_type, "subject": it, "version": 1})));
    json!({"schema": json!({"type": "record", "name": name, "fields": fields}).to_string(), "references": references})
}

fn order() -> Value {
    record("Order", "Money", Some("money"))
}

struct Registry {
    cluster: SecureCluster,
    tokens: Tokens,
    /// The GUID of the schema with the id 1.
    guid: String,
}

impl Registry {
    async fn start() -> Self {
        let cluster = SecureCluster::start_with(|spec| spec.brokers = 2).await;
        let versions = [
            (PLAIN, record("Plain", "int", None)),
            ("money", record("Money", "int", None)),
            ("money", record("Money", "long", None)),
            ("orders-value", order()),
            ("secret", record("Secret", "int", None)),
            ("orders-key", record("Key", "Secret", Some("secret"))),
            ("salaries-value", record("Salary", "int", None)),
            (":.hidden:a", record("Hidden", "int", None)),
        ];
        let mut guids = Vec::new();
        for (subject, schema) in versions {
            let path = format!("/subjects/{subject}/versions");
            let body = eventually(&path, DEADLINE, async || {
                match cluster
                    .send(cluster.broker_port(), Sender::Administrator, "POST", &path, Some(&schema))
                    .await
                {
                    (200, body) => Ok(body),
                    (_, body) => Err(body),
                }
            });
            guids.push(body.await.split_once("\"guid\":\"").unwrap().1[..36].to_owned());
        }
        let deny = |name| json!({"principal": "User:*", "resourceType": "SUBJECT", "resourceName": name, "operation": "READ", "permission": "DENY"});
        let denials = json!({"add": [deny("secret"), deny("salaries-value")]});
        let added = cluster.send(
            cluster.metadata_port(),
            Sender::Administrator,
            "POST",
            routes::ALTER_ACLS.path,
            Some(&denials),
        );
        assert_eq!(added.await.0, 200);
        let of_matrix = rows().flat_map(matrix_users);
        let named =
            [PRODUCER, CONSUMER, OUTSIDER, SUBJECT_ADMINISTRATOR].map(|it| it.iter().copied().collect());
        let tokens = cluster.add_users(of_matrix.map(|(grants, _)| grants).chain(named).collect()).await;
        Self { cluster, tokens, guid: guids.swap_remove(0) }
    }

    /// Returns the status and the body of each broker's response.
    async fn send(&self, sender: Sender<'_>, line: &str, body: Option<&Value>) -> Vec<(u16, String)> {
        let (method, path) = line.split_once(' ').unwrap();
        let mut responses = Vec::new();
        for port in self.cluster.broker_ports() {
            let response = eventually(line, DEADLINE, async || {
                let response = self.cluster.send(port, sender, method, path, body).await;
                if response.0 == 503 { Err(response.1) } else { Ok(response) }
            });
            responses.push(response.await);
        }
        responses
    }

    /// Checks the status at each broker, and returns all bodies.
    async fn expect(&self, grants: &[Grant], line: &str, body: Option<&Value>, status: u16) -> String {
        let token = &self.tokens[&grants.iter().copied().collect::<Grants>()];
        let responses = self.send(Sender::User(token), line, body).await;
        assert!(responses.iter().all(|it| it.0 == status), "{line} as {grants:?}: {responses:?}");
        responses.into_iter().map(|it| it.1).collect()
    }
}

fn rows() -> impl Iterator<Item = &'static Route> {
    routes::all().filter(|route| route.server == Server::Registry)
}

/// Returns the users of a route, and whether they may send it.
fn matrix_users(route: &Route) -> Vec<(Grants, bool)> {
    let needed = match route.right {
        Right::Contents(Items::Listed(_)) => Vec::new(),
        Right::Contents(Items::Subjects(operation)) => vec![(operation, Subject, PLAIN)],
        Right::Contents(Items::Context(operation)) | Right::Cluster(operation) => {
            vec![(operation, Cluster, CLUSTER_NAME)]
        }
        other => panic!("{other:?} is missing in the permission matrix"),
    };
    users(&needed, &[]).into_iter().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_schema_registry_enforces_its_permissions() {
    let registry = Registry::start().await;
    topics_imply_read(&registry).await;
    a_deny_wins(&registry).await;
    findings_reveal_no_denied_reference(&registry).await;
    responses_name_only_readable_subjects(&registry).await;
    references_are_authorized_as_resolved(&registry).await;
    each_route_needs_its_permission(&registry).await;
    changes_are_audited(&registry).await;
    a_writer_cannot_read_inherited_metadata(&registry).await;
}

async fn topics_imply_read(registry: &Registry) {
    let money = record("Money", "int", None);
    for user in [PRODUCER, CONSUMER] {
        for path in [
            "/subjects/orders-value/versions/latest",
            "/schemas/ids/4?format=resolved",
            "/subjects/money/versions/1",
            "/schemas/ids/2",
            "/schemas/ids/4?subject=orders-value",
        ] {
            registry.expect(user, &format!("GET {path}"), None, 200).await;
        }
        // Only the referenced version is readable, and missing ones look like the others.
        for path in [
            "/subjects/money/versions/2",
            "/subjects/money/versions/9",
            "/subjects/money/versions/latest",
            "/subjects/money/versions",
            "/schemas/ids/3",
            "/schemas/ids/3?subject=orders-value",
        ] {
            registry.expect(user, &format!("GET {path}"), None, 403).await;
        }
    }
    for (subject, schema) in [("money", money), ("orders-value", order())] {
        registry.expect(PRODUCER, &format!("POST /subjects/{subject}"), Some(&schema), 200).await;
        registry.expect(PRODUCER, &format!("POST /subjects/{subject}/versions"), Some(&schema), 200).await;
    }
    registry
        .expect(PRODUCER, "POST /subjects/money/versions", Some(&record("Money", "long", None)), 403)
        .await;
    let new = record("Order", "int", None);
    let refusal = registry.expect(PRODUCER, "POST /subjects/orders-value/versions", Some(&new), 403).await;
    assert!(refusal.contains("40301") && refusal.contains("Write --subject orders-value"), "{refusal}");
}

async fn a_deny_wins(registry: &Registry) {
    registry.expect(CONSUMER, "GET /subjects/orders-key/versions/1", None, 200).await;
    for path in [
        "/subjects/salaries-value/versions/1",
        "/schemas/ids/7",
        "/schemas/ids/7?subject=salaries-value",
        "/subjects/secret/versions/1",
        "/schemas/ids/5",
        "/subjects/orders-key/versions/1?format=resolved",
        "/schemas/ids/6?format=resolved",
        "/api/v1/schemas/ids/6",
    ] {
        registry.expect(CONSUMER, &format!("GET {path}"), None, 403).await;
    }
}

async fn findings_reveal_no_denied_reference(registry: &Registry) {
    let other = record("Other", "int", None);
    for (subject, is_shown) in [("orders-value", true), ("orders-key", false)] {
        let line = format!("POST /compatibility/subjects/{subject}/versions/1?verbose=true");
        let result = registry.expect(CONSUMER, &line, Some(&other), 200).await;
        assert!(result.contains("\"is_compatible\":false"), "{result}");
        assert_eq!(result.contains("\"report\""), is_shown, "{result}");
    }
    let line = format!("POST /subjects/{PLAIN}/versions");
    let refusal = registry.expect(&[(Write, Subject, PLAIN)], &line, Some(&other), 409).await;
    assert!(!refusal.contains("Plain"), "{refusal}");
}

async fn responses_name_only_readable_subjects(registry: &Registry) {
    // A reference must not make a schema readable.
    for line in
        ["POST /subjects/own/versions", "POST /subjects/own", "POST /compatibility/subjects/own/versions"]
    {
        registry.expect(OUTSIDER, line, Some(&order()), 403).await;
    }
    // This schema is also in `salaries-value`.
    registry.expect(OUTSIDER, "POST /subjects/own/versions", Some(&record("Salary", "int", None)), 200).await;
    for path in [
        "/subjects",
        "/schemas",
        "/schemas/ids/7/subjects",
        "/schemas/ids/7/versions",
        "/api/v1/schemas/ids/7",
        "/schemas/ids/7?subject=salaries-value&includeSubjects=true",
    ] {
        let query = if path.contains('?') { "" } else { "?limit=1" };
        let list = registry.expect(OUTSIDER, &format!("GET {path}{query}"), None, 200).await;
        assert!(
            list.contains("\"own\"") && !list.contains("-value") && !list.contains("money"),
            "{path}: {list}"
        );
    }
    assert!(!registry.expect(OUTSIDER, "GET /contexts", None, 200).await.contains("hidden"));
    assert!(!registry.expect(OUTSIDER, "GET /schemas/ids/4", None, 403).await.contains("orders"));
    registry.expect(OUTSIDER, "GET /subjects/absent/versions/1", None, 403).await;
    for (mode, status) in [("IMPORT", 403), ("READONLY", 200)] {
        registry
            .expect(SUBJECT_ADMINISTRATOR, "PUT /mode/own?force=true", Some(&json!({"mode": mode})), status)
            .await;
    }
}

async fn references_are_authorized_as_resolved(registry: &Registry) {
    let referencing = |subject, version: i32| {
        let mut schema = record("Other", "Salary", Some(subject));
        schema["references"][0]["version"] = json!(version);
        schema
    };
    // Only version 1 of `money` is readable.
    registry.expect(PRODUCER, "POST /subjects/orders-value", Some(&referencing("money", -1)), 403).await;
    let line = "POST /compatibility/subjects/own/versions";
    for (subject, version, status) in
        [("own", -1, 200), ("own", 9, 422), ("own", 0, 422), ("absent", -1, 403)]
    {
        registry.expect(OUTSIDER, line, Some(&referencing(subject, version)), status).await;
    }
    let verbose = format!("{line}?verbose=true");
    let result = registry.expect(OUTSIDER, &verbose, Some(&referencing("own", 9)), 200).await;
    assert!(result.contains("needs version 9"), "{result}");
}

/// The requests change no schema: the new one is incompatible, and the deletions lack a soft one.
async fn each_route_needs_its_permission(registry: &Registry) {
    for route in rows() {
        let body = match route.path.split('/').nth(1) {
            Some("subjects" | "compatibility") => record("Other", "int", None),
            Some("mode") => json!({"mode": "READWRITE"}),
            _ => json!({}),
        };
        let method = route.method;
        let path = route.path.split('/').map(|part| match part {
            "{subject}" => PLAIN,
            "{guid}" => registry.guid.as_str(),
            _ if part.starts_with('{') => "1",
            _ => part,
        });
        let line = format!("{method} {}?permanent=true", path.collect::<Vec<_>>().join("/"));
        let body = matches!(method, "POST" | "PUT").then_some(&body);
        for (status, error) in registry.send(Sender::Anonymous, &line, None).await {
            assert!(status == 401 && error.contains("\"error_code\":401"), "{line}: {status} {error}");
        }
        for (grants, is_allowed) in matrix_users(route) {
            for (status, response) in
                registry.send(Sender::User(&registry.tokens[&grants]), &line, body).await
            {
                let is_expected = if is_allowed {
                    !matches!(status, 401 | 403 | 500..)
                } else {
                    response.contains("40301")
                };
                assert!(is_expected, "{line} as {grants:?}: {status} {response}");
            }
        }
    }
}

async fn changes_are_audited(registry: &Registry) {
    let cluster = &registry.cluster;
    registry.send(Sender::Administrator, "DELETE /contexts/.hidden/subjects/a", None).await;
    let expected = [
        "POST /subjects/own/versions; version: 1",
        "PUT /mode/own; mode: READONLY",
        "DELETE /subjects/a; context: .hidden",
    ];
    let log = eventually("the audit log has the changes", DEADLINE, async || {
        let path = "/api/v1/topics/__audit/partitions/0/records?offset=earliest&maxRecords=10000&contains=DATA_CHANGE";
        let (_, log) = cluster.send(cluster.broker_port(), Sender::Administrator, "GET", path, None).await;
        // A long response arrives in chunks, each with a line for its length.
        let log: String = log.split("\r\n").filter(|line| usize::from_str_radix(line, 16).is_err()).collect();
        if expected.iter().all(|entry| log.contains(entry)) { Ok(log) } else { Err(log) }
    })
    .await;
    assert!(!log.contains("POST /compatibility") && !log.contains("POST /subjects/money\""), "{log}");
}

async fn a_writer_cannot_read_inherited_metadata(registry: &Registry) {
    let line = format!("POST /subjects/{PLAIN}/versions");
    let mut annotated = record("Plain", "int", None);
    annotated["metadata"] = json!({"properties": {"key": "hunter2"}});
    registry.send(Sender::Administrator, &line, Some(&annotated)).await;
    let next = record("Plain", "long", None);
    let written = registry.expect(&[(Write, Subject, PLAIN)], &line, Some(&next), 200).await;
    // The response to a request without a schema would have the latest one.
    registry.expect(&[(Write, Subject, PLAIN)], &line, Some(&json!({"metadata": {}})), 403).await;
    let line = format!("GET /subjects/{PLAIN}/versions/3");
    let read = registry.expect(&[(Read, Subject, PLAIN)], &line, None, 200).await;
    assert!(read.contains("hunter2") && !written.contains("hunter2"), "{written}\n{read}");
}
