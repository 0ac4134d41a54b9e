//! Handles a disk that failed or is full. A failed write or sync fences the log object permanently:
//! its records can be read, but it accepts no more. Reopening the log shows which records are
//! really on disk. A disk that was full is therefore used again once it has space.
//!
//! A log that cannot be opened at startup is retried as well, so the broker need not restart. If
//! the log is at least readable, it serves reads in the meantime.
//!
//! If the disk fails again, the replica leaves the ISR, whether it leads or follows. Producers then
//! no longer wait for it, and another replica leads (Kafka: offline log directories, KIP-112 and
//! KIP-858). The replica rejoins like any follower once its log opens. The last replica of the ISR
//! stays, so that consumers can read from it.
//!
//! If the whole data directory has failed, the replica does not rejoin. It leaves the ISR and the
//! eligible replicas, and is then recreated in another directory; see
//! [`directories`](crate::directories).

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use commit_log::{Log, LogError, LogOptions, RecoveryReport, journal::JournalLink};
use common::{BackOff, BrokerId, Partition as Metadata};
use replica::{IsrProposal, PartitionMetadata, Replica};
use runtime::clock;

use crate::{
    partition::{
        Partition, PartitionError,
        state::{LogView, PartitionState, Running, Stage},
    },
    tier::range::TierRange,
};

/// The back-off between attempts to open a log.
const BACK_OFF: BackOff = BackOff::new(Duration::from_secs(2), Duration::from_secs(30));

/// The schedule for reopening a log. Times are on the monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReopenSchedule {
    /// The number of failed attempts since the last successful one.
    failures: u32,
    next_ms: i64,
}

impl ReopenSchedule {
    /// Whether an attempt is due. If so, the next one follows after a pause that doubles with each
    /// failure.
    fn start(&mut self, now_ms: i64) -> bool {
        if now_ms < self.next_ms {
            return false;
        }
        self.failures = self.failures.saturating_add(1);
        let pause_ms = clock::as_signed_ms(BACK_OFF.pause(self.failures));
        self.next_ms = now_ms.saturating_add(pause_ms);
        true
    }
}

/// The reason why a log is not open.
#[derive(Debug)]
pub(crate) struct OpenFailure {
    pub(crate) reason: String,
    /// The directory in which to retry opening the log. `None` if a restart is required.
    dir: Option<PathBuf>,
}

impl OpenFailure {
    /// Creates a failure that lasts until the broker restarts.
    pub(crate) fn until_restart(reason: &str) -> Self {
        Self { reason: reason.to_owned(), dir: None }
    }
}

impl Partition {
    /// Fails all waiting producers after a write or sync failed, because their records may be lost.
    pub(crate) fn storage_failed(&self, state: &mut PartitionState, error: &LogError) {
        tracing::error!(
            event = "partition.storage_failed", partition = %self.name(),
            "the log accepts no more records: {error}",
        );
        state.acks.fail(&PartitionError::Storage(error.to_string()));
        self.wake_readers();
    }

    /// Opens a log for reads after the disk failed with `error`. If that fails as well, returns the
    /// first error.
    pub(crate) fn open_read_only(
        &self,
        dir: &Path,
        options: LogOptions,
        journal: Option<JournalLink>,
        error: LogError,
    ) -> Result<(Log, RecoveryReport, Option<String>), LogError> {
        let LogError::Disk(reason) = &error else { return Err(error) };
        match Log::open_read_only(dir, &self.services.files, options, journal, reason.clone()) {
            Ok((log, recovered)) => Ok((log, recovered, Some(error.to_string()))),
            Err(_) => Err(error),
        }
    }

    /// Records that the log is open. `read_only_reason` is set if it is only open for reads.
    pub(crate) fn record_opened(&self, state: &mut PartitionState, read_only_reason: Option<String>) {
        let now_ms = self.services.now().monotonic_ms;
        let Some(reason) = read_only_reason else {
            state.retry = ReopenSchedule::default();
            return;
        };
        state.retry.start(now_ms);
        tracing::error!(
            event = "partition.read_only", partition = %self.name(),
            "opened the log for reads only: {reason}",
        );
        self.record_disk_error(state, reason);
    }

    /// Records that the log can be opened neither for writes nor for reads.
    pub(crate) fn record_open_failure(&self, state: &mut PartitionState, dir: &Path, error: &LogError) {
        let reason = error.to_string();
        let is_known = matches!(&state.stage, Stage::Failed(failure) if failure.reason == reason);
        if !is_known {
            tracing::error!(
                event = "partition.failed", partition = %self.name(),
                "cannot open the log: {error}",
            );
        }
        let failure = OpenFailure { reason, dir: Some(dir.to_owned()) };
        state.stage = Stage::Failed(failure);
    }

