//! Large clusters in three racks. `cargo xtask long size` prints the work for 10, 30 and 100
//! brokers.
//!
//! `DMQ_SIM_BROKERS` sets the number of brokers, and `DMQ_SIM_REPLICAS` the replicas of each.

use std::{collections::BTreeMap, time::Duration};

use broker::Settings;
use common::{BrokerId, Partition};
use drill::{RecordLoad, RecordWorkload};
use http_api::{AlterTopicRequest, CreateTopicRequest};
use metadata_client::{HttpClient, HttpRequest, api};
use metadata_node::simulation::NodeState;
use sim::{SimCluster, Stopwatch, eventually, report, scenario, scenario_with_nodes, sleep_ms};
use tokio::time::Instant;

use crate::support::{WAIT_TIMEOUT, metadata::create_topic, variable};

/// One metadata node in each rack.
const NODES: [u16; 3] = [1, 2, 3];

/// Lower ids would reach the address of the clients.
const FIRST_BROKER: u16 = 1_001;

/// After the loss of the controller's rack, an election and a whole session timeout pass.
const LEADERS_MS: u64 = 4_500;

/// Leadership returns to the preferred replicas every 30 s.
const BALANCE_MS: u64 = 35_000;

/// The longest time for which a write may wait in a rolling restart.
const RESTART_WRITE_WAIT: Duration = Duration::from_millis(500);

/// Returns the metadata node in the rack of a broker.
fn rack_of(broker: u16) -> u16 {
    1 + broker % 3
}

async fn start_brokers(cluster: &SimCluster, count: u16) -> Vec<u16> {
    let brokers: Vec<u16> = (FIRST_BROKER..FIRST_BROKER + count).collect();
    for id in &brokers {
        let settings = Settings {
            rack: Some(format!("rack-{}", rack_of(*id))),
            brokers: brokers.len(),
            shutdown_wait: Duration::from_secs(20),
            ..cluster.broker_settings(*id, &[])
        };
        cluster.launch_broker(settings).await;
    }
    for id in &brokers {
        cluster.wait_until_ready(*id).await;
    }
    brokers
}

async fn create(cluster: &SimCluster, name: &str, partitions: u16) {
    let request = CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(partitions.into()),
        replication_factor: Some(3),
        ..CreateTopicRequest::default()
    };
    cluster.call(api::create_topic(&request)).await;
}

/// A cluster, and the measurements of its current phase.
struct LargeCluster<'a> {
    cluster: &'a SimCluster,
    brokers: Vec<u16>,
    phase: Phase,
}

/// The counters at the start of a phase.
struct Phase {
    start: Instant,
    applied: u64,
    /// By metadata node and path.
    requests: BTreeMap<(u16, String), u64>,
}

