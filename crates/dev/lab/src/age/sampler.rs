//! [`Sampler`]: measures the processes, files and tables of the cluster.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use common::topic_name::AUDIT_TOPIC;
use futures_util::future::join_all;
use http_api::routes;
use local_cluster::{Member, Role};
use metadata_client::{Call, HttpClient};
use runtime::blocking;
use testkit::postgres::PostgresServer;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior},
};

use super::{
    churn::Churn,
    clients::TOPICS,
    series::{Measure, Samples},
};

const MIB: f64 = 1_048_576.0;

/// The unit of the CPU times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);

/// The size includes indexes and dead rows.
const TABLE_SIZES: &str = "SELECT relname, pg_total_relation_size(relid) FROM pg_stat_user_tables";

/// The Postgres server of the metadata nodes.
pub(super) struct Databases {
    pub(super) server: PostgresServer,
    /// Ordered by node id.
    pub(super) names: Vec<String>,
}

/// The sources of samples. A process that is down or paused has none.
pub(super) struct Sampler {
    pub(super) samples: Arc<Samples>,
    pub(super) churn: Arc<Churn>,
    pub(super) members: watch::Receiver<Vec<Member>>,
    /// The directory of the cluster.
    pub(super) directory: PathBuf,
    pub(super) object_store: PathBuf,
    pub(super) databases: Option<Arc<Databases>>,
}

/// The CPU time of each process id in seconds, and when it was read.
type CpuTimes = BTreeMap<u32, (Instant, f64)>;

impl Sampler {
    /// Samples until the task is aborted.
    pub(super) async fn run(self, interval: Duration) {
        let sampler = Arc::new(self);
        let http = HttpClient::default();
        let mut cpu = CpuTimes::new();
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            for (activity, median_ms) in sampler.churn.take_latencies() {
                sampler.samples.add(Measure::Latency, activity, median_ms);
            }
            let members = sampler.members.borrow().clone();
            sampler.sample_metrics(&http, &members).await;
            let sampler = Arc::clone(&sampler);
            cpu = blocking::run(move || {
                sampler.sample_files(&members);
                sampler.sample_tables();
                sampler.sample_processes(&members, &cpu)
            })
            .await;
        }
    }

    async fn sample_metrics(&self, http: &HttpClient, members: &[Member]) {
        let scrape = Call::read_bytes(routes::METRICS.path).timeout(SCRAPE_TIMEOUT);
        let mut pools = BTreeMap::<String, f64>::new();
        let pages = join_all(members.iter().map(|member| scrape.send(http, &member.url))).await;
        for (member, page) in members.iter().zip(&pages) {
            let Ok(page) = page else { continue };
            let page = String::from_utf8_lossy(page);
            let series = page.lines().filter(|line| !line.starts_with('#'));
            self.samples.add(Measure::MetricSeries, &member.name, series.count() as f64);
            for (pool, bytes) in page.lines().filter_map(parse_pool) {
                *pools.entry(pool.to_owned()).or_default() += bytes;
            }
        }
        for (pool, bytes) in pools.into_iter().filter(|_| pages.iter().all(Result::is_ok)) {
            self.samples.add(Measure::Pools, &pool, bytes / MIB);
        }
    }

    fn sample_processes(&self, members: &[Member], before: &CpuTimes) -> CpuTimes {
        let mut times = CpuTimes::new();
        for Member { name, pid, .. } in members {
            let Some((pid, usage)) = pid.and_then(|pid| Some((pid, ProcessUsage::read(pid)?))) else {
                continue;
            };
            self.samples.add(Measure::Memory, name, usage.resident_kib / 1024.0);
            self.samples.add(Measure::Descriptors, name, usage.descriptors);
            self.samples.add(Measure::Threads, name, usage.threads);
            if let Some((at, seconds)) = before.get(&pid) {
                self.samples.add(
                    Measure::Cores,
                    name,
                    (usage.cpu_seconds - seconds) / at.elapsed().as_secs_f64(),
                );
            }
            times.insert(pid, (Instant::now(), usage.cpu_seconds));
        }
        times
    }

    fn sample_files(&self, members: &[Member]) {
        let add = |subject: &str, usage: DiskUsage| {
            self.samples.add(Measure::Files, subject, usage.files + usage.directories);
            self.samples.add(Measure::Disk, subject, usage.bytes / MIB);
        };
        let mut topics = BTreeMap::<String, f64>::new();
        for member in members.iter().filter(|it| it.role == Role::Broker || self.databases.is_none()) {
            let mut total = DiskUsage::default();
            for entry in fs::read_dir(self.directory.join(&member.name)).into_iter().flatten().flatten() {
                let usage = DiskUsage::read(&entry.path());
                let name = entry.file_name();
                let topic = name.to_str().and_then(permanent_topic);
                // The report treats the audit log separately.
                if topic != Some(AUDIT_TOPIC) {
                    total = total.add(usage);
                }
                if let Some(topic) = topic {
                    *topics.entry(topic.to_owned()).or_default() += usage.bytes;
                }
            }
            add(&member.name, total);
        }
        add("object store", DiskUsage::read(&self.object_store));
        for (topic, bytes) in topics {
            self.samples.add(Measure::Topics, &topic, bytes / MIB);
        }
    }

    /// Samples the sum of each table over all metadata nodes.
    fn sample_tables(&self) {
        let Some(Databases { server, names }) = self.databases.as_deref() else { return };
        let mut tables = BTreeMap::<String, f64>::new();
        for database in names {
            let Ok(rows) = server.sql(database, TABLE_SIZES) else { return };
            for (table, bytes) in rows.lines().filter_map(|row| row.split_once('|')) {
                *tables.entry(table.to_owned()).or_default() += bytes.parse().unwrap_or(0.0);
            }
        }
        for (table, bytes) in tables {
            self.samples.add(Measure::Tables, &table, bytes / MIB);
        }
    }
}

