//! One replica of a partition: its log, its role, and the clients that wait for either.

use std::{
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, TryLockError,
        atomic::{AtomicUsize, Ordering},
    },
};

use commit_log::{Log, LogError, LogFiles};
use common::{BrokerId, LeaderEpoch, Offset};
use replica::{
    Completeness, Effects, FollowerFetch, IsrProposal, IsrResult, LogComparison, Replica, RoleChange,
    StoredReplica,
};
use tokio::{sync::Notify, time::Instant};

use super::{
    PartitionError, PartitionName, Services,
    acks::{AckCondition, AckQueue},
    disk_queues::DiskQueues,
    options::log_options,
    producer_memory::ProducerMemory,
    required_work::RequiredWork,
    state::{DesiredState, LogView, OpenFailure, PartitionState, Running, Stage, StateGuard},
    watchers::{ChangedPartitions, EventMark, Watch, Watchers},
};

/// Memory for the latest batches of a log that was just opened, in bytes. The maintenance task
/// later adjusts it to the partition's share of the configured memory.
const TAIL_BYTES: usize = 64 * 1024;

/// A replica hosted on this broker.
#[derive(Debug)]
pub struct Partition {
    name: PartitionName,
    pub(crate) services: Arc<Services>,
    state: Mutex<PartitionState>,
    pub(crate) work: RequiredWork,
    /// The index of the log's disk.
    disk: AtomicUsize,
    /// Held while the log is opened, so that its files are not deleted meanwhile.
    opening: Mutex<()>,
    /// The latest time at which this leader provably had no successor. Held during a check.
    pub(crate) leadership_proof: tokio::sync::Mutex<Option<(LeaderEpoch, Instant)>>,
    /// Readers that wait for committed records.
    committed: Watchers,
    /// Followers and fetchers that wait for appended records and new positions.
    appended: Watchers,
}

/// A partition change that readers can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionEvent {
    /// Records were committed, so consumers can read them.
    Committed,
    /// Records were appended or positions moved, so followers can fetch.
    Appended,
}

impl Partition {
    /// Creates a partition whose log is not open yet.
    pub(crate) fn new(name: PartitionName, desired: DesiredState, services: Arc<Services>) -> Self {
        let work = RequiredWork::new(&desired.config);
        let state = PartitionState {
            stage: Stage::Opening,
            desired,
            acks: AckQueue::default(),
            flush_queued: false,
            checkpoint_queued: false,
            write_queued: false,
            is_active: false,
            idle: None,
            files: LogFiles::Unknown,
            closed_by_panic: false,
            data_dir_failure: None,
            fetched_in: None,
            confirmed: Vec::new(),
        };
        Self {
            name,
            services,
            state: Mutex::new(state),
            work,
            disk: AtomicUsize::new(0),
            opening: Mutex::new(()),
            leadership_proof: tokio::sync::Mutex::default(),
            committed: Watchers::default(),
            appended: Watchers::default(),
        }
    }

    /// Returns the identity of the partition.
    pub fn name(&self) -> &PartitionName {
        &self.name
    }

    pub fn services(&self) -> &Arc<Services> {
        &self.services
    }

    pub(crate) fn disk(&self) -> &Arc<DiskQueues<Arc<Self>>> {
        self.services.syncs.disk(self.disk.load(Ordering::Relaxed))
    }

    /// Adds `token` to `changed` at each [`PartitionEvent::Appended`].
    pub(crate) fn watch_replication(&self, changed: &Arc<ChangedPartitions>, token: u64) -> Watch {
        self.appended.add_token(changed, token)
    }

    /// Returns a mark from which a consumer can watch for [`PartitionEvent::Committed`].
    pub fn commit_mark(&self) -> EventMark {
        self.committed.mark()
    }

    /// Notifies `notify` of each `event` until the returned watch is dropped.
    pub fn watch(&self, event: PartitionEvent, notify: &Arc<Notify>) -> Watch {
        match event {
            PartitionEvent::Committed => self.committed.add(notify),
            PartitionEvent::Appended => self.appended.add(notify),
        }
    }

