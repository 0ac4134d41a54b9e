//! The metrics of the journals, as sums over all data directories.

use std::{fmt, sync::Arc};

use commit_log::journal::JournalStats;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter},
};
use runtime::metrics::encode_gauge;

use crate::partition::Services;

/// Exposes the metrics of the journals of a broker.
#[derive(Debug)]
pub struct JournalCollector(pub Arc<Services>);

impl Collector for JournalCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let total = |figure: fn(JournalStats) -> u64| -> u64 {
            self.0.syncs.journals().map(|journal| figure(journal.stats())).sum()
        };
        let counters = [
            ("dmq_journal_checkpoints", "Checkpoints that freed journal files", total(|it| it.checkpoints)),
            ("dmq_journal_flushes", "Flushes of logs that used the journal", total(|it| it.flushes)),
            (
                "dmq_journal_refused_flushes",
                "Small flushes that synced their own log, because the journal had no room or failed",
                total(|it| it.refused_flushes),
            ),
            ("dmq_journal_syncs", "Groups of flushes that the journal synced", total(|it| it.groups)),
            (
                "dmq_journal_written_bytes",
                "Bytes written to the journal, with padding",
                total(|it| it.written_bytes),
            ),
        ];
        for (name, help, value) in counters {
            ConstCounter::new(value).encode(encoder.encode_descriptor(
                name,
                help,
                None,
                MetricType::Counter,
            )?)?;
        }
        let used = total(|it| it.used_bytes);
        encode_gauge(&mut encoder, "dmq_journal_used_bytes", "Size of the journal files in use", used)
    }
}
