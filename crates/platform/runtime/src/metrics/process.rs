//! The metrics that each process has. Those from `/proc` have their conventional names.

use std::fs;

use super::scrape::Scrape;
use crate::{
    cpu::{self, TICKS_PER_SECOND},
    security, spans,
};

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

/// Starts the response to `GET /metrics` with the metrics that each process has.
pub fn scrape_process() -> Scrape {
    let mut scrape = Scrape::default();
    if let Some(process) = ProcessMetrics::read(None) {
        scrape.gauge(
            "process_resident_memory_bytes",
            "Resident memory size in bytes",
            process.resident_memory_bytes as f64,
        );
        scrape.gauge("process_open_fds", "Open file descriptors", process.open_fds as f64);
        scrape.gauge("process_threads", "Threads of the process", process.threads as f64);
        scrape.gauge(
            "process_start_time_seconds",
            "Start of the process in Unix seconds",
            process.start_time_seconds,
        );
        scrape.counter(
            "process_cpu_seconds",
            "CPU time in user and system mode, in seconds",
            process.cpu_seconds,
        );
    }
    cpu::write_metrics(&mut scrape);
    security::write_metrics(&mut scrape);
    spans::write_metrics(&mut scrape);
    crate::telemetry::write_metrics(&mut scrape);
    scrape
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_and_process_metrics_are_encoded() {
        let mut scrape = scrape_process();
        scrape.counter("dmq_things", "Things", 3);
        let text = scrape.finish();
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