    /// Opens the log in `dir` and assumes the role that the desired state specifies.
    /// If the disk does not accept writes, the log is opened for reads. The directory must exist.
    ///
    /// Blocks. After a crash, the log is scanned from its recovery point.
    pub(crate) fn open(self: &Arc<Self>, dir: &Path, stored: StoredReplica) {
        let opening = self.opening();
        if matches!(self.lock().stage, Stage::Running(_) | Stage::Removed | Stage::CheckedOut(_)) {
            return;
        }
        let options = log_options(&self.lock().desired.config, TAIL_BYTES);
        let files = Arc::clone(&self.services.files);
        let known = std::mem::take(&mut self.lock().files);
        let opened = self.services.syncs.journal_link(dir).map_err(LogError::from).and_then(|journal| {
            match Log::open_known(dir, files, options.clone(), journal.clone(), known) {
                Ok((log, recovered)) => Ok((log, recovered, None)),
                Err(LogError::Disk(error)) => {
                    Log::open_read_only(dir, &self.services.files, options, journal, error.clone())
                        .map(|(log, recovered)| (log, recovered, Some(error.to_string())))
                        .map_err(|_| error.into())
                }
                Err(error) => Err(error),
            }
        });
        let mut state = self.lock();
        match opened {
            Ok((log, recovered, read_only_reason)) => {
                self.log_recovery(&log, &recovered);
                self.start(&mut state, log, stored);
                if let (Some(reason), Ok(running)) = (read_only_reason, state.running()) {
                    tracing::error!(
                        event = "partition.read_only", partition = %self.name,
                        "opened the log for reads only: {reason}",
                    );
                    running.disk_error = Some(reason);
                }
            }
            Err(error) => {
                let reason = error.to_string();
                if !matches!(&state.stage, Stage::Failed(known) if known.reason == reason) {
                    tracing::error!(
                        event = "partition.failed", partition = %self.name,
                        "cannot open the log: {reason}",
                    );
                }
                state.stage = Stage::Failed(OpenFailure { reason, dir: Some(dir.to_owned()) });
                self.services.disks.withdrawals.add_unopened(self.name.topic_id);
            }
        }
        drop(state);
        drop(opening);
        self.continue_after_copied();
        self.services.role_changes.notify(self);
        self.wake_readers();
    }

    /// Creates the role for an open log and starts serving requests.
    fn start(self: &Arc<Self>, state: &mut PartitionState, mut log: Log, stored: StoredReplica) {
        let DesiredState { metadata, config } = state.desired.clone();
        let settings = self.services.replica_settings(&config, &metadata);
        let now = self.services.now();
        let me = self.services.settings.broker_id;
        log.set_restored_in(metadata.partition.restored_in);
        let mut completeness = Completeness::at_open(me, &settings, &metadata, stored, &LogView(&log));
        let mut metadata = completeness.on_metadata(&settings, metadata, &LogView(&log), now.monotonic_ms);
        if completeness.proposal(&settings, &state.desired.metadata, state.fetched_in).is_some() {
            tracing::error!(
                event = "partition.older_copy", partition = %self.name, log_end = %log.log_end(),
                high_watermark = %stored.high_watermark.offset, "{}: this replica leaves the ISR",
                log.inconsistency().unwrap_or("the log ends below its own high watermark"),
            );
            self.services.isr_proposals.add(self);
        }
        let lacks_copied = metadata.partition.leader == Some(me) && self.lacks_copied(&state.desired, &log);
        metadata.partition.leader.take_if(|_| lacks_copied);
        // Only committed records are compacted, and the stored high watermark can be older.
        let high_watermark = stored.high_watermark.offset_in(&LogView(&log)).max(log.highest_compacted());
        let (replica, effects) =
            Replica::new(me, settings, metadata, &LogView(&log), high_watermark, now.monotonic_ms);
        let is_damaged = !log.missing().is_empty();
        self.disk.store(self.services.syncs.index_of(log.dir()).unwrap_or(0), Ordering::Relaxed);
        log.count_unwritten_in(Arc::clone(&self.disk().unwritten_bytes));
        let running = Running {
            log,
            replica,
            producers: ProducerMemory::new(&self.services.producers),
            disk_error: None,
            in_role_since_ms: now.monotonic_ms,
            completeness,
            has_served_consumers: false,
            lacks_copied,
            follower_sessions: Vec::new(),
        };
        state.stage = Stage::Running(Box::new(running));
        self.services.role_changes.add(self);
        if is_damaged {
            self.services.repairs.add(self);
        }
        self.apply_effects(state, effects);
    }

