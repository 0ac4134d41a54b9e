//! Makes the replica directories match the cluster metadata.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs, io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, atomic::Ordering},
    time::Duration,
};

use commit_log::LogFiles;
use common::{
    BackOff, BrokerId, CollectTree, DirectoryId, DirectoryStamp, IncarnationId, PartitionId, Topic, TopicId,
    TopicName,
};
use data_dirs::KnownDirs;
use http_api::isr::AlterIsrRequest;
use metadata_cache::{
    changes::{ChangeFeed, Changes},
    controller_handle::ControllerHandle,
    image::SharedImage,
};
use metadata_client::{CallError, MetadataClient, api};
use metadata_core::{DeletedTopic, State, command::IsrChange};
use replica::PartitionMetadata;
use runtime::{StopSignal, blocking, lock::abort_if_poisoned};
use settings::{TopicConfig, broker_config};
use tokio::time::Instant;

use super::{
    history::has_event,
    log_dirs::LogDir,
    names::RenameReason,
    replica_dirs::{ReplicaDirs, is_in_any, is_moved},
    unused_logs::replay_unused,
};
use crate::{Partitions, disk_space, partition::name::ReplicaId};

/// The back-off after disk errors.
const BACK_OFF: BackOff = BackOff::new(Duration::from_secs(2), Duration::from_secs(30));

/// The interval between free-space checks while deleted topics remain on disk.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between attempts to replace replicas on missing data directories. Their logs may be
/// busy, or may receive new metadata later than this task does.
const MISSING_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The longest time for which the report of a lost replica delays other work.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest pause after a failed request for the history of a topic.
const HISTORY_RETRY_PAUSE: Duration = Duration::from_secs(30);

/// After this many new replicas, their logs are opened before further topics are created.
const CREATED_TOGETHER: usize = 4_000;

/// The maximum number of directories that are removed before new metadata is applied. Some disks
/// need milliseconds for each file.
const REMOVED_TOGETHER_MAX: usize = 32;

/// This many changed topics at once indicate that more will follow. They accumulate during a pause,
/// so that they share a sync.
const BULK_TOPICS: usize = 32;
const BULK_PAUSE: Duration = Duration::from_millis(300);

/// Settings of a [`DirectoryReconciler`].
#[derive(Debug, Clone, Copy)]
pub struct DirectoryOptions {
    pub broker_id: BrokerId,
    /// The incarnation of this broker. Metadata that contains it is newer than all directories.
    pub incarnation_id: IncarnationId,
    /// How long a deleted topic's data is kept before it is removed (`file.delete.delay.ms`).
    pub delete_delay: Duration,
    /// The interval between checks for topics that are on disk but not in the metadata.
    pub stray_check_interval: Duration,
}

/// The state of the replica directories.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DirectoryStatus {
    /// The number of replicas on disk.
    pub replicas: usize,
    /// The number of directories awaiting removal.
    pub deleted: usize,
    /// The number of replicas that are not in the metadata, plus the number of displaced
    /// directories.
    pub strays: usize,
    /// The data directories that are missing and may have replicas that the cluster needs.
    pub missing_dirs: Vec<DirectoryId>,
    /// The last disk error. Cleared when the disk works again.
    pub error: Option<String>,
    /// Whether the directories have matched the metadata at least once.
    pub is_reconciled: bool,
}

/// Provides the status of a [`DirectoryReconciler`]. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct DirectoryMonitor {
    status: Arc<Mutex<DirectoryStatus>>,
}

impl DirectoryMonitor {
    pub fn status(&self) -> DirectoryStatus {
        lock(&self.status).clone()
    }
}

