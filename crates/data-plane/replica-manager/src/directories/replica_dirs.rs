//! The replica directories on disk and the operations on them. All operations block.

mod evidence;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::Arc,
};

use self::evidence::log_extent;
use commit_log::NEW_LOG_FILES;
use common::{BrokerId, CollectTree, PartitionId, Topic, TopicId, TopicName};
use data_dirs::check_device;
use metadata_core::State;
use settings::broker_config::LOG_CLEANUP_PAUSED;

use super::{
    listing::{ListedDir, list},
    log_copy::LogCopy,
    names::{
        DirKind, PARTITION_METADATA, RenameReason, dir_kind, parse_partition_metadata, partition_metadata,
        renamed_dir_name, renamed_partition, renamed_topic, replica_dir_name,
    },
    roots::Roots,
    unused_logs::StoredJournals,
};
use crate::{disk_space::admission::admit_new_replica, partition::name::ReplicaId};

/// Up to this many logs are recovered and closed with syncs of their own.
pub(crate) const FEW_LOGS: usize = 1_000;

/// The replica directories in all data directories. Only this process changes them.
#[derive(Debug)]
pub struct ReplicaDirs {
    roots: Roots,
    /// All replica directories with a valid topic id.
    replicas: BTreeMap<(TopicName, PartitionId), ReplicaDir>,
    /// The directories that will be deleted, with the replicas that they contain, if known.
    deleted: BTreeMap<PathBuf, Option<ReplicaId>>,
    /// Those of `deleted` for which it is not decided whether they stay.
    undecided: Vec<PathBuf>,
    /// Those that stay until the metadata of their topic changes.
    kept: BTreeMap<TopicId, Vec<PathBuf>>,
    /// The renamed directory with the longest log of each replica, for a restoration of its topic.
    restorable: BTreeMap<ReplicaId, PathBuf>,
    /// Directories of replicas that are also in an earlier data directory.
    duplicates: Vec<PathBuf>,
    /// New replicas that may not be durable yet.
    unsynced: BTreeSet<(TopicName, PartitionId)>,
    /// Directories whose topic id could not be read.
    unreadable: BTreeSet<PathBuf>,
    /// The number of directories that other topics of the same name displaced.
    strays: usize,
}

/// The directory of a replica.
#[derive(Debug, Clone)]
struct ReplicaDir {
    topic_id: TopicId,
    /// The data directory that contains it.
    root: Arc<Path>,
}

/// The result of a search for a directory.
enum Found {
    /// The directory was created.
    New,
    /// The directory exists and belongs to this topic.
    Known(TopicId),
}

/// The result of [`ReplicaDirs::ensure`].
#[derive(Debug, Default)]
pub struct EnsureResult {
    /// The number of new directories.
    pub created: usize,
    /// Earlier topics of the same name whose replicas still use the directory names.
    pub conflicting_topics: BTreeSet<TopicId>,
    /// The first error, if some directories could not be created.
    pub error: Option<io::Error>,
}

impl ReplicaDirs {
    /// Reads the data directories, which are ordered by precedence.
    pub fn open(roots: &[PathBuf]) -> io::Result<Self> {
        let mut dirs = Self {
            roots: Roots::new(roots),
            replicas: BTreeMap::new(),
            deleted: BTreeMap::new(),
            undecided: Vec::new(),
            kept: BTreeMap::new(),
            restorable: BTreeMap::new(),
            duplicates: Vec::new(),
            unsynced: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            strays: 0,
        };
        let mut copies = Vec::new();
        let journals = StoredJournals::of(roots);
        let paths: Vec<Arc<Path>> = dirs.roots.paths().cloned().collect();
        for root in paths {
            dirs.scan(&root, &journals, &mut copies)?;
        }
        // If the broker stopped while replacing a replica with a complete copy, the copy has all
        // records. It therefore takes precedence over deleted directories.
        for copy in copies {
            let topic_id = read_topic_id(&copy).map_err(unreadable_copy)?;
            dirs.add_deleted(copy, topic_id);
        }
        Ok(dirs)
    }

