//! Benchmarks of the control plane over REST, as a client sees it.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use bench::{
    Measurement, Measurements, Measuring,
    http_load::{self, Connection, LoadLimit, resolve, write_request},
    measurement::{latency_histogram, record},
};
use clap::ValueEnum;
use common::{BrokerId, BrokerStatus};
use drill::{DrillCluster, DrillError, progress};
use http_api::routes;
use metadata_client::{MetadataClient, api};
use serde_json::json;

use super::failover;

/// Number of topics whose settings are changed. It is large enough that clients do not wait for
/// each other.
const CONFIG_TOPICS: usize = 64;

/// Maximum number of restarts of the whole cluster.
const RESTARTS_MAX: u32 = 5;

/// Number of samples where a single client sends one request at a time.
const SEQUENTIAL_SAMPLES: u64 = 50;

/// A part of the benchmark. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum MetadataPart {
    /// Time to find the controller
    Discovery,
    /// One client that changes a setting repeatedly
    Commit,
    /// 256 clients that change settings
    Commits,
    /// 64 clients that send heartbeats
    Heartbeats,
    /// 64 clients that create topics
    Topics,
    /// Time to pull a full metadata image with 10,000 partitions, and the changes to one topic
    Pull,
    /// Time from startup until all processes are ready (temporary clusters only)
    Start,
    /// Time from SIGKILL of the controller to the next acknowledged write (temporary clusters only)
    Failover,
    /// Time from SIGKILL of a broker to OFFLINE and to new partition leaders (temporary clusters
    /// only)
    BrokerKill,
}

impl MetadataPart {
    /// Parts that do not stop processes.
    const NON_DISRUPTIVE: [Self; 6] =
        [Self::Discovery, Self::Commit, Self::Commits, Self::Heartbeats, Self::Topics, Self::Pull];
    /// Parts that stop processes.
    const DISRUPTIVE: [Self; 3] = [Self::Failover, Self::BrokerKill, Self::Start];

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct MetadataOptions {
    /// Parts to measure; empty for all that the cluster allows.
    pub parts: Vec<MetadataPart>,
    /// Number of times a process is killed in each failure test.
    pub kills: u32,
    /// Duration of each load test.
    pub duration: Duration,
}

impl MetadataOptions {
    /// Splits the selected parts into non-disruptive and disruptive ones.
    fn split_parts(&self, can_stop: bool) -> Result<(Vec<MetadataPart>, Vec<MetadataPart>), DrillError> {
        if self.parts.is_empty() {
            let disruptive = if can_stop { MetadataPart::DISRUPTIVE.to_vec() } else { Vec::new() };
            return Ok((MetadataPart::NON_DISRUPTIVE.to_vec(), disruptive));
        }
        let (disruptive, non_disruptive): (Vec<_>, Vec<_>) =
            self.parts.iter().copied().partition(|part| MetadataPart::DISRUPTIVE.contains(part));
        match disruptive.first() {
            Some(part) if !can_stop => {
                Err(DrillError::usage(format!("{} stops processes, so it requires --ephemeral", part.name())))
            }
            _ => Ok((non_disruptive, disruptive)),
        }
    }
}

/// Measures the control plane. `cluster` is the temporary cluster that `client` uses, if its
/// processes may be stopped.
///
/// # Errors
/// If the cluster does not support a part, or a request fails.
pub fn measure<'a>(
    client: MetadataClient,
    mut cluster: Option<&'a mut DrillCluster>,
    options: &'a MetadataOptions,
) -> Measuring<'a> {
    Box::pin(async move {
        let (non_disruptive, disruptive) = options.split_parts(cluster.is_some())?;
        let bench = MetadataBench::prepare(client, options.duration).await?;
        let mut measurements = Vec::new();
        for part in non_disruptive {
            progress!("measuring {}", part.name());
            measurements.extend(bench.measure(part).await?);
        }
        bench.delete_topics().await?;
        for part in disruptive {
            let Some(cluster) = &mut cluster else { break };
            progress!("measuring {}", part.name());
            measurements.extend(match part {
                MetadataPart::Failover => failover::kill_controller(cluster, options.kills).await?,
                MetadataPart::BrokerKill => failover::kill_broker(cluster, options.kills).await?,
                _ => failover::restart_all(cluster, options.kills.min(RESTARTS_MAX)).await?,
            });
        }
        Ok(Measurements { setting: bench.setting, measurements })
    })
}

