//! The Prometheus registry of a process, with metrics of the process itself.
//!
//! The process metrics have their conventional names, such as `process_resident_memory_bytes` and
//! `process_cpu_seconds_total`. They are read from `/proc` at each scrape.

use std::{fmt, fs, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, text::encode},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};

use crate::{cpu::CpuCollector, security::TlsCollector, spans::SpanMetrics};

/// The `Content-Type` of the text that [`Metrics::encode`] returns.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// All metrics of a process. Cheap to clone. Created once, after all components have registered
/// their metrics.
#[derive(Debug, Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
}

impl Metrics {
    /// Creates a registry. `register` adds each component's metrics.
    pub fn new(register: impl FnOnce(&mut Registry)) -> Self {
        let mut registry = Registry::default();
        register(&mut registry);
        registry.register_collector(Box::new(ProcessCollector));
        registry.register_collector(Box::new(CpuCollector));
        registry.register_collector(Box::new(TlsCollector));
        registry.register_collector(Box::new(SpanMetrics));
        Self { registry: Arc::new(registry) }
    }

    /// Returns the response text of `GET /metrics`.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("writing to a string cannot fail");
        text
    }
}

/// Encodes a gauge without labels. Values above `i64::MAX` are reported as that maximum.
///
/// # Errors
/// Returns the error of the encoder.
pub fn encode_gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: impl TryInto<i64>,
) -> fmt::Result {
    let gauge = ConstGauge::new(value.try_into().unwrap_or(i64::MAX));
    gauge.encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)
}

/// Clock ticks per second in `/proc/<pid>/stat`. Always 100 on Linux since 2.6.
pub(crate) const TICKS_PER_SECOND: f64 = 100.0;

/// The unit of `VmRSS` in `/proc/<pid>/status`.
const KIB: u64 = 1024;

/// The current resource usage of a process.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProcessMetrics {
    pub resident_memory_bytes: u64,
    /// CPU time in user and system mode, in seconds.
    pub cpu_seconds: f64,
    /// Open file descriptors.
    pub open_fds: u64,
    pub threads: u64,
    pub start_time_seconds: f64,
}

impl ProcessMetrics {
    /// Reads the metrics of `pid`, or of this process. Returns `None` if the process or `/proc`
    /// does not exist.
    pub fn read(pid: Option<u32>) -> Option<Self> {
        let directory = pid.map_or_else(|| "/proc/self".to_owned(), |pid| format!("/proc/{pid}"));
        let status = fs::read_to_string(format!("{directory}/status")).ok()?;
        let stat = fs::read_to_string(format!("{directory}/stat")).ok()?;
        let boot_time = fs::read_to_string("/proc/stat").ok()?;
        Some(Self {
            resident_memory_bytes: status_field(&status, "VmRSS:").unwrap_or(0) * KIB,
            threads: status_field(&status, "Threads:").unwrap_or(0),
            open_fds: fs::read_dir(format!("{directory}/fd")).map_or(0, |fds| fds.count() as u64),
            cpu_seconds: (stat_field(&stat, 14)? + stat_field(&stat, 15)?) as f64 / TICKS_PER_SECOND,
            start_time_seconds: status_field(&boot_time, "btime ")? as f64
                + stat_field(&stat, 22)? as f64 / TICKS_PER_SECOND,
        })
    }
}

/// Returns the number that follows `name` at the start of a line.
fn status_field(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

/// Returns a field of `/proc/<pid>/stat`, counted from 1 as in proc(5). The second field, the
/// program name, is in parentheses and can contain spaces and parentheses. The function therefore
/// counts from the last closing parenthesis.
fn stat_field(stat: &str, number: usize) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name.split_whitespace().nth(number.checked_sub(3)?)?.parse().ok()
}

#[derive(Debug)]
struct ProcessCollector;

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(process) = ProcessMetrics::read(None) else { return Ok(()) };
        let mut gauge = |name, help, value: f64| {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(value).encode(metric)
        };
        gauge(
            "process_resident_memory_bytes",
            "Resident memory size in bytes",
            process.resident_memory_bytes as f64,
        )?;
        gauge("process_open_fds", "Open file descriptors", process.open_fds as f64)?;
        gauge("process_threads", "Threads of the process", process.threads as f64)?;
        gauge(
            "process_start_time_seconds",
            "Start of the process in Unix seconds",
            process.start_time_seconds,
        )?;
        let metric = encoder.encode_descriptor(
            "process_cpu_seconds",
            "CPU time in user and system mode, in seconds",
            None,
            MetricType::Counter,
        )?;
        ConstCounter::new(process.cpu_seconds).encode(metric)
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::counter::Counter;

    use super::*;

    #[test]
    fn registered_and_process_metrics_are_encoded() {
        let counter = Counter::<u64>::default();
        counter.inc_by(3);
        let metrics = Metrics::new(|registry| {
            registry.register("dmq_things", "Things", counter.clone());
        });
        let text = metrics.encode();
        assert!(text.contains("dmq_things_total 3\n"), "{text}");
        for name in ["process_resident_memory_bytes ", "process_cpu_seconds_total ", "process_open_fds "] {
            assert!(text.lines().any(|line| line.starts_with(name)), "{name} in {text}");
        }
        assert!(text.ends_with("# EOF\n"));
    }

    #[test]
    fn metrics_of_this_process_are_plausible() {
        let process = ProcessMetrics::read(None).unwrap();
        assert!(process.resident_memory_bytes > 100 * KIB);
        assert!(process.threads >= 1);
        assert!(process.open_fds >= 3);
        let now = crate::clock::unix_ms() as f64 / 1000.0;
        assert!((now - 86_400.0..=now + 2.0).contains(&process.start_time_seconds), "{process:?}");
        assert_eq!(ProcessMetrics::read(Some(u32::MAX)), None);
    }

    #[test]
    fn program_names_with_spaces_and_parentheses_are_skipped() {
        assert_eq!(stat_field("7 (a) b (c)) S 1 2", 4), Some(1));
        assert_eq!(stat_field("7 (x) S 1 2", 2), None);
        assert_eq!(stat_field("no name", 4), None);
    }
}
