//! The local log of a leader, as the source of copied records.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{AbortedTransaction, Log, LogError, ReadPlan, RetentionOptions};
use common::{LeaderEpoch, Offset, TierRecovery};
use replica::{Deletion, Expiry, KeptBecause, TierRange, deletion_limit};
use runtime::blocking;
use settings::TopicConfig;
use tiered_storage::{LocalLog, OBJECT_BYTES, TierError, TierRetention};

use super::tiers::{TierProgress, Tiers};
use crate::{
    partition::{
        Partition, PartitionError,
        options::{retention, total_retention},
        state::LogView,
    },
    serve::fetch::ReadRecords,
};

/// The number of bytes to read at a time.
const READ_BYTES: usize = 1 << 20;

/// The state of a partition before records are copied or deleted.
#[derive(Debug)]
pub(crate) struct TierPlan {
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) tier: TierRange,
    pub(super) recovery: Option<TierRecovery>,
    /// The offsets in the local log.
    pub(super) log: Range<Offset>,
    /// Whether the local log continues the copied records. Otherwise nothing is copied or deleted.
    pub(super) is_continued: bool,
    /// The last stable offset. All transactions below it are complete, so their outcomes are known.
    pub(super) limit: Offset,
    /// Whether records have waited too long: local retention could delete them, or they exceed
    /// `remote.copy.lag.ms`.
    pub(super) is_overdue: bool,
    /// The backlog, in bytes, that triggers a copy (`remote.copy.lag.bytes`).
    copy_lag_bytes: Option<u64>,
    /// The records that are not copied yet.
    pub(super) waiting: ReadPlan,
    /// The offset below which all records are deleted: either a client requested it, or the records
    /// expired before any were copied.
    pub(super) delete_before: Option<Offset>,
    pub(super) retention: TierRetention,
    /// The wall clock, in ms since 1970.
    pub(super) now_ms: i64,
    is_clock_confirmed: bool,
    config: Arc<TopicConfig>,
}

impl TierPlan {
    /// Whether records have to be copied now. Blocks.
    pub(crate) fn needs_copy(self) -> Result<bool, TierError> {
        match self.copy_lag_bytes {
            _ if self.is_overdue => Ok(true),
            None => Ok(false),
            // A plan never covers much more than one object.
            Some(bytes) if bytes > OBJECT_BYTES => Ok(self.retention.local_bytes >= bytes),
            Some(bytes) => Ok(planned_bytes(self.waiting)? >= bytes.max(1)),
        }
    }
}

impl Tiers {
    /// Plans the pending work on the object store. Returns `None` if there is none, or if this
    /// broker is not the leader. While the wall clock may be wrong, no record counts as old.
    pub(crate) fn plan(&self, partition: &Arc<Partition>, progress: &TierProgress) -> Option<TierPlan> {
        let now = partition.services.now();
        let confirmed_ms = now.wall.confirmed_ms();
        let mut state = partition.peek();
        let mut tier = state.desired.tier();
        if !(tier.is_used() || state.may_have_unlisted_copies(partition))
            || partition.name().topic.is_internal()
        {
            return None;
        }
        if tier.is_disabled
            && deletion_limit(&state.deletion_facts(partition, Deletion::DisabledTier)?).0 == Offset(0)
        {
            return None;
        }
        let config = Arc::clone(&state.desired.config);
        let recovery = state.desired.metadata.partition.tier_recovery.as_deref().copied();
        // The object store may end up holding the only copy of the records.
        let has_disk = state.data_dir_failure.is_none();
        let running = state.running().ok()?;
        let (log, leader) = running.serving_leader(&partition.services.session, now).ok()?;
        let leader_epoch = leader.leader_epoch();
        if let Some(pointer) = progress.published_in(leader_epoch) {
            tier.pointer = Some(pointer);
        }
        let range = log.log_start()..log.log_end();
        let is_continued = tier.is_continued_by(&range, |offset| log.epoch_at(offset));
        let limit = leader.positions(&LogView(log)).last_stable();
        let copied_end = tier.copied_end(range.start);
        let total = total_retention(&config);
        let expired_end = |limits: Option<RetentionOptions>| {
            limits.map_or(range.start, |limits| log.expired_end(&limits, confirmed_ms, limit))
        };
        let lag =
            RetentionOptions { max_age_ms: config.remote_copy_lag_ms, max_bytes: None, segments_per_pass: 1 };
        let is_overdue =
            !has_disk || expired_end(retention(&config)) > copied_end || expired_end(Some(lag)) > copied_end;
        let expired = tier.copied().is_none().then(|| expired_end(total));
        // If the local log is not contiguous with the copied records, their end can be outside its
        // range.
        let waiting_from = copied_end.clamp(range.start, range.end);
        let mut plan = TierPlan {
            leader_epoch,
            tier,
            recovery,
            limit,
            is_continued,
            is_overdue,
            copy_lag_bytes: config.remote_copy_lag_bytes,
            waiting: plan_waiting(log, waiting_from..limit, OBJECT_BYTES).ok()?,
            delete_before: leader.tier_start.requested,
            retention: TierRetention {
                max_age_ms: total.and_then(|total| total.max_age_ms).filter(|_| confirmed_ms.is_some()),
                max_bytes: total.and_then(|total| total.max_bytes),
                local_bytes: log.size_from(copied_end),
            },
            log: range,
            now_ms: now.wall.ms,
            is_clock_confirmed: confirmed_ms.is_some(),
            config,
        };
        drop(state);
        plan.delete_before =
            plan.delete_before.max(expired.map(|end| self.release_expired(partition, &plan, end)));
        Some(plan)
    }

