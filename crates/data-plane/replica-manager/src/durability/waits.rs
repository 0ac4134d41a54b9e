//! The waits of a worker: for its queue, the disk or a pause.
//!
//! Each worker is one async loop. A server runs it on a thread, where each wait blocks. A
//! simulation has no threads and runs it as a task.

use std::{
    env,
    ffi::OsString,
    fs,
    future::poll_fn,
    sync::{Arc, LazyLock},
    time::Duration,
};

use futures_util::FutureExt as _;
use runtime::{StopSignal, TaskKind, Tasks, blocking};
use tokio::time::{Instant, sleep};
use transport::simulation;

use crate::partition::sync_queues::SyncQueue;

/// The variable with which a drill slows down the disks of a broker. It names a file that contains
/// the delay of each sync, in milliseconds.
const SYNC_DELAY_FILE_VAR: &str = "DMQ_DRILL_SYNC_DELAY_FILE";

static SYNC_DELAY_FILE: LazyLock<Option<OsString>> = LazyLock::new(|| env::var_os(SYNC_DELAY_FILE_VAR));

/// How soon a delayed sync notices the end of its fault.
const DELAY_STEP: Duration = Duration::from_millis(50);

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

/// Precedes a sync, and takes as long as the disk of a simulation or a drill does. Yields only in a
/// simulation, and otherwise blocks.
pub(super) async fn before_sync() {
    let mut waited = Duration::ZERO;
    while let step = injected_sync_time().saturating_sub(waited).min(DELAY_STEP)
        && !step.is_zero()
    {
        blocking::pause(step).await;
        waited += step;
    }
}

fn injected_sync_time() -> Duration {
    let of_drill =
        || fs::read_to_string(SYNC_DELAY_FILE.as_ref()?).ok()?.parse().ok().map(Duration::from_millis);
    simulation::current_host().map(|host| host.sync_time()).or_else(of_drill).unwrap_or_default()
}

impl Waits {
    /// Waits for the next entry. `None` if the worker has to stop.
    pub(super) async fn next<T>(&self, queue: &SyncQueue<T>) -> Option<T> {
        match self {
            Self::Blocking => queue.next(),
            Self::Simulated { stop } => queue.next_in_task(stop).await,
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
