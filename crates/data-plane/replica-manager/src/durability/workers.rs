//! The threads that sync logs. A sync takes milliseconds, so neither the async runtime nor the lock
//! of a partition may wait for it.

use std::{path::PathBuf, sync::Arc};

use runtime::Tasks;

use super::{
    checkpoint::Checkpoint,
    flush::Flush,
    journal_writer::{BusyPartition, JournalWriter},
    journals::DirectoryJournal,
    waits,
};
use crate::partition::{Services, sync_queues::SyncQueue};

/// The number of checkpoints that are written in parallel.
const CHECKPOINT_THREADS: usize = 2;

/// The number of threads that wait for locked partitions.
const BUSY_THREADS: usize = 2;

/// The journals and the sync threads of a broker.
#[derive(Debug)]
pub(crate) struct Durability {
    services: Arc<Services>,
}

impl Durability {
    /// Starts the threads and tasks. This must precede the opening of logs.
    pub(crate) fn start(tasks: &Tasks, services: &Arc<Services>, data_dirs: &[PathBuf]) -> Self {
        let syncs = &services.syncs;
        drain(tasks, "partition.flush", &syncs.flushes, services.settings.flush_threads, Flush::run_next);
        drain(tasks, "partition.checkpoint", &syncs.checkpoints, CHECKPOINT_THREADS, Checkpoint::run_next);
        let busy = Arc::default();
        drain(tasks, "journal.busy", &busy, BUSY_THREADS, BusyPartition::resume);
        let mut journals = Vec::new();
        for dir in data_dirs {
            let directory = DirectoryJournal::new(dir, services.files.shared_disk());
            waits::spawn(tasks, "journal.write", &directory.queue, 1, |waits| {
                JournalWriter::new(Arc::clone(&directory), Arc::clone(&busy), waits).run()
            });
            directory.start_maintenance(tasks, &services.disks);
            journals.push((Arc::clone(&directory.journal), Arc::clone(&directory.queue)));
        }
        syncs.set_journals(journals);
        Self { services: Arc::clone(services) }
    }

    /// Empties the journals, after the logs were closed. Blocks.
    pub(crate) fn close(&self) {
        for journal in self.services.syncs.journals() {
            if let Err(error) = journal.close() {
                tracing::warn!(event = "journal.not_closed", "{error}");
            }
        }
    }
}

/// Starts threads that do `work` for each entry. It returns whether more work is due immediately.
fn drain<T: Send + 'static>(
    tasks: &Tasks,
    name: &'static str,
    queue: &Arc<SyncQueue<T>>,
    threads: usize,
    work: fn(&T) -> bool,
) {
    waits::spawn(tasks, name, queue, threads, |waits| {
        let queue = Arc::clone(queue);
        async move {
            while let Some(entry) = waits.next(&queue).await {
                waits.before_sync().await;
                if work(&entry) {
                    queue.push_without_waking(entry);
                }
            }
        }
    });
}