impl LargeCluster<'_> {
    async fn controller(&self) -> (u16, NodeState) {
        self.cluster.observe_controller().await.expect("the cluster has a controller")
    }

    /// Reads all partitions from a node that is not the controller, whose work is measured.
    async fn partitions(&self, lost_node: Option<u16>) -> Vec<Partition> {
        let controller = self.cluster.observe_controller().await.map(|(id, _)| id);
        let node = NODES.into_iter().find(|id| ![controller, lost_node].contains(&Some(*id))).unwrap();
        let topics = api::topics().send(&HttpClient::default(), &self.cluster.url(node)).await.unwrap();
        topics.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    /// Fails if a broker other than these is not ONLINE, or if any is demoted.
    async fn assert_online_except(&self, absent: &[u16]) {
        let Some((_, state)) = self.cluster.observe_controller().await else { return };
        for id in self.brokers.iter().filter(|id| !absent.contains(id)) {
            assert!(state.online_brokers.contains(&BrokerId((*id).into())), "broker {id} is not ONLINE");
        }
        assert_eq!(state.demoted, [], "no broker is slow");
    }

    async fn wait_until_in_sync(&self, returning: &[u16]) {
        eventually("all replicas are in sync", async || {
            self.assert_online_except(returning).await;
            let (_, state) = self.controller().await;
            state.online_brokers.len() == self.brokers.len() && state.under_replicated == 0
        })
        .await;
    }

    async fn wait_until_balanced(&self) {
        let waited = Stopwatch::start();
        while self.partitions(None).await.iter().any(|it| it.leader != it.replicas.first().copied()) {
            waited.assert_ms(0..=BALANCE_MS);
            self.assert_online_except(&[]).await;
            sleep_ms(500).await;
        }
    }

    async fn assert_healthy(&self) {
        let diagnosis = self.cluster.call(api::problems()).await;
        assert!(diagnosis.answer.healthy, "{:#?}", diagnosis.problems);
    }

    /// Returns the number of requests that a node has served for each path.
    async fn requests(&self, node: u16) -> BTreeMap<(u16, String), u64> {
        let scrape = HttpRequest::get(format!("{}/metrics", self.cluster.url(node)));
        let text = String::from_utf8(HttpClient::default().send(scrape).await.unwrap().body.into()).unwrap();
        let mut counts = BTreeMap::new();
        for line in text.lines().filter(|line| line.starts_with("dmq_request_duration_seconds_count")) {
            let path = line.split('"').find(|label| label.starts_with('/')).unwrap_or("other");
            let count: u64 = line.rsplit(' ').next().unwrap().parse().unwrap();
            *counts.entry((node, path.to_owned())).or_default() += count;
        }
        counts
    }

    async fn begin_phase(&mut self, running_nodes: &[u16]) {
        let mut requests = BTreeMap::new();
        for node in running_nodes {
            requests.extend(self.requests(*node).await);
        }
        self.cluster.take_usage(&[&NODES, &self.brokers[..3]].concat()).await;
        self.phase = Phase { start: Instant::now(), applied: self.controller().await.1.applied, requests };
    }

    /// Prints the work since the start of the phase.
    async fn end_phase(&self, name: &str, result: &str) {
        let usage = self.cluster.take_usage(&[]).await;
        let seconds = self.phase.start.elapsed().as_secs_f64();
        let (controller, state) = self.controller().await;
        let mut requests: Vec<(u64, String)> = (self.requests(controller).await.into_iter())
            .map(|(key, count)| (count - self.phase.requests.get(&key).unwrap_or(&0), key.1))
            .filter(|(count, _)| *count > 0)
            .collect();
        requests.sort_by(|one, other| other.cmp(one));
        let rate = |count: u64| count as f64 / seconds;
        let is_broker = |id: u16| id >= FIRST_BROKER;
        let mesh = usage.sum(|from, to| is_broker(from) && is_broker(to));
        let percent = |id: &u16| 100.0 * usage.cpu[id].total.as_secs_f64() / seconds;
        report(&format!("{} brokers, {name}, {seconds:.2} s: {result}", self.brokers.len()));
        report(&format!(
            "  controller: {:.0} requests/s, {} Raft entries, {:.0} kB/s in, {:.0} kB/s out, {:.1} % of a core, \
             longest step {} ms",
            rate(requests.iter().map(|(count, _)| count).sum()),
            state.applied - self.phase.applied,
            rate(usage.sum(|_, to| to == controller).bytes) / 1e3,
            rate(usage.sum(|from, _| from == controller).bytes) / 1e3,
            percent(&controller),
            usage.cpu[&controller].longest_step.as_millis(),
        ));
        report(&format!("  most requests: {:?}", &requests[..requests.len().min(4)]));
        report(&format!(
            "  brokers: {} connections and {:.0} kB/s between them, each {:.1} % of a core",
            mesh.connections,
            rate(mesh.bytes) / 1e3,
            self.brokers[..3].iter().map(percent).fold(0.0, f64::max),
        ));
    }

    /// Returns the longest time for which a write of this phase has waited.
    fn longest_write(&self, records: &RecordWorkload) -> Duration {
        records.history().latency(self.phase.start.., 100).expect("the producers have written records")
    }

    /// Cuts the power of the controller and of a third of the brokers, and restores it later.
    async fn lose_a_rack(&mut self, records: &RecordWorkload) {
        let (node, _) = self.controller().await;
        let rack: Vec<u16> = self.brokers.iter().copied().filter(|id| rack_of(*id) == node).collect();
        let other_nodes: Vec<u16> = NODES.into_iter().filter(|id| *id != node).collect();
        let servers = [&[node], &rack[..]].concat();

        self.begin_phase(&NODES).await;
        let lost = Stopwatch::start();
        futures_util::future::join_all(servers.iter().map(|id| self.cluster.cut_power(*id))).await;
        let is_led = |it: &Partition| it.leader.is_some_and(|id| !rack.contains(&id.0.try_into().unwrap()));
        while !self.partitions(Some(node)).await.iter().all(is_led) {
            lost.assert_ms(0..=LEADERS_MS);
            sleep_ms(100).await;
        }
        let leaders_ms = lost.elapsed_ms();
        while lost.elapsed_ms() < 10_000 {
            self.assert_online_except(&rack).await;
            sleep_ms(10).await;
        }
        assert!(records.wait_for_progress(Duration::from_secs(2)).await, "all partitions accept writes");
        let write = self.longest_write(records);
        self.end_phase("loss of a rack", &format!("leaders after {leaders_ms} ms, longest write {write:?}"))
            .await;

        self.begin_phase(&other_nodes).await;
        let restored = Stopwatch::start();
        futures_util::future::join_all(servers.iter().map(|id| self.cluster.start(*id))).await;
        self.wait_until_in_sync(&rack).await;
        let in_sync_ms = restored.elapsed_ms();
        self.cluster.wait_until_ready(node).await;
        self.wait_until_balanced().await;
        let write = self.longest_write(records);
        self.end_phase("its return", &format!("in sync after {in_sync_ms} ms, longest write {write:?}"))
            .await;
    }

    async fn restart_each_broker(&mut self, records: &RecordWorkload) {
        self.begin_phase(&NODES).await;
        for id in &self.brokers {
            self.cluster.extend_deadline(10_000);
            self.cluster.restart(*id).await;
            self.wait_until_in_sync(&[*id]).await;
        }
        assert!(records.wait_for_progress(WAIT_TIMEOUT).await);
        let write = self.longest_write(records);
        self.end_phase("rolling restart", &format!("longest write {write:?}")).await;
        assert!(write <= RESTART_WRITE_WAIT, "a write has waited for {write:?}");
        self.wait_until_balanced().await;
    }
}