/// The task that owns the directories.
#[derive(Debug)]
pub struct DirectoryReconciler {
    options: DirectoryOptions,
    dirs: ReplicaDirs,
    image: SharedImage,
    feed: ChangeFeed,
    metadata: MetadataClient,
    monitor: DirectoryMonitor,
    /// The replicas that use the directories.
    partitions: Partitions,
    /// The data directories that this broker has used.
    known: KnownDirs,
    link: ControllerHandle,
    /// The directory stamp of `known` that the controllers have stored.
    registered_stamp: Option<DirectoryStamp>,
    /// Replicas whose directories are missing or on failed disks. They are not replaced while
    /// the controllers or a leader may count on their records.
    missing: BTreeSet<ReplicaId>,
    /// Topics whose directories occupy names that another topic needs, and whose deletion is not
    /// confirmed.
    conflicting_topics: BTreeSet<(TopicName, TopicId)>,
    /// Whether the history of any conflicting topic still has to be requested.
    has_conflicts: bool,
    /// Topics whose new directories may not be durable yet.
    unsynced: BTreeSet<TopicName>,
    /// Changes that failed because of the disk or a conflict. They are retried with the next
    /// changes.
    pending: Changes,
    applied_full_image: bool,
    failures: u32,
    retry_at: Option<Instant>,
    /// The time at which each renamed directory is removed, in order.
    removals: VecDeque<(Instant, PathBuf)>,
    check_strays_at: Option<Instant>,
    loss_reported_at: Option<Instant>,
    /// When to check the free disk space next. Set only while deleted topics remain on disk.
    check_space_at: Option<Instant>,
    /// Topics that were renamed, but whose directories could not be renamed.
    misnamed_topics: BTreeSet<TopicId>,
    /// The number of topics on disk that were absent from the metadata at the last check and whose
    /// deletion is not confirmed.
    unknown_topics: usize,
    /// Whether the last check found work that is due immediately.
    has_due_work: bool,
}

impl DirectoryReconciler {
    /// Creates the reconciler of `dirs`. Directories that an earlier process renamed for deletion
    /// get a new grace period.
    pub fn new(
        options: DirectoryOptions,
        (dirs, known): (ReplicaDirs, KnownDirs),
        image: SharedImage,
        link: ControllerHandle,
        metadata: MetadataClient,
        monitor: DirectoryMonitor,
        partitions: Partitions,
    ) -> Self {
        let reconciler = Self {
            options,
            dirs,
            feed: image.subscribe(),
            image,
            metadata,
            monitor,
            partitions,
            registered_stamp: known.stamp(),
            known,
            link,
            missing: BTreeSet::new(),
            conflicting_topics: BTreeSet::new(),
            has_conflicts: false,
            unsynced: BTreeSet::new(),
            pending: Changes::default(),
            applied_full_image: false,
            failures: 0,
            retry_at: None,
            removals: VecDeque::new(),
            check_strays_at: None,
            loss_reported_at: None,
            check_space_at: None,
            misnamed_topics: BTreeSet::new(),
            unknown_topics: 0,
            has_due_work: false,
        };
        reconciler.publish();
        reconciler
    }

    /// Runs until the process shuts down.
    pub async fn run(mut self, stop: StopSignal) {
        while let Some(later) = stop.or(self.wait()).await {
            self.has_due_work = false;
            let mut changes = std::mem::take(&mut self.pending);
            changes.merge(later);
            while self.known.has_missing() && !self.image.read(|state| self.is_registered(state)) {
                // An older image may not show that the cluster relies on the missing replicas.
                let Some((newer, _)) = stop.or(self.feed.next()).await else { return };
                changes.merge(newer);
            }
            if let Some(stamp) = self.unregistered_stamp() {
                if stop.or(self.link.register_stamp(stamp)).await.is_none() {
                    return;
                }
                self.registered_stamp = Some(stamp);
            }
            let check_space = self.check_space_at.is_some_and(|at| at <= Instant::now());
            let check_strays = changes.full || self.check_strays_at.is_some_and(|at| at <= Instant::now());
            let is_bulk = changes.topics.len() >= BULK_TOPICS;
            self = blocking::run(move || self.apply(changes)).await;
            if stop.or(self.report_deleted_replica()).await.is_none() {
                return;
            }
            if is_bulk && stop.or(tokio::time::sleep(BULK_PAUSE)).await.is_none() {
                return;
            }
            if (check_strays || self.has_conflicts) && stop.or(self.check_strays()).await.is_none() {
                return;
            }
            if check_space && stop.or(self.free_space()).await.is_none() {
                return;
            }
        }
    }

