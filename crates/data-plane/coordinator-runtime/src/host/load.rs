//! Loads the state machine of a partition by replaying its committed records in order.
//!
//! A new leader does not know the high watermark at first. All records in its log will be
//! committed, because the followers replicate that log. The leader therefore reads up to the log
//! end offset at the time of its election, and is ready when the high watermark has reached that
//! offset.

use std::{ops::Range, sync::Arc, time::Duration};

use common::{LeaderEpoch, Offset};
use coordinator::ProducerId;
use record_batch::{Batch, BatchError, ControlRecord, TransactionResult};
use replica::Isolation;
use replica_manager::{LeaderLog, Partition, PartitionError, PartitionEvent, Reader};
use runtime::blocking;
use thiserror::Error;
use tokio::sync::Notify;

use crate::state_machine::{ReplayError, StateMachine};

/// The maximum number of bytes per read.
const READ_BYTES: usize = 2 << 20;

/// The maximum decompressed size of a batch, in bytes. Coordinators write much smaller batches.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// A read that finds damage starts a repair. It is repeated this often, with this pause.
const REPAIR_POLLS: u32 = 20;
const REPAIR_PAUSE: Duration = Duration::from_millis(50);

/// The reason why a partition could not be loaded.
#[derive(Debug, Error)]
pub(super) enum LoadError {
    /// The partition cannot be read, or this broker no longer leads it.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    #[error("cannot decode the batch at offset {offset}: {error}")]
    Batch { offset: Offset, error: BatchError },
    #[error("cannot replay the record at offset {offset}: {error}")]
    Record { offset: Offset, error: ReplayError },
}

/// The progress of a load.
#[derive(Debug)]
struct Progress<M> {
    machine: M,
    /// The next offset to read.
    next: Offset,
    /// The high watermark at the time of the previous read.
    high_watermark: Offset,
    records: u64,
}

/// Replays a partition that this broker leads in this epoch into a new state machine. Returns the
/// state machine and the number of records replayed.
pub(super) async fn load<M: StateMachine>(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    machine: M,
) -> Result<(M, u64), LoadError> {
    let news = Arc::new(Notify::new());
    let _watch = partition.watch(PartitionEvent::Committed, &news);
    let Range { start, end } = LeaderLog::new(partition, epoch).range()?;
    let mut progress = Progress { machine, next: start, high_watermark: start, records: 0 };
    let mut polls = 0;
    while progress.next < end {
        let (partition, from) = (Arc::clone(partition), progress.next);
        let read;
        (read, progress) =
            blocking::run(move || (read_committed(&partition, epoch, &mut progress), progress)).await;
        polls = if progress.next > from { 0 } else { polls + 1 };
        match read {
            Err(LoadError::Partition(PartitionError::Storage(_))) if polls < REPAIR_POLLS => {
                tokio::time::sleep(REPAIR_PAUSE).await;
            }
            Err(error) => return Err(error),
            Ok(()) if progress.next < end => news.notified().await,
            Ok(()) => {}
        }
    }
    Ok((progress.machine, progress.records))
}

/// Replays all records that have been committed so far. This call blocks.
fn read_committed<M: StateMachine>(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    progress: &mut Progress<M>,
) -> Result<(), LoadError> {
    let reader = Reader {
        isolation: Isolation::ReadUncommitted,
        leader_epoch: Some(epoch),
        last_fetched_epoch: None,
        from_follower: false,
    };
    loop {
        let planned = partition.plan_read(reader, progress.next, READ_BYTES)?;
        progress.high_watermark = planned.offsets.high_watermark;
        if progress.next >= progress.high_watermark {
            return Ok(());
        }
        let before = progress.next;
        for piece in planned.read()?.take_batches() {
            for batch in Batch::all(&piece) {
                let batch = batch.map_err(|error| LoadError::Batch { offset: progress.next, error })?;
                replay_batch(&batch, progress)?;
            }
        }
        if progress.next == before {
            // Compaction removed the last batches.
            progress.next = progress.high_watermark;
        }
    }
}

fn replay_batch<M: StateMachine>(batch: &Batch<'_>, progress: &mut Progress<M>) -> Result<(), LoadError> {
    let header = batch.header();
    let batch_error = |error| LoadError::Batch { offset: header.base_offset, error };
    let mut records = batch.stream(BATCH_BYTES_MAX).map_err(batch_error)?;
    let attributes = header.attributes;
    let producer = ProducerId(header.producer_id);
    while let Some(record) = records.next() {
        let record = record.map_err(batch_error)?;
        if record.offset < progress.next {
            continue;
        }
        if attributes.is_control() {
            if let Some(control) = ControlRecord::parse(&record) {
                let committed = control.result == TransactionResult::Commit;
                progress.machine.end_transaction(producer, committed);
            }
            continue;
        }
        progress.records += 1;
        progress.machine.set_replay_time(record.timestamp_ms);
        let transaction = attributes.is_transactional().then_some(producer);
        match progress.machine.replay(record.key.unwrap_or_default(), record.value, transaction) {
            Ok(()) => {}
            Err(ReplayError::FromNewerBroker(error)) => {
                let offset = record.offset;
                tracing::warn!(event = "coordinator.passed_over", %offset, "{error}");
            }
            Err(error) => return Err(LoadError::Record { offset: record.offset, error }),
        }
    }
    progress.next = progress.next.max(header.next_offset());
    Ok(())
}