    /// Reads one data directory. Adds complete copies of replicas to `copies`.
    fn scan(
        &mut self,
        root: &Arc<Path>,
        journals: &StoredJournals,
        copies: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        for ListedDir { path: dir, kind, topic_id } in list(root).map_err(|error| with_path(error, root))? {
            match kind {
                DirKind::Replica(topic, partition) => match topic_id {
                    Ok(Some(topic_id)) => {
                        let found = ReplicaDir { topic_id, root: Arc::clone(root) };
                        self.add_found((topic, partition), found, journals);
                    }
                    Ok(None) => {}
                    // `ensure` tries again. One directory must not block all others.
                    Err(error) => {
                        tracing::error!(event = "replica.unreadable", "{error}");
                        self.unreadable.insert(dir);
                    }
                },
                DirKind::Deleted => self.add_deleted(dir, topic_id.map_err(unreadable_copy)?),
                DirKind::Copying => self.add_deleted(dir, None),
                DirKind::Copied => copies.push(dir),
                DirKind::Stray => self.strays += 1,
                DirKind::Other => {}
            }
        }
        Ok(())
    }

    /// Forgets a data directory whose disk has failed. Returns the replicas that have or may have
    /// records there, including those of deleted topics that can be restored.
    pub(super) fn forget_root(&mut self, root: &Path, state: &State) -> BTreeSet<ReplicaId> {
        let is_lost = |dir: &Path| dir.parent() == Some(root);
        let unsynced = &self.unsynced;
        let known = self.replicas.extract_if(.., |_, dir| *dir.root == *root);
        let with_records = known.filter(|(replica, _)| !unsynced.contains(replica));
        let mut lost: BTreeSet<_> =
            with_records.map(|((_, partition), dir)| (dir.topic_id, partition)).collect_tree();
        let is_restorable = |(topic_id, _): &ReplicaId| state.deleted_topics().get(*topic_id).is_some();
        let renamed = self.restorable.extract_if(.., |_, dir| is_lost(dir));
        lost.extend(renamed.map(|(replica, _)| replica).filter(is_restorable));
        lost.extend(self.unreadable.extract_if(.., |dir| is_lost(dir)).filter_map(|dir| {
            let DirKind::Replica(topic, partition) = dir_kind(dir.file_name()?.to_str()?) else {
                return None;
            };
            Some((state.topic(topic.as_str())?.topic_id, partition))
        }));
        self.unsynced.retain(|replica| self.replicas.contains_key(replica));
        self.deleted.retain(|dir, _| !is_lost(dir));
        self.duplicates.retain(|dir| !is_lost(dir));
        self.roots.remove(root);
        lost
    }

    /// Returns the directory of a replica, if it exists and belongs to exactly this topic.
    pub fn path(&self, topic: &Topic, partition: PartitionId) -> Option<PathBuf> {
        self.find(topic, partition).map(|dir| dir.root.join(replica_dir_name(&topic.topic_name, partition)))
    }

    /// Like [`path`](Self::path), if the directory is durable.
    pub(super) fn durable_path(&self, topic: &Topic, partition: PartitionId) -> Option<PathBuf> {
        let is_durable = !self.unsynced.contains(&(topic.topic_name.clone(), partition));
        self.path(topic, partition).filter(|_| is_durable)
    }

    fn find(&self, topic: &Topic, partition: PartitionId) -> Option<&ReplicaDir> {
        let dir = self.replicas.get(&(topic.topic_name.clone(), partition));
        dir.filter(|dir| dir.topic_id == topic.topic_id)
    }

    /// Returns all replicas on disk, with their directories.
    pub(super) fn replicas(&self) -> impl Iterator<Item = (&TopicName, PartitionId, TopicId, PathBuf)> {
        self.replicas.iter().map(|((topic, partition), dir)| {
            (topic, *partition, dir.topic_id, dir.root.join(replica_dir_name(topic, *partition)))
        })
    }

    /// Returns the replicas of deleted topics that are still on disk, with their directories. Long
    /// names are shortened.
    pub(super) fn restorable_replicas(
        &self,
    ) -> impl Iterator<Item = (TopicName, PartitionId, TopicId, PathBuf)> {
        let live: BTreeSet<_> = self.replicas().map(|(_, partition, id, _)| (id, partition)).collect_tree();
        let renamed = self.restorable.iter().filter(move |(replica, _)| !live.contains(*replica));
        renamed.filter_map(|((topic_id, partition), dir)| {
            Some((renamed_topic(dir.file_name()?.to_str()?)?, *partition, *topic_id, dir.clone()))
        })
    }

    /// Returns the number of replicas on disk.
    pub fn replica_count(&self) -> usize {
        self.replicas.len()
    }

