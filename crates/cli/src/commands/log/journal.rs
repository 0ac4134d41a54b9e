//! The journal of the inspected logs. After a power failure, it has their latest records.

use std::{
    fs,
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use commit_log::{
    disk::ReadOnlyDisk,
    inspect::Inspector,
    journal::{Journal, JournalLink, JournalOptions, JournalReport, LogId},
};

use crate::exit::Failure;

/// The file that a broker creates in the directory of each partition.
pub(super) const PARTITION_METADATA: &str = "partition.metadata";

/// A running broker can rename a file while it is read.
const ATTEMPTS: usize = 3;

/// The journal of a data directory, which is only read.
#[derive(Debug)]
pub(super) struct StoredJournal {
    journal: Arc<Journal>,
    pub(super) report: JournalReport,
}

impl StoredJournal {
    /// Reads the journal. A directory without one has an empty journal.
    pub(super) fn read(data_dir: &Path) -> Result<Self, Failure> {
        let journal = Arc::new(Journal::new(data_dir, Arc::new(ReadOnlyDisk), JournalOptions::within(0), 0));
        let report = (1..ATTEMPTS).fold(journal.load(), |report, _| report.or_else(|_| journal.load()));
        Ok(Self { report: report.map_err(|error| Failure::failed(error.to_string()))?, journal })
    }

    /// Returns an inspector for a log that includes its entries in the journal.
    pub(super) fn inspector(&self, dir: &Path) -> Inspector {
        let log = LogId::find_in(&fs::read(dir.join(PARTITION_METADATA)).unwrap_or_default());
        Inspector::new(dir)
            .with_journal(log.map(|log| JournalLink { journal: Arc::clone(&self.journal), log }))
    }
}

/// Prints one line, unless the journal has no files.
pub(super) fn render_journal(report: &JournalReport, out: &mut dyn Write) -> io::Result<()> {
    let JournalReport { files, groups, entries, damaged, torn, .. } = report;
    if *files == 0 {
        return Ok(());
    }
    let state = if *damaged == 0 { "sound" } else { "DAMAGED" };
    writeln!(
        out,
        "journal: {state}; {files} files, {groups} groups, {entries} entries, {damaged} damaged, {torn} torn"
    )
}
