//! The threads that sync logs. A sync takes milliseconds, so neither the async runtime nor the lock
//! of a partition may wait for it.

use std::{path::PathBuf, sync::Arc};

use runtime::Tasks;

use super::{
    checkpoint::Checkpoint, flush::Flush, journal_writer::JournalWriter, journals::DirectoryJournal, waits,
    write_behind,
};
use crate::partition::{Services, sync_queues::SyncQueue};

/// The number of segments and of checkpoints that are written in parallel on each disk.
const WRITE_THREADS: usize = 2;
const CHECKPOINT_THREADS: usize = 2;

/// The maximum number of data directories of a broker. All disks together also have at most this
/// many threads of each kind, because these come from the 512 that the runtime has.
pub const DATA_DIRS_MAX: usize = 64;

/// The journals and the sync threads of a broker.
#[derive(Debug)]
pub(crate) struct Durability {
    services: Arc<Services>,
}

impl Durability {
    /// Starts the threads and tasks. This must precede the opening of logs.
    pub(crate) fn start(tasks: &Tasks, services: &Arc<Services>, data_dirs: &[PathBuf]) -> Self {
        let settings = &services.settings;
        let threads = |wanted: usize| wanted.min(DATA_DIRS_MAX / data_dirs.len().max(1));
        let mut journals = Vec::new();
        for dir in data_dirs {
            let directory = DirectoryJournal::new(dir, services.files.shared_disk(), data_dirs.len());
            let disk = &directory.disk;
            drain(tasks, "partition.flush", &disk.flushes, threads(settings.flush_threads), |it| {
                it.disk().watch(|| Flush::run_next(it))
            });
            drain(tasks, "partition.write", &disk.writes, threads(WRITE_THREADS), |it| {
                it.disk().watch(|| write_behind::write(it))
            });
            drain(
                tasks,
                "partition.checkpoint",
                &disk.checkpoints,
                threads(CHECKPOINT_THREADS),
                Checkpoint::run_next,
            );
            waits::spawn(tasks, "journal.write", &disk.group, 1, |waits| {
                JournalWriter::new(Arc::clone(&directory), waits).run()
            });
            directory.start_maintenance(tasks, &services.disks, settings.session_timeout);
            journals.push((Arc::clone(&directory.journal), Arc::clone(disk)));
        }
        services.syncs.set_disks(journals);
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