    /// Returns the number of displaced directories. An operator has to check them.
    pub fn stray_count(&self) -> usize {
        self.strays
    }

    /// Decides again whether the renamed directories of these topics stay. `None` means all topics.
    pub(super) fn reconsider(&mut self, topics: Option<impl Iterator<Item = TopicId>>) {
        match topics {
            Some(topics) => self.undecided.extend(topics.filter_map(|id| self.kept.remove(&id)).flatten()),
            None => self.undecided.extend(std::mem::take(&mut self.kept).into_values().flatten()),
        }
    }

    /// Returns each directory to delete once, unless its topic can be or has been restored.
    ///
    /// While the cleanup is paused, `state` may be a recovered copy that lacks restorable topics.
    /// A deleted topic then stays unless its deletion is in `confirmed`.
    pub(super) fn take_deletable(
        &mut self,
        state: &State,
        broker: BrokerId,
        confirmed: &BTreeSet<TopicId>,
    ) -> Vec<PathBuf> {
        let undecided = std::mem::take(&mut self.undecided);
        let mut kept = std::mem::take(&mut self.kept);
        let is_paused: bool = state.broker_configs().cluster_value(LOG_CLEANUP_PAUSED);
        let is_kept = |(topic_id, partition): ReplicaId| {
            if is_paused && !confirmed.contains(&topic_id) {
                return true;
            }
            let Some(topic) = state.topic_by_id(topic_id) else {
                return state.deleted_topics().get(topic_id).is_some();
            };
            // The replica uses this directory again, unless it has another one.
            let index = usize::try_from(partition.0).ok();
            let metadata = index.and_then(|index| topic.partitions.get(index));
            metadata.is_some_and(|it| it.replicas.contains(&broker)) && self.find(topic, partition).is_none()
        };
        let mut deletable = Vec::new();
        for dir in undecided {
            match self.deleted.get(&dir) {
                Some(Some(replica)) if is_kept(*replica) => kept.entry(replica.0).or_default().push(dir),
                Some(_) => deletable.push(dir),
                None => {}
            }
        }
        self.kept = kept;
        // A replica that moves here before the removal must not continue with these records.
        for dir in &deletable {
            if let Some(Some(replica)) = self.deleted.get(dir)
                && state.topic_by_id(replica.0).is_some()
                && self.restorable.get(replica) == Some(dir)
            {
                self.restorable.remove(replica);
            }
        }
        deletable
    }

    /// Returns the topics whose replica directories still use a former name, because the topic was
    /// deleted and restored under another name.
    pub(super) fn renamed_topics(&self, state: &State) -> BTreeSet<(TopicName, TopicId)> {
        let is_renamed = |topic: &TopicName, id: TopicId| {
            state.topic_by_id(id).is_some_and(|current| current.topic_name != *topic)
        };
        let replicas = self.replicas.iter().filter(|((topic, _), dir)| is_renamed(topic, dir.topic_id));
        replicas.map(|((topic, _), dir)| (topic.clone(), dir.topic_id)).collect_tree()
    }

    /// Whether any directories are kept only because their topic can still be restored.
    pub(super) fn has_restorable(&self) -> bool {
        !self.restorable.is_empty()
    }

    /// Whether a renamed directory still holds the replica's records.
    pub(super) fn can_restore(&self, replica: ReplicaId) -> bool {
        self.restorable.contains_key(&replica)
    }

    /// Whether one of these data directories has renamed directories of a topic.
    pub(super) fn can_restore_from(&self, roots: &[Arc<Path>], topic_id: TopicId) -> bool {
        let partitions = (topic_id, PartitionId(i32::MIN))..=(topic_id, PartitionId(i32::MAX));
        self.restorable.range(partitions).any(|(_, dir)| is_in_any(dir, roots))
    }

    /// Returns the data directories.
    pub(super) fn roots(&self) -> impl Iterator<Item = &Arc<Path>> {
        self.roots.paths()
    }

    fn add_deleted(&mut self, dir: PathBuf, topic_id: Option<TopicId>) {
        let partition = dir.file_name().and_then(|name| renamed_partition(name.to_str()?));
        let replica = topic_id.zip(partition);
        if let Some(replica) = replica
            && self.restorable.get(&replica).is_none_or(|known| log_extent(known) <= log_extent(&dir))
        {
            self.restorable.insert(replica, dir.clone());
        }
        self.undecided.push(dir.clone());
        self.deleted.insert(dir, replica);
    }

