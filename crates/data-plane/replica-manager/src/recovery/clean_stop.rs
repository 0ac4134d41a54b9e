//! The file `clean-stop`, which lists the extents of the complete logs at a shutdown.
//!
//! It names the directory stamp of the process that wrote it. The controllers know the latest
//! stamp, so the file of an earlier process proves nothing, even in a copy of the whole directory.
//! A missing or damaged file only causes comparisons.

use std::collections::BTreeMap;

use common::{CollectTree, LeaderEpoch, Offset};
use replica::LogExtent;
use runtime::atomic_file;

use crate::{directories::LogDirs, partition::name::ReplicaId};

const FILE_NAME: &str = "clean-stop";

const FORMAT_VERSION: u32 = 1;

/// Returns the logs that the previous process has closed. Removes the file, because a process on a
/// full disk can run without a new stamp. Blocks.
pub(crate) fn take(log_dirs: &LogDirs) -> BTreeMap<ReplicaId, LogExtent> {
    let of_previous_process = |dir: &std::path::PathBuf| {
        let text = String::from_utf8(atomic_file::read(&dir.join(FILE_NAME), FORMAT_VERSION).ok()??).ok()?;
        let _ = std::fs::remove_file(dir.join(FILE_NAME));
        let mut lines = text.lines();
        (lines.next()? == log_dirs.stamps().previous?.to_string())
            .then(|| lines.filter_map(parse).collect_tree())
    };
    log_dirs.available().iter().find_map(of_previous_process).unwrap_or_default()
}

/// Call this only when the logs can no longer change. Blocks.
pub(crate) fn write(log_dirs: &LogDirs, logs: impl Iterator<Item = (ReplicaId, LogExtent)>) {
    let Some((dir, stamp)) = log_dirs.available().into_iter().next().zip(log_dirs.stamps().current) else {
        return;
    };
    let mut text = format!("{stamp}\n");
    text.extend(logs.map(|((topic, partition), LogExtent { start, end, last_epoch })| {
        let epoch = last_epoch.map(|epoch| format!(" {epoch}")).unwrap_or_default();
        format!("{topic} {partition} {start} {end}{epoch}\n")
    }));
    if let Err(error) = atomic_file::write(&dir.join(FILE_NAME), FORMAT_VERSION, text.as_bytes()) {
        tracing::warn!(event = "partition.not_closed", "the next start counts as one after a crash: {error}");
    }
}

fn parse(line: &str) -> Option<(ReplicaId, LogExtent)> {
    let mut fields = line.split(' ');
    let id = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    let start = Offset(fields.next()?.parse().ok()?);
    let end = Offset(fields.next()?.parse().ok()?);
    let last_epoch = fields.next().and_then(|epoch| epoch.parse().ok()).map(LeaderEpoch);
    Some((id, LogExtent { start, end, last_epoch }))
}
