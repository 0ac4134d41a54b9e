//! Reads batches. A read is planned under the lock and runs without it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use commit_log::{AbortedTransaction, AbortedTransactions, Log, LogError, ReadPlan};
use common::{BrokerId, LeaderEpoch, Offset};
use record_batch::{BatchHeader, HEADER_BYTES};
use replica::{EpochEnd, Isolation, Positions, Replica, TierRange};
use tiered_storage::{TierPosition, TierRecords};
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::leadership::LeadershipCheck;
use crate::partition::{
    Partition, PartitionError, PartitionEvent,
    state::{LogView, Running},
};

/// How long [`Partition::plan_loaded_read`] waits. Brokers wait longer for responses to forwarded
/// requests.
const LOAD_TIMEOUT: Duration = Duration::from_secs(4);

/// A consumer, which reads only committed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reader {
    /// Whether the consumer reads records of open transactions.
    pub isolation: Isolation,
    /// The leader epoch that the consumer knows.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the last record that the consumer has. Used to detect log truncation
    /// (KIP-320).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// Whether a follower may serve the read (KIP-392).
    pub from_follower: bool,
}

/// A planned read.
#[derive(Debug)]
pub struct PlannedRead {
    pub(crate) partition: Arc<Partition>,
    /// `None` if there is nothing to read from the local log.
    pub(crate) plan: Option<ReadPlan>,
    /// Records from object storage, and the maximum number of bytes to read.
    pub(crate) copied: Option<(TierRecords, usize)>,
    /// Whether the records are being loaded from object storage.
    pub(crate) awaits_tier: bool,
    pub(crate) from: Offset,
    /// The aborted transactions that the records may belong to. `None` unless the consumer reads
    /// committed transactions only.
    pub(crate) aborted: Option<AbortedTransactions>,
    /// The offsets for the response.
    pub offsets: PartitionOffsets,
}

/// The offsets of a partition in a fetch response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionOffsets {
    pub log_start: Offset,
    /// The first offset of an open transaction, or the high watermark.
    pub last_stable: Offset,
    /// The offset below which all records are committed.
    pub high_watermark: Offset,
    /// Set if the reader's log diverges from this one. Contains the end of the last epoch that the
    /// logs may have in common. The response then has no records.
    pub diverged: Option<EpochEnd>,
}

impl PartitionOffsets {
    pub(crate) fn at(positions: &Positions) -> Self {
        Self {
            log_start: positions.log_start(),
            last_stable: positions.last_stable(),
            high_watermark: positions.high_watermark(),
            diverged: None,
        }
    }
}

/// The records of a finished read.
#[derive(Debug, Clone, Default)]
pub struct ReadRecords {
    /// Whole batches, in order. A piece may end between the header and the records of a batch.
    pub pieces: Vec<Bytes>,
    /// The aborted transactions that overlap the records, if the consumer reads committed
    /// transactions only.
    pub aborted: Option<Vec<AbortedTransaction>>,
    /// The offset after the batches, if they are from the local log.
    pub next: Option<Offset>,
}

impl ReadRecords {
    pub fn size_bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    /// Returns the batches regrouped so that no batch spans two pieces, for readers that parse
    /// them.
    pub fn take_batches(&mut self) -> Vec<Bytes> {
        let mut whole = Vec::with_capacity(self.pieces.len());
        let mut pieces = std::mem::take(&mut self.pieces).into_iter();
        while let Some(piece) = pieces.next() {
            let is_header = piece.len() == HEADER_BYTES
                && BatchHeader::parse(&piece).is_ok_and(|header| header.size_bytes() > HEADER_BYTES);
            match is_header.then(|| pieces.next()).flatten() {
                Some(records) => whole.push([piece, records].concat().into()),
                None => whole.push(piece),
            }
        }
        whole
    }
}