    /// Waits until the metadata changes or work is due. Returns the changes.
    async fn wait(&self) -> Changes {
        if self.has_due_work {
            return self.feed.take().unwrap_or_default().0;
        }
        let removal = self.removals.front().map(|(at, _)| *at);
        let due =
            [self.retry_at, removal, self.check_strays_at, self.check_space_at].into_iter().flatten().min();
        let next = async {
            tokio::select! {
                (changes, _) = self.feed.next() => changes,
                () = self.partitions.log_dirs().changed() => Changes::default(),
            }
        };
        match due {
            Some(due) => tokio::time::timeout_at(due, next).await.unwrap_or_default(),
            None => next.await,
        }
    }

    /// Applies the changes to the disk. Changes that fail are kept for the next call and do not
    /// block others.
    fn apply(mut self, mut changes: Changes) -> Self {
        let mut error = None;
        self.forget_failed_dirs(&mut error);
        if self.unregistered_stamp().is_some() {
            self.pending.merge(changes);
            self.has_due_work = true;
            return self;
        }
        let is_first_image = changes.full && !self.applied_full_image;
        self.image.read(|state| self.dirs.prefer_current_topics(state));
        if is_first_image && !self.known.has_missing() {
            self.missing.extend(self.image.read(|state| self.dirs.find_lost(state, self.options.broker_id)));
        }
        self.retire_duplicates(&mut error);
        self.applied_full_image |= changes.full;
        if changes.full {
            self.retire_former_names(&mut error);
        }
        changes.topics.extend(self.update_missing(is_first_image));
        self.retire(&changes, &mut error);
        let is_synced = is_first_image && self.dirs.sync_if_many();
        self.create(&changes, is_synced, &mut error);
        self.finish_moves();
        self.replay_unused_logs(&changes);
        self.partitions.is_loaded.store(self.applied_full_image, Ordering::Relaxed);
        self.remove_due(&mut error);
        self.schedule_removals(&changes);
        self.failures = if error.is_some() { self.failures.saturating_add(1) } else { 0 };
        let pause = match &error {
            Some(_) => Some(BACK_OFF.pause(self.failures)),
            None => (!self.missing.is_empty()).then_some(MISSING_CHECK_INTERVAL),
        };
        self.retry_at = pause.map(|pause| Instant::now() + pause);
        let mut status = lock(&self.monitor.status);
        status.is_reconciled |= self.applied_full_image && error.is_none();
        if let Some(error) = &error
            && status.error.as_ref() != Some(error)
        {
            tracing::error!(event = "replica.disk_refuses", "{error}");
        }
        status.error = error;
        drop(status);
        self.publish();
        self
    }

    /// Renames outdated copies of replicas. Then all available directories are current.
    fn retire_duplicates(&mut self, last_error: &mut Option<String>) {
        let retired = self.dirs.retire_duplicates().map_err(|error| error.to_string());
        let confirmed =
            retired.and_then(|()| self.known.confirm_available().map_err(|error| error.to_string()));
        if let Err(error) = confirmed {
            *last_error = Some(error);
        }
    }

    /// Returns the directory stamp if the controllers have not stored it yet. Until they do, they
    /// could rely on outdated replicas if the broker restarts with only the failed directory.
    fn unregistered_stamp(&self) -> Option<DirectoryStamp> {
        self.known.stamp().filter(|stamp| self.registered_stamp != Some(*stamp))
    }

