//! Reads the first attempt of a retried batch without the lock, if the two must be compared.

use std::sync::Arc;

use commit_log::{BatchRead, Log, StoredBatch};
use record_batch::ProducerStamp;

use crate::partition::{Partition, PartitionError};

/// The state between the attempts to check one batch.
#[derive(Debug, Default)]
pub(crate) struct RetryRead {
    needed: Option<Box<BatchRead>>,
    stored: Option<Arc<StoredBatch>>,
}

impl RetryRead {
    /// Repeats `attempt` until it needs no further read.
    pub(super) async fn repeat<T>(
        partition: &Partition,
        mut attempt: impl FnMut(&mut Self) -> Result<T, PartitionError>,
    ) -> Result<T, PartitionError> {
        let mut retry = Self::default();
        loop {
            let read = match (attempt(&mut retry), retry.needed.take()) {
                (result, None) => return result,
                (_, Some(read)) => read,
            };
            retry.stored = Some(partition.run_on_disk(move || Ok(read.run())).await?);
        }
    }

    /// Like [`repeat`](Self::repeat), but blocks.
    pub(super) fn repeat_blocking<T>(mut attempt: impl FnMut(&mut Self) -> T) -> T {
        let mut retry = Self::default();
        loop {
            let result = attempt(&mut retry);
            let Some(read) = retry.needed.take() else { return result };
            retry.stored = Some(read.run());
        }
    }

    /// Ends the attempt unless the log can check `batch` without the disk.
    pub(super) fn prepare(
        &mut self,
        log: &mut Log,
        producer: Option<ProducerStamp>,
        batch: &[u8],
    ) -> Result<(), PartitionError> {
        log.set_stored_batch(self.stored.as_ref());
        self.require(producer.and_then(|producer| log.plan_retry_read(producer.id, batch)))
    }

    /// Ends the attempt if there is a `read`. The error never reaches a client.
    pub(super) fn require(&mut self, read: Option<Box<BatchRead>>) -> Result<(), PartitionError> {
        self.needed = read;
        if self.needed.is_some() { Err(PartitionError::TimedOut) } else { Ok(()) }
    }
}
