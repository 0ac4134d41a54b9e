//! The queues in which partitions wait for the threads of [`durability`](crate::durability).
//!
//! Flushes and checkpoints have separate queues, so that producers never wait for checkpoints. A
//! partition is in each queue at most once. Its state has a flag for each kind of work.
//!
//! A task wakes the threads, and Tokio runs it when the appending task has nothing left to do. The
//! pipelined requests of a producer thus share a sync. A thread that was woken immediately would
//! also find the partition still locked, and would go back to sleep.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Condvar, Mutex, MutexGuard},
    time::Duration,
};

use runtime::{StopSignal, lock::abort_if_poisoned};
use tokio::sync::Notify;

/// The queue for one kind of work.
pub(crate) struct SyncQueue<T> {
    state: Mutex<QueueState<T>>,
    /// Notified when there is work for a thread, or the threads have to stop.
    wake: Condvar,
    /// Notifies the task that wakes the threads, or that does their work.
    wake_task: Notify,
}

struct QueueState<T> {
    due: VecDeque<T>,
    idle_workers: usize,
    stopping: bool,
}

impl<T> Default for SyncQueue<T> {
    fn default() -> Self {
        let state = Mutex::new(QueueState { due: VecDeque::new(), idle_workers: 0, stopping: false });
        Self { state, wake: Condvar::new(), wake_task: Notify::new() }
    }
}

impl<T> fmt::Debug for SyncQueue<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncQueue").finish_non_exhaustive()
    }
}

impl<T> SyncQueue<T> {
    /// Queues a partition. The caller must ensure that it is not already queued.
    pub(crate) fn push(&self, partition: T) {
        let mut queue = self.lock();
        queue.due.push_back(partition);
        // A busy worker checks the queue before it sleeps.
        let must_wake = queue.idle_workers > 0;
        drop(queue);
        if must_wake {
            self.wake_task.notify_one();
        }
    }

    /// Like [`push`](Self::push), for a worker that takes the next entry itself.
    pub(crate) fn push_without_waking(&self, partition: T) {
        self.lock().due.push_back(partition);
    }

    /// Takes the next partition without waiting.
    pub(crate) fn pop(&self) -> Option<T> {
        self.lock().due.pop_front()
    }

    /// Blocks until there is a partition. `None` if the threads have to stop.
    pub(crate) fn next(&self) -> Option<T> {
        let mut queue = self.lock();
        while queue.due.is_empty() && !queue.stopping {
            queue.idle_workers += 1;
            queue = abort_if_poisoned(self.wake.wait(queue));
            queue.idle_workers -= 1;
        }
        queue.due.pop_front()
    }

    /// Like [`next`](Self::next), for a process with one thread.
    pub(crate) async fn next_in_task(&self, stop: &StopSignal) -> Option<T> {
        while self.lock().due.is_empty() && !stop.is_requested() {
            self.lock().idle_workers += 1;
            stop.or(self.wake_task.notified()).await;
            self.lock().idle_workers -= 1;
        }
        self.pop()
    }

    /// Blocks for `time`, or until the threads have to stop.
    pub(crate) fn pause(&self, time: Duration) {
        drop(self.wake.wait_timeout_while(self.lock(), time, |queue| !queue.stopping));
    }

    /// Wakes the threads in [`next`](Self::next) whenever they have work. Never returns.
    pub(crate) async fn wake_threads(&self) {
        loop {
            self.wake_task.notified().await;
            let queue = self.lock();
            let needed = queue.due.len().min(queue.idle_workers);
            drop(queue);
            (0..needed).for_each(|_| self.wake.notify_one());
        }
    }

    /// Stops the threads once the queue is empty.
    pub(crate) fn stop_threads(&self) {
        self.lock().stopping = true;
        self.wake.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, QueueState<T>> {
        abort_if_poisoned(self.state.lock())
    }
}