/// A cluster that is ready to be measured.
struct MetadataBench {
    client: MetadataClient,
    leader: SocketAddr,
    /// Prefix of all topics of this run.
    prefix: String,
    replication_factor: usize,
    broker_ids: Vec<BrokerId>,
    duration: Duration,
    setting: String,
}

impl MetadataBench {
    async fn prepare(client: MetadataClient, duration: Duration) -> Result<Self, DrillError> {
        let leader_url = client.discovery().find().await.map_err(DrillError::failed)?.url;
        let leader = resolve(&leader_url).await?;
        let status = client.call(&api::raft_status()).await?;
        let brokers = client.call(&api::brokers()).await?;
        let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        let broker_ids: Vec<_> = online.map(|broker| broker.broker_id).collect();
        if broker_ids.is_empty() {
            return Err(DrillError::failed("no broker is ONLINE, so no topic can be created"));
        }
        let storage = serde_json::to_value(status.storage).unwrap_or_default();
        let bench = Self {
            setting: format!(
                "{} metadata nodes on {}, {} brokers, controller at {leader_url}",
                status.members.len(),
                storage.as_str().unwrap_or("?"),
                broker_ids.len(),
            ),
            client,
            leader,
            prefix: format!("bench-{}", runtime::clock::unix_ms()),
            replication_factor: broker_ids.len().min(3),
            broker_ids,
            duration,
        };
        for index in 0..CONFIG_TOPICS {
            bench.create_topic(&format!("config-{index}"), 1).await?;
        }
        Ok(bench)
    }

    async fn measure(&self, part: MetadataPart) -> Result<Vec<Measurement>, DrillError> {
        match part {
            MetadataPart::Discovery => self.measure_discovery().await.map(|measurement| vec![measurement]),
            MetadataPart::Commit => self.measure_config_changes(1, "1 client, commit").await,
            MetadataPart::Commits => self.measure_config_changes(256, "256 clients, commits").await,
            MetadataPart::Heartbeats => self.measure_heartbeats().await,
            MetadataPart::Topics => self.measure_topic_creation().await,
            MetadataPart::Pull => self.measure_pulls().await,
            MetadataPart::Start | MetadataPart::Failover | MetadataPart::BrokerKill => Ok(Vec::new()),
        }
    }

    async fn measure_discovery(&self) -> Result<Measurement, DrillError> {
        let mut latencies_us = latency_histogram();
        for _ in 0..SEQUENTIAL_SAMPLES {
            let begun = Instant::now();
            self.client.discovery().find().await.map_err(DrillError::failed)?;
            record(&mut latencies_us, begun);
        }
        Ok(Measurement::from_histogram("discovery of the controller", &latencies_us))
    }

    async fn measure_config_changes(
        &self,
        clients: usize,
        name: &str,
    ) -> Result<Vec<Measurement>, DrillError> {
        let prefix = self.prefix.clone();
        let request = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
            let path = routes::GET_TOPIC.path_with(&[&format!("{prefix}-config-{}", client % CONFIG_TOPICS)]);
            // Use a new value each time, because an unchanged setting would not be committed.
            let retention_ms = 1_000_000 + n * 1000 + client as u64;
            let body = format!(r#"{{"configs":{{"retention.ms":"{retention_ms}"}}}}"#);
            write_request(bytes, "PATCH", &path, &body);
        };
        let limit = LoadLimit::Duration(self.duration);
        let load = http_load::run(self.leader, clients, limit, 200, request).await?;
        Ok(vec![Measurement::from_load(name, &load)])
    }

    async fn measure_heartbeats(&self) -> Result<Vec<Measurement>, DrillError> {
        let broker_ids = self.broker_ids.clone();
        let request = move |client: usize, _: u64, bytes: &mut Vec<u8>| {
            if let Some(id) = broker_ids.get(client % broker_ids.len()) {
                write_request(bytes, "POST", &routes::HEARTBEAT.path_with(&[&id]), "");
            }
        };
        let limit = LoadLimit::Duration(self.duration);
        let load = http_load::run(self.leader, 64, limit, 200, request).await?;
        Ok(vec![Measurement::from_load("64 clients, heartbeats", &load)])
    }

