//! The queries of the Grafana dashboards and of the alert rules, on the metrics of a real cluster.
//! Each metric and each label in a query must exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use metadata_client::api;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    metrics::Scrape,
    shell::{self, Shell},
    topic,
};

/// The beginnings of the names of all metrics. Prometheus itself creates others, such as `up`.
const PREFIXES: [&str; 3] = ["dmq_", "kafka_", "process_"];

/// The labels that Prometheus adds to all metrics.
const LABELS_OF_PROMETHEUS: [&str; 2] = ["instance", "job"];

/// The metrics that a healthy cluster without certificates lacks, and their labels.
const RARE_METRICS: [(&str, &[&str]); 2] = [
    ("dmq_certificate_expires_seconds", &["file"]),
    ("dmq_problem", &["kind", "subject", "level", "runbook"]),
];

/// The labels of each metric.
type Labels = BTreeMap<String, BTreeSet<String>>;

/// A query of a panel or of an alert rule.
struct Query {
    text: String,
    /// The legend or the annotations. Labels are in `{{ }}`.
    template: String,
}

fn is_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn trim(text: &str) -> &str {
    text.trim_matches(|letter: char| !is_word(letter))
}

impl Query {
    /// Returns the metrics with the labels in their selectors.
    fn selectors(&self) -> Vec<(&str, Vec<&str>)> {
        let mut end = 0;
        let mut found = Vec::new();
        for piece in self.text.split_inclusive(|letter: char| !is_word(letter)) {
            end += piece.len();
            let name = trim(piece);
            if !PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                continue;
            }
            let selector = if piece.ends_with('{') { self.text[end..].split('}').next() } else { None };
            let conditions = selector.into_iter().flat_map(|selector| selector.split(','));
            found.push((name, conditions.map(|it| trim(it.split(['=', '!']).next().unwrap())).collect()));
        }
        found
    }

    /// Returns the labels by which the query groups its result.
    fn groups(&self) -> Vec<&str> {
        let lists = self.text.split(" by (").skip(1).map(|rest| rest.split(')').next().unwrap());
        lists.flat_map(|list| list.split(',')).map(trim).collect()
    }

    /// Returns the labels of the result that people see.
    fn shown_labels(&self) -> Vec<&str> {
        let fields = self.template.split("{{").skip(1).map(|rest| rest.split("}}").next().unwrap().trim());
        fields.filter(|it| !it.starts_with("$value")).map(|it| it.trim_start_matches("$labels.")).collect()
    }

    /// Returns the metrics and labels that do not exist.
    fn problems(&self, labels: &Labels) -> Vec<String> {
        let mut problems = Vec::new();
        let mut known = BTreeSet::from(LABELS_OF_PROMETHEUS);
        for (name, conditions) in self.selectors() {
            let Some(labels) = labels.get(name) else {
                problems.push(format!("{name} does not exist: {}", self.text));
                continue;
            };
            known.extend(labels.iter().map(String::as_str));
            let unknown = conditions.into_iter().filter(|label| !known.contains(label));
            problems.extend(unknown.map(|label| format!("{name} has no label {label}: {}", self.text)));
        }
        let groups = self.groups();
        let is_shown =
            |label: &&str| if groups.is_empty() { known.contains(label) } else { groups.contains(label) };
        let missing = groups.iter().filter(|label| !known.contains(*label));
        problems.extend(missing.map(|label| format!("no metric has the label {label}: {}", self.text)));
        let missing = self.shown_labels().into_iter().filter(|label| !is_shown(label));
        problems.extend(missing.map(|label| format!("the result has no label {label}: {}", self.text)));
        problems
    }
}

/// Reads the queries of all dashboards and alert rules.
fn queries() -> Vec<Query> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/grafana");
    let rules = std::fs::read_to_string(directory.join("alerts.yml")).unwrap();
    let rules: Value = serde_saphyr::from_str(&rules).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let rules = rules["groups"][0]["rules"].as_array().unwrap().iter();
    let mut queries: Vec<Query> = rules
        .map(|rule| Query {
            text: text(&rule["expr"]).replace("dmq:", "dmq_"),
            template: rule["annotations"].to_string(),
        })
        .collect();
    for file in std::fs::read_dir(directory.join("dashboards")).unwrap() {
        let dashboard = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
        let panels = dashboard["panels"].as_array().unwrap().iter();
        let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
        let query =
            |target: &Value| Query { text: text(&target["expr"]), template: text(&target["legendFormat"]) };
        queries.extend(targets.map(query));
    }
    queries
}

/// Returns the labels of all metrics of the cluster.
async fn read_labels(http: &reqwest::Client, urls: &[String]) -> Labels {
    let owned = |labels: &[&str]| labels.iter().map(|it| (*it).to_owned()).collect();
    let mut labels = Labels::from(RARE_METRICS.map(|(name, labels)| (name.to_owned(), owned(labels))));
    for url in urls {
        for series in Scrape::fetch(http, url).await.series() {
            let (name, pairs) = series.split_once('{').unwrap_or((series, ""));
            // Every second part is a value.
            let names = pairs.split('"').step_by(2).map(trim).filter(|label| !label.is_empty());
            labels.entry(name.to_owned()).or_default().extend(names.map(str::to_owned));
        }
    }
    labels
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dashboards_and_alerts_use_existing_metrics() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic("orders", 1, 3))).await.unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let urls: Vec<String> = cluster.local().members().into_iter().map(|member| member.url).collect();
    let broker = cluster.config().brokers[0].url.clone();
    let post = async |path: &str, body: Value| -> Value {
        let response = http.post(format!("{broker}/api/v1/{path}")).json(&body).send().await.unwrap();
        response.error_for_status().unwrap().json().await.unwrap()
    };
    // The metrics of a group exist when it has committed an offset and is behind.
    post("topics/orders/records", json!({"records": [{"value": 1}, {"value": 2}]})).await;
    let poll = json!({"topics": ["orders"], "maxRecords": 1, "maxWaitMs": 30_000, "leaseMs": 60_000});
    let polled = post("groups/billing/poll", poll).await;
    post("groups/billing/ack", json!({"lease": polled["lease"]})).await;
    // The bytes that a topic has sent exist when a Kafka client has read it.
    shell::records(&Shell::new(&mut cluster), "orders").await;

    let queries = queries();
    assert!(queries.len() > 40, "{} queries", queries.len());
    eventually("all metrics of the queries exist", DEADLINE, async || {
        let labels = read_labels(&http, &urls).await;
        let problems: Vec<String> = queries.iter().flat_map(|query| query.problems(&labels)).collect();
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
    })
    .await;
}

#[test]
fn unknown_metrics_and_labels_are_found() {
    let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
    let labels = Labels::from([("dmq_a".to_owned(), names(&["topic", "state"]))]);
    let problems = |text: &str, template: &str| {
        Query { text: text.to_owned(), template: template.to_owned() }.problems(&labels).len()
    };
    let shown = "{{ $labels.topic }} of {{instance}}: {{ $value | humanize }}";
    assert_eq!(problems("rate(dmq_a{state!=\"x\", job=\"y\"}[1m]) > 0", shown), 0);
    assert_eq!(problems("sum by (topic, state) (dmq_a)", "{{topic}}"), 0);
    assert_eq!(problems("dmq_a / dmq_b", ""), 1);
    assert_eq!(problems("dmq_a{stat=\"x\"}", ""), 1);
    assert_eq!(problems("sum by (stat) (dmq_a)", ""), 1);
    assert_eq!(problems("sum by (state) (dmq_a)", "{{topic}}"), 1);
}