    /// Stops using data directories that have failed since startup. Their replicas are then treated
    /// like those of a directory that was missing at startup.
    fn forget_failed_dirs(&mut self, last_error: &mut Option<String>) {
        // An older image may not show that the cluster relies on the replica.
        if !self.image.read(|state| self.is_registered(state)) {
            return;
        }
        let log_dirs = self.partitions.log_dirs().clone();
        let mut failed = log_dirs.all();
        failed.retain(|dir| dir.error.is_some() && self.dirs.roots().any(|root| **root == *dir.path));
        if failed.is_empty() {
            return;
        }
        // This must be durable before a replica is created in another directory.
        let paths: Vec<PathBuf> = failed.iter().map(|dir| dir.path.clone()).collect();
        if let Err(error) = self.known.record_failures(&paths) {
            *last_error = Some(error.to_string());
            return;
        }
        if self.unregistered_stamp().is_some() {
            return;
        }
        for LogDir { path, error } in failed {
            let reason = error.unwrap_or_default();
            let lost = self.image.read(|state| self.dirs.forget_root(&path, state));
            for (topic_id, partition) in &lost {
                log_dirs.cancel_move((*topic_id, *partition));
                if let Some(partition) = self.partitions.get_by_id(*topic_id, *partition) {
                    partition.record_data_dir_failure(&reason);
                }
            }
            self.removals.retain(|(_, dir)| dir.parent() != Some(path.as_path()));
            self.missing.extend(lost);
        }
    }

    /// Finds the replicas on data directories that were missing at startup. Forgets those on which
    /// the cluster no longer relies, and returns their topics, so that [`create`](Self::create)
    /// replaces them.
    fn update_missing(&mut self, is_first_image: bool) -> BTreeSet<TopicName> {
        if is_first_image && self.known.has_missing() {
            self.missing = self.image.read(|state| self.replicas_without_dir(state));
        }
        let mut released = BTreeSet::new();
        for replica in std::mem::take(&mut self.missing) {
            if self.is_replaceable(replica) {
                self.partitions.remove(replica.0, replica.1);
                let name = |state: &State| Some(state.topic_by_id(replica.0)?.topic_name.clone());
                released.extend(self.image.read(name));
            } else {
                self.missing.insert(replica);
            }
        }
        if self.applied_full_image && self.missing.is_empty() && self.known.has_missing() {
            tracing::info!(event = "data_dir.forgotten", "no partition needs the missing data directories");
            self.known.forget_missing();
        }
        released
    }

    /// Returns the replicas that have no directory although the cluster relies on their records.
    /// This includes replicas of deleted topics that can still be restored.
    fn replicas_without_dir(&self, state: &State) -> BTreeSet<ReplicaId> {
        let me = self.options.broker_id;
        let deleted = state.deleted_topics().iter().map(|deleted| &deleted.topic);
        let of_topic = |topic: &Arc<Topic>| {
            let relied_on = topic
                .partitions
                .iter()
                .filter(|it| it.isr.contains(&me) || it.eligible_leader_replicas.contains(&me));
            let is_lost = |id: &PartitionId| {
                self.dirs.path(topic, *id).is_none() && !self.dirs.can_restore((topic.topic_id, *id))
            };
            let lost = relied_on.map(|partition| partition.id).filter(is_lost);
            lost.map(|id| (topic.topic_id, id)).collect::<Vec<_>>()
        };
        state.topics().chain(deleted).flat_map(of_topic).collect_tree()
    }

    /// Whether a replica on a missing data directory can be recreated, because another replica or
    /// the object store has its records. If so, its log is closed.
    fn is_replaceable(&self, (topic_id, id): ReplicaId) -> bool {
        let me = self.options.broker_id;
        let (topic, can_be_restored) = self.image.read(|state| {
            (state.topic_by_id(topic_id).cloned(), state.deleted_topics().get(topic_id).is_some())
        });
        let Some(topic) = topic else { return !can_be_restored };
        let current = topic.partitions.iter().find(|it| it.id == id && it.replicas.contains(&me));
        let Some(current) = current else { return true };
        match self.partitions.get_by_id(topic_id, id) {
            Some(partition) => partition.close_if_replaceable(current),
            None => {
                let metadata = PartitionMetadata::new(current.clone(), BTreeMap::new());
                metadata.may_reset(me, None)
            }
        }
    }