    /// Creates the directories of all partitions of `topic` that `broker` holds, unless another
    /// topic of the same name occupies them. Skips replicas in `missing`. An error with one
    /// directory does not stop the others.
    pub fn ensure(&mut self, topic: &Topic, broker: BrokerId, missing: &BTreeSet<ReplicaId>) -> EnsureResult {
        let mut result = EnsureResult::default();
        let held = topic.partitions.iter().filter(|partition| partition.replicas.contains(&broker));
        for partition in held.filter(|partition| !missing.contains(&(topic.topic_id, partition.id))) {
            let replica = (topic.topic_name.clone(), partition.id);
            match self.replicas.get(&replica) {
                Some(dir) if dir.topic_id == topic.topic_id => continue,
                Some(other) => {
                    result.conflicting_topics.insert(other.topic_id);
                    continue;
                }
                None => {}
            }
            match self.find_or_create(&replica, topic.topic_id) {
                Ok(Found::New) => result.created += 1,
                Ok(Found::Known(id)) if id != topic.topic_id => {
                    result.conflicting_topics.insert(id);
                }
                Ok(Found::Known(_)) => {}
                Err(error) => {
                    result.error.get_or_insert(error);
                }
            }
        }
        result
    }

    /// Creates a directory that is not in `replicas`, unless it exists and could not be read
    /// before.
    fn find_or_create(&mut self, replica: &(TopicName, PartitionId), topic_id: TopicId) -> io::Result<Found> {
        let name = replica_dir_name(&replica.0, replica.1);
        if let Some(known) = self.find_unknown(&name)? {
            let id = known.topic_id;
            self.roots.add_replica(&known.root, false);
            self.replicas.insert(replica.clone(), known);
            return Ok(Found::Known(id));
        }
        let restored = self.restore(&name, (topic_id, replica.1))?;
        let is_new = restored.is_none();
        let root = match restored {
            Some(root) => root,
            None => self.create(&name, &replica.0, topic_id)?,
        };
        self.roots.add_replica(&root, is_new);
        if is_new {
            self.unsynced.insert(replica.clone());
        }
        self.replicas.insert(replica.clone(), ReplicaDir { topic_id, root });
        Ok(Found::New)
    }

    /// Finds a directory that was not read at startup.
    fn find_unknown(&self, name: &str) -> io::Result<Option<ReplicaDir>> {
        for root in self.roots.paths() {
            let dir = root.join(name);
            match read_topic_id(&dir) {
                Ok(Some(topic_id)) => {
                    check_device(root, &dir).map_err(io::Error::other)?;
                    return Ok(Some(ReplicaDir { topic_id, root: Arc::clone(root) }));
                }
                Ok(None) => {}
                // It may have records, so the replica must not be created elsewhere.
                Err(error) if self.unreadable.contains(&dir) => return Err(error),
                // The disk failed after startup, and the replica was not on it at startup.
                Err(error) => self.check_alternative(root, error)?,
            }
        }
        Ok(None)
    }

    /// Returns `error` if `root` is the only data directory, and `Ok` otherwise.
    fn check_alternative(&self, root: &Path, error: io::Error) -> io::Result<()> {
        if self.roots.paths().any(|other| **other != *root) { Ok(()) } else { Err(error) }
    }

    /// Reuses a replica's renamed directory after its topic was restored. Returns the data
    /// directory that contains it, or `None` if there is nothing to restore.
    fn restore(&mut self, name: &str, replica: ReplicaId) -> io::Result<Option<Arc<Path>>> {
        let Some(deleted) = self.restorable.get(&replica).cloned() else { return Ok(None) };
        let Some(root) = self.root_of(&deleted) else { return Ok(None) };
        check_device(&root, &deleted).map_err(io::Error::other)?;
        let to = root.join(name);
        self.vacate(&to)?;
        fs::rename(&deleted, &to).map_err(|error| with_path(error, &deleted))?;
        self.deleted.remove(&deleted);
        self.restorable.remove(&replica);
        tracing::info!(
            event = "replica.restored", dir = name, was = %deleted.display(),
            "the topic was restored",
        );
        Ok(Some(root))
    }