    /// Records that the replica's data directory was missing at startup.
    pub(crate) fn record_missing(&self) {
        let (partition, reason) = (self.name(), "its data directory is missing");
        tracing::error!(event = "partition.failed", %partition, "cannot open the log: {reason}");
        self.record_data_dir_failure(reason);
        self.lock().stage = Stage::Failed(OpenFailure::until_restart(reason));
    }

    /// Records that the data directory of the replica has failed. The log stays open until the
    /// replica can be [replaced](Self::close_if_replaceable).
    pub(crate) fn record_data_dir_failure(&self, reason: &str) {
        self.lock().data_dir_failure = Some(reason.to_owned());
    }

    /// Returns the data directory of the log if the log has a disk error. Does not wait for a disk.
    pub(crate) fn refused_data_dir(&self) -> Option<PathBuf> {
        let state = self.try_lock()?;
        state.storage_error()?;
        let dir = match &state.stage {
            Stage::Running(running) => running.log.dir(),
            Stage::Failed(failure) => failure.dir.as_deref()?,
            Stage::Opening | Stage::Removed => return None,
        };
        dir.parent().map(Path::to_owned)
    }

    /// Closes the log permanently if an empty one can replace it without losing records. That is
    /// the case if a leader has all the records and ignores this replica's earlier fetches, or if
    /// this is the only replica and the object store has all the records. `current` is the latest
    /// metadata. Returns whether the log is closed.
    pub(crate) fn close_if_replaceable(self: &Arc<Self>, current: &Metadata) -> bool {
        let me = self.services.settings.broker_id;
        let metadata = PartitionMetadata { partition: current.clone(), online: BTreeMap::new() };
        let Some(opening) = self.try_opening() else { return false };
        let mut state = self.lock();
        let is_replaceable = metadata.may_reset(me, state.fetched_in)
            || current.replicas.len() == 1 && state.is_copied_completely();
        if is_replaceable {
            self.remove_log(state);
        }
        drop(opening);
        is_replaceable
    }

    /// Returns the directory of a log that could not be opened, if another attempt is due.
    pub(crate) fn take_due_open(&self) -> Option<PathBuf> {
        let now_ms = self.services.now().monotonic_ms;
        let mut state = self.lock();
        let PartitionState { stage: Stage::Failed(failure), retry, .. } = &mut *state else { return None };
        let dir = failure.dir.as_ref()?;
        retry.start(now_ms).then(|| dir.clone())
    }

    /// Tries to reopen the log if it is fenced. Blocks.
    pub(crate) fn reopen_if_fenced(self: &Arc<Self>) {
        let Some(dir) = self.take_due_reopen() else { return };
        let (options, journal) = match self.lock().running() {
            Ok(running) => (running.log.options().clone(), running.log.journal_link().cloned()),
            Err(_) => return,
        };
        let opening = self.opening();
        if let Ok(running) = self.lock().running() {
            // A checkpoint in progress must not write to the reopened log's files.
            running.log.cancel_jobs();
        }
        match Log::open_existing(&dir, Arc::clone(&self.services.files), options, journal) {
            Ok((log, _)) => self.replace_log(log),
            Err(error) => {
                let was_logged = self.record_disk_error(&mut self.lock(), error.to_string());
                if !was_logged {
                    tracing::error!(
                        event = "partition.still_failed", partition = %self.name(),
                        "the disk is still failing: {error}",
                    );
                }
            }
        }
        drop(opening);
        self.wake_readers();
    }

    /// Returns the disk error after which the replica stopped accepting records. `None` if the disk
    /// works, or if the next attempt to reopen the log may still succeed.
    pub fn storage_error(&self) -> Option<String> {
        self.peek().storage_error().map(str::to_owned)
    }

    /// Proposes to leave the ISR if the disk failed or the log is an older copy.
    pub(crate) fn propose_leaving_isr(self: &Arc<Self>) {
        let me = self.services.settings.broker_id;
        let mut state = self.lock();
        if std::mem::take(&mut state.closed_by_panic) {
            self.services.role_changes.add(self);
        }
        if state.isr_without(me).is_some() {
            self.services.isr_proposals.add(self);
        }
    }