    /// Returns the offset below which records may be deleted. Those below `end` exceed the
    /// retention limits of `plan`.
    pub(super) fn release_expired(&self, partition: &Arc<Partition>, plan: &TierPlan, end: Offset) -> Offset {
        let expiry = Expiry { end, is_clock_confirmed: plan.is_clock_confirmed };
        let state = partition.peek();
        let facts = state.deletion_facts(partition, Deletion::TierRetention(expiry));
        let Some(facts) = facts.filter(|_| state.desired.config == plan.config) else { return Offset(0) };
        let (limit, reason) = self.holds.release(partition.name(), &state.desired, facts);
        if matches!(reason, KeptBecause::Held(_) | KeptBecause::HoldsUnknown) {
            self.last_holds.update(partition, |hold| *hold = Some(reason));
        } else {
            self.last_holds.remove(partition.name().id());
        }
        limit
    }
}

/// Plans a read of the records that are not copied yet. A read never exceeds its limit, so the
/// limit is larger than an object. Otherwise, no object would ever be full.
pub(super) fn plan_waiting(log: &Log, range: Range<Offset>, object_bytes: u64) -> Result<ReadPlan, LogError> {
    let bytes_max = usize::try_from(object_bytes.saturating_mul(2)).unwrap_or(usize::MAX);
    log.plan_read(range.start, range.end, bytes_max)
}

/// Returns the size of the planned records. Blocks.
pub(super) fn planned_bytes(plan: ReadPlan) -> Result<u64, TierError> {
    let failed = |error: LogError| TierError::Log(error.to_string());
    if plan.is_ready() {
        return Ok(plan.read().map_err(failed)?.size_bytes() as u64);
    }
    Ok(plan.ranges().map_err(failed)?.iter().map(|range| range.len as u64).sum())
}

/// The local log of a partition that this broker leads.
#[derive(Debug)]
pub(super) struct LocalSource(pub(super) Arc<Partition>);

impl LocalSource {
    fn read_now(
        partition: &Arc<Partition>,
        from: Offset,
        limit: Offset,
    ) -> Result<Vec<Bytes>, PartitionError> {
        let plan = partition.lock_with_log().running()?.log.plan_read(from, limit, READ_BYTES)?;
        let read = blocking::at_low_priority(|| plan.read()).inspect_err(|error| {
            if let LogError::Damaged(damage) = error {
                partition.report_damage(damage);
            }
        })?;
        // Recent batches can be in two pieces.
        Ok(ReadRecords { pieces: read.pieces, ..ReadRecords::default() }.take_batches())
    }
}

impl LocalLog for LocalSource {
    async fn read(&self, from: Offset, limit: Offset) -> Result<Vec<Bytes>, TierError> {
        let partition = Arc::clone(&self.0);
        let read = blocking::run(move || Self::read_now(&partition, from, limit)).await;
        read.map_err(|error| TierError::Log(error.to_string()))
    }

    fn aborted(&self, range: &Range<Offset>) -> Result<Vec<AbortedTransaction>, TierError> {
        let mut state = self.0.lock();
        let running = state.running().map_err(|error| TierError::Log(error.to_string()))?;
        Ok(running.log.aborted_transactions(range))
    }
}