    async fn measure_topic_creation(&self) -> Result<Vec<Measurement>, DrillError> {
        let prefix = self.prefix.clone();
        let replication_factor = self.replication_factor;
        let request = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
            let body = format!(
                r#"{{"topicName":"{prefix}-{client}-{n}","numPartitions":1,"replicationFactor":{replication_factor}}}"#
            );
            write_request(bytes, "POST", routes::CREATE_TOPIC.path, &body);
        };
        let limit = LoadLimit::Duration(self.duration);
        let load = http_load::run(self.leader, 64, limit, 201, request).await?;
        Ok(vec![Measurement::from_load("64 clients, topic creations", &load)])
    }

    async fn measure_pulls(&self) -> Result<Vec<Measurement>, DrillError> {
        let present = self.client.call(&api::cluster()).await?.total_partitions;
        for index in 0..10_000usize.saturating_sub(present).div_ceil(100) {
            self.create_topic(&format!("wide-{index}"), 100).await?;
        }
        let mut full_us = latency_histogram();
        let mut delta_us = latency_histogram();
        let mut connection = Connection::open(self.leader).await?;
        let mut full_request = Vec::new();
        write_request(&mut full_request, "GET", routes::GET_CLUSTER.path, "");
        for n in 0..SEQUENTIAL_SAMPLES {
            // Each pull follows a change, so that the controller has to build the image again.
            let version = self.create_topic(&format!("delta-{n}"), 1).await?.saturating_sub(1);
            let begun = Instant::now();
            expect_ok(connection.send(&full_request).await?.status)?;
            record(&mut full_us, begun);
            let mut delta_request = Vec::new();
            let path = format!("{}?since={version}", routes::GET_CLUSTER.path);
            write_request(&mut delta_request, "GET", &path, "");
            let begun = Instant::now();
            expect_ok(connection.send(&delta_request).await?.status)?;
            record(&mut delta_us, begun);
        }
        let partitions = self.client.call(&api::cluster()).await?.total_partitions;
        let full_name = format!("full pull of {partitions} partitions");
        Ok(vec![
            Measurement::from_histogram(full_name, &full_us),
            Measurement::from_histogram("pull of a one-topic delta", &delta_us),
        ])
    }

    /// Creates a topic. Returns the resulting metadata version.
    async fn create_topic(&self, name: &str, partitions: i32) -> Result<u64, DrillError> {
        let body = json!({
            "topicName": format!("{}-{name}", self.prefix),
            "numPartitions": partitions,
            "replicationFactor": self.replication_factor,
        });
        let mut request = Vec::new();
        write_request(&mut request, "POST", routes::CREATE_TOPIC.path, &body.to_string());
        let mut connection = Connection::open(self.leader).await?;
        let response = connection.send(&request).await?;
        if response.status != 201 {
            let body = String::from_utf8_lossy(response.body);
            return Err(DrillError::failed(format!(
                "topic creation failed with HTTP status {}: {body}",
                response.status
            )));
        }
        Ok(self.client.call(&api::cluster()).await?.version.0)
    }

    /// Deletes all topics of this run.
    async fn delete_topics(&self) -> Result<(), DrillError> {
        let topics = self.client.call(&api::topics()).await?.into_iter();
        let names = topics.map(|topic| topic.topic_name.to_string());
        let own: Vec<String> = names.filter(|name| name.starts_with(&self.prefix)).collect();
        progress!("deleting {} topics", own.len());
        // All clients send the same number of requests. The surplus ones must not match a topic.
        let unused = format!("{}-none", self.prefix);
        let per_client = own.len().div_ceil(64) as u64;
        let request = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
            let name = own.get(client * per_client as usize + n as usize);
            write_request(bytes, "DELETE", &api::delete_and_purge_topic(name.unwrap_or(&unused)).path, "");
        };
        http_load::run(self.leader, 64, LoadLimit::Requests(per_client), 204, request).await?;
        Ok(())
    }
}

fn expect_ok(status: u16) -> Result<(), DrillError> {
    if status == 200 {
        Ok(())
    } else {
        Err(DrillError::failed(format!("a metadata pull failed with HTTP status {status}")))
    }
}
