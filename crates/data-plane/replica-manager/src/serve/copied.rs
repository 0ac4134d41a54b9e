//! Serves copied records that were deleted from the leader's disk.

use std::{sync::Arc, time::Duration};

use commit_log::AbortedTransactions;
use common::{LeaderEpoch, Offset};
use replica::{Isolation, TierRange};
use tiered_storage::TierPosition;
use tokio::{
    sync::Notify,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    partition::{Partition, PartitionError, PartitionEvent},
    serve::{
        fetch::{PartitionOffsets, PlannedRead, Reader},
        offsets::FoundOffset,
    },
};

/// How long [`Partition::plan_loaded_read`] waits. Brokers wait longer for responses to forwarded
/// requests.
const LOAD_TIMEOUT: Duration = Duration::from_secs(4);

/// How long [`Partition::find_copied`] searches. Kafka's clients wait longer for a response.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

impl Partition {
    /// Plans a read below the start of the local log. `offsets` contains the start of the whole
    /// log. If the records are not in memory, they are loaded, and readers that
    /// [watch](Partition::watch) the partition are notified.
    pub(crate) fn plan_tier_read(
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

    /// Finds the first copied record with this timestamp or a later one. Records on this disk are
    /// not searched.
    pub async fn find_copied(&self, timestamp_ms: i64) -> Result<Option<FoundOffset>, PartitionError> {
        let (pointer, range) = {
            let mut state = self.lock();
            let tier = state.desired.tier();
            let local = state.running()?.log.log_start();
            let Some(pointer) = tier.copied() else { return Ok(None) };
            (pointer, tier.log_start(local)..local)
        };
        if range.is_empty() {
            return Ok(None);
        }
        let found = self.services.tier.require_reader()?.find_timestamp(
            self.name().in_tier(),
            &pointer,
            range,
            timestamp_ms,
        );
        let found = timeout(SEARCH_TIMEOUT, found).await.map_err(|_| slow_storage())?;
        let found = found.map_err(|error| PartitionError::Storage(error.to_string()))?;
        Ok(found.map(|found| FoundOffset {
            offset: found.offset,
            timestamp_ms: found.timestamp_ms,
            leader_epoch: Some(found.leader_epoch),
        }))
    }
}

fn slow_storage() -> PartitionError {
    PartitionError::Storage("the object store did not respond in time; retry".to_owned())
}
