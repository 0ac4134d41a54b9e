//! Everything that the runs of a drill observed.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use common::PartitionId;

use crate::{
    metadata::history::{MetadataViolations, WriteCounts},
    records::{
        failover::{Failover, Outage},
        history::{PartitionVerdict, RecordHistory},
    },
    report::Check,
};

/// Everything that was observed in all runs of a drill.
#[derive(Debug, Default)]
pub struct Observations {
    /// Samples by name.
    pub timings: BTreeMap<&'static str, Vec<Duration>>,
    /// Other measured values by name.
    pub(crate) figures: BTreeMap<String, u64>,
    /// Checks by name.
    pub(crate) checks: BTreeMap<&'static str, Check>,
    pub(crate) violations: MetadataViolations,
    /// Verdicts on the records, by partition.
    pub(crate) records: BTreeMap<PartitionId, PartitionVerdict>,
    /// Results of the metadata workload's writes.
    pub(crate) writes: WriteCounts,
    /// The records of the last run.
    pub(crate) record_history: Option<RecordHistory>,
    /// The last outage of the current run.
    pub(crate) outage: Option<Outage>,
    /// The records around the last outage of all runs.
    pub(crate) failover: Option<Failover>,
    /// The record history files of failed runs.
    pub(crate) history_files: Vec<PathBuf>,
}

impl Observations {
    /// Number of violated guarantees so far.
    pub fn count_violations(&self) -> usize {
        let checks: usize = self.checks.values().map(|check| check.failed).sum();
        let records = self.records.values().flat_map(PartitionVerdict::violations);
        checks + self.violations.len() + records.map(|(_, found)| found.len()).sum::<usize>()
    }

    /// Records whether a check passed. `detail` explains a failure.
    pub fn check(&mut self, name: &'static str, passed: bool, detail: impl FnOnce() -> String) {
        let check = self.checks.entry(name).or_default();
        if passed {
            check.passed += 1;
        } else {
            check.failed += 1;
            check.example.get_or_insert_with(detail);
        }
    }
}
