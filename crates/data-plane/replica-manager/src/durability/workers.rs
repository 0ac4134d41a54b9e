//! The threads that sync logs. A sync takes milliseconds, so neither the async runtime nor the lock
//! of a partition may wait for it.

use std::{path::PathBuf, sync::Arc};

use runtime::Tasks;

use super::{
    checkpoint::Checkpoint, flush::Flush, journal_writer::JournalWriter, journals::DirectoryJournal, waits,
    write_behind,
};
use crate::partition::{
    Partition, Services,
    disk_queues::{DiskQueues, Operation},
    sync_queues::SyncQueue,
};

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
            let files = services.files.shared_disk();
            let directory = DirectoryJournal::new(dir, files, data_dirs.len(), tasks.running_clock());
            let disk = &directory.disk;
            let flush = Work { begin: |disk| Some(disk.begin_sync()), run: Flush::run_next };
            let write = Work { begin: |disk| Some(disk.begin()), run: write_behind::write };
            let checkpoint = Work { begin: |_| None, run: Checkpoint::run_next };
            drain(tasks, "partition.flush", &disk.flushes, threads(settings.flush_threads), flush);
            drain(tasks, "partition.write", &disk.writes, threads(WRITE_THREADS), write);
            drain(tasks, "partition.checkpoint", &disk.checkpoints, threads(CHECKPOINT_THREADS), checkpoint);
            waits::spawn(tasks, "journal.write", &disk.group, 1, |waits| {
                JournalWriter::new(Arc::clone(&directory), waits).run()
            });
            directory.start_maintenance(tasks, services);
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

type Entry = Arc<Partition>;

/// The work for each entry of a queue.
#[derive(Clone, Copy)]
struct Work {
    /// Starts to measure the work, if clients can wait for it.
    begin: fn(&DiskQueues<Entry>) -> Option<Operation<'_, Entry>>,
    /// Returns whether more work is due immediately.
    run: fn(&Entry) -> bool,
}

/// Starts the threads of a queue.
fn drain(tasks: &Tasks, name: &'static str, queue: &Arc<SyncQueue<Entry>>, threads: usize, work: Work) {
    waits::spawn(tasks, name, queue, threads, |waits| {
        let queue = Arc::clone(queue);
        async move {
            while let Some(partition) = waits.next(&queue).await {
                let operation = (work.begin)(partition.disk());
                waits::before_sync().await;
                let has_more = (work.run)(&partition);
                drop(operation);
                if has_more {
                    queue.push_without_waking(partition);
                }
            }
        }
    });
}
