//! Benchmarks of the key-value store over REST, as a client sees it. Keys are 16 bytes long and
//! values 256 bytes.

use std::time::{Duration, Instant};

use clap::ValueEnum;
use common::{NodeId, Revision};
use drill::{
    DEADLINE, DrillCluster, DrillError, node_name, patient_client, progress, topics, wait_for_store,
};
use http_api::{
    CreateTopicRequest,
    kv::{BatchOperation, BatchRequest, KeyOperation, KeyQuery, KeysQuery},
    query::Consistency,
    routes,
};
use local_cluster::{Leadership, Observer, wait_for};
use metadata_client::{MetadataClient, api};

use super::{
    Measurement, Measurements, Measuring, failover,
    http_load::{self, LoadLimit, LoadResult, resolve, write_request},
    measurement::{latency_histogram, record},
};

/// Length of a value, in bytes.
const VALUE_BYTES: usize = 256;

const KEYS_PER_CLIENT: u64 = 100;

/// Number of clients that read or delete.
const READERS: usize = 64;

/// Number of samples where a single client sends one request at a time.
const SEQUENTIAL_SAMPLES: usize = 500;

/// Number of writes that a stopped follower misses, per client.
const MISSED_PER_CLIENT: u64 = 300;

/// Number of keys deleted per request during cleanup.
const DELETES_PER_BATCH: usize = 100;

/// A part of the benchmark. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum KvPart {
    /// One client that writes keys
    Put,
    /// 256 clients that write keys
    Puts,
    /// 256 clients that add to one counter
    Adds,
    /// 64 clients that read keys
    Reads,
    /// 64 clients that read keys with `consistency=linearizable`
    LinearizableReads,
    /// 64 clients that delete keys
    Deletes,
    /// Metadata changes, with and without 256 clients that write keys (needs a broker)
    Metadata,
    /// Time until other nodes return an acknowledged write, the number of stale reads, and the
    /// reported staleness
    Followers,
    /// Time from the start of a node that missed 19,200 writes until it returns the last one
    /// (temporary clusters only)
    Recovery,
    /// Longest gap between counter updates when the controller is killed (temporary clusters only)
    Failover,
}

impl KvPart {
    fn stops_processes(self) -> bool {
        matches!(self, Self::Recovery | Self::Failover)
    }

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct KvOptions {
    /// Parts to measure; empty for all that the cluster allows.
    pub parts: Vec<KvPart>,
    /// Number of times a process is killed in each failure test.
    pub kills: u32,
    /// Duration of each load test.
    pub duration: Duration,
}

impl KvOptions {
    fn possible_parts(&self, can_stop: bool) -> Result<Vec<KvPart>, DrillError> {
        let is_possible = |part: &KvPart| can_stop || !part.stops_processes();
        if self.parts.is_empty() {
            return Ok(KvPart::value_variants().iter().copied().filter(is_possible).collect());
        }
        match self.parts.iter().find(|part| !is_possible(part)) {
            Some(part) => {
                Err(DrillError::usage(format!("{} stops processes, so it requires --ephemeral", part.name())))
            }
            None => Ok(self.parts.clone()),
        }
    }
}

/// Measures the key-value store. `cluster` is the temporary cluster that `client` uses, if its
/// processes may be stopped.
///
/// # Errors
/// If the cluster does not support a part, or a request fails.
pub fn measure<'a>(
    client: MetadataClient,
    mut cluster: Option<&'a mut DrillCluster>,
    options: &'a KvOptions,
) -> Measuring<'a> {
    Box::pin(async move {
        let parts = options.possible_parts(cluster.is_some())?;
        let bench = KvBench::prepare(&client, options.duration).await?;
        let mut measurements = Vec::new();
        for part in parts {
            progress!("measuring {}", part.name());
            measurements.extend(match (part, cluster.as_deref_mut()) {
                (KvPart::Failover, Some(cluster)) => {
                    failover::pause_of_counter(cluster, options.kills).await?
                }
                (KvPart::Recovery, Some(cluster)) => {
                    vec![bench.measure_recovery(cluster, options.kills).await?]
                }
                _ => bench.measure(part).await?,
            });
        }
        bench.delete_keys().await?;
        Ok(Measurements { setting: bench.setting, measurements })
    })
}

/// A cluster that is ready to be measured.
struct KvBench {
    observer: Observer,
    /// Prefix of all keys of this run.
    prefix: String,
    duration: Duration,
    setting: String,
}

impl KvBench {
    async fn prepare(client: &MetadataClient, duration: Duration) -> Result<Self, DrillError> {
        let status = client.call(&api::raft_status()).await?;
        let nodes = status.members.iter().map(|member| (member.node_id, member.url.clone()));
        let observer = Observer::new(nodes.collect());
        wait_for_store(&observer).await?;
        let storage = serde_json::to_value(status.storage).unwrap_or_default();
        let storage = storage.as_str().unwrap_or("?");
        Ok(Self {
            observer,
            prefix: format!("bench{:05}/", runtime::clock::unix_ms() % 100_000),
            duration,
            setting: format!(
                "{} metadata nodes on {storage}, requests to the controller",
                status.members.len()
            ),
        })
    }