impl Partition {
    /// Plans a read of at most `max_bytes`. The read always includes at least one batch, if there
    /// is one. Use [`plan_client_read`](Self::plan_client_read) if a client chose the offset.
    pub fn plan_read(
        self: &Arc<Self>,
        reader: Reader,
        from: Offset,
        max_bytes: usize,
    ) -> Result<PlannedRead, PartitionError> {
        let Reader { isolation, leader_epoch, last_fetched_epoch, from_follower } = reader;
        if from_follower && self.followed_leader().is_some() {
            return self.plan_at_follower(isolation, leader_epoch, from, max_bytes);
        }
        self.plan_for_consumer(isolation, leader_epoch, last_fetched_epoch, from, max_bytes)
    }

    /// Like [`plan_read`](Self::plan_read), but reports an offset beyond the end only if no newer
    /// leader can have it. That error makes consumers reset their position.
    pub async fn plan_client_read(
        self: &Arc<Self>,
        reader: Reader,
        from: Offset,
        max_bytes: usize,
        arrived: Instant,
    ) -> Result<PlannedRead, PartitionError> {
        match self.plan_read(reader, from, max_bytes) {
            Err(PartitionError::OffsetOutOfRange { range, .. }) if from > range.end => {}
            planned => return planned,
        }
        LeadershipCheck::confirm_current(self, arrived).await?;
        // The first attempt may have been made in an earlier leader epoch.
        self.plan_read(reader, from, max_bytes)
    }

    /// Like [`plan_read`](Self::plan_read), but waits until the records are loaded from object
    /// storage. An empty read therefore means that no records exist.
    ///
    /// # Errors
    /// Returns [`PartitionError`], including when the object store does not respond in time.
    pub async fn plan_loaded_read(
        self: &Arc<Self>,
        reader: Reader,
        from: Offset,
        max_bytes: usize,
    ) -> Result<PlannedRead, PartitionError> {
        let planned = self.plan_client_read(reader, from, max_bytes, Instant::now()).await?;
        if !planned.awaits_tier() {
            return Ok(planned);
        }
        let loaded = Arc::new(Notify::new());
        let _watch = self.watch(PartitionEvent::Committed, &loaded);
        let deadline = Instant::now() + LOAD_TIMEOUT;
        loop {
            let planned = self.plan_read(reader, from, max_bytes)?;
            if !planned.awaits_tier() {
                return Ok(planned);
            }
            if timeout_at(deadline, loaded.notified()).await.is_err() {
                return Err(slow_storage());
            }
        }
    }

    fn plan_for_consumer(
        self: &Arc<Self>,
        isolation: Isolation,
        leader_epoch: Option<LeaderEpoch>,
        last_fetched_epoch: Option<LeaderEpoch>,
        from: Offset,
        max_bytes: usize,
    ) -> Result<PlannedRead, PartitionError> {
        let now = self.services.now();
        let mut state = self.lock();
        let tier = state.desired.tier();
        // A search that finds no manifest never ends, so then only the pause makes consumers wait.
        let is_start_unknown = state.desired.config.is_cleanup_paused && state.may_have_unlisted_copies(self);
        let may_be_trimmed = state.awaits_tier_search(self);
        let running = state.running()?;
        running.replica.check_epoch(leader_epoch)?;
        let (log, leader) = running.serving_leader(&self.services.session, now)?;
        let positions = leader.positions(&LogView(log));
        let log_start = tier.log_start(positions.log_start());
        let offsets = PartitionOffsets { log_start, ..PartitionOffsets::at(&positions) };
        if let Some(epoch) = last_fetched_epoch
            && let Some(end) = leader.end_of_epoch(epoch, &LogView(log))
            && (end.epoch < epoch || end.end < from)
        {
            let offsets = PartitionOffsets { diverged: Some(end), ..offsets };
            return Ok(PlannedRead::without_records(self, from, offsets));
        }
        let local_start = positions.log_start();
        if is_start_unknown && from < log_start || may_be_trimmed && from < local_start {
            // After OFFSET_OUT_OF_RANGE, the consumer would skip these records.
            self.services.tier.requests.add(self);
            return Err(PartitionError::OffsetNotAvailable);
        }
        if log_start != local_start && from < log_start.max(local_start) {
            let epoch = leader.leader_epoch();
            return self.plan_tier_read(&tier, epoch, isolation, from, max_bytes, offsets);
        }
        let limit = positions.readable(isolation);
        let plan = log.plan_read(from, limit, max_bytes)?;
        let aborted = aborted_in(log, &plan, isolation, from);
        Ok(PlannedRead { plan: Some(plan), aborted, ..PlannedRead::without_records(self, from, offsets) })
    }

