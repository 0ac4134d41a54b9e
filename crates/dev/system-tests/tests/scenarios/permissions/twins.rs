//! Twin clusters: each resource of [`HIDDEN`] exists in one of them and is missing in the other.
//! Users without permissions on the resource get identical responses from both.

use std::{collections::BTreeSet, fmt::Write as _};

use access::{
    Operation,
    ResourceType::{self, Group, Key, Topic, TransactionalId},
};
use tokio::join;
use uuid::Uuid;

use super::{
    EXISTING, Grant, Grants, Names,
    cluster::{END_OF_KEYS, SecureCluster, Sender, Tokens},
    kafka, rest,
};

/// The resources that exist in only one cluster. Those of [`EXISTING`] exist in both.
///
/// No topic has the id. Topic ids are random, so a client that knows one knows that its topic
/// exists.
const HIDDEN: Names = Names {
    topic: "payroll",
    topic_id: Uuid::from_u128(11),
    group: "auditors",
    transactional_id: "settler",
    key: "salary-limit",
};

/// Fields whose values differ between any two clusters: addresses, random ids, times, and positions
/// in the log of the metadata.
const VARYING: &[&str] = &[
    // Kafka responses.
    " port: ",
    " cluster_id: ",
    " finalized_features_epoch: ",
    " producer_id: ",
    " topic_id: ",
    // REST responses.
    "\"port\":",
    "\"kafkaPort\":",
    "\"controllerUrl\":",
    "\"controllerTerm\":",
    "\"timestamp\":",
    "\"lastHeartbeat\":",
    "\"lastCaughtUp\":",
    "\"committedAt\":",
    "\"unchangedSince\":",
    "\"stateText\":",
    "\"lagMs\":",
    "\"staleMs\":",
    "\"stateMs\":",
    "\"brokerEpoch\":",
    "\"metadataVersion\":",
    "\"revision\":",
    "\"createdRevision\":",
    "\"incarnationId\":",
    "\"directoryId\":",
    "\"publicKey\":",
    "\"topicId\":",
    "\"session\":",
    // Server-sent events.
    "\nid:",
];

/// Headers with such values.
const VARYING_HEADERS: [&str; 5] =
    ["date:", "content-length:", "x-controller-url:", "x-cluster-id:", "x-quorum-id:"];

/// A cluster with its users.
struct Twin {
    cluster: SecureCluster,
    tokens: Tokens,
}

impl Twin {
    async fn start(hidden: Option<Names>) -> Self {
        let cluster = SecureCluster::start().await;
        if let Some(hidden) = hidden {
            cluster.create(hidden).await;
        }
        let tokens = cluster.add_users(BTreeSet::from([Grants::new(), all_on_existing()])).await;
        Self { cluster, tokens }
    }

    /// Returns the responses to a request in all its versions.
    async fn call(&self, case: &kafka::Case, grants: &Grants) -> String {
        let mut client = self.cluster.log_in(&self.tokens[grants]).await;
        mask(&case.send_all_versions(&mut client).await.join("\n"))
    }

    /// Returns the response to a REST request. `None`: the client does not log in.
    async fn send(&self, case: &rest::Case, grants: Option<&Grants>, names: Names) -> String {
        let sender = grants.map_or(Sender::Anonymous, |grants| Sender::User(&self.tokens[grants]));
        comparable(&case.respond(&self.cluster, sender, names).await)
    }
}

/// All permissions on the resources that exist in both clusters.
fn all_on_existing() -> Grants {
    let operations = Operation::VALUES.iter().copied();
    let operations = operations.filter(|it| (Operation::Read..=Operation::IdempotentWrite).contains(it));
    let kinds = [Topic, Group, TransactionalId, Key];
    let grants = operations.flat_map(|operation| {
        kinds.into_iter().filter_map(move |kind| Some((operation, kind, name_of(EXISTING, kind)?)))
    });
    grants.collect()
}

fn name_of(names: Names, kind: ResourceType) -> Option<&'static str> {
    match kind {
        Topic => Some(names.topic),
        Group => Some(names.group),
        TransactionalId => Some(names.transactional_id),
        Key => Some(names.key),
        _ => None,
    }
}

/// Whether a request needs a permission on a hidden resource.
fn needs_hidden(needed: &[Grant], names: Names) -> bool {
    needed.iter().any(|(_, kind, _)| name_of(names, *kind) != name_of(EXISTING, *kind))
}