    async fn leader(&self) -> Result<Leadership, DrillError> {
        self.observer.wait_for_leader(DEADLINE).await.map_err(DrillError::failed)
    }

    async fn measure(&self, part: KvPart) -> Result<Vec<Measurement>, DrillError> {
        let during = LoadLimit::Duration(self.duration);
        let once_per_key = LoadLimit::Requests(KEYS_PER_CLIENT);
        let measurement = match part {
            KvPart::Put => {
                let load = self.put(1, during).await?;
                Measurement::from_load("1 client, writes", &load)
            }
            KvPart::Puts => {
                let load = self.put(256, during).await?;
                Measurement::from_load("256 clients, writes", &load)
            }
            KvPart::Adds => {
                let path = routes::GET_KEY.path_with(&[&format!("{}counter", self.prefix)]);
                let add = move |_: usize, _: u64, bytes: &mut Vec<u8>| {
                    write_request(bytes, "POST", &path, r#"{"add":1}"#);
                };
                let load = self.send(256, during, add).await?;
                Measurement::from_load("256 clients, additions to one counter", &load)
            }
            KvPart::Reads => {
                let load = self.read(during, "").await?;
                Measurement::from_load("64 clients, reads", &load)
            }
            KvPart::LinearizableReads => {
                let load = self.read(during, "?consistency=linearizable").await?;
                Measurement::from_load("64 clients, linearizable reads", &load)
            }
            KvPart::Deletes => {
                self.put(READERS, once_per_key).await?;
                let key = self.key_path();
                let delete = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
                    write_request(bytes, "DELETE", &key(client, n), "");
                };
                let load = self.send(READERS, once_per_key, delete).await?;
                Measurement::from_load("64 clients, deletions", &load)
            }
            KvPart::Metadata => return self.measure_metadata().await,
            KvPart::Followers => return self.measure_followers().await,
            KvPart::Recovery | KvPart::Failover => return Ok(Vec::new()),
        };
        Ok(vec![measurement])
    }

