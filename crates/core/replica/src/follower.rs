//! A follower: what to fetch next, and how the leader's response changes the log.

use common::{BrokerId, LeaderEpoch, Mutant, Offset, PartitionEpoch};

use crate::{EpochEnd, PartitionMetadata, Positions, ReplicaLog, ReplicaSettings, WrongEpoch, epochs};

/// A follower's fetch request. It also confirms that the follower has durably stored all records
/// below `fetch_offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchPosition {
    pub leader: BrokerId,
    /// Its leader epoch (`current_leader_epoch`).
    pub leader_epoch: LeaderEpoch,
    /// The end of the follower's log, or of its durable part.
    pub fetch_offset: Offset,
    /// The leader epoch of the follower's last record (`last_fetched_epoch`). `None` if it is
    /// unknown.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    pub log_start: Offset,
    pub high_watermark: Offset,
}

/// The leader's response to a follower's fetch. Errors other than OFFSET_OUT_OF_RANGE are handled
/// elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderResponse {
    /// Records starting at the fetch offset, possibly none.
    Records {
        high_watermark: Offset,
        log_start: Offset,
    },
    /// The logs diverge. Contains the leader's largest epoch that is not above the follower's last
    /// one, and that epoch's end offset.
    Diverged(EpochEnd),
    OutOfRange {
        log_start: Offset,
    },
}

/// The next change to the follower's log. The caller must apply it before making any other change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "the follower's state already includes this change"]
pub enum LogAction {
    /// Append the records, then pass the leader's positions to [`Follower::on_append`].
    Append,
    /// Truncate the log at this offset or below it, then call [`Follower::on_truncate`]. The high
    /// watermark has already been lowered.
    Truncate {
        /// The new end of the log.
        to: Offset,
    },
    /// Delete all records and continue at this offset, then call [`Follower::on_truncate`].
    Reset {
        /// The new start and end of the log.
        to: Offset,
    },
    /// Do not change the log, and alert an operator: the leader lacks committed records that this
    /// replica has. A leader that lost its disk must not cause other replicas to delete those
    /// records.
    CommittedLost {
        /// The offset to which this replica would have to truncate to match the leader.
        to: Offset,
    },
    /// Ignore the response: it belongs to an outdated fetch, or is invalid. Fetch again after a
    /// pause.
    Ignore,
}

/// The positions that changed after an append.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FollowerProgress {
    /// The new high watermark, if it advanced.
    pub high_watermark: Option<Offset>,
    /// The new log start, if the leader has deleted older records. The caller deletes them from the
    /// local log, too.
    pub log_start: Option<Offset>,
}

/// The state of a follower. It persists across leader epochs.
#[derive(Debug, Clone)]
pub struct Follower {
    settings: ReplicaSettings,
    /// `None` while the partition has no leader.
    leader: Option<BrokerId>,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    /// The highest value received from any leader. Decreases only if the log is truncated below it.
    high_watermark: Offset,
    /// The offset below which the current leader has deleted the records of this log.
    leader_start: Option<Offset>,
    /// The log start on disk, while a later one is being written.
    stored_start: Option<Offset>,
}

impl Follower {
    /// Creates a follower, or a replica that waits for a leader. For `high_watermark`, see
    /// [`Leader::new`](crate::Leader::new).
    pub fn new(
        settings: ReplicaSettings,
        metadata: &PartitionMetadata,
        log: &impl ReplicaLog,
        high_watermark: Offset,
    ) -> Self {
        Self {
            settings,
            leader: metadata.partition.leader,
            leader_epoch: metadata.partition.leader_epoch,
            partition_epoch: metadata.partition.partition_epoch,
            high_watermark: high_watermark.clamp(log.log_start(), log.log_end()),
            leader_start: None,
            stored_start: None,
        }
    }