    /// Plans a read below the start of the local log. `offsets` contains the start of the whole
    /// log. If the records are not in memory, they are loaded, and readers that
    /// [watch](Partition::watch) the partition are notified.
    fn plan_tier_read(
        self: &Arc<Self>,
        tier: &TierRange,
        leader_epoch: LeaderEpoch,
        isolation: Isolation,
        from: Offset,
        max_bytes: usize,
        offsets: PartitionOffsets,
    ) -> Result<PlannedRead, PartitionError> {
        let Some(pointer) = tier.copied().filter(|_| from >= offsets.log_start) else {
            let range = offsets.log_start..offsets.high_watermark;
            return Err(PartitionError::OffsetOutOfRange { offset: from, range });
        };
        let partition = self.name().in_tier();
        let position = TierPosition { partition, pointer, leader_epoch, offset: from };
        let readers = Arc::clone(self);
        let records = self
            .services
            .tier
            .require_reader()?
            .read(&position, move || readers.wake_readers())
            .map_err(|error| PartitionError::Storage(error.to_string()))?;
        Ok(PlannedRead {
            awaits_tier: records.is_none(),
            copied: records.map(|records| (records, max_bytes)),
            aborted: (isolation == Isolation::ReadCommitted).then(AbortedTransactions::default),
            ..PlannedRead::without_records(self, from, offsets)
        })
    }

    /// Plans a read on a follower, which serves only the records that it knows to be committed. For
    /// any other offset, the consumer has to ask the leader: the leader may have the records.
    fn plan_at_follower(
        self: &Arc<Self>,
        isolation: Isolation,
        leader_epoch: Option<LeaderEpoch>,
        from: Offset,
        max_bytes: usize,
    ) -> Result<PlannedRead, PartitionError> {
        if !self.services.has_session() {
            // Without a session, the leader and the high watermark may be out of date.
            return Err(PartitionError::NotLeader);
        }
        let mut state = self.lock();
        // Outside the ISR, a replica can stay behind indefinitely, and its consumers with it.
        let is_in_sync = state.desired.metadata.partition.isr.contains(&self.services.settings.broker_id);
        let Running { log, replica, completeness, has_served_consumers, .. } = state.running()?;
        if !is_in_sync || !completeness.may_follow() {
            return Err(PartitionError::NotLeader);
        }
        replica.check_epoch(leader_epoch)?;
        *has_served_consumers = true;
        let positions = replica.positions(&LogView(log));
        let limit = positions.readable(isolation);
        if from < positions.log_start() || from > positions.log_end() {
            return Err(PartitionError::NotLeader);
        }
        let plan = log.plan_read(from, limit, max_bytes)?;
        let aborted = aborted_in(log, &plan, isolation, from);
        let offsets = PartitionOffsets::at(&positions);
        Ok(PlannedRead { plan: Some(plan), aborted, ..PlannedRead::without_records(self, from, offsets) })
    }

    /// Returns the follower that a consumer in `rack` should read from (KIP-392). `None` if this
    /// broker is the best one or does not lead.
    pub fn preferred_replica<'a>(
        &self,
        rack: &str,
        from: Offset,
        rack_of: impl Fn(BrokerId) -> Option<&'a str>,
    ) -> Option<BrokerId> {
        match self.lock().running().ok()?.replica {
            Replica::Leader(ref leader) => leader.preferred_replica(rack, from, rack_of),
            Replica::Follower(_) => None,
        }
    }
}

/// Returns the aborted transactions that a read may need. They are looked up after the read, once
/// the last record is known.
fn aborted_in(log: &Log, plan: &ReadPlan, isolation: Isolation, from: Offset) -> Option<AbortedTransactions> {
    let end = plan.end_max();
    (isolation == Isolation::ReadCommitted)
        .then(|| if from < end { log.aborted_in_plan(&(from..end)) } else { AbortedTransactions::default() })
}

