//! Decides at the start which directory is a replica, if there are several or none.
//!
//! A restoration or a copy can bring back directories that the broker has deleted or moved, and can
//! lose others. The broker never deletes a directory with records because of these rules.

use std::{
    cell::LazyCell,
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use common::{BrokerId, CollectTree, PartitionId, TopicName};
use metadata_core::State;

use super::{ReplicaDir, ReplicaDirs, holds_data, read_topic_id, sync_dir, with_path};
use crate::{
    directories::{
        names::{DirKind, PARTITION_METADATA, dir_kind, replica_dir_name},
        unused_logs::{StoredJournals, read_log_id},
    },
    durability::high_watermarks::read_high_watermarks,
    partition::name::ReplicaId,
};

/// The evidence about an assigned replica for which no directory has the id of the topic.
struct AbsentReplica {
    /// The controllers rely on this replica, which is the only one.
    is_sole: bool,
    has_high_watermark: bool,
    /// A directory with its name has records, but no valid topic id.
    has_unidentified_records: bool,
}

impl AbsentReplica {
    /// Whether an empty log would hide a loss. A crash cannot cause this: the topic id is durable
    /// before the first record is written.
    fn is_lost(&self) -> bool {
        self.is_sole && (self.has_high_watermark || self.has_unidentified_records)
    }
}

impl ReplicaDirs {
    /// Adds a directory of the scan, which visits the most current data directories first.
    pub(super) fn add_found(
        &mut self,
        replica: (TopicName, PartitionId),
        found: ReplicaDir,
        journals: &StoredJournals,
    ) {
        if let Some(known) = self.replicas.get(&replica) {
            let name = replica_dir_name(&replica.0, replica.1);
            let dir = found.root.join(&name);
            if !supersedes(&dir, &known.root.join(&name), journals).unwrap_or(false) {
                return self.duplicates.push(dir);
            }
        }
        self.choose(replica, found);
    }

    fn choose(&mut self, replica: (TopicName, PartitionId), dir: ReplicaDir) {
        if let Some(other) = self.forget(&replica) {
            self.duplicates.push(other);
        }
        self.roots.add_replica(&dir.root, false);
        self.replicas.insert(replica, dir);
    }

    fn forget(&mut self, replica: &(TopicName, PartitionId)) -> Option<PathBuf> {
        let root = self.replicas.remove(replica)?.root;
        self.roots.remove_replica(&root);
        Some(root.join(replica_dir_name(&replica.0, replica.1)))
    }

    /// Among directories with the same name, chooses the one of the topic that has this name now.
    pub(in crate::directories) fn prefer_current_topics(&mut self, state: &State) {
        for dir in std::mem::take(&mut self.duplicates) {
            if let Some(DirKind::Replica(name, id)) = dir.file_name().and_then(|it| it.to_str()).map(dir_kind)
                && let Some(topic) = state.topic(name.as_str())
                && self.find(topic, id).is_none()
                && read_topic_id(&dir).is_ok_and(|found| found == Some(topic.topic_id))
                && let Some(root) = self.root_of(&dir)
            {
                self.choose((name, id), ReplicaDir { topic_id: topic.topic_id, root });
            } else {
                self.duplicates.push(dir);
            }
        }
    }

    /// Renames directories of replicas that are also in another data directory. Their records may
    /// be outdated, so an operator has to check them.
    pub(in crate::directories) fn retire_duplicates(&mut self) -> io::Result<()> {
        while let Some(dir) = self.duplicates.last().cloned() {
            self.vacate(&dir)?;
            let root = dir.parent().unwrap_or(&dir);
            sync_dir(root).map_err(|error| with_path(error, root))?;
            self.duplicates.pop();
        }
        Ok(())
    }

    /// Returns the replicas that must not be created again, and logs the remedy. All data
    /// directories must be available. Other absent replicas start empty and copy their records.
    pub(in crate::directories) fn find_lost(&mut self, state: &State, me: BrokerId) -> BTreeSet<ReplicaId> {
        let roots: Vec<_> = self.roots().cloned().collect();
        let high_watermarks =
            LazyCell::new(|| roots.first().map(|root| read_high_watermarks(root)).unwrap_or_default());
        let live = self.replicas.iter().map(|((_, id), dir)| (dir.topic_id, *id));
        let found: BTreeSet<ReplicaId> = live.chain(self.restorable.keys().copied()).collect_tree();
        let mut lost = BTreeSet::new();
        for (topic, partition) in state.topics().flat_map(|it| it.partitions.iter().map(move |p| (it, p))) {
            let id = (topic.topic_id, partition.id);
            if !partition.replicas.contains(&me) || found.contains(&id) {
                continue;
            }
            let name = replica_dir_name(&topic.topic_name, partition.id);
            let mut dirs = roots.iter().map(|root| root.join(&name));
            if dirs.clone().any(|dir| self.unreadable.contains(&dir)) {
                continue;
            }
            let absent = AbsentReplica {
                is_sole: partition.replicas == [me] && partition.isr == [me],
                has_high_watermark: high_watermarks.get(&id).is_some_and(|it| it.offset.0 > 0),
                has_unidentified_records: dirs
                    .any(|dir| log_extent(&dir) > (0, 0) && matches!(read_topic_id(&dir), Ok(None))),
            };
            // The id of an earlier topic may have replaced that of this one. The records must then
            // be neither deleted nor restored with the earlier topic.
            let replica = (topic.topic_name.clone(), partition.id);
            let is_earlier = |dir: &ReplicaDir| state.topic_by_id(dir.topic_id).is_none();
            if absent.has_high_watermark && self.replicas.get(&replica).is_some_and(is_earlier) {
                let dir = self.forget(&replica);
                self.duplicates.extend(dir.filter(|_| !absent.is_lost()));
            }
            if absent.is_lost() {
                tracing::error!(
                    event = "replica.lost", partition = %name,
                    "the only replica had records, but its directory or {PARTITION_METADATA} is missing or \
                     invalid. Restore it, and restart the broker. To continue with the remaining records \
                     instead, write the lines `version: 0` and `topic_id: {}` to {name}/{PARTITION_METADATA}, \
                     restart the broker, and run `dmq topic elect --unclean`",
                    topic.topic_id,
                );
                lost.insert(id);
            }
        }
        lost
    }
}

/// Whether `dir` is the replica, although `known` is in a data directory with precedence.
fn supersedes(dir: &Path, known: &Path, journals: &StoredJournals) -> io::Result<bool> {
    // Only a log in use has entries. After a power failure, its own files can be shorter.
    if journals.have_entries(known)? {
        return Ok(false);
    }
    let is_in_use = journals.have_entries(dir)?;
    // A move keeps the id, so one of the two is the source of a move.
    if read_log_id(dir)?.zip(read_log_id(known)?).is_some_and(|(one, other)| one == other) {
        return Ok(is_in_use || log_extent(dir) > log_extent(known));
    }
    // A directory that was created just before its disk failed has no records.
    Ok(!holds_data(known)? && (is_in_use || holds_data(dir)?))
}

/// Returns the base offset and the size of the last segment, which order the copies of a log.
pub(super) fn log_extent(dir: &Path) -> (u64, u64) {
    let extent = |file: fs::DirEntry| {
        let base = file.file_name().to_str()?.strip_suffix(".log")?.parse().ok()?;
        Some((base, file.metadata().ok()?.len()))
    };
    fs::read_dir(dir).into_iter().flatten().flatten().filter_map(extent).max().unwrap_or_default()
}