    /// Makes the directories of [`ReplicaDirs::ensure`] durable before records are stored in them.
    /// One call syncs all of them, because there may be thousands.
    ///
    /// # Errors
    /// Returns an error if a disk fails. Its new replicas are forgotten, so that the next call of
    /// `ensure` creates them on another disk.
    pub fn sync(&mut self) -> io::Result<()> {
        let failed = self.roots.sync(sync_file_system);
        let has_failed = |dir: &ReplicaDir| failed.iter().any(|(root, _)| *root == dir.root);
        let replicas = &self.replicas;
        self.unsynced.retain(|replica| replicas.get(replica).is_some_and(has_failed));
        for (root, _) in &failed {
            if self.roots.has_better_than(root) {
                self.forget_new_replicas(root);
            }
        }
        failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Returns the replicas that the next [`sync`](Self::sync) makes durable.
    pub(super) fn new_replicas(&self) -> BTreeSet<(TopicName, PartitionId)> {
        self.unsynced.clone()
    }

    /// Makes the files of the previous process durable if there are many logs. Returns whether they
    /// are. Otherwise, each log syncs its own files and reports errors.
    pub(super) fn sync_if_many(&self) -> bool {
        // Only `syncfs` reports the errors of other files.
        cfg!(target_os = "linux")
            && self.replicas.len() > FEW_LOGS
            && self.roots().all(|root| sync_file_system(root).is_ok())
    }

    /// Forgets new replicas on a disk that failed before they were durable. They have no records.
    fn forget_new_replicas(&mut self, root: &Path) {
        for replica in std::mem::take(&mut self.unsynced) {
            match self.replicas.get(&replica) {
                Some(dir) if *dir.root == *root => {
                    // If this fails, the next start finds a directory without records.
                    let _ = fs::remove_dir_all(root.join(replica_dir_name(&replica.0, replica.1)));
                    self.roots.remove_replica(root);
                    self.replicas.remove(&replica);
                }
                Some(_) => {
                    self.unsynced.insert(replica);
                }
                None => {}
            }
        }
    }

    /// Renames the replica directories of a topic, either because its deletion was committed or
    /// because another topic needs the names.
    pub(super) fn retire_topic(
        &mut self,
        topic: &TopicName,
        topic_id: TopicId,
        reason: RenameReason,
    ) -> io::Result<()> {
        let replicas: Vec<_> = self
            .replicas
            .range(partitions_of(topic))
            .filter(|(_, dir)| dir.topic_id == topic_id)
            .map(|(replica, _)| replica.clone())
            .collect();
        replicas.iter().try_for_each(|replica| self.retire(replica, Some(topic_id), reason))
    }

    /// Renames the directory of a replica that moved to another broker.
    pub(super) fn retire_replica(
        &mut self,
        topic: &TopicName,
        topic_id: TopicId,
        partition: PartitionId,
        reason: RenameReason,
    ) -> io::Result<()> {
        let replica = (topic.clone(), partition);
        if self.replicas.get(&replica).is_some_and(|dir| dir.topic_id == topic_id) {
            self.retire(&replica, None, reason)?;
        }
        Ok(())
    }

    /// Renames the directory of a replica. With a topic id, it can be [restored](Self::restore).
    fn retire(
        &mut self,
        replica: &(TopicName, PartitionId),
        topic_id: Option<TopicId>,
        reason: RenameReason,
    ) -> io::Result<()> {
        let Some(root) = self.replicas.get(replica).map(|dir| Arc::clone(&dir.root)) else { return Ok(()) };
        self.rename_dir(&root.join(replica_dir_name(&replica.0, replica.1)), topic_id, reason)?;
        self.replicas.remove(replica);
        // The next directory with this name can be a restored one, which is not new.
        self.unsynced.remove(replica);
        self.roots.remove_replica(&root);
        Ok(())
    }

    /// Replaces `dir`, a replica's directory, with a copy in another data directory. The log must
    /// be closed. Returns the directory that holds the log afterwards.
    ///
    /// After a crash, [`open`](Self::open) finds either the old directory, or the complete copy.
    pub(super) fn replace(
        &mut self,
        replica: &(TopicName, PartitionId),
        dir: &Path,
        copy: &LogCopy,
    ) -> (PathBuf, io::Result<()>) {
        if copy.source() != dir {
            // The replica was recreated while its previous log was being copied.
            return (
                dir.to_owned(),
                Err(io::Error::other("the replica was recreated while its log was being copied")),
            );
        }
        let name = replica_dir_name(&replica.0, replica.1);
        let complete = copy.dir().with_file_name(renamed_dir_name(&name, RenameReason::Copied));
        let retired = dir.with_file_name(renamed_dir_name(&name, RenameReason::Deleted));
        let new = copy.dir().with_file_name(&name);
        let replaced = self
            .vacate(&new)
            .and_then(|()| copy.complete())
            .and_then(|()| rename_durably(copy.dir(), &complete))
            .and_then(|()| rename_durably(dir, &retired))
            .and_then(|()| fs::rename(&complete, &new).map_err(|error| with_path(error, &new)));
        if let Err(error) = replaced {
            let is_back = dir.exists() || fs::rename(&retired, dir).is_ok();
            for unused in [copy.dir(), &complete] {
                let _ = fs::remove_dir_all(unused);
            }
            return (if is_back { dir.to_owned() } else { retired }, Err(error));
        }
        prevent_restore(&retired);
        self.add_deleted(retired, None);
        let root = self.root_of(&new);
        if let (Some(root), Some(dir)) = (root, self.replicas.get_mut(replica)) {
            self.roots.remove_replica(&dir.root);
            self.roots.add_replica(&root, false);
            dir.root = root;
        }
        (new, Ok(()))
    }

    /// Returns the data directory that contains `dir`.
    fn root_of(&self, dir: &Path) -> Option<Arc<Path>> {
        let parent = dir.parent()?;
        self.roots.paths().find(|root| ***root == *parent).cloned()
    }

    /// Returns the replicas on disk that belong to other brokers according to the metadata.
    pub(super) fn moved_replicas(&self, state: &State, broker: BrokerId) -> BTreeSet<ReplicaId> {
        let replicas = self.replicas.iter().map(|((_, partition), dir)| (dir.topic_id, *partition));
        replicas.filter(|replica| is_moved(state, *replica, broker)).collect_tree()
    }

    /// Deletes a directory that was renamed.
    pub fn remove(&mut self, dir: &Path) -> io::Result<()> {
        match fs::remove_dir_all(dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                self.undecided.push(dir.to_owned());
                Err(with_path(error, dir))
            }
            _ => {
                if let Some(Some(replica)) = self.deleted.remove(dir)
                    && self.restorable.get(&replica).is_some_and(|last| last == dir)
                {
                    self.restorable.remove(&replica);
                }
                Ok(())
            }
        }
    }

