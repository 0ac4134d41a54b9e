//! Metrics of scrubbing, damage, repair and compaction.

use prometheus_client::{metrics::counter::Counter, registry::Registry};

/// Counters of bit rot, repairs and compaction. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct IntegrityMetrics {
    scrubbed_bytes: Counter,
    rounds: Counter,
    damages: Counter,
    repairs: Counter,
    compaction_rounds: Counter,
}

impl IntegrityMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let mut counter =
            |name: &str, help: &str, counter: &Counter| registry.register(name, help, counter.clone());
        counter(
            "dmq_log_scrubbed_bytes",
            "Bytes of logs that were checked for bit rot",
            &self.scrubbed_bytes,
        );
        counter("dmq_log_scrub_rounds", "Completed checks of all logs for bit rot", &self.rounds);
        counter("dmq_log_damages", "Ranges of offsets whose records were damaged on disk", &self.damages);
        counter(
            "dmq_log_repairs",
            "Damaged ranges of offsets that were restored from another replica",
            &self.repairs,
        );
        counter(
            "dmq_log_compaction_rounds",
            "Completed checks of all logs for records that compaction can remove",
            &self.compaction_rounds,
        );
    }

    /// Returns the number of damaged ranges that were found.
    pub fn damages(&self) -> u64 {
        self.damages.get()
    }

    pub(crate) fn scrubbed(&self, bytes: usize) {
        self.scrubbed_bytes.inc_by(bytes as u64);
    }

    pub(crate) fn round(&self) {
        self.rounds.inc();
    }

    pub(crate) fn damaged(&self, ranges: usize) {
        self.damages.inc_by(ranges as u64);
    }

    pub(crate) fn repaired(&self) {
        self.repairs.inc();
    }

    pub(crate) fn compaction_round(&self) {
        self.compaction_rounds.inc();
    }
}