/// Replaces the values of fields that differ between any two clusters.
fn mask(text: &str) -> String {
    VARYING.iter().fold(text.to_owned(), |text, field| {
        let mut parts = text.split(*field);
        let mut masked = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end = part.find([',', '}', ']', '\n']).unwrap_or(part.len());
            // Writing to a String cannot fail.
            let _ = write!(masked, "{field}_{}", &part[end..]);
        }
        masked
    })
}

/// Removes everything from an HTTP response that differs between any two clusters.
fn comparable(response: &str) -> String {
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let varies = |line: &&str| VARYING_HEADERS.iter().any(|name| line.to_lowercase().starts_with(*name));
    let head: Vec<_> = head.lines().filter(|line| !varies(line)).collect();
    // The test stops reading a stream in its last event. The explanation of a group contains times,
    // and follows from the fields before it.
    let body = [END_OF_KEYS, "\"explanation\":"]
        .into_iter()
        .fold(body, |body, end| body.split_once(end).map_or(body, |(start, _)| start));
    // The length of a chunk depends on the masked values.
    let is_length = |line: &&str| {
        line.strip_suffix('\r').is_some_and(|length| length.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let body: Vec<_> = body.split('\n').filter(|line| !is_length(line)).collect();
    format!("{}\n\n{}", head.join("\n"), mask(&body.join("\n")))
}

/// Returns a description if the responses differ.
fn difference(request: &str, user: &str, with: &str, without: &str) -> Option<String> {
    (with != without).then(|| format!("{request} as {user}:\n{with}\nbut without the resource:\n{without}"))
}

/// Compares all requests of a user without permissions, and of a client that has not logged in.
async fn compare_strangers(with: &Twin, without: &Twin) -> Vec<String> {
    let none = Grants::new();
    let mut differences = Vec::new();
    for case in kafka::cases(HIDDEN) {
        let (one, other) = join!(with.call(&case, &none), without.call(&case, &none));
        differences.extend(difference(case.name(), "a user without permissions", &one, &other));
    }
    let (cases, other_cases) = join!(rest::cases(&with.cluster), rest::cases(&without.cluster));
    for (case, other_case) in cases.iter().zip(&other_cases) {
        for (user, grants) in [("a user without permissions", Some(&none)), ("a client without login", None)]
        {
            let (one, other) =
                join!(with.send(case, grants, HIDDEN), without.send(other_case, grants, HIDDEN));
            differences.extend(difference(&case.name(), user, &one, &other));
        }
    }
    differences
}

/// Compares the requests that combine a hidden resource with others, on which the user has all
/// permissions. Also compares the lists, and a group that has read the hidden topic.
async fn compare_neighbors(with: &Twin, without: &Twin) -> Vec<String> {
    let all = all_on_existing();
    let mut differences = Vec::new();
    let (cases, other_cases) = join!(rest::cases(&with.cluster), rest::cases(&without.cluster));
    for names in [
        Names { topic: HIDDEN.topic, topic_id: HIDDEN.topic_id, ..EXISTING },
        Names { group: HIDDEN.group, ..EXISTING },
        Names { transactional_id: HIDDEN.transactional_id, ..EXISTING },
        Names { key: HIDDEN.key, ..EXISTING },
    ] {
        let user = format!("a user without permissions on a resource of {names:?}");
        for case in kafka::cases(names) {
            if case.is_list() || needs_hidden(case.needed(), names) {
                let (one, other) = join!(with.call(&case, &all), without.call(&case, &all));
                differences.extend(difference(case.name(), &user, &one, &other));
            }
        }
        for (case, other_case) in cases.iter().zip(&other_cases) {
            if case.is_list() || case.describes_group() || needs_hidden(case.needed(), names) {
                let (one, other) =
                    join!(with.send(case, Some(&all), names), without.send(other_case, Some(&all), names));
                differences.extend(difference(&case.name(), &user, &one, &other));
            }
        }
    }
    differences
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_do_not_show_whether_a_hidden_resource_exists() {
    let (with, without) = join!(Box::pin(Twin::start(Some(HIDDEN))), Box::pin(Twin::start(None)));
    let mut differences = Box::pin(compare_strangers(&with, &without)).await;
    differences.extend(Box::pin(compare_neighbors(&with, &without)).await);
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n\n"));
}
