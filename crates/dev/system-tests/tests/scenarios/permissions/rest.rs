//! The requests in the OpenAPI descriptions of all processes, with the permissions that they need.

use std::collections::BTreeSet;

use access::{
    Operation::{Create, Describe, DescribeConfigs, Read, Write},
    ResourceType::{Cluster, Group, Key, Topic},
    binding::{CLUSTER_NAME, WILDCARD},
};
use http_api::{
    ProcessRole,
    rights::{Items, Right},
    route::Server,
    routes,
};
use serde_json::{Value, json};

use super::{
    EXISTING, Grant, Grants, MISSING, Names,
    cluster::{SecureCluster, Sender, Tokens},
    users,
};

/// The value of all other parameters. No broker, node or user has this name.
const OTHER: &str = "9";

/// A request with the permissions that it needs.
pub(super) struct Case {
    port: u16,
    method: String,
    template: String,
    right: Right,
    /// The resources of the request, to which `needed` refers.
    names: Names,
    needed: Vec<Grant>,
    /// The name that the response omits if the permission is missing. `None`: the response is an
    /// error.
    omitted: Option<&'static str>,
    /// The query and the body contain the names of the existing resources. Requests replace them.
    query: String,
    body: Option<Value>,
}

/// Returns all routes but those of the registry, for each process that serves them.
pub(super) async fn cases(cluster: &SecureCluster) -> Vec<Case> {
    let ports = [cluster.metadata_port(), cluster.broker_port()];
    let mut described = BTreeSet::new();
    for port in ports {
        let (_, document) = cluster.send(port, Sender::Anonymous, "GET", routes::OPENAPI.path, None).await;
        let document: Value = serde_json::from_str(&document).unwrap();
        for (template, operations) in document["paths"].as_object().unwrap() {
            for method in operations.as_object().unwrap().keys() {
                described.insert((port, method.to_uppercase(), template.clone()));
            }
        }
    }
    let mut cases = Vec::new();
    for (port, role) in ports.into_iter().zip([ProcessRole::MetadataNode, ProcessRole::Broker]) {
        for route in routes::all().filter(|it| it.server.includes(role) && it.server != Server::Registry) {
            let is_described = described.remove(&(port, route.method.to_owned(), route.path.to_owned()));
            let is_omitted =
                matches!((route.server, role), (Server::Raft, _) | (Server::Both, ProcessRole::Broker));
            assert_ne!(is_described, is_omitted, "{route} in the document of a {role:?}");
            cases.push(Case::new(port, route.method, route.path, route.right));
        }
    }
    assert!(described.is_empty(), "without a row: {described:?}");
    cases
}

impl Case {
    fn new(port: u16, method: &str, template: &str, right: Right) -> Self {
        let mut names = MISSING;
        let mut omitted = None;
        let mut query = String::new();
        let mut body = None;
        let needed = match right {
            Right::Anyone | Right::User | Right::Node => Vec::new(),
            Right::Everything => [(Cluster, CLUSTER_NAME), (Topic, WILDCARD), (Group, WILDCARD)]
                .into_iter()
                .flat_map(|(kind, name)| [(Describe, kind, name), (DescribeConfigs, kind, name)])
                .collect(),
            Right::Cluster(operation) => vec![(operation, Cluster, CLUSTER_NAME)],
            Right::Access => vec![(access::Operation::Alter, Cluster, CLUSTER_NAME)],
            Right::Topic(operations) => {
                operations.iter().map(|operation| (*operation, Topic, MISSING.topic)).collect()
            }
            // The response contains records of another topic.
            Right::Group(operation) if template == routes::LIST_DEAD_LETTERS.path => {
                vec![(operation, Group, MISSING.group), (operation, Topic, "dlq.phantom")]
            }
            Right::Group(operation) => {
                body = topics_of_group(template);
                let of_topic = body.is_some().then_some((Read, Topic, MISSING.topic));
                [(operation, Group, MISSING.group)].into_iter().chain(of_topic).collect()
            }
            Right::Key(operation) => vec![(operation, Key, MISSING.key)],
            Right::AnyKey(operation) => {
                names = EXISTING;
                if method == "GET" {
                    omitted = Some(EXISTING.key);
                    let since = if template == routes::LIST_KEY_CHANGES.path { "&since=0" } else { "" };
                    query = format!("?prefix={}{since}", EXISTING.key);
                }
                vec![(operation, Key, EXISTING.key)]
            }
            // The server checks the names in the body.
            Right::Contents(items) => {
                names = EXISTING;
                let (needed, listed, content) = contents(items);
                (omitted, body) = (listed, content);
                if template == routes::LIST_GROUPS.path {
                    query = "?lag=true".to_owned();
                }
                needed
            }
        };
        let method = method.to_owned();
        let template = template.to_owned();
        Self { port, method, template, right, names, needed, omitted, query, body }
    }

    /// The permissions of all users who send the request.
    pub(super) fn grants(&self) -> Vec<Grants> {
        users(&self.needed, &[]).into_keys().collect()
    }