    /// Applies a new desired state.
    pub(crate) fn assign(self: &Arc<Self>, desired: DesiredState) {
        let change = self.update_role(&mut self.lock(), desired);
        self.announce_role(change);
    }

    /// Applies a change of the replica's [`Completeness`].
    pub(crate) fn refresh_role(self: &Arc<Self>, state: &mut PartitionState) {
        let change = self.update_role(state, state.desired.clone());
        self.announce_role(change);
        self.services.isr_proposals.add(self);
    }

    /// Leads, hands over or withdraws if the position of a follower calls for that.
    pub(crate) fn compare_with(self: &Arc<Self>, state: &mut PartitionState, fetch: &FollowerFetch) {
        let PartitionState { stage: Stage::Running(running), desired, .. } = state else { return };
        let Running { log, replica, completeness, .. } = &mut **running;
        match completeness.on_fetch(replica, &desired.metadata, fetch, &LogView(log)) {
            None => return,
            Some(LogComparison::Complete) => {}
            Some(LogComparison::Older) => tracing::info!(
                event = "partition.handed_over", partition = %self.name, follower = %fetch.broker_id,
                log_end = %log.log_end(), follower_end = %fetch.fetch_offset,
                "another replica has a newer log, so this one does not lead",
            ),
            Some(LogComparison::BlockedByDamage) => tracing::error!(
                event = "partition.damaged", partition = %self.name, follower = %fetch.broker_id,
                "a follower needs uncommitted records that are damaged here: this replica leaves the ISR",
            ),
            Some(LogComparison::LacksCommitted) => tracing::error!(
                event = "partition.older_copy", partition = %self.name, follower = %fetch.broker_id,
                log_end = %log.log_end(), high_watermark = %fetch.high_watermark,
                "a follower has committed records that this log lacks: this replica leaves the ISR",
            ),
        }
        self.refresh_role(state);
    }

    /// The caller [announces](Self::announce_role) the result.
    fn update_role(self: &Arc<Self>, state: &mut PartitionState, mut desired: DesiredState) -> RoleChange {
        let now = self.services.now();
        let settings = self.services.replica_settings(&desired.config, &desired.metadata);
        self.work.set(&desired.config);
        state.desired = desired.clone();
        self.services.activity.list_if_compacted_or_tiered(self.name.id(), &state.desired);
        if let Stage::CheckedOut(checkout) = &mut state.stage
            && checkout.role.is_some_and(|(epoch, _)| epoch < desired.metadata.partition.leader_epoch)
        {
            (checkout.role, checkout.followed_leader, checkout.proposal) = (None, None, None);
            state.acks.fail(&PartitionError::NotLeader);
            return RoleChange::SteppedDown;
        }
        let Ok(running) = state.running() else { return RoleChange::None };
        let mut options = log_options(&desired.config, running.log.options().tail_bytes);
        options.small_segments_max = running.log.options().small_segments_max;
        if *running.log.options() != options {
            running.log.set_options(options);
        }
        running.log.set_restored_in(desired.metadata.partition.restored_in);
        let me = self.services.settings.broker_id;
        desired.metadata = running.completeness.on_metadata(
            &settings,
            desired.metadata,
            &LogView(&running.log),
            now.monotonic_ms,
        );
        running.lacks_copied =
            running.replica.is_elected_by(me, &desired.metadata) && self.lacks_copied(&desired, &running.log);
        desired.metadata.partition.leader.take_if(|_| running.lacks_copied);
        let view = LogView(&running.log);
        let (change, effects) =
            running.replica.update(me, settings, desired.metadata, &view, now.monotonic_ms);
        let epoch = running.replica.leader_epoch();
        if change != RoleChange::None {
            running.in_role_since_ms = now.monotonic_ms;
            running.log.clear_transaction_guards();
        }
        if matches!(change, RoleChange::SteppedDown | RoleChange::Elected) {
            tracing::debug!(
                event = "partition.role", partition = %self.name, %epoch, ?change,
                "the role changed",
            );
            state.acks.fail(&PartitionError::NotLeader);
            state.confirmed.clear();
        }
        self.apply_effects(state, effects);
        change
    }

