//! Metrics of scrubbing, damage, repair and compaction.

use runtime::metrics::{Counter, Scrape};

/// Counters of bit rot, repairs and compaction. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct IntegrityMetrics {
    pub(crate) scrubbed_bytes: Counter,
    pub(crate) scrub_rounds: Counter,
    pub(crate) damages: Counter,
    pub(crate) repairs: Counter,
    pub(crate) compaction_rounds: Counter,
}

impl IntegrityMetrics {
    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.counter(
            "dmq_log_scrubbed_bytes",
            "Bytes of logs that were checked for bit rot.",
            self.scrubbed_bytes.get(),
        );
        scrape.counter(
            "dmq_log_scrub_rounds",
            "Completed checks of all logs for bit rot.",
            self.scrub_rounds.get(),
        );
        scrape.counter(
            "dmq_log_damages",
            "Ranges of offsets whose records were damaged on disk.",
            self.damages.get(),
        );
        scrape.counter(
            "dmq_log_repairs",
            "Damaged ranges of offsets that were restored from another replica.",
            self.repairs.get(),
        );
        scrape.counter(
            "dmq_log_compaction_rounds",
            "Completed checks of all logs for records that compaction can remove.",
            self.compaction_rounds.get(),
        );
    }

    /// Returns the number of damaged ranges that were found.
    pub fn damages(&self) -> u64 {
        self.damages.get()
    }
}
