//! The cost of an idle cluster: startup time, memory of each process, and CPU time of all
//! processes.

use std::{path::PathBuf, time::Duration};

use bench::Measuring;
use drill::{DrillError, progress};
use local_cluster::{ClusterSpec, LocalCluster, Member, Role};
use runtime::metrics::ProcessMetrics;
use serde::Serialize;
use tokio::time::Instant;

/// How long the processes may take to become ready.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// Warm-up time before the measurement. It keeps the initial connections, writes and cache
/// snapshots out of the results.
const WARM_UP: Duration = Duration::from_secs(3);

const BYTES_PER_MIB: f64 = 1024.0 * 1024.0;

/// The measured cluster.
#[derive(Debug, Clone)]
pub struct IdleOptions {
    /// The `dmq` program.
    pub program: PathBuf,
    /// Number of metadata nodes.
    pub nodes: u64,
    pub brokers: u64,
    /// Duration of the CPU measurement.
    pub duration: Duration,
}

/// A measured value.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IdleMeasurement {
    pub name: String,
    pub value: f64,
    pub unit: &'static str,
}

impl IdleMeasurement {
    fn new(name: impl Into<String>, value: f64, unit: &'static str) -> Self {
        Self { name: name.into(), value, unit }
    }
}

/// Starts a temporary cluster, measures it while it is idle, and stops it.
///
/// # Errors
/// If the cluster does not start, or a process ends during the measurement.
pub fn measure(options: IdleOptions) -> Measuring<'static, Vec<IdleMeasurement>> {
    Box::pin(async move {
        let directory = tempfile::Builder::new().prefix("dmq-idle-").tempdir()?;
        let mut spec = ClusterSpec::new(options.program, directory.path());
        (spec.nodes, spec.brokers) = (options.nodes, options.brokers);
        let mut cluster = LocalCluster::prepare(spec).await.map_err(DrillError::failed)?;
        let begun = Instant::now();
        for role in [Role::Metadata, Role::Broker] {
            cluster.start_role(role).await.map_err(DrillError::failed)?;
            cluster.wait_until_ready(READY_DEADLINE).await.map_err(DrillError::failed)?;
        }
        let start_time = begun.elapsed();
        progress!("The cluster is ready; measuring it for {} s ...", options.duration.as_secs());
        tokio::time::sleep(WARM_UP).await;
        let before = cpu_seconds(&cluster)?;
        let begun = Instant::now();
        tokio::time::sleep(options.duration).await;
        let used = cpu_seconds(&cluster)? - before;
        let cpu_percent = 100.0 * used / begun.elapsed().as_secs_f64();
        let measurements = collect(&cluster, start_time, cpu_percent)?;
        cluster.stop().await.map_err(DrillError::failed)?;
        Ok(measurements)
    })
}

fn collect(
    cluster: &LocalCluster,
    start_time: Duration,
    cpu_percent: f64,
) -> Result<Vec<IdleMeasurement>, DrillError> {
    let start_ms = start_time.as_secs_f64() * 1000.0;
    let mut measurements = vec![IdleMeasurement::new("start of the cluster to ready", start_ms, "ms")];
    for member in cluster.members() {
        let memory = read_process(&member)?.resident_memory_bytes as f64 / BYTES_PER_MIB;
        measurements.push(IdleMeasurement::new(format!("memory of {}", member.name), memory, "MiB"));
    }
    let name = "CPU time of all processes, of one core";
    measurements.push(IdleMeasurement::new(name, cpu_percent, "%"));
    Ok(measurements)
}

/// CPU time that all processes have used since their start.
fn cpu_seconds(cluster: &LocalCluster) -> Result<f64, DrillError> {
    cluster.members().iter().map(|member| read_process(member).map(|process| process.cpu_seconds)).sum()
}

fn read_process(member: &Member) -> Result<ProcessMetrics, DrillError> {
    ProcessMetrics::read(member.pid)
        .filter(|_| member.pid.is_some())
        .ok_or_else(|| DrillError::failed(format!("{} is not running, or /proc is missing", member.name)))
}
