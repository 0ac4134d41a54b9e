//! A log that several threads share, with group commit.
//!
//! The first thread that waits for a sync runs it for all batches that have been written. Threads
//! that arrive during the sync wait for the next one, which one of them runs. A flush thread is not
//! needed.
//!
//! Each waiting thread is woken by itself and does not need a lock to continue. So threads are not
//! woken for each other's syncs.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, Thread},
};

use commit_log::{DurableOffset, FlushJob, Log, LogError};
use common::Offset;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct GroupCommit {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    log: Log,
    /// If there are any, a flush is running, or one of them was woken to run it.
    waiting: Vec<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    until: Offset,
    waiter: Arc<Waiter>,
}

/// A thread that waits.
#[derive(Debug)]
struct Waiter {
    thread: Thread,
    wakeup: Mutex<Option<Wakeup>>,
}

/// The reason why a thread is woken.
#[derive(Debug, Clone)]
enum Wakeup {
    Durable(DurableOffset),
    Failed(LogError),
    /// The thread must run the next flush.
    Lead,
}

impl Waiter {
    fn wake(&self, wakeup: Wakeup) {
        *lock(&self.wakeup) = Some(wakeup);
        self.thread.unpark();
    }

    fn wait(&self) -> Wakeup {
        loop {
            if let Some(wakeup) = lock(&self.wakeup).take() {
                return wakeup;
            }
            thread::park();
        }
    }
}

impl State {
    /// Removes the threads that this result concerns, and selects the next leader.
    fn take_wakeups(&mut self, result: &Result<DurableOffset, LogError>) -> Vec<(Arc<Waiter>, Wakeup)> {
        let (durable, wakeup) = match result {
            Ok(durable) => (durable.offset(), Wakeup::Durable(*durable)),
            Err(error) => (Offset(i64::MAX), Wakeup::Failed(error.clone())),
        };
        let done = self.waiting.extract_if(.., |waiting| waiting.until <= durable);
        let mut wakeups: Vec<_> = done.map(|waiting| (waiting.waiter, wakeup.clone())).collect();
        if !self.waiting.is_empty() {
            wakeups.push((self.waiting.remove(0).waiter, Wakeup::Lead));
        }
        wakeups
    }
}

impl GroupCommit {
    /// Shares a log.
    pub(crate) fn new(log: Log) -> Self {
        Self { state: Mutex::new(State { log, waiting: Vec::new() }) }
    }

    /// Calls `f` with the log. Other threads are blocked during the call.
    pub(crate) fn with<R>(&self, f: impl FnOnce(&mut Log) -> R) -> R {
        f(&mut lock(&self.state).log)
    }

    /// Waits until all records below `offset` are durable. If no flush is running, this thread runs
    /// it, and also a checkpoint that is due after it.
    ///
    /// `offset` must have been appended. A truncated offset never becomes durable.
    pub(crate) fn wait_durable(&self, offset: Offset) -> Result<DurableOffset, LogError> {
        loop {
            let mut state = lock(&self.state);
            let durable = state.log.durable();
            if durable.offset() >= offset {
                // If this thread was selected as the leader, another one must take over.
                return self.complete(state, Ok(durable));
            }
            let job = match state.log.start_flush() {
                Ok(job) => job,
                Err(error) => return self.complete(state, Err(error)),
            };
            if let Some(job) = job {
                drop(state);
                let durable = self.lead(job)?;
                if durable.offset() >= offset {
                    return Ok(durable);
                }
                continue;
            }
            let waiter = Arc::new(Waiter { thread: thread::current(), wakeup: Mutex::new(None) });
            state.waiting.push(Waiting { until: offset, waiter: Arc::clone(&waiter) });
            drop(state);
            match waiter.wait() {
                Wakeup::Durable(durable) => return Ok(durable),
                Wakeup::Failed(error) => return Err(error),
                Wakeup::Lead => {}
            }
        }
    }

    /// Runs a flush, and then a checkpoint if one is due. Waiting threads are woken before the
    /// checkpoint, and another thread runs the next flush meanwhile.
    fn lead(&self, job: FlushJob) -> Result<DurableOffset, LogError> {
        let done = job.run();
        let mut state = lock(&self.state);
        let result = state.log.complete_flush(done);
        let checkpoint = state.log.start_checkpoint();
        let durable = self.complete(state, result)?;
        if let Some(job) = checkpoint? {
            let done = job.run();
            lock(&self.state).log.complete_checkpoint(done)?;
        }
        Ok(durable)
    }

    /// Releases the lock, then wakes the threads that wait for this result.
    fn complete(
        &self,
        mut state: MutexGuard<'_, State>,
        result: Result<DurableOffset, LogError>,
    ) -> Result<DurableOffset, LogError> {
        let wakeups = state.take_wakeups(&result);
        drop(state);
        wakeups.into_iter().for_each(|(waiter, wakeup)| waiter.wake(wakeup));
        result
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
