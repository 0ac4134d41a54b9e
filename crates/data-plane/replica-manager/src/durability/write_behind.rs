//! Writes appended batches to their segments: when a log has many of them, when memory is short,
//! when a producer waits for that (`flush.policy` is not `ack`), and otherwise once a second.

use std::sync::Arc;

use crate::partition::Partition;

/// Writes all batches of a queued partition. Never has more work. Blocks.
pub(crate) fn write(partition: &Arc<Partition>) -> bool {
    let job = partition.lock().running().map(|running| running.log.start_write());
    let done = job.map(commit_log::WriteJob::run);
    let mut state = partition.lock();
    state.write_queued = false;
    match (done, state.running()) {
        (Ok(Ok(done)), Ok(running)) => {
            let acknowledged = running.log.acknowledged();
            running.log.complete_write(done);
            if running.log.acknowledged() > acknowledged {
                partition.handle_log_change(&mut state);
            }
        }
        (Ok(Err(error)), Ok(running)) if running.log.fence().is_some() => {
            partition.storage_failed(&mut state, &error);
        }
        _ => {}
    }
    partition.queue_write(&mut state, partition.disk().is_short_of_memory());
    false
}