    /// Wakes the tasks that depend on the role or the ISR.
    fn announce_role(self: &Arc<Self>, change: RoleChange) {
        if change != RoleChange::None {
            self.services.role_changes.add(self);
            self.services.role_changes.notify(self);
            self.wake_readers();
        } else {
            // The next fetch of a follower also depends on the ISR, see `next_fetch`.
            self.appended.wake();
        }
    }

    /// Closes the replica permanently, because its files will be deleted. Nothing uses the files
    /// afterwards.
    pub(crate) fn close_removed(self: &Arc<Self>) -> Option<StoredReplica> {
        let _opening = self.opening();
        let mut state = self.lock_with_log();
        let stored = state.running().ok().and_then(|running| running.to_stored());
        if let Stage::Running(mut running) = self.remove_log(state) {
            // The topic can be restored, so its files must be complete.
            running.log.cancel_jobs();
        }
        stored
    }

    /// Closes the log permanently. The caller holds [`opening`](Self::opening).
    pub(crate) fn remove_log(self: &Arc<Self>, mut state: StateGuard<'_>) -> Stage {
        let stage = std::mem::replace(&mut state.stage, Stage::Removed);
        state.acks.fail(&PartitionError::Unknown);
        drop(state);
        self.services.role_changes.add(self);
        self.services.role_changes.notify(self);
        self.wake_readers();
        stage
    }

    /// Syncs the log and marks it as cleanly closed, so that the next start need not scan it.
    /// Blocks.
    #[cfg(test)]
    pub(crate) fn close(self: &Arc<Self>) -> Result<(), LogError> {
        self.take_log().map_or(Ok(()), |running| running.log.close())
    }

    /// Stops serving requests, and returns the log if it is open.
    pub(crate) fn take_log(self: &Arc<Self>) -> Option<Box<Running>> {
        let mut state = self.lock_with_log();
        let stage = std::mem::replace(&mut state.stage, Stage::Opening);
        state.acks.fail(&PartitionError::NotLeader);
        drop(state);
        self.services.role_changes.add(self);
        self.wake_readers();
        match stage {
            Stage::Running(running) => Some(running),
            _ => None,
        }
    }

    /// Applies the response from the controllers to an [`isr_proposal`](Self::isr_proposal).
    pub fn complete_isr_proposal(self: &Arc<Self>, proposal: &IsrProposal, result: IsrResult) {
        let mut state = self.lock();
        if let Stage::CheckedOut(checkout) = &mut state.stage
            && checkout.proposal.take_if(|it| it == proposal).is_none()
        {
            return;
        }
        let proposal = proposal.clone();
        self.run_or_defer(&mut state, move |partition, state| {
            let now_ms = partition.services.monotonic_ms();
            let Ok(Running { log, replica: Replica::Leader(leader), .. }) = state.running() else { return };
            let effects = leader.on_isr_result(&proposal, result, &LogView(log), now_ms);
            partition.apply_effects(state, effects);
        });
    }