    /// Reports a missing replica of a deleted topic, which has no partition that could report it.
    /// The report is repeated until the metadata shows the loss.
    async fn report_deleted_replica(&mut self) {
        if self.loss_reported_at.is_some_and(|at| at.elapsed() < MISSING_CHECK_INTERVAL) {
            return;
        }
        let Some(request) = self.image.read(|state| self.deleted_replica_withdrawal(state)) else { return };
        let call = api::alter_isr(&request).sent_by(self.link.controller_proof());
        let error = match tokio::time::timeout(REPORT_TIMEOUT, self.metadata.call(&call)).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(elapsed) => Some(elapsed.to_string()),
        };
        self.loss_reported_at = Some(Instant::now());
        if let Some(error) = error {
            tracing::warn!(
                event = "replica.loss_not_reported", %error,
                "cannot report a missing replica of a deleted topic",
            );
        }
    }

    /// One replica is enough, because the controller records the loss for the whole broker.
    fn deleted_replica_withdrawal(&self, state: &State) -> Option<AlterIsrRequest> {
        let broker = state.broker(self.options.broker_id).filter(|_| self.is_registered(state))?;
        let change = self.missing.iter().find_map(|&(topic_id, id)| {
            let deleted = state.deleted_topics().get(topic_id)?;
            let partition = deleted.complete_partition(id, broker)?;
            // A restoration raises the leader epoch, so a late request cannot change a live ISR.
            Some(IsrChange {
                topic_name: deleted.topic.topic_name.clone(),
                topic_id,
                partition: id,
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                commit_point: None,
                new_isr: Vec::new(),
            })
        })?;
        let broker_id = broker.broker_id;
        let broker_epoch = broker.broker_epoch;
        Some(AlterIsrRequest { broker_id, broker_epoch, changes: vec![change] })
    }

    /// Replays the journals for logs without a partition. If this fails, they keep the entries.
    fn replay_unused_logs(&self, changes: &Changes) {
        if !changes.full && changes.deleted.is_empty() && changes.removed.is_empty() {
            return;
        }
        let used: LazyCell<BTreeSet<PathBuf>, _> = LazyCell::new(|| {
            let replicas = self.dirs.replicas();
            let used = replicas.filter(|(_, id, topic, _)| self.partitions.get_by_id(*topic, *id).is_some());
            used.map(|(.., dir)| dir).collect_tree()
        });
        let services = self.partitions.services();
        for journal in services.syncs.journals() {
            if self.dirs.roots().any(|root| **root == *journal.data_dir())
                && let Err(error) = replay_unused(journal, &services.files, |dir| used.contains(dir))
            {
                tracing::warn!(event = "journal.not_replayed", "cannot recover an unused log: {error}");
            }
        }
    }

    /// Switches replicas to their copies in other data directories.
    fn finish_moves(&mut self) {
        for ((topic_id, id), copy) in self.partitions.log_dirs().take_copies() {
            let moved = match self.partitions.get_by_id(topic_id, id) {
                Some(_) if self.missing.contains(&(topic_id, id)) => {
                    Err(io::Error::other("its data directory has failed"))
                }
                Some(partition) => {
                    let replica = (partition.name().topic.clone(), id);
                    partition.relocate(|dir| self.dirs.replace(&replica, dir, &copy))
                }
                None => Err(io::Error::other("the replica was removed")),
            };
            let to = copy.dir().parent().unwrap_or_else(|| copy.dir()).display();
            match moved {
                Ok(()) => tracing::info!(
                    event = "replica.moved", %topic_id, partition = %id, %to,
                    "moved a replica to another data directory",
                ),
                Err(error) => {
                    tracing::error!(
                        event = "replica.not_moved", %topic_id, partition = %id, %to,
                        "cannot move the replica to another data directory: {error}",
                    );
                    let _ = fs::remove_dir_all(copy.dir());
                }
            }
        }
    }

    /// Renames the directories of topics that were deleted and restored under another name while
    /// this broker was not following the metadata. [`create`](Self::create) then uses them again.
    fn retire_former_names(&mut self, last_error: &mut Option<String>) {
        self.misnamed_topics.clear();
        for (topic, topic_id) in self.image.read(|state| self.dirs.renamed_topics(state)) {
            self.partitions.remove_topic(topic_id);
            if let Err(error) = self.dirs.retire_topic(&topic, topic_id, RenameReason::Deleted) {
                *last_error = Some(error.to_string());
                self.pending.full = true;
                // An empty replica must not take the place of the existing one.
                self.misnamed_topics.insert(topic_id);
            }
        }
    }

    fn retire(&mut self, changes: &Changes, last_error: &mut Option<String>) {
        for (topic, topic_id) in &changes.deleted {
            self.partitions.remove_topic(*topic_id);
            if let Err(error) = self.dirs.retire_topic(topic, *topic_id, RenameReason::Deleted) {
                *last_error = Some(error.to_string());
                self.pending.deleted.insert((topic.clone(), *topic_id));
            }
        }
        // A full image can come from a recovery that did not know of this broker's replicas. They
        // may then have the only copy of their records.
        let is_doubtful = changes.recovered || (changes.full && self.is_cleanup_paused());
        let reason = if is_doubtful { RenameReason::Stray } else { RenameReason::Deleted };
        for (topic_id, partition) in self.moved_away(changes) {
            let name = self.image.read(|state| state.topic_by_id(topic_id).map(|it| it.topic_name.clone()));
            let Some(topic) = name else { continue };
            self.partitions.remove(topic_id, partition);
            if let Err(error) = self.dirs.retire_replica(&topic, topic_id, partition, reason) {
                *last_error = Some(error.to_string());
                self.pending.full |= is_doubtful;
                self.pending.recovered |= changes.recovered;
                self.pending.removed.insert((topic_id, partition, self.options.broker_id));
            }
        }
        for (topic, topic_id) in std::mem::take(&mut self.conflicting_topics) {
            self.partitions.remove_topic(topic_id);
            if let Err(error) = self.dirs.retire_topic(&topic, topic_id, RenameReason::Stray) {
                *last_error = Some(error.to_string());
                self.conflicting_topics.insert((topic, topic_id));
            }
        }
    }

    /// Returns the replicas that have moved to other brokers. The move must appear either in a
    /// change that removed the replica or in a full image that is newer than all directories, and
    /// the current metadata must still confirm it.
    fn moved_away(&self, changes: &Changes) -> BTreeSet<(TopicId, PartitionId)> {
        let me = self.options.broker_id;
        self.image.read(|state| {
            let removed = changes.removed.iter().filter(|(_, _, broker)| *broker == me);
            let mut gone: BTreeSet<_> = removed.map(|(id, partition, _)| (*id, *partition)).collect_tree();
            if changes.full && self.is_registered(state) {
                return self.dirs.moved_replicas(state, me);
            }
            gone.retain(|replica| is_moved(state, *replica, me));
            gone
        })
    }

    /// Whether the metadata contains this process's registration, which makes it newer than all
    /// directories.
    fn is_registered(&self, state: &State) -> bool {
        let broker = state.broker(self.options.broker_id);
        broker.is_some_and(|broker| broker.incarnation_id == self.options.incarnation_id)
    }

    fn is_cleanup_paused(&self) -> bool {
        self.partitions.services().config().get(broker_config::LOG_CLEANUP_PAUSED)
    }

    /// `is_synced` means that the files of all existing logs are durable.
    fn create(&mut self, changes: &Changes, is_synced: bool, last_error: &mut Option<String>) {
        let topics: Vec<_> = self.image.read(|state| {
            if changes.full {
                state.topics().cloned().collect()
            } else {
                // A follower that creates a replica much later than its leader leaves the ISR.
                changes.topics_in_order().filter_map(|name| state.topic(name.as_str()).cloned()).collect()
            }
        });
        let topics: Vec<_> =
            topics.into_iter().filter(|topic| !self.misnamed_topics.contains(&topic.topic_id)).collect();
        let mut created = 0;
        self.has_conflicts = false;
        let mut unopened = Vec::new();
        let mut opened = 0;
        for topic in &topics {
            if created - opened >= CREATED_TOGETHER {
                self.sync_and_open(&std::mem::take(&mut unopened), is_synced, last_error);
                opened = created;
            }
            unopened.push(&**topic);
            let result = self.dirs.ensure(topic, self.options.broker_id, &self.missing);
            created += result.created;
            if result.created > 0 {
                self.unsynced.insert(topic.topic_name.clone());
            }
            self.has_conflicts |= !result.conflicting_topics.is_empty();
            if !result.conflicting_topics.is_empty() || result.error.is_some() {
                self.pending.topics.insert(topic.topic_name.clone());
            }
            if let Some(error) = result.error {
                self.partitions.services().disks.withdrawals.add_unopened(topic.topic_id);
                *last_error = Some(error.to_string());
            }
        }
        self.sync_and_open(&unopened, is_synced, last_error);
        if created > 0 {
            tracing::info!(event = "replica.created", replicas = created, "created replica directories");
        }
    }

    fn sync_and_open(&mut self, topics: &[&Topic], is_synced: bool, last_error: &mut Option<String>) {
        let new = self.dirs.new_replicas();
        if !self.unsynced.is_empty() {
            match self.dirs.sync() {
                Ok(()) => self.unsynced.clear(),
                Err(error) => {
                    *last_error = Some(error.to_string());
                    self.pending.topics.extend(self.unsynced.iter().cloned());
                }
            }
        }
        let mut defaults = self.partitions.services().config().topic_defaults();
        let existing = if is_synced { LogFiles::Synced } else { LogFiles::Unknown };
        for topic in topics {
            let files =
                |id| if new.contains(&(topic.topic_name.clone(), id)) { LogFiles::New } else { existing };
            self.open_replicas(topic, &defaults.shared_config(topic), files);
        }
    }

    /// Adds the replicas of `topic` to the partitions of this broker, so that their logs are
    /// opened.
    fn open_replicas(
        &self,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        files: impl Fn(PartitionId) -> LogFiles,
    ) {
        let held = topic.partitions.iter().filter(|it| it.replicas.contains(&self.options.broker_id));
        for partition in held {
            if self.missing.contains(&(topic.topic_id, partition.id)) {
                self.partitions.add_missing(&self.image, topic, config, partition.id);
            } else if let Some(dir) = self.dirs.durable_path(topic, partition.id) {
                self.partitions.add(&self.image, topic, config, partition.id, dir, files(partition.id));
            }
        }
    }

    fn remove_due(&mut self, last_error: &mut Option<String>) {
        let now = Instant::now();
        if self.partitions.services().disks.is_any_short() {
            self.removals.iter_mut().for_each(|(at, _)| *at = now);
        }
        let due = self.removals.partition_point(|(at, _)| *at <= now).min(REMOVED_TOGETHER_MAX);
        for (_, dir) in self.removals.drain(..due) {
            self.partitions.services().files.remove_large_files(&dir);
            match self.dirs.remove(&dir) {
                Ok(()) => {
                    let dir = dir.display();
                    tracing::info!(event = "replica.removed", %dir, "removed a deleted replica");
                }
                Err(error) => *last_error = Some(error.to_string()),
            }
        }
    }

    /// Schedules the removal of renamed directories, except those of topics that can be restored.
    fn schedule_removals(&mut self, changes: &Changes) {
        // Before the first image, it is unknown which topics can be restored.
        if !self.applied_full_image {
            return;
        }
        let at = Instant::now() + self.options.delete_delay;
        // Deletions that precede a full image may be those of a lost quorum.
        let confirmed: BTreeSet<TopicId> =
            changes.deleted.iter().filter(|_| !changes.full).map(|(_, id)| *id).collect_tree();
        let affects_all = changes.full || changes.topic_defaults;
        let topics =
            changes.deleted.iter().map(|(_, id)| *id).chain(changes.removed.iter().map(|(id, ..)| *id));
        let new = self.image.read(|state| {
            let named = changes.topics.iter().filter_map(|name| Some(state.topic(name.as_str())?.topic_id));
            self.dirs.reconsider((!affects_all).then(|| topics.chain(named)));
            self.dirs.take_deletable(state, self.options.broker_id, &confirmed)
        });
        self.removals.extend(new.into_iter().map(|dir| (at, dir)));
        let now = Instant::now();
        let next_check = self.check_space_at.filter(|at| *at > now).unwrap_or(now + SPACE_CHECK_INTERVAL);
        self.check_space_at = (self.dirs.has_restorable() || !self.removals.is_empty()).then_some(next_check);
    }

    /// If a disk is almost full, purges the earliest-deleted topic that has data on it. If that is
    /// not enough, purges another topic once the data has been removed.
    async fn free_space(&mut self) {
        // Outdated metadata can list a topic as deleted although it was restored.
        if !self.partitions.services().has_session() || self.is_cleanup_paused() {
            return;
        }
        let mut full = Vec::new();
        for root in self.dirs.roots() {
            if disk_space::confirm_shortage(self.partitions.services(), root).await {
                full.push(Arc::clone(root));
            }
        }
        if self.removals.iter().any(|(_, dir)| is_in_any(dir, &full)) {
            return;
        }
        let has_data = |deleted: &&DeletedTopic| self.dirs.can_restore_from(&full, deleted.topic.topic_id);
        let oldest = self.image.read(|state| state.deleted_topics().iter().find(has_data).cloned());
        let Some(DeletedTopic { topic, .. }) = oldest else { return };
        let topic_name = &topic.topic_name;
        match self.metadata.call(&api::purge_topic(topic.topic_id)).await {
            Ok(()) => tracing::warn!(
                event = "replica.purged", topic = %topic_name,
                "the disk is almost full; a deleted topic can no longer be restored",
            ),
            Err(error) => tracing::warn!(
                event = "replica.not_purged", topic = %topic_name, %error,
                "the disk is almost full, but a deleted topic cannot be purged",
            ),
        }
    }

    /// Requests the history of topics that are absent from the metadata. If their deletion was
    /// committed, their data is removed. Otherwise it stays in place, or is renamed if another
    /// topic needs the name.
    async fn check_strays(&mut self) {
        let unknown = self.image.read(|state| self.dirs.unknown_topics(state));
        let mut found = Changes::default();
        self.unknown_topics = unknown.len();
        let mut pause = self.options.stray_check_interval;
        for (topic, topic_id) in unknown {
            let is_restorable = self.image.read(|state| state.deleted_topics().get(topic_id).is_some());
            let was_deleted = if is_restorable { Ok(true) } else { self.was_deleted(&topic, topic_id).await };
            match was_deleted {
                Ok(true) => {
                    self.unknown_topics -= 1;
                    found.deleted.insert((topic, topic_id));
                }
                Ok(false) => {
                    tracing::warn!(
                        event = "replica.unknown_topic", %topic, %topic_id,
                        "kept a topic that is not in the metadata, because its deletion was not committed",
                    );
                    if self.pending.topics.contains(&topic) {
                        self.conflicting_topics.insert((topic, topic_id));
                    }
                }
                Err(error) => {
                    tracing::warn!(
                        event = "replica.history_unavailable", %topic, %error,
                        "cannot request the history of a topic",
                    );
                    pause = pause.min(HISTORY_RETRY_PAUSE);
                    break;
                }
            }
        }
        self.check_strays_at = Some(Instant::now() + pause);
        self.publish();
        if !found.deleted.is_empty() || !self.conflicting_topics.is_empty() {
            self.pending.merge(found);
            self.has_due_work = true;
        }
    }

    /// Whether the history contains a committed deletion of this exact topic id.
    async fn was_deleted(&self, topic: &TopicName, topic_id: TopicId) -> Result<bool, CallError> {
        has_event(&self.metadata, topic, topic_id, |entry| entry.kind == "TOPIC_DELETED").await
    }

    fn publish(&self) {
        let mut status = lock(&self.monitor.status);
        status.replicas = self.dirs.replica_count();
        status.missing_dirs = self.known.missing_used();
        status.deleted = self.removals.len();
        status.strays = self.dirs.stray_count() + self.unknown_topics;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    abort_if_poisoned(mutex.lock())
}