pub(super) fn slow_storage() -> PartitionError {
    PartitionError::Storage("the object store did not respond in time; retry".to_owned())
}

impl PlannedRead {
    /// Creates a read that returns offsets only.
    pub(crate) fn without_records(
        partition: &Arc<Partition>,
        from: Offset,
        offsets: PartitionOffsets,
    ) -> Self {
        Self {
            partition: Arc::clone(partition),
            plan: None,
            copied: None,
            awaits_tier: false,
            from,
            aborted: None,
            offsets,
        }
    }

    /// Stops reading from disk after the batch that contains `last`.
    pub fn stop_after(&mut self, last: Offset) {
        if let Some(plan) = &mut self.plan {
            plan.stop_after(last);
        }
    }

    /// Whether [`PlannedRead::read`] needs no access to the disk.
    pub fn is_ready(&self) -> bool {
        self.copied.is_none() && self.plan.as_ref().is_none_or(ReadPlan::is_ready)
    }

    /// Whether the records are being loaded from object storage. The read then returns nothing,
    /// even though records exist. Plan another read after the next
    /// [`PartitionEvent::Committed`].
    pub fn awaits_tier(&self) -> bool {
        self.awaits_tier
    }

    /// Runs the [read](Self::read), on another thread if it needs the disk.
    pub async fn load(self) -> Result<ReadRecords, PartitionError> {
        if self.is_ready() {
            return self.read();
        }
        let partition = Arc::clone(&self.partition);
        // Boxed, so that reads from memory have a small future.
        Box::pin(partition.run_watched(move || self.read())).await
    }

    /// Runs the read and verifies the checksums. Blocks, unless [`is_ready`](Self::is_ready).
    ///
    /// # Errors
    /// Returns [`PartitionError::Storage`].
    pub fn read(self) -> Result<ReadRecords, PartitionError> {
        if let Some((records, max_bytes)) = self.copied {
            let copied = records.copy(self.from, max_bytes);
            let aborted = self.aborted.is_some().then_some(copied.aborted);
            let pieces = if copied.batches.is_empty() { Vec::new() } else { vec![copied.batches] };
            return Ok(ReadRecords { pieces, aborted, next: None });
        }
        let Some(plan) = self.plan else { return Ok(ReadRecords::default()) };
        let read = if plan.is_ready() { plan.read() } else { self.partition.disk().watch(|| plan.read()) };
        let read = read.inspect_err(|error| {
            if let LogError::Damaged(damage) = error {
                self.partition.report_damage(damage);
            }
        })?;
        for segment in read.damaged_indexes {
            self.partition.rebuild_index(segment);
        }
        let from = self.from;
        let next = read.next;
        let aborted = self
            .aborted
            .map(|aborted| if from < next { aborted.overlapping(&(from..next)) } else { Vec::new() });
        Ok(ReadRecords { pieces: read.pieces, aborted, next: Some(next) })
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use record_batch::{Batch, BatchBuilder};
    use replica::Acks;

    use super::*;
    use crate::testing::{SyncNow as _, leader};

    /// The latest batches are in memory, and large ones are in two pieces.
    #[test]
    fn take_batches_returns_whole_batches() {
        let partition = leader(&SimDisk::new(), &[]);
        for bytes in [100, 40_000, 100] {
            let mut builder = BatchBuilder::default();
            let batch = builder.record(0, None, Some(&vec![7; bytes])).build(Offset(0)).unwrap();
            partition.produce(batch.into(), Acks::All).unwrap();
        }
        while partition.flush() {}
        let reader = Reader {
            isolation: Isolation::ReadUncommitted,
            leader_epoch: None,
            last_fetched_epoch: None,
            from_follower: false,
        };
        let mut read = partition.plan_read(reader, Offset(0), 1 << 20).unwrap().read().unwrap();
        assert!(read.pieces.len() > 3, "{} pieces", read.pieces.len());
        let batches = read.take_batches();
        let offsets = batches
            .iter()
            .flat_map(|piece| Batch::all(piece))
            .map(|batch| batch.unwrap().header().base_offset);
        assert_eq!(offsets.collect::<Vec<_>>(), [Offset(0), Offset(1), Offset(2)]);
    }
}
