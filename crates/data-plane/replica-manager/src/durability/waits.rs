//! The waits of a worker: for its queue, the disk or a pause.
//!
//! Each worker is one async loop. A server runs it on a thread, where each wait blocks. A
//! simulation has no threads and runs it as a task.

use std::{future::poll_fn, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use runtime::{StopSignal, TaskKind, Tasks, blocking};
use tokio::time::{Instant, sleep};

use crate::partition::sync_queues::SyncQueue;

/// The duration of a sync in a simulation.
const SIMULATED_SYNC: Duration = Duration::from_millis(1);

/// See the [module](self). A worker must not await anything else.
pub(super) enum Waits {
    Blocking,
    Simulated { stop: StopSignal },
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
        tasks.spawn(TaskKind::LogFlush, name, |stop| {
            let mut work = Box::pin(worker(Waits::Simulated { stop }));
            poll_fn(move |context| {
                let _scope = blocking::allow();
                work.as_mut().poll(context)
            })
        });
        return;
    }
    for _ in 0..threads.max(1) {
        let work = worker(Waits::Blocking);
        tasks.spawn_blocking(TaskKind::LogFlush, name, move |_stop| {
            let _scope = blocking::allow();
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
            Self::Simulated { stop } => queue.next_in_task(stop).await,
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
            Self::Simulated { stop } => {
                stop.or(sleep(time)).await;
            }
        }
    }
}
