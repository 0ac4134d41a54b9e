//! Decides whether a replica may lead, and when it copies its log again (ADR 0010).
//!
//! The controllers elect replicas that once had all committed records. Files can change while a
//! broker is down, so an open log counts as complete only with one of these proofs:
//!
//! - It has the [`LogExtent`] with which it was last closed.
//! - A leader has added it to the ISR since the start, or has to before it can be elected.
//! - This process is the first leader of the partition.
//! - It was compared with a *witness*: another replica that can be elected.
//!
//! | state | evidence | consequence |
//! |---|---|---|
//! | complete | one of the proofs | leads |
//! | unsure | none | follows; if elected, waits for a witness |
//! | behind | lacks committed records, or those that a witness needs | withdraws, and catches up |
//! | inconsistent | its records may be wrong | withdraws, and copies the log again |
//!
//! An unsure replica leads without a proof if it has no witness, if the topic allows unclean
//! elections or unsynced acknowledgements, or if all witnesses are down for
//! `unsure.replica.wait.ms`. If the last replica withdraws, only an unclean election makes the
//! partition available again.
//!
//! These rules need an open log. A missing directory is created again, and its empty log is judged
//! here. Only a sole replica that had records stays closed, so that its files can be restored.
//! A replica whose disk fails leaves the ISR in any state, unless it is the only member.

use std::ops::Range;

use common::{BrokerId, LeaderEpoch, Mutant, Offset, Partition};

use crate::{
    FollowerFetch, IsrMember, IsrProposal, PartitionMetadata, Replica, ReplicaLog, ReplicaSettings, epochs,
    tier_range::revives,
};

/// The records of a log. Two logs of a partition with the same extent have the same history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogExtent {
    pub start: Offset,
    pub end: Offset,
    /// The leader epoch of the last record, even if it was deleted.
    pub last_epoch: Option<LeaderEpoch>,
}

impl LogExtent {
    fn of(log: &impl ReplicaLog) -> Self {
        let end = log.log_end();
        Self { start: log.log_start(), end, last_epoch: epochs::epoch_before(log, end) }
    }
}

/// A high watermark that is stored outside the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredWatermark {
    pub offset: Offset,
    /// The leader epoch of the record before `offset`, if it is known.
    pub epoch: Option<LeaderEpoch>,
}

impl StoredWatermark {
    pub fn new(offset: Offset, log: &impl ReplicaLog) -> Self {
        Self { offset, epoch: epochs::epoch_before(log, offset) }
    }

    /// Returns the offset if `log` has the records that were committed, and otherwise 0. An earlier
    /// version of a log can have records at these offsets that were truncated later.
    pub fn offset_in(self, log: &impl ReplicaLog) -> Offset {
        let has_epoch = self.epoch.is_none() || self == Self::new(self.offset, log);
        if has_epoch && self.offset <= log.log_end() { self.offset } else { Offset(0) }
    }
}

/// The facts about a replica that were stored before its log was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredReplica {
    /// It can be of any age.
    pub high_watermark: StoredWatermark,
    /// The [proof](Completeness::proof) from the moment at which the log was last closed. The
    /// caller must know that no process has used the log since.
    pub closed_with: Option<LogExtent>,
}

/// The evidence that a replica has all committed records, and no wrong ones.
#[derive(Debug, Clone)]
pub struct Completeness {
    me: BrokerId,
    state: State,
    /// The records below this offset were on disk at the start, so they can be of any age.
    inherited_end: Offset,
    catch_up: CatchUp,
    /// The leader epoch in which the log last received records while it was empty.
    first_copy_epoch: Option<LeaderEpoch>,
}

/// How far the log has caught up with a leader since the start, or since it was empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CatchUp {
    BelowWatermark,
    /// The high watermark of a new leader can be far too low.
    BelowEnd,
    Done,
}

#[derive(Debug, Clone)]
enum State {
    Complete,
    Unsure { was_outside_isr: bool, election: Option<Box<PendingElection>> },
    Behind,
    Inconsistent { has_withdrawn: bool },
}

