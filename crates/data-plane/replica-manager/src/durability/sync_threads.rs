//! Threads for syncs. A sync takes milliseconds, so neither the async runtime nor the lock of a
//! partition may wait for it.
//!
//! Flushes and checkpoints have separate queues and threads, so that producers, which wait for
//! flushes, never wait for checkpoints. A partition is in each queue at most once. Its state has a
//! flag for each queue.
//!
//! A task wakes the threads, and Tokio runs it when the appending task has nothing left to do. The
//! pipelined requests of a producer thus share a sync. A thread that was woken immediately would
//! also find the partition still locked, and would go back to sleep.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Condvar, Mutex, MutexGuard},
    time::Duration,
};

use runtime::{StopSignal, TaskKind, Tasks, blocking, lock::abort_if_poisoned};
use tokio::sync::Notify;

use crate::partition::Partition;

/// The duration of a sync in a simulation.
pub(super) const SIMULATED_SYNC: Duration = Duration::from_millis(1);

/// Work for one partition. Returns whether more work is due immediately.
type Work<T> = fn(&T) -> bool;

/// Stops the threads when it is dropped: at shutdown or when the runtime is dropped.
struct StopOnDrop<T: Send + 'static>(SyncThreads<T>);

impl<T: Send + 'static> Drop for StopOnDrop<T> {
    fn drop(&mut self) {
        self.0.lock().stopping = true;
        self.0.shared.wake.notify_all();
    }
}

/// The threads for one kind of work. Clones share the same threads.
pub(crate) struct SyncThreads<T = Arc<Partition>> {
    shared: Arc<Shared<T>>,
}

struct Shared<T> {
    queue: Mutex<Queue<T>>,
    /// Notified when there is work for a thread, or the threads have to stop.
    wake: Condvar,
    /// Notifies the task that wakes the threads, or that replaces them in a simulation.
    wake_task: Notify,
}

struct Queue<T> {
    due: VecDeque<T>,
    idle_threads: usize,
    stopping: bool,
}

impl<T> Default for SyncThreads<T> {
    fn default() -> Self {
        let queue = Mutex::new(Queue { due: VecDeque::new(), idle_threads: 0, stopping: false });
        Self { shared: Arc::new(Shared { queue, wake: Condvar::new(), wake_task: Notify::new() }) }
    }
}

impl<T> Clone for SyncThreads<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<T> fmt::Debug for SyncThreads<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncThreads").finish_non_exhaustive()
    }
}

impl<T: Send + 'static> SyncThreads<T> {
    /// Starts `threads` threads that do `work` for the queued partitions. At shutdown, they stop
    /// once the queue is empty.
    pub(crate) fn start(&self, tasks: &Tasks, name: &'static str, threads: usize, work: Work<T>) {
        if !blocking::has_threads() {
            let threads = self.clone();
            tasks.spawn(TaskKind::LogFlush, name, move |stop| threads.work_in_task(work, stop));
            return;
        }
        for _ in 0..threads.max(1) {
            let threads = self.clone();
            tasks.spawn_blocking(TaskKind::LogFlush, name, move |_stop| threads.work(work));
        }
        self.start_waking(tasks, name);
    }

    /// Starts the task that wakes and stops the threads in [`next`](Self::next).
    pub(super) fn start_waking(&self, tasks: &Tasks, name: &'static str) {
        let stop_on_drop = StopOnDrop(self.clone());
        tasks.spawn(TaskKind::LogFlush, name, move |stop| async move {
            stop.or(stop_on_drop.0.wake_threads()).await;
            drop(stop_on_drop);
        });
    }

    /// Queues a partition. The caller must ensure that it is not already queued.
    pub(crate) fn push(&self, partition: T) {
        let mut queue = self.lock();
        queue.due.push_back(partition);
        // A working thread checks the queue before it sleeps.
        let must_wake = queue.idle_threads > 0 || !blocking::has_threads();
        drop(queue);
        if must_wake {
            self.shared.wake_task.notify_one();
        }
    }

    async fn wake_threads(&self) {
        loop {
            self.shared.wake_task.notified().await;
            let queue = self.lock();
            let needed = queue.due.len().min(queue.idle_threads);
            drop(queue);
            (0..needed).for_each(|_| self.shared.wake.notify_one());
        }
    }

    fn work(&self, work: Work<T>) {
        while let Some(partition) = self.next() {
            if work(&partition) {
                // This thread takes the next entry itself, so it need not wake another one.
                self.lock().due.push_back(partition);
            }
        }
    }

    /// Replaces the threads in a simulation.
    async fn work_in_task(self, work: Work<T>, stop: StopSignal) {
        while let Some(partition) = self.next_in_task(&stop).await {
            tokio::time::sleep(SIMULATED_SYNC).await;
            if work(&partition) {
                self.push(partition);
            }
        }
    }

    /// Replaces [`next`](Self::next) in a simulation.
    pub(super) async fn next_in_task(&self, stop: &StopSignal) -> Option<T> {
        // After the stop signal, the queue is checked once more.
        while self.lock().due.is_empty() && !stop.is_requested() {
            let _ = stop.or(self.shared.wake_task.notified()).await;
        }
        self.pop()
    }

    /// Blocks for `time`, or until the threads have to stop.
    pub(super) fn pause(&self, time: Duration) {
        if !time.is_zero() {
            drop(self.shared.wake.wait_timeout_while(self.lock(), time, |queue| !queue.stopping));
        }
    }

    /// Takes the next partition without waiting.
    pub(super) fn pop(&self) -> Option<T> {
        self.lock().due.pop_front()
    }

    /// Waits for the next partition. `None` if the threads have to stop.
    pub(super) fn next(&self) -> Option<T> {
        let mut queue = self.lock();
        loop {
            if let Some(partition) = queue.due.pop_front() {
                return Some(partition);
            }
            if queue.stopping {
                return None;
            }
            queue.idle_threads += 1;
            queue = abort_if_poisoned(self.shared.wake.wait(queue));
            queue.idle_threads -= 1;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        abort_if_poisoned(self.shared.queue.lock())
    }
}