    /// Returns the high watermark that this replica knows. `None` if the log is not open.
    pub fn high_watermark(&self) -> Option<Offset> {
        match &self.peek().stage {
            Stage::Running(running) => Some(running.replica.high_watermark()),
            Stage::CheckedOut(checkout) => Some(checkout.high_watermark),
            _ => None,
        }
    }

    /// Returns the ISR change that this replica proposes and that the controllers have not answered
    /// yet. If the replica has to leave the ISR, that is the ISR without it.
    pub fn isr_proposal(&self) -> Option<IsrProposal> {
        let mut state = self.lock();
        let me = self.services.settings.broker_id;
        let if_full =
            || self.services.disks.withdrawals.proposal(self.name.id(), me, &state.desired.metadata);
        if let Some(leaving) = state.request_to_leave(&self.services).or_else(if_full) {
            return Some(leaving);
        }
        match &mut state.stage {
            Stage::Running(running) => running.replica.as_leader()?.proposal().cloned(),
            Stage::CheckedOut(checkout) => checkout.proposal.clone(),
            _ => None,
        }
    }

    /// Returns the latest leader epoch that this broker knows, and whether this broker leads in it.
    pub fn leader_epoch(&self) -> Option<(LeaderEpoch, bool)> {
        match &mut self.lock().stage {
            Stage::Running(running) => {
                Some((running.replica.leader_epoch(), running.replica.as_leader().is_some()))
            }
            Stage::CheckedOut(checkout) => checkout.role,
            _ => None,
        }
    }

    /// Returns the leader epoch if this broker leads, and the log is not checked out.
    pub(super) fn serving_epoch(&self) -> Option<LeaderEpoch> {
        Some(self.lock().running().ok()?.replica.as_leader()?.leader_epoch())
    }

    /// Returns the leader that the replica follows. `None` if the replica leads, the partition has
    /// no leader, or the log is not open.
    pub fn followed_leader(&self) -> Option<BrokerId> {
        match &mut self.lock().stage {
            Stage::Running(running) => running.replica.as_follower()?.leader(),
            Stage::CheckedOut(checkout) => checkout.followed_leader,
            _ => None,
        }
    }

    /// Whether this broker considers itself the leader but may have been replaced, see
    /// [`replica::Leader::is_cut_off`].
    pub fn is_cut_off(&self) -> bool {
        if self.services.has_session() {
            return false;
        }
        let now = self.services.now();
        let mut state = self.lock();
        if let Stage::CheckedOut(checkout) = &state.stage {
            return checkout.role.is_some_and(|(_, leads)| leads);
        }
        let Ok(running) = state.running() else { return false };
        let leads = matches!(running.replica, Replica::Leader(_));
        leads && running.serving_leader(&self.services.session, now).is_err()
    }

    /// Handles appended records: queues disk work, updates the role, and wakes followers.
    pub(crate) fn handle_append(self: &Arc<Self>, state: &mut PartitionState) {
        self.queue_disk_work(state);
        self.handle_log_change(state);
        self.appended.wake();
    }

    /// Queues the sync and the write of appended records, if they are due.
    pub(crate) fn queue_disk_work(self: &Arc<Self>, state: &mut PartitionState) {
        let Ok(running) = state.running() else { return };
        running.producers.update(&self.services.producers, &running.log);
        if !state.flush_queued && state.is_sync_due(|| self.services.monotonic_ms()) {
            self.queue_flush(state);
        }
        self.queue_write(state, self.disk().is_short_of_memory());
    }

    /// Queues a flush: for the journal if it is small, otherwise for the flush threads. The
    /// partition must not be in either queue.
    pub(crate) fn queue_flush(self: &Arc<Self>, state: &mut PartitionState) {
        state.flush_queued = true;
        let is_small = state.running().is_ok_and(|running| running.log.journal_for_flush().is_some());
        let disk = self.disk();
        let queue = if is_small { &disk.group } else { &disk.flushes };
        queue.push(Arc::clone(self));
    }

