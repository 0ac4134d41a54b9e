//! Handles a disk that failed or is full. A failed write or sync fences the log object permanently:
//! its records can be read, but it accepts no more. Reopening the log shows which records are
//! really on disk. A disk that was full is therefore used again once it has space.
//!
//! A log that cannot be opened at startup is retried as well, so the broker need not restart. If
//! the log is at least readable, it serves reads in the meantime.

use std::{path::PathBuf, sync::Arc, time::Duration};

use commit_log::Log;
use common::BackOff;
use replica::Replica;
use runtime::clock;

use crate::partition::{
    Partition,
    state::{LogView, Running, Stage},
};

/// The back-off between attempts to open a log.
const BACK_OFF: BackOff = BackOff::new(Duration::from_secs(2), Duration::from_secs(30));

/// The schedule for reopening a log. Times are on the monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
struct ReopenSchedule {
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

/// The attempts to use the log of one replica again.
#[derive(Debug)]
pub(crate) struct Reopener {
    pub(super) partition: Arc<Partition>,
    schedule: ReopenSchedule,
}

impl Reopener {
    pub(crate) fn new(partition: &Arc<Partition>) -> Self {
        Self { partition: Arc::clone(partition), schedule: ReopenSchedule::default() }
    }

    /// Whether the last attempt still delays the next one.
    pub(super) fn is_pausing(&self) -> bool {
        self.partition.services.monotonic_ms() < self.schedule.next_ms
    }

    /// Returns the directory of a log that could not be opened, if another attempt is due.
    pub(crate) fn take_due_open(&mut self) -> Option<PathBuf> {
        let Stage::Failed(failure) = &self.partition.lock().stage else { return None };
        failure.dir.clone().filter(|_| self.schedule.start(self.partition.services.monotonic_ms()))
    }

    /// Tries to reopen the log if it is fenced, and if an attempt is due. Blocks.
    pub(crate) fn reopen_if_fenced(&mut self) {
        let partition = Arc::clone(&self.partition);
        let Some(opening) = partition.try_opening() else { return };
        let mut state = partition.lock();
        // A sync that is under way may fail, too, and only this sync reports the error.
        let is_syncing = state.flush_queued;
        let Ok(Running { log, .. }) = state.running() else { return };
        if is_syncing || log.fence().is_none() || !self.schedule.start(partition.services.monotonic_ms()) {
            return;
        }
        // A checkpoint in progress must not write to the reopened log's files.
        let wait_for_jobs = log.cancel_fenced_jobs();
        let unwritten = log.start_write();
        let dir = log.dir().to_owned();
        let options = log.options().clone();
        let journal = log.journal_link().cloned();
        drop(state);
        let opened = partition.disk().probe_during(|| {
            wait_for_jobs();
            // Followers may have the unwritten batches, so a leader must not lose them.
            unwritten.retry()?;
            Log::open_existing(&dir, Arc::clone(&partition.services.files), options, journal)
        });
        if let Err(reason) =
            opened.map_err(|error| error.to_string()).and_then(|(log, _)| self.replace_log(log))
            && let Ok(running) = partition.lock().running()
            && running.disk_error.replace(reason.clone()).is_none()
        {
            tracing::error!(
                event = "partition.still_failed", partition = %partition.name(),
                "cannot use the log again: {reason}",
            );
        }
        drop(opening);
        partition.wake_readers();
    }

    /// Replaces the fenced log with the log as it is on disk.
    ///
    /// A leader that lost records must not reuse their offsets, because followers may have the
    /// records in the same leader epoch. It resumes as a follower in a later epoch. The only
    /// replica of a partition has no followers and resumes immediately. A replica that lost
    /// acknowledged records resumes only after a restart, whose registration revokes the
    /// acknowledgements.
    fn replace_log(&mut self, log: Log) -> Result<(), String> {
        let partition = &self.partition;
        let mut state = partition.lock_with_log();
        let is_alone = state.desired.metadata.partition.replicas.len() == 1;
        let Ok(running) = state.running() else { return Ok(()) };
        let acknowledged = running.log.required_end();
        let leads = matches!(running.replica, Replica::Leader(_)) && !is_alone;
        if log.log_end() < acknowledged {
            return Err(format!(
                "acknowledged records below offset {acknowledged} are lost: restart the broker"
            ));
        }
        if leads && log.log_end() < running.log.log_end() {
            return Err("unsynced records were lost; another replica must become the leader".to_owned());
        }
        tracing::info!(
            event = "partition.reopened", partition = %partition.name(), log_end = %log.log_end(),
            "the disk has recovered; the log accepts records again",
        );
        log.count_unwritten_in(Arc::clone(&partition.disk().unwritten_bytes));
        let fenced = std::mem::replace(&mut running.log, log);
        running.disk_error = None;
        self.schedule.failures = 0;
        // The request to leave the ISR may have been sent in place of a leader's own proposal.
        partition.services.isr_proposals.add(partition);
        if let Running { log, replica: Replica::Follower(follower), .. } = running {
            follower.on_truncate(&LogView(log));
        }
        partition.handle_append(&mut state);
        partition.refresh_role(&mut state);
        // Closing a file can wait for the disk.
        drop((state, fenced));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