    /// Applies new metadata and ignores older metadata. Returns whether the leader or its epoch
    /// changed. Responses to earlier fetches are then ignored.
    pub fn update(&mut self, metadata: &PartitionMetadata) -> bool {
        let partition = &metadata.partition;
        if partition.partition_epoch < self.partition_epoch {
            return false;
        }
        let before = (self.leader, self.leader_epoch);
        self.partition_epoch = partition.partition_epoch;
        (self.leader, self.leader_epoch) = (partition.leader, partition.leader_epoch);
        let has_changed = before != (self.leader, self.leader_epoch);
        if has_changed {
            self.leader_start = None;
        }
        has_changed
    }

    pub fn set_settings(&mut self, settings: ReplicaSettings) {
        self.settings = settings;
    }

    /// Returns the next fetch. `None` in these cases:
    ///
    /// - The partition has no leader.
    /// - The end of the log is not confirmed yet. A fetch would confirm it.
    /// - The log accepts no records. A fetch would make the replica look caught up, and the leader
    ///   would wait for it.
    pub fn next_fetch(&self, log: &impl ReplicaLog) -> Option<FetchPosition> {
        if !log.accepts_records() || log.confirmed() < log.log_end() {
            return None;
        }
        self.position(log)
    }

    /// Returns the fetch that confirms the durable part of the log, while later records may still
    /// wait for their sync. `None` without a leader, or if the log accepts no records.
    ///
    /// A response to it does not apply to the log. If the leader does not accept it, continue with
    /// [`next_fetch`](Self::next_fetch).
    pub fn confirmation(&self, log: &impl ReplicaLog) -> Option<FetchPosition> {
        self.position_at(log.confirmed(), log).filter(|_| log.accepts_records())
    }

    /// Whether the follower would still send the fetch `requested`. If not, the response to that
    /// fetch does not apply to this log. Two logs are equal if they end at the same offset with a
    /// record of the same epoch.
    pub fn is_current(&self, requested: &FetchPosition, log: &impl ReplicaLog) -> bool {
        let position = self.position(log);
        let FetchPosition { log_start, high_watermark, .. } = *requested;
        position.is_some_and(|current| FetchPosition { log_start, high_watermark, ..current } == *requested)
    }

    /// Handles the response to the fetch `requested`. The caller executes the returned action
    /// before it releases the lock.
    pub fn on_response(
        &mut self,
        requested: &FetchPosition,
        response: &LeaderResponse,
        log: &impl ReplicaLog,
    ) -> LogAction {
        if !self.is_current(requested, log) {
            return LogAction::Ignore;
        }
        if Mutant::TruncateToHighWatermark.is_active() && !self.has_records_of_leader(log) {
            let action = self.truncate(self.high_watermark, log);
            if action != LogAction::Ignore {
                return action;
            }
        }
        match *response {
            LeaderResponse::Records { .. } => LogAction::Append,
            LeaderResponse::Diverged(leader) => self.truncate(find_common_end(leader, log), log),
            LeaderResponse::OutOfRange { log_start } => self.reset(log_start, log),
        }
    }

    /// Applies the leader's positions once the records in its response have been appended.
    pub fn on_append(
        &mut self,
        high_watermark: Offset,
        log_start: Offset,
        log: &impl ReplicaLog,
    ) -> FollowerProgress {
        let before = self.high_watermark;
        self.high_watermark = before.max(high_watermark.min(log.log_end())).max(log.log_start());
        // The leader deletes only committed records.
        let start = log_start.min(self.high_watermark);
        self.leader_start = Some(start).filter(|start| *start > log.log_start());
        FollowerProgress {
            high_watermark: Some(self.high_watermark).filter(|current| *current > before),
            log_start: self.leader_start,
        }
    }

    /// Returns the start of the leader's log, if this log still has older records.
    pub fn pending_start(&self, log: &impl ReplicaLog) -> Option<Offset> {
        self.leader_start.filter(|start| *start > log.log_start())
    }

