//! The metrics of the journals, as sums over all data directories.

use commit_log::journal::JournalStats;
use runtime::metrics::Scrape;

use crate::partition::Services;

pub(crate) fn write_metrics(services: &Services, scrape: &mut Scrape) {
    let total = |figure: fn(JournalStats) -> u64| -> u64 {
        services.syncs.journals().map(|journal| figure(journal.stats())).sum()
    };
    scrape.counter(
        "dmq_journal_checkpoints",
        "Checkpoints that freed journal files",
        total(|it| it.checkpoints),
    );
    scrape.counter("dmq_journal_flushes", "Flushes of logs that used the journal", total(|it| it.flushes));
    scrape.counter(
        "dmq_journal_refused_flushes",
        "Small flushes that synced their own log, because the journal had no room or failed",
        total(|it| it.refused_flushes),
    );
    scrape.counter("dmq_journal_syncs", "Groups of flushes that the journal synced", total(|it| it.groups));
    scrape.counter(
        "dmq_journal_written_bytes",
        "Bytes written to the journal, with padding",
        total(|it| it.written_bytes),
    );
    scrape.gauge("dmq_journal_used_bytes", "Size of the journal files in use", total(|it| it.used_bytes));
}