    /// Returns the topics that have replicas on disk but are not in the metadata with this id.
    pub fn unknown_topics(&self, state: &State) -> BTreeSet<(TopicName, TopicId)> {
        let is_unknown = |topic: &TopicName, id: TopicId| {
            state.topic(topic.as_str()).is_none_or(|known| known.topic_id != id)
        };
        let replicas = self.replicas.iter().filter(|((topic, _), dir)| is_unknown(topic, dir.topic_id));
        replicas.map(|((topic, _), dir)| (topic.clone(), dir.topic_id)).collect_tree()
    }

    /// Creates a replica's directory, falling back to another disk if one fails. Returns the data
    /// directory that was used.
    fn create(&mut self, name: &str, topic: &TopicName, topic_id: TopicId) -> io::Result<Arc<Path>> {
        let mut last_error = io::Error::other("there is no data directory");
        for root in self.roots.for_new_replica() {
            let admitted = admit_new_replica(&root, topic, self.unsynced.len());
            match admitted.and_then(|()| self.create_in(&root, name, topic_id)) {
                Ok(()) => return Ok(root),
                Err(error) => {
                    self.roots.record_failure(&root, &error);
                    last_error = error;
                }
            }
        }
        Err(last_error)
    }

    /// Creates a directory with an empty log and the topic id.
    fn create_in(&mut self, root: &Path, name: &str, topic_id: TopicId) -> io::Result<()> {
        let dir = root.join(name);
        if fs::create_dir(&dir).is_err() {
            self.vacate(&dir)?;
            fs::create_dir(&dir).map_err(|error| with_path(error, &dir))?;
        }
        for file in NEW_LOG_FILES.map(|name| dir.join(name)) {
            fs::File::create_new(&file).map_err(|error| with_path(error, &file))?;
        }
        let file = dir.join(PARTITION_METADATA);
        fs::write(&file, partition_metadata(topic_id)).map_err(|error| with_path(error, &file))
    }