/// An election that an unsure replica has won, but not acted on.
#[derive(Debug, Clone)]
struct PendingElection {
    epoch: LeaderEpoch,
    since_ms: i64,
    /// The time since which no witness has been ONLINE.
    alone_since_ms: Option<i64>,
    /// A witness with a newer log.
    successor: Option<IsrMember>,
    /// The highest log start of a witness.
    log_start: Offset,
}

/// The conclusion from the position of a follower. The caller updates the role, and sends the
/// [`proposal`](Completeness::proposal) if there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogComparison {
    /// The log has all committed records.
    Complete,
    /// The follower's log is newer, so it should lead. This replica stays eligible and unsure.
    Older,
    /// The follower has committed records that this log lacks.
    LacksCommitted,
    /// The witness cannot catch up, because its next records are damaged here. They may exist
    /// nowhere else, and are not committed if its disk is intact.
    BlockedByDamage,
}

/// The work after which a replica can lead or follow again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryStep {
    /// Wait for a witness. [`accept`](Completeness::accept) the log when the time is over, which
    /// counts from `alone_since_ms`. That is `None` while a witness is ONLINE: it may be cut off
    /// from this replica, but its records are not lost.
    AwaitWitness { since_ms: i64, alone_since_ms: Option<i64> },
    /// Delete the records below this offset. A witness has deleted them, so a leader had.
    DeleteBefore(Offset),
    /// Set the records aside, start an empty log, and [`accept`](Completeness::accept) that.
    CopyAgain,
    /// [`accept`](Completeness::accept) an inconsistent log, after an unclean election.
    UseAnyway,
}

impl Completeness {
    /// Judges a log that was just opened. Call [`on_metadata`](Self::on_metadata) next.
    pub fn at_open(
        me: BrokerId,
        settings: &ReplicaSettings,
        metadata: &PartitionMetadata,
        stored: StoredReplica,
        log: &impl ReplicaLog,
    ) -> Self {
        let extent = LogExtent::of(log);
        // A leader continues after the records in object storage.
        let end = metadata.partition.tier.as_ref().map_or(extent.end, |tier| tier.end.max(extent.end));
        let state = if log.is_inconsistent() {
            State::Inconsistent { has_withdrawn: false }
        } else if end < stored.high_watermark.offset && !settings.committed_may_be_lost {
            State::Behind
        } else if stored.closed_with == Some(extent) || Mutant::LeadWhileUnsure.is_active() {
            State::Complete
        } else {
            State::Unsure { was_outside_isr: false, election: None }
        };
        let catch_up = if extent.start < extent.end { CatchUp::BelowWatermark } else { CatchUp::Done };
        Self { me, state, inherited_end: extent.end, catch_up, first_copy_epoch: None }
    }

    /// Whether the replica may serve clients and followers if it is elected.
    pub fn may_lead(&self) -> bool {
        matches!(self.state, State::Complete)
    }

    /// Whether the replica may report its position to a leader, and serve reads as a follower.
    pub fn may_follow(&self) -> bool {
        !matches!(self.state, State::Inconsistent { .. })
    }

    /// Whether the replica has neither a proposal nor a [`RecoveryStep`] ahead of it.
    pub fn is_settled(&self) -> bool {
        matches!(self.state, State::Complete | State::Unsure { election: None, .. })
    }

    /// Returns the value for [`StoredReplica::closed_with`].
    pub fn proof(&self, log: &impl ReplicaLog) -> Option<LogExtent> {
        self.may_lead().then(|| LogExtent::of(log))
    }

