//! Opens the data directories: reads the facts, and acts on the verdicts.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use common::{BrokerId, ClusterId, DirectoryId, DirectoryStamp};
use uuid::Uuid;

use crate::{
    DataDir, DataDirError, DirectoryStamps, KnownDirs, RunStamps,
    facts::DirectoryFacts,
    files::Stored,
    identity::{Identity, is_of_kafka, lock},
    stamps::renew_pairs,
    verdict::{BrokerFacts, Verdict, verdict},
};

/// The data directories, locked by this process until the value is dropped.
#[derive(Debug)]
pub struct DataDirs {
    pub known: KnownDirs,
    /// The directories whose disks have failed, each with the reason.
    pub offline: Vec<(PathBuf, String)>,
    pub stamps: DirectoryStamps,
    pub run: RunStamps,
    _locks: Vec<File>,
}

impl DataDirs {
    /// Locks and stamps the directories of this broker, and creates missing ones. A disk error in
    /// one of the `others` only makes that directory unavailable.
    pub fn open(
        first: &Path,
        others: &[PathBuf],
        cluster_id: &ClusterId,
        broker_id: BrokerId,
    ) -> Result<Self, DataDirError> {
        let mut locks = Vec::new();
        let mut offline = Vec::new();
        let first = lock_and_read(&absolute(first), &mut locks)?;
        let mut facts = BrokerFacts { cluster_id: cluster_id.clone(), broker_id, first, others: Vec::new() };
        for path in others.iter().map(|path| absolute(path)) {
            facts.others.extend(unless_offline(lock_and_read(&path, &mut locks), &path, &mut offline)?);
        }

        let verdicts: Vec<_> = facts.all().map(|dir| verdict(dir, &facts)).collect();
        facts.all().zip(&verdicts).try_for_each(|(dir, verdict)| report(&dir.path, verdict))?;
        let is_current = verdicts.iter().all(|verdict| *verdict == Verdict::Current);
        let is_older_copy = verdicts.iter().any(|verdict| matches!(verdict, Verdict::OlderCopy(_)));

        let mut list = facts.list();
        let mut earlier = facts.first.stamps.intact().cloned().unwrap_or_default();
        let previous = earlier.last().copied().filter(|_| is_current);
        if is_older_copy {
            // The controllers then miss their stamp, even if this process ends before it registers.
            earlier.clear();
            list.stamp = None;
        }
        earlier.extend(list.stamp);

        let first = identify(&mut facts.first, cluster_id, broker_id)?;
        let mut others = Vec::new();
        for dir in &mut facts.others {
            others.extend(unless_offline(identify(dir, cluster_id, broker_id), &dir.path, &mut offline)?);
        }
        let stored = facts.first.list.intact().map_or((0, None), |it| (it.revision, it.stamp));
        let is_changed = stored != (list.revision, list.stamp);
        let known = KnownDirs::start(first, others, list, is_changed)?;
        let new = DirectoryStamp(Uuid::new_v4());
        let stamps = DirectoryStamps::add(&known.first.path, earlier, new)?;
        // This removes the evidence of an older copy, so the stamps must be durable first.
        renew_pairs(&facts.first, &facts.others);
        if known.has_missing() {
            tracing::warn!(
                event = "data_dir.missing",
                "a previously used data directory is missing; if its disk is not mounted, mount it and \
                 restart the broker",
            );
        }
        let run = RunStamps {
            previous: previous.filter(|_| !known.has_missing()),
            current: stamps.all().contains(&new).then_some(new),
        };
        Ok(Self { known, offline, stamps, run, _locks: locks })
    }

    /// Returns the directory with the broker's own files.
    pub fn first(&self) -> &DataDir {
        &self.known.first
    }

    /// Returns the available directories. Those that may hold outdated replicas come last.
    pub fn available(&self) -> Vec<PathBuf> {
        self.known.available.iter().map(|dir| dir.path.clone()).collect()
    }
}

fn lock_and_read(path: &Path, locks: &mut Vec<File>) -> Result<DirectoryFacts, DataDirError> {
    // A directory of Kafka is refused, and must stay unchanged.
    if !is_of_kafka(path) {
        locks.push(lock(path)?);
    }
    DirectoryFacts::read(path)
}

fn report(path: &Path, verdict: &Verdict) -> Result<(), DataDirError> {
    match verdict {
        Verdict::Current | Verdict::New | Verdict::Returned => {}
        Verdict::OlderCopy(reason) => tracing::warn!(
            event = "data_dir.older_copy",
            "data directory {} {reason}; the broker counts as an older copy, which may lack records",
            path.display(),
        ),
        Verdict::Foreign(reason) | Verdict::Damaged(reason) => {
            return Err(DataDirError::refused(path, reason));
        }
    }
    Ok(())
}

/// Gives a directory an identity, unless it has one.
fn identify(
    dir: &mut DirectoryFacts,
    cluster_id: &ClusterId,
    broker_id: BrokerId,
) -> Result<DataDir, DataDirError> {
    let directory_id = dir.id().unwrap_or_else(|| DirectoryId(Uuid::new_v4()));
    if dir.id().is_none() {
        let identity = Identity { cluster_id: cluster_id.clone(), broker_id, directory_id };
        identity.write(&dir.path)?;
        dir.identity = Stored::Intact(identity);
        let path = dir.path.display();
        tracing::info!(event = "data_dir.created", %path, %directory_id, "created a data directory");
    }
    Ok(DataDir { path: dir.path.clone(), id: directory_id })
}

/// Adds `path` to `offline` if `result` is a disk error.
fn unless_offline<T>(
    result: Result<T, DataDirError>,
    path: &Path,
    offline: &mut Vec<(PathBuf, String)>,
) -> Result<Option<T>, DataDirError> {
    let Err(error @ DataDirError::Io { .. }) = &result else { return result.map(Some) };
    tracing::error!(event = "data_dir.offline", "{error}; its replicas are not available");
    offline.push((path.to_owned(), error.to_string()));
    Ok(None)
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