    /// Frees up a directory name. An existing directory without data is incomplete and is removed.
    /// One with data is renamed, because the owner of the data is unknown.
    fn vacate(&mut self, dir: &Path) -> io::Result<()> {
        match holds_data(dir) {
            Ok(true) => self.rename_dir(dir, None, RenameReason::Stray),
            Ok(false) => fs::remove_dir_all(dir).map_err(|error| with_path(error, dir)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Renames a directory that will not be used again, unless its topic is
    /// [restored](Self::restore). Restoring it requires the topic id.
    fn rename_dir(&mut self, dir: &Path, topic_id: Option<TopicId>, reason: RenameReason) -> io::Result<()> {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        let renamed = dir.with_file_name(renamed_dir_name(&name, reason));
        match fs::rename(dir, &renamed) {
            Ok(()) => {}
            // An operator has removed the directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(with_path(error, dir)),
        }
        if reason == RenameReason::Stray {
            tracing::warn!(
                event = "replica.stray", dir = %dir.display(), now = %renamed.display(),
                "renamed a directory that is not a current replica; delete it if not needed",
            );
            self.strays += 1;
        } else {
            tracing::info!(
                event = "replica.retired", dir = %dir.display(), now = %renamed.display(),
                "the topic was deleted or the replica moved; the directory will be removed",
            );
            if topic_id.is_none() {
                prevent_restore(&renamed);
            }
            self.add_deleted(renamed, topic_id);
        }
        Ok(())
    }
}

/// Whether a partition exists, and only other brokers hold it.
pub(super) fn is_moved(state: &State, (topic_id, partition): ReplicaId, broker: BrokerId) -> bool {
    let find = || state.topic_by_id(topic_id)?.partitions.get(usize::try_from(partition.0).ok()?);
    find().is_some_and(|partition| !partition.replicas.contains(&broker))
}

fn partitions_of(topic: &TopicName) -> RangeInclusive<(TopicName, PartitionId)> {
    (topic.clone(), PartitionId(i32::MIN))..=(topic.clone(), PartitionId(i32::MAX))
}

/// Returns the topic id of a directory. `None` if its file is missing, incomplete or damaged.
pub(super) fn read_topic_id(dir: &Path) -> io::Result<Option<TopicId>> {
    let path = dir.join(PARTITION_METADATA);
    match fs::read(&path) {
        Ok(bytes) => Ok(parse_partition_metadata(&String::from_utf8_lossy(&bytes))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(with_path(error, &path)),
    }
}

/// A renamed directory without a topic id is removed, but this one may have the only copy of a
/// topic that can be restored.
fn unreadable_copy(error: io::Error) -> io::Error {
    let remedy = "repair its directory, or remove that if you do not need its records";
    io::Error::new(error.kind(), format!("{error}; {remedy}"))
}

/// Removes the topic id from a renamed directory whose records will be outdated, so that it is not
/// [restored](ReplicaDirs::restore) after a restart. Its log could end with records that were never
/// committed, below the high watermark that a later directory of the replica has stored.
fn prevent_restore(dir: &Path) {
    // A disk that fails here will probably not serve this directory again.
    let _ = fs::remove_file(dir.join(PARTITION_METADATA)).and_then(|()| sync_dir(dir));
}

/// Whether `dir` contains more than a new replica.
fn holds_data(dir: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(dir).map_err(|error| with_path(error, dir))? {
        let entry = entry?;
        let name = entry.file_name();
        let is_new = NEW_LOG_FILES.iter().any(|new| name == *new) && entry.metadata()?.len() == 0;
        if name != PARTITION_METADATA && !is_new {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Renames a directory. The new name survives a power failure.
fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).map_err(|error| with_path(error, from))?;
    let parent = to.parent().unwrap_or(to);
    sync_dir(parent).map_err(|error| with_path(error, parent))
}

fn sync_file_system(root: &Path) -> io::Result<()> {
    let file = fs::File::open(root).map_err(|error| with_path(error, root))?;
    #[cfg(target_os = "linux")]
    nix::unistd::syncfs(&file).map_err(|error| with_path(error.into(), root))?;
    #[cfg(not(target_os = "linux"))]
    nix::unistd::sync();
    // Without a journal, ext4 writes its last blocks after it has flushed the device.
    file.sync_all().map_err(|error| with_path(error, root))
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    fs::File::open(dir)?.sync_all()
}

/// Whether `dir` is in one of these data directories.
pub(super) fn is_in_any(dir: &Path, roots: &[Arc<Path>]) -> bool {
    roots.iter().any(|root| dir.parent() == Some(&**root))
}

fn with_path(error: io::Error, path: &Path) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