    /// Applies metadata that includes the registration of this process. Returns the metadata for
    /// the [`Replica`], in which it is the leader only if it [may lead](Self::may_lead).
    pub fn on_metadata(
        &mut self,
        settings: &ReplicaSettings,
        mut metadata: PartitionMetadata,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> PartitionMetadata {
        // A truncation or a reopening can reveal this after the start.
        if log.is_inconsistent() {
            self.distrust();
        }
        let Partition { leader, leader_epoch, isr, restored_in, .. } = &metadata.partition;
        let is_elected = *leader == Some(self.me);
        let is_relied_on = metadata.relies_on(self.me);
        let has_witness = self.witnesses(&metadata).next().is_some();
        let is_alone = !self.witnesses(&metadata).any(|id| metadata.online.contains_key(&id));
        match &mut self.state {
            State::Inconsistent { has_withdrawn } => *has_withdrawn |= !is_relied_on,
            State::Unsure { .. } | State::Behind if !is_relied_on => self.state = State::Complete,
            State::Complete | State::Behind => {}
            State::Unsure { was_outside_isr, election } => {
                *was_outside_isr |= !isr.contains(&self.me);
                // A registration removes a broker from each ISR that it shares, except in deleted
                // topics. A record from after their restoration follows all earlier ones.
                let has_rejoined = *was_outside_isr || *restored_in <= LogExtent::of(log).last_epoch;
                let has_caught_up = has_rejoined && isr.len() > 1 && isr.contains(&self.me);
                election.take_if(|election| election.epoch != *leader_epoch);
                // The registration of a leader starts a new epoch.
                let is_new = *leader_epoch == LeaderEpoch::default();
                if has_caught_up || (is_elected && (is_new || settings.committed_may_be_lost || !has_witness))
                {
                    self.state = State::Complete;
                } else if is_elected {
                    let election = election.get_or_insert_with(|| {
                        Box::new(PendingElection {
                            epoch: *leader_epoch,
                            since_ms: now_ms,
                            alone_since_ms: None,
                            successor: None,
                            log_start: Offset(0),
                        })
                    });
                    election.alone_since_ms = is_alone.then(|| election.alone_since_ms.unwrap_or(now_ms));
                }
            }
        }
        if is_elected && !self.may_lead() {
            metadata.partition.leader = None;
        }
        metadata
    }

    /// The other replicas that can be elected. All of them had the committed records. A replica
    /// outside this set can have a newer log and still lack some (Raft, figure 8).
    pub fn witnesses(&self, metadata: &PartitionMetadata) -> impl Iterator<Item = BrokerId> {
        metadata.partition.replicas.iter().copied().filter(|id| *id != self.me && metadata.relies_on(*id))
    }

    fn is_from_witness(&self, metadata: &PartitionMetadata, fetch: &FollowerFetch) -> bool {
        // Another process of that broker may have another disk.
        metadata.online.get(&fetch.broker_id) == Some(&fetch.broker_epoch)
            && metadata.partition.leader_epoch == fetch.leader_epoch
            && self.witnesses(metadata).any(|id| id == fetch.broker_id)
    }

    /// Compares the log with that of a follower. Returns `None` if that changes nothing.
    pub fn on_fetch(
        &mut self,
        replica: &Replica,
        metadata: &PartitionMetadata,
        fetch: &FollowerFetch,
        log: &impl ReplicaLog,
    ) -> Option<LogComparison> {
        let comparison = match (&self.state, replica) {
            (State::Complete, Replica::Leader(leader)) if leader.lacks_committed(fetch) => {
                LogComparison::LacksCommitted
            }
            (State::Complete, Replica::Leader(leader))
                if log.is_damaged(fetch.fetch_offset)
                    && fetch.fetch_offset >= leader.high_watermark()
                    && self.is_from_witness(metadata, fetch) =>
            {
                LogComparison::BlockedByDamage
            }
            (State::Unsure { .. }, _) => self.compare(metadata, fetch, log)?,
            _ => return None,
        };
        match comparison {
            LogComparison::Complete => self.state = State::Complete,
            LogComparison::LacksCommitted | LogComparison::BlockedByDamage => self.state = State::Behind,
            LogComparison::Older => {}
        }
        Some(comparison)
    }

    fn compare(
        &mut self,
        metadata: &PartitionMetadata,
        fetch: &FollowerFetch,
        log: &impl ReplicaLog,
    ) -> Option<LogComparison> {
        let FollowerFetch { broker_id, broker_epoch, .. } = *fetch;
        let counts = self.is_from_witness(metadata, fetch) && self.handover(metadata).is_none();
        let State::Unsure { election: Some(election), .. } = &mut self.state else { return None };
        if !counts {
            return None;
        }
        // An earlier version of a log can be longer, if its end was truncated later.
        let own = LogExtent::of(log);
        let is_older = match own.last_epoch.zip(fetch.last_fetched_epoch) {
            Some((own, other)) if own != other => own < other,
            _ => own.end < fetch.fetch_offset,
        };
        if is_older {
            election.successor = Some(IsrMember { broker_id, broker_epoch });
            return Some(LogComparison::Older);
        }
        let common =
            fetch.last_fetched_epoch.and_then(|it| epochs::find_epoch_end(log.epochs(), it, own.end));
        // After a crash, the high watermark of the witness can be seconds old.
        let point = metadata.partition.commit_point.as_deref();
        let committed = point
            .filter(|point| Some(point.epoch) == fetch.last_fetched_epoch && point.end <= fetch.fetch_offset)
            .map_or(fetch.high_watermark, |point| point.end.max(fetch.high_watermark));
        // A whole leader epoch can be among lost batches, and followers would truncate it.
        if log.has_unapplied_loss() || common.is_some_and(|common| common.end < committed) {
            return Some(LogComparison::LacksCommitted);
        }
        // Lost records may have just been fetched again. A disk failure could still take them.
        if log.confirmed() < own.end.min(fetch.fetch_offset) {
            return None;
        }
        let tier = metadata.partition.tier.as_deref();
        if revives(tier, own.start, fetch.log_start) && log.accepts_records() {
            election.log_start = fetch.log_start.min(own.end);
            return None;
        }
        Some(LogComparison::Complete)
    }

    /// Checks the next records from the leader of `epoch`, whose log is committed at `committed`.
    /// Returns `false`, and distrusts the log, if they must not be appended.
    ///
    /// A tombstone stays until all replicas have applied it, but an earlier version of a log has
    /// not. If the leader has compacted the next records, this log may thus keep a deleted key.
    /// So may a log that was copied in part from another leader, which can have such a version.
    pub fn may_append(
        &mut self,
        epoch: LeaderEpoch,
        committed: Range<Offset>,
        log: &impl ReplicaLog,
        has_records: bool,
        are_compacted: impl FnOnce() -> bool,
    ) -> bool {
        let (start, end) = (log.log_start(), log.log_end());
        if end <= committed.start.max(start) {
            (self.catch_up, self.first_copy_epoch) = (CatchUp::BelowWatermark, Some(epoch));
        }
        if self.catch_up != CatchUp::Done && end >= committed.end {
            // While a leader has more records, only a new log start makes it respond without any.
            let has_all = !has_records && committed.start <= start;
            let is_current = has_all || epochs::epoch_before(log, end) == Some(epoch);
            self.catch_up = if is_current { CatchUp::Done } else { CatchUp::BelowEnd };
        }
        if self.catch_up != CatchUp::Done && self.first_copy_epoch != Some(epoch) && are_compacted() {
            self.distrust();
        }
        self.may_follow()
    }

    /// Whether all fetches for this copy were too low for a leader to add the replica to the ISR.
    pub fn has_always_lagged(&self) -> bool {
        self.catch_up == CatchUp::BelowWatermark
    }

    /// Like [`may_append`](Self::may_append), for records that replace the damaged offsets `range`.
    /// This log has applied the tombstones below `compacted_end`.
    pub fn may_repair(&mut self, range: &Range<Offset>, compacted_end: Offset, are_compacted: bool) -> bool {
        if are_compacted && range.start.max(compacted_end) < range.end.min(self.inherited_end) {
            self.distrust();
        }
        self.may_follow()
    }

    fn distrust(&mut self) {
        if self.may_follow() {
            self.state = State::Inconsistent { has_withdrawn: false };
        }
    }

    /// Returns the ISR change that the replica needs. `last_fetch_epoch` is the leader epoch in
    /// which it last reported a position.
    pub fn proposal(
        &self,
        settings: &ReplicaSettings,
        metadata: &PartitionMetadata,
        last_fetch_epoch: Option<LeaderEpoch>,
    ) -> Option<IsrProposal> {
        match self.state {
            State::Complete => None,
            State::Unsure { .. } => self.handover(metadata),
            State::Behind => metadata.withdrawal(self.me),
            State::Inconsistent { .. } if self.is_last_resort(settings, metadata) => None,
            State::Inconsistent { .. } => {
                metadata.withdrawal(self.me).or_else(|| metadata.reset_request(self.me, last_fetch_epoch))
            }
        }
    }

    /// Each handover leads to a newer log or a smaller ISR, so handovers end.
    fn handover(&self, metadata: &PartitionMetadata) -> Option<IsrProposal> {
        let State::Unsure { election: Some(election), .. } = &self.state else { return None };
        let successor = election.successor?;
        if metadata.partition.isr.contains(&successor.broker_id) {
            return metadata.isr_without(self.me);
        }
        let is_available = metadata.relies_on(successor.broker_id)
            && metadata.online.get(&successor.broker_id) == Some(&successor.broker_epoch);
        is_available.then(|| metadata.proposal(vec![successor]))
    }

    /// Whether an operator or the topic's settings prefer an inconsistent leader to none.
    fn is_last_resort(&self, settings: &ReplicaSettings, metadata: &PartitionMetadata) -> bool {
        metadata.partition.leader == Some(self.me)
            && self.witnesses(metadata).next().is_none()
            && (settings.committed_may_be_lost
                || matches!(self.state, State::Inconsistent { has_withdrawn: true }))
    }

    /// Returns the work that is due. The arguments are those of [`proposal`](Self::proposal).
    pub fn next_step(
        &self,
        settings: &ReplicaSettings,
        metadata: &PartitionMetadata,
        last_fetch_epoch: Option<LeaderEpoch>,
        log: &impl ReplicaLog,
    ) -> Option<RecoveryStep> {
        match &self.state {
            State::Unsure { election: Some(election), .. } if self.handover(metadata).is_none() => {
                Some(if log.log_start() < election.log_start && log.accepts_records() {
                    RecoveryStep::DeleteBefore(election.log_start)
                } else {
                    let PendingElection { since_ms, alone_since_ms, .. } = **election;
                    RecoveryStep::AwaitWitness { since_ms, alone_since_ms }
                })
            }
            State::Inconsistent { .. } if !log.accepts_records() => None,
            State::Inconsistent { .. } if metadata.may_reset(self.me, last_fetch_epoch) => {
                Some(RecoveryStep::CopyAgain)
            }
            State::Inconsistent { .. } if self.is_last_resort(settings, metadata) => {
                Some(RecoveryStep::UseAnyway)
            }
            _ => None,
        }
    }

    /// Ends a [`RecoveryStep`]. The caller updates the role.
    pub fn accept(&mut self, log: &impl ReplicaLog) {
        self.state = State::Complete;
        self.inherited_end = self.inherited_end.min(log.log_end());
        self.catch_up = CatchUp::Done;
    }

    /// Whether the records that [`RecoveryStep::CopyAgain`] has set aside can be deleted. Bit rot
    /// is found only by a read, so they may be the last intact copy until the new log is whole.
    /// Without space for both, the copies that an acknowledgement needs have to be enough.
    pub fn may_delete_old_copy(
        &self,
        settings: &ReplicaSettings,
        metadata: &PartitionMetadata,
        is_short_of_space: bool,
    ) -> bool {
        let Partition { isr, replicas, leader, .. } = &metadata.partition;
        let others = isr.iter().filter(|id| **id != self.me).count();
        let has_enough =
            leader.is_some() && others >= settings.min_insync_replicas.min(replicas.len().saturating_sub(1));
        self.may_lead() && others > 0 && (isr.contains(&self.me) || (is_short_of_space && has_enough))
    }
}