    /// The method and the path.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.method, self.template)
    }

    /// Whether the response is a list that omits resources.
    pub(super) fn is_list(&self) -> bool {
        self.omitted.is_some()
    }

    /// Whether the response describes a group with its topics.
    pub(super) fn describes_group(&self) -> bool {
        self.method == "GET" && self.template == routes::GET_GROUP.path
    }

    pub(super) fn needed(&self) -> &[Grant] {
        &self.needed
    }

    async fn send(&self, cluster: &SecureCluster, sender: Sender<'_>, names: Names) -> (u16, String) {
        let (path, body) = self.request(names);
        cluster.send(self.port, sender, &self.method, &path, body.as_ref()).await
    }

    /// Sends the request, and returns the whole response.
    pub(super) async fn respond(&self, cluster: &SecureCluster, sender: Sender<'_>, names: Names) -> String {
        let (path, body) = self.request(names);
        cluster.respond(self.port, sender, &self.method, &path, body.as_ref()).await
    }

    /// Returns the path with the query, and the body.
    fn request(&self, names: Names) -> (String, Option<Value>) {
        let path = self.template.split('/').map(|part| match part {
            "{name}" | "{topic}" | "{queue}" => names.topic,
            "{group}" => names.group,
            "{key}" => names.key,
            parameter if parameter.starts_with('{') => OTHER,
            part => part,
        });
        let path = path.collect::<Vec<_>>().join("/") + &names.insert(&self.query);
        let body = self.body.as_ref().map(|body| names.insert(&body.to_string()).parse::<Value>().unwrap());
        (path, body)
    }

    fn is_refused(&self, (status, body): &(u16, String)) -> bool {
        match self.omitted {
            Some(name) => !body.contains(name),
            None => matches!(status, 401 | 403),
        }
    }
}

/// The body of a request for a group that names a topic.
fn topics_of_group(template: &str) -> Option<Value> {
    match template {
        path if path == routes::RESET_GROUP.path => {
            Some(json!({"to": "earliest", "topics": [{"topic": EXISTING.topic}], "dryRun": true}))
        }
        path if path == routes::POLL_GROUP.path => Some(json!({"topics": [EXISTING.topic]})),
        _ => None,
    }
}

/// Describes a request whose response depends on the permission for each item: the permissions that
/// it needs, the name that the response omits without them, and the body.
fn contents(items: Items) -> (Vec<Grant>, Option<&'static str>, Option<Value>) {
    let Names { topic, group, key, .. } = EXISTING;
    match items {
        Items::Listed(Topic) => (vec![(Describe, Topic, topic)], Some(topic), None),
        Items::Listed(Group) => (vec![(Describe, Group, group)], Some(group), None),
        Items::Keys => {
            let operations = json!([{"get": {"key": key}}, {"put": {"key": key, "value": true}}]);
            (vec![(Read, Key, key), (Write, Key, key)], None, Some(json!({"do": operations})))
        }
        Items::NewTopic => (vec![(Create, Topic, topic)], None, Some(json!({"topicName": topic}))),
        Items::WrittenTopics => {
            let records = json!({"topic": topic, "records": [{"value": "x"}]});
            (vec![(Write, Topic, topic)], None, Some(json!({"topics": [records]})))
        }
        _ => panic!("{items:?} is missing in the permission matrix"),
    }
}

/// Sends each request as all its users. Returns the differences from the expected results.
pub(super) async fn check(cluster: &SecureCluster, cases: &[Case], tokens: &Tokens) -> Vec<String> {
    let mut deviations = Vec::new();
    let unprivileged = Sender::User(&tokens[&Grants::new()]);
    for case in cases {
        let name = case.name();
        let mut expect = |is_expected: bool, sender: &str, response: &(u16, String)| {
            if !is_expected {
                deviations.push(format!("{name} as {sender}: {} {}", response.0, response.1));
            }
        };
        let response = case.send(cluster, Sender::Anonymous, MISSING).await;
        expect((response.0 != 401) == (case.right == Right::Anyone), "a client without login", &response);
        if case.right == Right::Node {
            for sender in [unprivileged, Sender::Administrator] {
                let response = case.send(cluster, sender, MISSING).await;
                expect(response.0 == 403, "a user", &response);
            }
            continue;
        }
        if !case.needed.is_empty() {
            // Errors do not show which resources exist.
            let (status, existing) = case.send(cluster, unprivileged, EXISTING).await;
            let missing = case.send(cluster, unprivileged, MISSING).await;
            let is_same = status == missing.0 && existing == MISSING.hide(&missing.1);
            expect(is_same, &format!("a user without permissions, who sees {existing}"), &missing);
        }
        for (grants, is_allowed) in users(&case.needed, &[]) {
            let response = case.send(cluster, Sender::User(&tokens[&grants]), case.names).await;
            expect(case.is_refused(&response) != is_allowed, &format!("{grants:?}"), &response);
        }
    }
    deviations
}