    /// Records the error that persists after reopening the log. Returns whether an error was
    /// already recorded.
    fn record_disk_error(&self, state: &mut PartitionState, reason: String) -> bool {
        let Ok(running) = state.running() else { return true };
        running.disk_error.replace(reason).is_some()
    }

    /// Returns the directory of a fenced log, if another attempt to open it is due.
    fn take_due_reopen(&self) -> Option<PathBuf> {
        let now_ms = self.services.now().monotonic_ms;
        let mut state = self.lock();
        if state.flush_queued {
            // A sync is under way. It may fail, too, and only this sync reports the error.
            return None;
        }
        let PartitionState { stage: Stage::Running(running), retry, .. } = &mut *state else { return None };
        running.log.fence()?;
        retry.start(now_ms).then(|| running.log.dir().to_owned())
    }

    /// Replaces the fenced log with the log as it is on disk.
    ///
    /// A leader that lost records must not reuse their offsets, because followers may have the
    /// records in the same leader epoch. It resumes as a follower in a later epoch. The only
    /// replica of a partition has no followers and resumes immediately. A replica that lost
    /// acknowledged records resumes only after a restart, whose registration revokes the
    /// acknowledgements.
    fn replace_log(self: &Arc<Self>, log: Log) {
        let mut state = self.lock();
        let is_alone = state.desired.metadata.partition.replicas.len() == 1;
        let Ok(running) = state.running() else { return };
        let acknowledged = running.log.required_end();
        let leads = matches!(running.replica, Replica::Leader(_)) && !is_alone;
        let lost = if log.log_end() < acknowledged {
            Some(format!("acknowledged records below offset {acknowledged} are lost: restart the broker"))
        } else if leads && log.log_end() < running.log.log_end() {
            Some("unsynced records were lost; another replica must become the leader".to_owned())
        } else {
            None
        };
        if let Some(reason) = lost {
            let was_logged = self.record_disk_error(&mut state, reason.clone());
            if !was_logged {
                tracing::error!(event = "partition.still_failed", partition = %self.name(), "{reason}");
            }
            return;
        }
        tracing::info!(
            event = "partition.reopened", partition = %self.name(), log_end = %log.log_end(),
            "the disk has recovered; the log accepts records again",
        );
        if log.is_unsure() {
            self.services.unsure.queue.add(self);
        }
        running.log = log;
        running.disk_error = None;
        state.retry.failures = 0;
        // The request to leave the ISR may have been sent in place of a leader's own proposal.
        self.services.isr_proposals.add(self);
        let Ok(running) = state.running() else { return };
        if let Running { log, replica: Replica::Follower(follower), .. } = running {
            follower.on_truncate(&LogView(log));
        }
        self.handle_append(&mut state);
    }
}

impl PartitionState {
    /// Returns the disk error after which the replica stopped accepting records.
    pub(crate) fn storage_error(&self) -> Option<&str> {
        match &self.stage {
            Stage::Failed(failure) => Some(&failure.reason),
            Stage::Running(running) => running.disk_error.as_deref().or(self.data_dir_failure.as_deref()),
            Stage::Opening | Stage::Removed => None,
        }
    }

    /// Whether a new log would start where this one ends, because object storage has all records.
    fn is_copied_completely(&mut self) -> bool {
        let tier = TierRange::of(&self.desired);
        self.running().is_ok_and(|running| tier.restarts_at(running.log.log_end()))
    }

    /// Returns the ISR without `me` if this replica has to leave and others are in sync according
    /// to the local metadata.
    pub(crate) fn isr_without(&self, me: BrokerId) -> Option<IsrProposal> {
        if matches!(&self.stage, Stage::Running(running) if running.is_older_copy) {
            return self.desired.metadata.withdrawal(me);
        }
        if self.data_dir_failure.is_some() && !self.desired.metadata.partition.isr.contains(&me) {
            return self.restart_request(me);
        }
        self.storage_error()?;
        self.desired.metadata.isr_without(me)
    }

    /// Returns the request that allows a replica outside the ISR to be recreated. `None` if it can
    /// already be recreated, or if no leader has the committed records.
    fn restart_request(&self, me: BrokerId) -> Option<IsrProposal> {
        let metadata = &self.desired.metadata;
        let Metadata { leader, leader_epoch, partition_epoch, .. } = metadata.partition;
        leader?;
        let is_needed = !metadata.may_reset(me, self.fetched_in);
        is_needed.then(|| IsrProposal { leader_epoch, partition_epoch, new_isr: Vec::new() })
    }
}

#[cfg(test)]
mod tests;
