//! The metrics of real brokers and nodes: values that change with the load, and documentation of
//! each metric.

use std::{collections::BTreeMap, path::Path};

use common::PartitionId;
use kafka_client::NewRecord;
use metadata_client::api;
use testkit::{Cluster, DEADLINE, Storage, wait_until, within_one_term};

use crate::{
    dmq,
    producing::producer,
    shell::{self, Shell},
    topic,
};

const RECORDS: f64 = 20.0;

/// The metrics of one process.
pub(crate) struct Scrape {
    /// Values by name and labels, as in the text.
    values: BTreeMap<String, f64>,
    /// Help texts by name.
    help: BTreeMap<String, String>,
}

impl Scrape {
    pub(crate) async fn fetch(http: &reqwest::Client, url: &str) -> Self {
        let response = http.get(format!("{url}/metrics")).send().await.unwrap().error_for_status().unwrap();
        let text = response.text().await.unwrap();
        assert!(text.ends_with("# EOF\n"), "{text}");
        let mut values = BTreeMap::new();
        let mut help = BTreeMap::new();
        for line in text.lines() {
            if let Some((name, words)) = line.strip_prefix("# HELP ").and_then(|rest| rest.split_once(' ')) {
                let before = help.insert(name.to_owned(), words.to_owned());
                assert_eq!(before, None, "{name} has two help texts");
            } else if let Some((series, value)) = line.rsplit_once(' ').filter(|_| !line.starts_with('#')) {
                values.insert(series.to_owned(), value.parse().unwrap());
            }
        }
        Self { values, help }
    }

    /// The sum of all series that start with this text.
    fn sum(&self, prefix: &str) -> f64 {
        self.values.iter().filter(|(series, _)| series.starts_with(prefix)).map(|(_, value)| value).sum()
    }

    /// The names and labels of all series, as in the text.
    pub(crate) fn series(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// The value of one series.
    pub(crate) fn value(&self, series: &str) -> Option<f64> {
        self.values.get(series).copied()
    }
}

/// The metrics of several processes.
struct Scrapes(Vec<Scrape>);

impl Scrapes {
    async fn fetch(http: &reqwest::Client, urls: &[String]) -> Self {
        let mut all = Vec::new();
        for url in urls {
            all.push(Scrape::fetch(http, url).await);
        }
        Self(all)
    }

    fn sum(&self, prefix: &str) -> f64 {
        self.0.iter().map(|scrape| scrape.sum(prefix)).sum()
    }

    /// The values of one series, of all processes that report it.
    fn values(&self, series: &str) -> Vec<f64> {
        self.0.iter().filter_map(|scrape| scrape.value(series)).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_follow_the_load_and_are_documented() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic("measured", 1, 3))).await.unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let members = cluster.local().members().into_iter();
    let urls: Vec<String> = members.filter(|it| it.name.starts_with("broker-")).map(|it| it.url).collect();
    let before = Scrapes::fetch(&http, &urls).await;
    write(&cluster).await;
    // As in Kafka, the traffic to followers has its own counter.
    let written = Scrapes::fetch(&http, &urls).await;
    assert_eq!(written.sum("kafka_server_brokertopicmetrics_bytesout_total{topic=\"measured\"}"), 0.0);
    shell::records(&Shell::new(&mut cluster), "measured").await;
    let records = format!("{}/api/v1/topics/measured/partitions/0/records", urls[0]);
    http.get(records).send().await.unwrap().error_for_status().unwrap();
    let after = Scrapes::fetch(&http, &urls).await;

    let grew = |series: &str| after.sum(series) - before.sum(series);
    assert_eq!(grew("kafka_server_brokertopicmetrics_messagesin_total{topic=\"measured\"}"), RECORDS);
    let moving = [
        "kafka_server_brokertopicmetrics_bytesin_total{topic=\"measured\"}",
        "kafka_server_brokertopicmetrics_bytesout_total{topic=\"measured\"}",
        "kafka_server_brokertopicmetrics_replicationbytesin_total",
        "kafka_server_brokertopicmetrics_replicationbytesout_total",
        "kafka_server_brokertopicmetrics_totalproducerequests_total",
        "kafka_server_brokertopicmetrics_totalfetchrequests_total",
        "dmq_request_duration_seconds_count{api=\"Produce\"}",
        "dmq_http_request_duration_seconds_count{method=\"GET\",path=\"/api/v1/topics/{topic}/partitions/{partition}/records\",status=\"2xx\"}",
        "kafka_log_log_size{topic=\"measured\",partition=\"0\"}",
        "dmq_log_size_bytes",
    ];
    for series in moving {
        assert!(grew(series) > 0.0, "{series} does not increase");
    }
    let partition = |name: &str| format!("{name}{{topic=\"measured\",partition=\"0\"}}");
    assert_eq!(after.values(&partition("kafka_topic_partition_current_offset")), [RECORDS]);
    assert_eq!(after.values(&partition("kafka_topic_partition_oldest_offset")), [0.0]);
    assert_eq!(after.values(&partition("kafka_topic_partition_replicas")), [3.0]);
    assert_eq!(after.values(&partition("kafka_cluster_partition_replicascount")), [3.0]);
    assert_eq!(after.values("kafka_log_logmanager_offlinelogdirectorycount"), [0.0; 3]);
    assert_eq!(after.values(&partition("kafka_topic_partition_in_sync_replica")), [3.0]);
    assert_eq!(after.sum("kafka_server_replicamanager_underreplicatedpartitions"), 0.0);
    assert_eq!(after.sum("kafka_server_replicamanager_leadercount"), 1.0);

