//! The waits of a worker: for its queue, the disk, a pause or a lock.
//!
//! Each worker is one async loop. A server runs it on a thread, where each wait blocks. A
//! simulation has no threads and runs it as a task.

use std::{
    sync::{Arc, MutexGuard},
    time::Duration,
};

use futures_util::FutureExt as _;
use runtime::{StopSignal, TaskKind, Tasks, blocking};
use tokio::time::{Instant, sleep};

use crate::partition::{Partition, state::PartitionState, sync_queues::SyncQueue};

/// The duration of a sync in a simulation.
const SIMULATED_SYNC: Duration = Duration::from_millis(1);

/// In a simulation, the last two of this many attempts find a partition locked. The number is odd,
/// so that this affects both the start and the end of flushes.
const SIMULATED_LOCK_PERIOD: u32 = 41;

/// See the [module](self). A worker must not await anything else.
pub(super) enum Waits {
    Blocking,
    Simulated { stop: StopSignal, lock_attempts: u32 },
}

/// Stops the threads of a queue at shutdown, or when the runtime is dropped.
struct StopOnDrop<T>(Arc<SyncQueue<T>>);

impl<T> Drop for StopOnDrop<T> {
    fn drop(&mut self) {
        self.0.stop_threads();
    }
}

/// Starts the workers of a queue. At shutdown, they stop once the queue is empty.
pub(super) fn spawn<T: Send + 'static, F: Future<Output = ()> + Send + 'static>(
    tasks: &Tasks,
    name: &'static str,
    queue: &Arc<SyncQueue<T>>,
    threads: usize,
    worker: impl Fn(Waits) -> F,
) {
    if !blocking::has_threads() {
        tasks.spawn(TaskKind::LogFlush, name, |stop| worker(Waits::Simulated { stop, lock_attempts: 0 }));
        return;
    }
    for _ in 0..threads.max(1) {
        let work = worker(Waits::Blocking);
        tasks.spawn_blocking(TaskKind::LogFlush, name, move |_stop| {
            work.now_or_never().expect("blocking waits never yield");
        });
    }
    let stop_on_drop = StopOnDrop(Arc::clone(queue));
    tasks.spawn(TaskKind::LogFlush, name, move |stop| async move {
        stop.or(stop_on_drop.0.wake_threads()).await;
        drop(stop_on_drop);
    });
}

impl Waits {
    /// Waits for the next entry. `None` if the worker has to stop.
    pub(super) async fn next<T>(&self, queue: &SyncQueue<T>) -> Option<T> {
        match self {
            Self::Blocking => queue.next(),
            Self::Simulated { stop, .. } => queue.next_in_task(stop).await,
        }
    }

    /// Precedes a sync. A simulated disk takes no time, so other tasks run here instead.
    pub(super) async fn before_sync(&self) {
        if let Self::Simulated { .. } = self {
            sleep(SIMULATED_SYNC).await;
        }
    }

    /// Waits until `end`, or until the workers of `queue` have to stop.
    pub(super) async fn pause_until<T>(&self, queue: &SyncQueue<T>, end: Instant) {
        let time = end.saturating_duration_since(Instant::now());
        match self {
            _ if time.is_zero() => {}
            Self::Blocking => queue.pause(time),
            Self::Simulated { stop, .. } => {
                stop.or(sleep(time)).await;
            }
        }
    }

    /// Locks a partition if it is free, or becomes free within `spins` further attempts.
    pub(super) fn try_lock<'a>(
        &mut self,
        partition: &'a Partition,
        spins: usize,
    ) -> Option<MutexGuard<'a, PartitionState>> {
        if let Self::Simulated { lock_attempts, .. } = self {
            *lock_attempts = (*lock_attempts + 1) % SIMULATED_LOCK_PERIOD;
            if *lock_attempts >= SIMULATED_LOCK_PERIOD - 2 {
                return None;
            }
        }
        let spin = |_| {
            std::hint::spin_loop();
            partition.try_lock()
        };
        partition.try_lock().or_else(|| (0..spins).find_map(spin))
    }
}
