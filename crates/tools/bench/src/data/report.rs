//! The report of a data benchmark, and the meter that collects it.

use hdrhistogram::Histogram;
use serde::Serialize;
use tokio::time::{Duration, Instant};

use super::BrokerUsage;
use crate::measurement::latency_histogram;

const BYTES_PER_MIB: f64 = 1024.0 * 1024.0;
const BYTES_PER_GB: f64 = 1e9;

/// The result of a data benchmark.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DataReport {
    #[serde(rename = "what")]
    pub benchmark: &'static str,
    /// A description of the topic and the load.
    pub setting: String,
    /// Number of measured records.
    pub records: u64,
    /// Records that were not written.
    pub failed: u64,
    /// Records that may or may not have been written.
    pub unknown: u64,
    /// Duration of the measurement.
    pub seconds: f64,
    pub records_per_second: f64,
    /// Throughput in MiB per second.
    pub mib_per_second: f64,
    /// `None` if only the throughput was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Per-second results.
    pub over_time: Vec<SecondReport>,
    /// Resources that the brokers used, if they run on this machine.
    pub brokers: Vec<BrokerUsage>,
    /// CPU time of all brokers, in seconds per GB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub brokers_cpu_seconds_per_gb: Option<f64>,
    /// Why the measurement is incomplete.
    #[serde(skip)]
    pub problem: Option<String>,
}

/// The distribution of latencies, in milliseconds.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Latency {
    /// Number of samples.
    pub n: u64,
    /// Median.
    pub p50_ms: f64,
    /// 99th percentile.
    pub p99_ms: f64,
    /// 99.9th percentile.
    pub p999_ms: f64,
    pub max_ms: f64,
}

/// The results of one second.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SecondReport {
    /// Seconds since the start.
    pub second: usize,
    pub records: u64,
    /// Total size of the records, in MiB.
    pub mib: f64,
    /// Maximum latency.
    pub max_ms: f64,
}

/// The name of a benchmark and a description of its setup.
pub(super) struct Subject {
    pub(super) benchmark: &'static str,
    pub(super) setting: String,
}

/// Counts completed records.
pub(super) struct Meter {
    begun: Instant,
    latencies_us: Histogram<u64>,
    /// Totals, indexed by seconds since the start.
    seconds: Vec<SecondTotals>,
    records: u64,
    bytes: u64,
    last: Instant,
}

/// Totals of the records that were completed in one second.
struct SecondTotals {
    records: u64,
    bytes: u64,
    max_us: u64,
}

impl Meter {
    /// Starts the measurement.
    pub(super) fn new() -> Self {
        let begun = Instant::now();
        let latencies_us = latency_histogram();
        let seconds = Vec::new();
        Self { begun, latencies_us, seconds, records: 0, bytes: 0, last: begun }
    }

    /// Adds a record that was completed at this time.
    pub(super) fn add(&mut self, at: Instant, bytes: usize, latency: Option<Duration>) {
        let second = at.duration_since(self.begun).as_secs() as usize;
        while self.seconds.len() <= second {
            self.seconds.push(SecondTotals { records: 0, bytes: 0, max_us: 0 });
        }
        let latency_us = latency.map(|latency| latency.as_micros() as u64);
        if let Some(second) = self.seconds.get_mut(second) {
            second.records += 1;
            second.bytes += bytes as u64;
            second.max_us = second.max_us.max(latency_us.unwrap_or_default());
        }
        if let Some(latency_us) = latency_us {
            self.latencies_us.saturating_record(latency_us.max(1));
        }
        self.records += 1;
        self.bytes += bytes as u64;
        self.last = self.last.max(at);
    }

    /// Combines the measurements of two clients.
    pub(super) fn merge(mut self, other: Self) -> Self {
        self.latencies_us.add(&other.latencies_us).expect("all histograms have the same bounds");
        for (second, totals) in other.seconds.into_iter().enumerate() {
            match self.seconds.get_mut(second) {
                Some(own) => {
                    own.records += totals.records;
                    own.bytes += totals.bytes;
                    own.max_us = own.max_us.max(totals.max_us);
                }
                None => self.seconds.push(totals),
            }
        }
        self.records += other.records;
        self.bytes += other.bytes;
        self.begun = self.begun.min(other.begun);
        self.last = self.last.max(other.last);
        self
    }

    /// Ends the measurement.
    pub(super) fn report(self, subject: Subject, brokers: Vec<BrokerUsage>) -> DataReport {
        let seconds = self.last.duration_since(self.begun).as_secs_f64().max(1e-9);
        let at = |quantile| self.latencies_us.value_at_quantile(quantile) as f64 / 1000.0;
        let latency = (!self.latencies_us.is_empty()).then(|| Latency {
            n: self.latencies_us.len(),
            p50_ms: at(0.5),
            p99_ms: at(0.99),
            p999_ms: at(0.999),
            max_ms: self.latencies_us.max() as f64 / 1000.0,
        });
        let over_time = self.seconds.iter().enumerate().map(|(second, totals)| SecondReport {
            second,
            records: totals.records,
            mib: totals.bytes as f64 / BYTES_PER_MIB,
            max_ms: totals.max_us as f64 / 1000.0,
        });
        let cpu_seconds: f64 = brokers.iter().map(|broker| broker.cpu_seconds).sum();
        let gigabytes = self.bytes as f64 / BYTES_PER_GB;
        DataReport {
            benchmark: subject.benchmark,
            setting: subject.setting,
            records: self.records,
            failed: 0,
            unknown: 0,
            seconds,
            records_per_second: self.records as f64 / seconds,
            mib_per_second: self.bytes as f64 / BYTES_PER_MIB / seconds,
            latency,
            over_time: over_time.collect(),
            brokers_cpu_seconds_per_gb: (!brokers.is_empty() && gigabytes > 0.0)
                .then(|| cpu_seconds / gigabytes),
            brokers,
            problem: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_counted_by_second() {
        let mut meter = Meter::new();
        let begun = meter.begun;
        for ms in [0, 10, 1500, 3999] {
            meter.add(begun + Duration::from_millis(ms), 1 << 20, Some(Duration::from_millis(ms)));
        }
        let subject = Subject { benchmark: "produce", setting: String::new() };
        let report = meter.report(subject, Vec::new());
        let records: Vec<u64> = report.over_time.iter().map(|second| second.records).collect();
        assert_eq!(records, [2, 1, 0, 1]);
        assert!((report.mib_per_second - 4.0 / 3.999).abs() < 0.01);
        assert!((report.latency.unwrap().max_ms - 3999.0).abs() < 5.0);
    }
}