    check_metrics_of_a_lost_replica(&mut cluster, &http, &urls).await;
    check_metrics_of_the_quorum(&mut cluster, &http).await;
    let (_, node) = within_one_term(cluster.observer(), async |leader| {
        let node = Scrape::fetch(&http, &leader.url).await;
        let active = node.value("kafka_controller_kafkacontroller_activecontrollercount");
        if active == Some(1.0) { Ok(node) } else { Err(format!("the leader reports {active:?}")) }
    })
    .await;
    assert_eq!(node.value("kafka_controller_kafkacontroller_offlinepartitionscount"), Some(0.0));
    check_documentation(&after.0[0], &node);
}

/// Only the controller reports metrics of the whole cluster and of the leader's work.
async fn check_metrics_of_the_quorum(cluster: &mut Cluster, http: &reqwest::Client) {
    let members = cluster.local().members().into_iter();
    let urls: Vec<String> = members.filter(|it| it.name.starts_with("metadata-")).map(|it| it.url).collect();
    wait_until("two brokers are ONLINE", DEADLINE, async || {
        Scrapes::fetch(http, &urls).await.values("kafka_brokers") == [2.0]
    })
    .await;
    let nodes = Scrapes::fetch(http, &urls).await;
    assert_eq!(nodes.values("dmq_brokers_registered"), [3.0; 3]);
    assert_eq!(nodes.values("kafka_controller_controllerstats_uncleanleaderelections_total"), [0.0; 3]);
    wait_until("the leader reports commits", DEADLINE, async || {
        // The request is refused because the topic exists, but the refusal is committed too.
        let _ = cluster.client().call(&api::create_topic(&topic("measured", 1, 3))).await;
        let nodes = Scrapes::fetch(http, &urls).await;
        ["commit_latency_avg", "append_records_rate"].iter().all(|name| {
            nodes.values(&format!("kafka_server_raftmetrics_{name}")).iter().any(|value| *value > 0.0)
        })
    })
    .await;
}

async fn write(cluster: &Cluster) {
    let producer = producer(cluster);
    let record = NewRecord { value: Some(b"value"), ..NewRecord::default() };
    for _ in 0..RECORDS as usize {
        let sent = producer.send("measured", Some(PartitionId(0)), &record).await.unwrap();
        sent.acked().await.unwrap();
    }
}

/// After a broker is killed, its partitions are under-replicated and its lag increases.
async fn check_metrics_of_a_lost_replica(cluster: &mut Cluster, http: &reqwest::Client, urls: &[String]) {
    let info = cluster.client().call(&api::topic("measured")).await.unwrap();
    let leader = info.partitions[0].leader.unwrap();
    let follower = *info.partitions[0].replicas.iter().find(|id| **id != leader).unwrap();
    cluster.kill(&testkit::cluster::broker_name(follower)).await;
    let position = cluster.config().brokers.iter().position(|broker| broker.id == follower).unwrap();
    let urls: Vec<String> =
        urls.iter().enumerate().filter(|(at, _)| *at != position).map(|(_, url)| url.clone()).collect();
    wait_until("the partition is under-replicated", DEADLINE, async || {
        let current = Scrapes::fetch(http, &urls).await;
        current.sum("kafka_server_replicamanager_underreplicatedpartitions") == 1.0
            && current.sum("kafka_topic_partition_under_replicated_partition{topic=\"measured\"") == 1.0
            && current.sum("kafka_server_replicamanager_atminisrpartitioncount") == 1.0
    })
    .await;
    write(cluster).await;
    let lag = format!("dmq_replica_lag{{topic=\"measured\",partition=\"0\",replica=\"{follower}\"}}");
    wait_until("the leader reports the lag", DEADLINE, async || {
        Scrapes::fetch(http, &urls).await.values(&lag) == [RECORDS]
    })
    .await;
}

/// Checks that the documentation contains each metric with its help text, and checks the units.
fn check_documentation(broker: &Scrape, node: &Scrape) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
    let page = std::fs::read_to_string(page).unwrap();
    let missing: Vec<String> = [broker, node]
        .into_iter()
        .flat_map(|scrape| &scrape.help)
        .map(|(name, help)| format!("| `{name}` | {} |", help.trim_end_matches('.')))
        .filter(|row| !page.contains(row))
        .collect();
    assert!(missing.is_empty(), "missing in docs/reference/metrics.md:\n{}", missing.join("\n"));
    for name in broker.help.keys().chain(node.help.keys()) {
        let units = ["ms", "us", "millis", "micros", "milliseconds", "microseconds", "nanoseconds"];
        assert!(!name.split('_').any(|word| units.contains(&word)), "{name} must be in seconds");
    }
}