    /// Keeps reporting the current log start until [`end_deletion`](Self::end_deletion). A client's
    /// deletion completes with the reported value, so it must survive a crash. Returns `false` if
    /// another deletion is in progress.
    pub fn begin_deletion(&mut self, log: &impl ReplicaLog) -> bool {
        let is_first = self.stored_start.is_none();
        self.stored_start.get_or_insert_with(|| log.log_start());
        is_first
    }

    pub fn end_deletion(&mut self) {
        self.stored_start = None;
    }

    /// Adjusts the high watermark after the log was truncated or reset, or after its start moved.
    pub fn on_truncate(&mut self, log: &impl ReplicaLog) {
        self.high_watermark = self.high_watermark.clamp(log.log_start(), log.log_end());
    }

    /// The current leader. `None` while the partition has none.
    pub fn leader(&self) -> Option<BrokerId> {
        self.leader
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The partition epoch of the newest metadata.
    pub fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// The high watermark that this follower knows. It can be below the leader's.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    pub fn positions(&self, log: &impl ReplicaLog) -> Positions {
        Positions::of(log, self.high_watermark)
    }

    /// Checks the leader epoch in a consumer's request. `None` is always valid.
    pub fn check_epoch(&self, requested: Option<LeaderEpoch>) -> Result<(), WrongEpoch> {
        WrongEpoch::check(requested, self.leader_epoch)
    }

    /// Returns the end of the log, where the leader's next records belong. It may not be durable,
    /// so it must not be sent to the leader.
    pub fn position(&self, log: &impl ReplicaLog) -> Option<FetchPosition> {
        self.position_at(log.log_end(), log)
    }

    fn position_at(&self, fetch_offset: Offset, log: &impl ReplicaLog) -> Option<FetchPosition> {
        let log_start = log.log_start();
        Some(FetchPosition {
            leader: self.leader?,
            leader_epoch: self.leader_epoch,
            fetch_offset,
            last_fetched_epoch: epochs::epoch_before(log, fetch_offset),
            log_start: self.stored_start.map_or(log_start, |stored| stored.min(log_start)),
            high_watermark: self.high_watermark,
        })
    }

    /// Whether the log contains records that the current leader has written.
    fn has_records_of_leader(&self, log: &impl ReplicaLog) -> bool {
        log.epochs().last().is_some_and(|(epoch, _)| *epoch == self.leader_epoch)
    }

    fn truncate(&mut self, to: Offset, log: &impl ReplicaLog) -> LogAction {
        if to >= log.log_end() {
            return LogAction::Ignore;
        }
        if self.loses_committed(to) {
            return LogAction::CommittedLost { to };
        }
        if to < log.log_start() {
            // Like a new replica, it then receives the earlier records or their producers.
            self.high_watermark = Offset(0);
            return LogAction::Reset { to: Offset(0) };
        }
        self.high_watermark = self.high_watermark.min(to);
        LogAction::Truncate { to }
    }

    /// Handles a fetch offset that the leader's log does not contain. The follower resets its log
    /// only if all its records are below the leader's start, or if it has none.
    fn reset(&mut self, to: Offset, log: &impl ReplicaLog) -> LogAction {
        let is_empty = log.log_start() == log.log_end();
        let is_needed = if is_empty { to != log.log_end() } else { log.log_end() <= to };
        if !is_needed {
            return LogAction::Ignore;
        }
        if self.loses_committed(to) {
            return LogAction::CommittedLost { to };
        }
        self.high_watermark = to;
        LogAction::Reset { to }
    }

    fn loses_committed(&self, to: Offset) -> bool {
        to < self.high_watermark && !self.settings.committed_may_be_lost
    }
}

/// Returns the offset up to which this log can match the leader's log, given the end of an epoch in
/// the leader's log. The next fetch either confirms the match or returns an earlier epoch
/// (KIP-279).
fn find_common_end(leader: EpochEnd, log: &impl ReplicaLog) -> Offset {
    let own = epochs::find_epoch_end(log.epochs(), leader.epoch, log.log_end());
    own.map_or(leader.end, |own| own.end.min(leader.end))
}