#[test]
fn a_cluster_survives_the_loss_of_a_rack_and_a_rolling_restart() {
    let count: u16 = variable("DMQ_SIM_BROKERS").unwrap_or(6);
    let replicas: u16 = variable("DMQ_SIM_REPLICAS").unwrap_or(100);
    scenario_with_nodes(3, async move |cluster| {
        let brokers = start_brokers(cluster, count).await;
        // Each broker leads two partitions with writes. All others are idle.
        create(cluster, "load", 2 * count).await;
        for topic in 0..count {
            create(cluster, &format!("idle-{topic}"), replicas / 3 - 2).await;
        }
        let bootstrap = brokers[..3].iter().map(|id| cluster.kafka_address(*id)).collect();
        let phase = Phase { start: Instant::now(), applied: 0, requests: BTreeMap::new() };
        let mut large = LargeCluster { cluster, brokers, phase };
        sleep_ms(3_000).await;
        large.begin_phase(&NODES).await;
        large.assert_healthy().await;
        large.end_phase("one diagnosis", "healthy").await;

        let partitions = large.partitions(None).await.len();
        large.begin_phase(&NODES).await;
        sleep_ms(5_000).await;
        large.end_phase("idle", &format!("{partitions} partitions")).await;

        let load = RecordLoad::LIGHT.with_pause(Some(Duration::from_millis(500)));
        let records = RecordWorkload::start(bootstrap, "load".to_owned(), (2 * count).into(), load);
        assert!(records.wait_for_progress(WAIT_TIMEOUT).await);
        large.lose_a_rack(&records).await;
        large.restart_each_broker(&records).await;
        large.assert_healthy().await;

        let verdicts = records.finish(WAIT_TIMEOUT).await.unwrap();
        for (partition, verdict) in &verdicts {
            assert!(verdict.is_pass() && verdict.refused + verdict.unknown == 0, "{partition}: {verdict:?}");
        }
        let acknowledged: usize = verdicts.values().map(|verdict| verdict.acknowledged).sum();
        report(&format!("{count} brokers: all {acknowledged} records are stored once and in order"));
    });
}

/// The controller sends at most 64 pushes at once.
#[test]
fn all_of_70_brokers_get_pushes_while_the_metadata_keeps_changing() {
    scenario(async |cluster| {
        let brokers = start_brokers(cluster, 70).await;
        create_topic(cluster, "orders", 1, &[FIRST_BROKER.into()]).await;
        let http = HttpClient::default();
        let last = cluster.url(*brokers.last().unwrap());
        let mut versions = Vec::new();
        for change in 0..40 {
            let configs = [("retention.ms".to_owned(), Some((1_000_000 + change).to_string()))].into();
            cluster
                .call(api::alter_topic("orders", &AlterTopicRequest { configs, ..Default::default() }))
                .await;
            versions.push(cluster.call(api::raft_status()).await.metadata_version);
            sleep_ms(20).await;
            let known = api::storage_status().send(&http, &last).await.unwrap().metadata_version;
            // Eight changes take about 250 ms, half of the time between two heartbeats.
            let missing = versions.iter().filter(|version| **version > known).count();
            assert!(missing < 8, "the last broker lacks {missing} changes");
        }
    });
}