    /// Queues a write of the segments if one is due. With `is_urgent`, any change makes it due.
    pub(crate) fn queue_write(self: &Arc<Self>, state: &mut PartitionState, is_urgent: bool) {
        if !state.write_queued
            && let Ok(Running { log, .. }) = state.running()
            && log.fence().is_none()
            && (is_urgent && log.has_unwritten() || log.write_due())
        {
            state.write_queued = true;
            self.disk().writes.push(Arc::clone(self));
        }
    }

    /// Handles a change to the log's durable end or start offset.
    pub(crate) fn handle_log_change(self: &Arc<Self>, state: &mut PartitionState) {
        let Ok(running) = state.running() else { return };
        running.apply_heartbeats();
        let Running { log, replica, has_served_consumers, .. } = running;
        let acknowledged = log.acknowledged();
        let effects = match replica {
            Replica::Leader(leader) => {
                let effects = leader.on_log_change(&LogView(log), self.services.monotonic_ms());
                let me = self.services.settings.broker_id;
                self.services.confirmations.add_if_new(&self.name, &mut state.confirmed, me, acknowledged);
                effects
            }
            Replica::Follower(_) => {
                if !*has_served_consumers {
                    log.release_acknowledged();
                }
                self.appended.wake();
                Effects::default()
            }
        };
        state.acks.complete(AckCondition::LocalLog, acknowledged);
        self.apply_effects(state, effects);
    }

    /// Applies the effects that the replica's role returned.
    pub(crate) fn apply_effects(self: &Arc<Self>, state: &mut PartitionState, effects: Effects) {
        if let Some(high_watermark) = effects.high_watermark {
            state.acks.complete(AckCondition::HighWatermark, high_watermark);
            self.services.confirmations.add(&self.name, None, high_watermark);
            if let Ok(running) = state.running() {
                running.log.note_replicated(high_watermark);
            }
            self.wake_readers();
        } else if effects.became_ready {
            self.wake_readers();
        }
        if effects.proposal.is_some() {
            self.services.isr_proposals.add(self);
        }
    }

    pub(crate) fn wake_consumers(&self) {
        self.committed.wake();
    }

    pub(crate) fn wake_readers(&self) {
        self.committed.wake();
        self.appended.wake();
    }

    pub(crate) fn opening(&self) -> MutexGuard<'_, ()> {
        self.opening.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like [`opening`](Self::opening), but returns `None` while the log is being opened. A failed
    /// disk may not respond.
    pub(crate) fn try_opening(&self) -> Option<MutexGuard<'_, ()>> {
        match self.opening.try_lock() {
            Ok(opening) => Some(opening),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Locks the state. If a thread panicked while it changed the state, the partition is closed
    /// first.
    pub(crate) fn lock(&self) -> StateGuard<'_> {
        let mut state = self.peek();
        self.services.activity.activate(self.name.id(), &mut state);
        state
    }

    /// Locks the state without [activating](crate::partition::activity) the partition. For code
    /// that reads many partitions.
    pub(crate) fn peek(&self) -> StateGuard<'_> {
        StateGuard::new(self.state.lock().unwrap_or_else(|poisoned| {
            self.state.clear_poison();
            let mut state = poisoned.into_inner();
            self.close_after_panic(&mut state);
            self.services.activity.activate(self.name.id(), &mut state);
            state
        }))
    }

    fn log_recovery(&self, log: &Log, recovered: &commit_log::RecoveryReport) {
        let partition = &self.name;
        if (recovered.clean || recovered.intact) && recovered.damage.is_empty() {
            return;
        }
        let scanned_bytes = recovered.scanned_bytes;
        let cut_bytes = recovered.cut_bytes;
        tracing::info!(
            event = "partition.recovered", %partition, scanned_bytes, cut_bytes, log_end = %log.log_end(),
            replayed_bytes = recovered.replayed_bytes, "recovered the log",
        );
        self.services.integrity.damages.inc_by(recovered.damage.len() as u64);
        for damage in &recovered.damage {
            tracing::error!(event = "partition.damaged", %partition, "{damage}");
        }
    }
}