/// Returns the pool and the bytes in a line of `dmq_pool_bytes`.
fn parse_pool(line: &str) -> Option<(&str, f64)> {
    let (pool, rest) = line.strip_prefix("dmq_pool_bytes{pool=\"")?.split_once('"')?;
    Some((pool, rest.rsplit(' ').next()?.parse().ok()?))
}

/// Returns the topic of a replica's directory, if that topic exists during the whole run.
fn permanent_topic(directory: &str) -> Option<&str> {
    let (topic, partition) = directory.rsplit_once('-')?;
    (partition.parse::<u32>().is_ok() && (topic.starts_with("__") || TOPICS.contains(&topic)))
        .then_some(topic)
}

struct ProcessUsage {
    resident_kib: f64,
    threads: f64,
    descriptors: f64,
    cpu_seconds: f64,
}

impl ProcessUsage {
    fn read(pid: u32) -> Option<Self> {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let field = |name: &str| {
            status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
        };
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // `utime` and `stime` in proc_pid_stat(5).
        let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        Some(Self {
            resident_kib: field("VmRSS:")?,
            threads: field("Threads:")?,
            descriptors: fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as f64,
            cpu_seconds: ticks.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / TICKS_PER_SECOND,
        })
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct DiskUsage {
    directories: f64,
    files: f64,
    bytes: f64,
}

impl DiskUsage {
    /// Measures a file or a tree. Files that disappear in the meantime do not count.
    fn read(path: &Path) -> Self {
        match fs::metadata(path) {
            Ok(file) if file.is_dir() => {
                let entries = fs::read_dir(path).into_iter().flatten().flatten();
                entries
                    .map(|entry| Self::read(&entry.path()))
                    .fold(Self { directories: 1.0, ..Self::default() }, Self::add)
            }
            Ok(file) => Self { directories: 0.0, files: 1.0, bytes: file.len() as f64 },
            Err(_) => Self::default(),
        }
    }

    fn add(self, other: Self) -> Self {
        Self {
            directories: self.directories + other.directories,
            files: self.files + other.files,
            bytes: self.bytes + other.bytes,
        }
    }
}
