//! `dmq log verify`: read all files and report damage.

use std::{
    cell::Cell,
    io::{self, Write},
    path::{Path, PathBuf},
};

use commit_log::{LogError, inspect::Verification, journal::JournalReport};
use serde::{Serialize, Serializer, ser::SerializeSeq as _};
use serde_json::json;

use super::{
    dirs::{LogDirs, name},
    journal::{StoredJournal, render_journal},
};
use crate::{
    exit::{Exit, Failure},
    output::{Format, Render, say},
};

/// All logs. Each is verified while it is printed, so that only one is in memory.
#[derive(Serialize)]
struct VerifyView<'a> {
    journal: &'a JournalReport,
    partitions: Partitions<'a>,
}

struct Partitions<'a> {
    dirs: &'a [PathBuf],
    journal: &'a StoredJournal,
    /// Number of damaged or unreadable logs.
    bad: &'a Cell<usize>,
}

/// The JSON of a verified log.
#[derive(Serialize)]
struct PartitionView {
    name: String,
    #[serde(flatten)]
    found: Verification,
}

pub(super) fn run(dir: &Path, format: Format) -> Result<(), Failure> {
    let LogDirs { dirs, journal, .. } = LogDirs::find(dir)?;
    let bad = Cell::new(0);
    let partitions = Partitions { dirs: &dirs, journal: &journal, bad: &bad };
    format.emit(&VerifyView { journal: &journal.report, partitions })?;
    let bad = bad.get();
    let all = dirs.len();
    if bad == 0 && journal.report.damaged > 0 {
        let message = "the journal is damaged; keep it and start the broker, which gets missing records from \
                       other replicas";
        return Err(Failure::new(Exit::VerdictFail, message));
    }
    if bad == 0 {
        say!("{all} of {all} partitions are sound");
        return Ok(());
    }
    Err(Failure::new(Exit::VerdictFail, format!("{bad} of {all} partitions are damaged or cannot be read")))
}

impl Partitions<'_> {
    fn each(&self) -> impl Iterator<Item = (String, Result<Verification, LogError>)> {
        self.dirs.iter().map(|dir| {
            let found = self.journal.inspector(dir).verify();
            if !found.as_ref().is_ok_and(|found| found.sound) {
                self.bad.set(self.bad.get() + 1);
            }
            (name(dir), found)
        })
    }
}

impl Serialize for Partitions<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.dirs.len()))?;
        for (name, found) in self.each() {
            match found {
                Ok(found) => list.serialize_element(&PartitionView { name, found })?,
                Err(error) => {
                    let problem = error.to_string();
                    list.serialize_element(&json!({ "name": name, "sound": false, "problem": problem }))?;
                }
            }
        }
        list.end()
    }
}

impl Render for VerifyView<'_> {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        render_journal(self.journal, out)?;
        for (name, found) in self.partitions.each() {
            match found {
                Ok(found) => render(&name, &found, out)?,
                Err(error) => writeln!(out, "{name}: cannot be read: {error}")?,
            }
        }
        Ok(())
    }
}

fn render(name: &str, found: &Verification, out: &mut dyn Write) -> io::Result<()> {
    let batches: u64 = found.segments.iter().map(|segment| segment.batches).sum();
    let records: u64 = found.segments.iter().map(|segment| segment.records).sum();
    let bytes: u64 = found.segments.iter().map(|segment| segment.good_bytes).sum();
    writeln!(
        out,
        "{name}: {}; offsets {} to {}, {} segments, {batches} batches, {records} records, {bytes} bytes",
        if found.sound { "sound" } else { "DAMAGED" },
        found.log_start,
        found.log_end,
        found.segments.len(),
    )?;
    found.findings.iter().try_for_each(|finding| writeln!(out, "  {finding}"))?;
    if found.findings_left_out > 0 {
        writeln!(out, "  and {} more", found.findings_left_out)?;
    }
    Ok(())
}
