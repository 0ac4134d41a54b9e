//! The result of a drill: verdict, timings, checks and violations.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use common::PartitionId;
use serde::Serialize;

pub use crate::{
    metadata::history::{MetadataViolations, WriteCounts},
    records::{
        failover::{Failover, PartitionFailover},
        history::PartitionVerdict,
    },
};

/// The result of a drill.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub drill: String,
    /// A description of the cluster that the drill ran on.
    pub cluster: String,
    /// Number of runs, or of faults if the drill is one long run.
    pub times: usize,
    /// PASS or FAIL.
    pub verdict: Verdict,
    /// Measured durations, by name.
    pub timings: BTreeMap<&'static str, Timing>,
    /// Results of the metadata workload's writes.
    pub writes: WriteCounts,
    /// Violations of the metadata guarantees.
    #[serde(flatten)]
    pub violations: MetadataViolations,
    /// Verdicts on the records, by partition. Empty if the drill writes no records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<RecordsReport>,
    /// The records around the last fault that interrupted writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
    /// Other measured values, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<String, u64>,
    /// Other checks, by name.
    pub checks: BTreeMap<&'static str, Check>,
    /// Files that list all records written and read in the failed runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub record_histories: Vec<PathBuf>,
    /// Why the drill ended early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The verdict on the records of a partition.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordsReport {
    pub partition: PartitionId,
    /// The verdict on its records.
    #[serde(flatten)]
    pub verdict: PartitionVerdict,
}

/// Whether the cluster kept its guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Verdict {
    /// All guarantees held.
    Pass,
    /// A guarantee was violated, or the cluster did not recover.
    Fail,
}

/// The distribution of a measured duration over all runs, in milliseconds.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Timing {
    /// Number of samples.
    pub n: usize,
    /// Median.
    pub p50_ms: f64,
    /// 95th percentile.
    pub p95_ms: f64,
    /// 99th percentile.
    pub p99_ms: f64,
    pub max_ms: f64,
}

impl Timing {
    /// Summarizes samples. Percentiles use the nearest rank.
    pub fn of(samples: &[Duration]) -> Self {
        let mut sorted: Vec<f64> = samples.iter().map(|sample| sample.as_secs_f64() * 1000.0).collect();
        sorted.sort_by(f64::total_cmp);
        let at = |percent: usize| {
            let rank = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
            sorted.get(rank).copied().unwrap_or_default()
        };
        Self { n: sorted.len(), p50_ms: at(50), p95_ms: at(95), p99_ms: at(99), max_ms: at(100) }
    }
}

/// How often a check passed.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// Number of times that it passed.
    pub passed: usize,
    /// Number of times that it failed.
    pub failed: usize,
    /// Details of the first failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub example: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_samples() {
        let samples: Vec<Duration> = (1..=200).rev().map(Duration::from_millis).collect();
        let timing = Timing::of(&samples);
        assert_eq!((timing.n, timing.p50_ms, timing.p95_ms), (200, 100.0, 190.0));
        assert_eq!((timing.p99_ms, timing.max_ms), (198.0, 200.0));
        assert_eq!(Timing::of(&[Duration::from_millis(7)]).p50_ms, 7.0);
    }
}