    /// Returns a function that builds the path of a client's n-th key.
    fn key_path(&self) -> impl Fn(usize, u64) -> String + Clone + Send + 'static + use<> {
        let prefix = self.prefix.clone();
        move |client, n| {
            routes::GET_KEY.path_with(&[&format!("{prefix}{client:03}{:02}", n % KEYS_PER_CLIENT)])
        }
    }

    async fn send<F>(&self, clients: usize, limit: LoadLimit, request: F) -> Result<LoadResult, DrillError>
    where
        F: Fn(usize, u64, &mut Vec<u8>) + Clone + Send + 'static,
    {
        let leader = resolve(&self.leader().await?.url).await?;
        Ok(http_load::run(leader, clients, limit, 200, request).await?)
    }

    async fn put(&self, clients: usize, limit: LoadLimit) -> Result<LoadResult, DrillError> {
        let key = self.key_path();
        // The two quotation marks count toward the value's size.
        let body = format!(r#"{{"value":"{}"}}"#, "x".repeat(VALUE_BYTES - 2));
        let put = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
            write_request(bytes, "PUT", &key(client, n), &body);
        };
        self.send(clients, limit, put).await
    }

    async fn read(&self, limit: LoadLimit, query: &'static str) -> Result<LoadResult, DrillError> {
        self.put(READERS, LoadLimit::Requests(KEYS_PER_CLIENT)).await?;
        let key = self.key_path();
        let get = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
            write_request(bytes, "GET", &format!("{}{query}", key(client, n)), "");
        };
        self.send(READERS, limit, get).await
    }

    /// Measures whether metadata changes are delayed by writes to the key-value store.
    async fn measure_metadata(&self) -> Result<Vec<Measurement>, DrillError> {
        let name = self.prefix.replace('/', "-topic");
        let topic = CreateTopicRequest {
            topic_name: name.clone(),
            num_partitions: Some(1),
            replication_factor: Some(1),
            ..CreateTopicRequest::default()
        };
        self.observer.call(self.leader().await?.id, &api::create_topic(&topic)).await?;
        let path = routes::GET_TOPIC.path_with(&[&name]);
        let change = move |_: usize, n: u64, bytes: &mut Vec<u8>| {
            // Use a new value each time, because an unchanged setting would not be committed.
            let body = format!(r#"{{"configs":{{"retention.ms":"{}"}}}}"#, 1_000_000 + n);
            write_request(bytes, "PATCH", &path, &body);
        };
        let during = LoadLimit::Duration(self.duration);
        let idle = self.send(1, during, change.clone()).await?;
        let (busy, _) = tokio::try_join!(self.send(1, during, change), self.put(256, during))?;
        topics::delete(&patient_client(&self.observer), &name).await?;
        Ok(vec![
            Measurement::from_load("1 client, changes of a topic, idle store", &idle),
            Measurement::from_load("the same while 256 clients write keys", &busy),
        ])
    }

    async fn followers(&self) -> Result<(Leadership, Vec<NodeId>), DrillError> {
        let leader = self.leader().await?;
        let followers: Vec<_> = self.observer.nodes().filter(|node| *node != leader.id).collect();
        Ok((leader, followers))
    }

    async fn measure_followers(&self) -> Result<Vec<Measurement>, DrillError> {
        let (leader, followers) = self.followers().await?;
        let key = format!("{}followers", self.prefix);
        let created = self.observer.call(leader.id, &api::kv::add(&key, 1)).await?;
        for follower in &followers {
            self.wait_for_revision(*follower, &key, created.revision).await?;
        }
        let mut visible_us = latency_histogram();
        let mut ages = Vec::new();
        let mut stale = 0;
        for follower in followers.iter().cycle().take(SEQUENTIAL_SAMPLES) {
            let written = self.observer.call(leader.id, &api::kv::add(&key, 1)).await?;
            let begun = Instant::now();
            let read = self.observer.call(*follower, &api::kv::get(&key, &KeyQuery::default())).await?;
            if read.revision < written.revision {
                stale += 1;
                self.wait_for_revision(*follower, &key, written.revision).await?;
            }
            record(&mut visible_us, begun);
            ages.extend(read.stale_ms.map(Duration::from_millis));
        }
        let name =
            format!("acknowledged write, read at another node ({stale} of {} reads stale)", visible_us.len());
        let mut visible = Measurement::from_histogram(name, &visible_us);
        visible.counts.insert("stale", stale);
        Ok(vec![visible, Measurement::from_samples("staleMs of reads at other nodes", &ages)])
    }

    /// Waits until a node returns this revision of a key, or a later one.
    async fn wait_for_revision(&self, node: NodeId, key: &str, revision: Revision) -> Result<(), DrillError> {
        let query = KeyQuery { min_revision: Some(revision), ..KeyQuery::default() };
        self.observer.call(node, &api::kv::get(key, &query)).await?;
        Ok(())
    }

    async fn measure_recovery(
        &self,
        cluster: &mut DrillCluster,
        times: u32,
    ) -> Result<Measurement, DrillError> {
        let mut samples = Vec::new();
        for _ in 0..times {
            let (leader, followers) = self.followers().await?;
            let Some(follower) = followers.first().copied() else {
                return Err(DrillError::usage("a single metadata node has no followers"));
            };
            cluster.kill(&node_name(follower)).await?;
            let address = resolve(&leader.url).await?;
            let key = self.key_path();
            let add = move |client: usize, n: u64, bytes: &mut Vec<u8>| {
                let body = format!(r#"{{"value":"{n:0width$}"}}"#, width = VALUE_BYTES - 2);
                write_request(bytes, "PUT", &key(client, n), &body);
            };
            http_load::run(address, READERS, LoadLimit::Requests(MISSED_PER_CLIENT), 200, add).await?;
            let last = self.observer.call(leader.id, &api::kv::status()).await?.revision;
            let begun = Instant::now();
            cluster.start(&node_name(follower)).await?;
            let current = wait_for("the node has all writes", DEADLINE, async || {
                let status = self.observer.call(follower, &api::kv::status()).await;
                let revision = status.map_err(|error| error.to_string())?.revision;
                if revision >= last {
                    Ok(())
                } else {
                    Err(format!("the node is at revision {revision}; expected {last}"))
                }
            });
            current.await.map_err(DrillError::failed)?;
            samples.push(begun.elapsed());
        }
        let name = "start of a node that missed 19,200 writes, until it has them";
        Ok(Measurement::from_samples(name, &samples))
    }

    /// Deletes all keys of this run.
    async fn delete_keys(&self) -> Result<(), DrillError> {
        let leader = self.leader().await?;
        let query = KeysQuery {
            prefix: self.prefix.clone(),
            consistency: Consistency::Linearizable,
            ..KeysQuery::default()
        };
        loop {
            let page = self.observer.call(leader.id, &api::kv::list(&query)).await?;
            if page.keys.is_empty() {
                return Ok(());
            }
            for keys in page.keys.chunks(DELETES_PER_BATCH) {
                let delete = |key: &str| BatchOperation::Delete(KeyOperation { key: key.to_owned() });
                let operations = keys.iter().map(|info| delete(&info.key)).collect();
                let batch = BatchRequest { operations, ..BatchRequest::default() };
                self.observer.call(leader.id, &api::kv::batch(&batch)).await?;
            }
        }
    }
}
