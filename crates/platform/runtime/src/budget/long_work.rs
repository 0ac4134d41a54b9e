//! [`LongWork`]: keeps expensive requests away from the threads that serve other clients.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
};

use super::{Owner, weak_map::WeakMap};
use crate::blocking;

/// Gives each owner one thread at a time for long computations.
#[derive(Debug, Default)]
pub struct LongWork {
    owners: WeakMap<Owner, OwnerLocks>,
    unreserved: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct OwnerLocks {
    /// Not an async lock, which could be handed to a future that is not being polled.
    running: Mutex<()>,
    /// Limits the owner to one place in the queue of [`LongWork::unreserved`], and to one step of
    /// [`OwnerThread::run_in_steps`].
    queued: tokio::sync::Mutex<()>,
}

/// The right of an owner to compute on one thread.
#[derive(Debug)]
pub struct OwnerThread {
    locks: Arc<OwnerLocks>,
    unreserved: Arc<tokio::sync::Mutex<()>>,
}

impl LongWork {
    pub fn thread_of(&self, owner: &Owner) -> OwnerThread {
        let locks = self.owners.get_or_create(owner.clone(), OwnerLocks::default);
        OwnerThread { locks, unreserved: Arc::clone(&self.unreserved) }
    }
}

impl OwnerThread {
    /// Runs a future that computes for a long time between its waits. It must hold a large
    /// reservation, because only that limits the number of threads that wait for their turn.
    pub async fn run<F: Future + Unpin>(&self, mut work: F) -> F::Output {
        poll_fn(|context| {
            blocking::in_place(|| {
                // The lock protects no data.
                let _running = self.locks.running.lock().unwrap_or_else(PoisonError::into_inner);
                Pin::new(&mut work).poll(context)
            })
        })
        .await
    }

    /// Like [`run`](Self::run), but waits for its turns without a thread, so it needs no
    /// reservation. The caller must keep polling it, or the owner's other work stops.
    pub async fn run_in_steps<F: Future + Unpin>(&self, mut work: F) -> F::Output {
        loop {
            let turn = self.locks.queued.lock().await;
            let step =
                poll_fn(|context| Poll::Ready(blocking::in_place(|| Pin::new(&mut work).poll(context))));
            if let Poll::Ready(output) = step.await {
                return output;
            }
            drop(turn);
            // The work has this task's waker, so the second poll follows its next event.
            let mut is_woken = false;
            poll_fn(|_| if std::mem::replace(&mut is_woken, true) { Poll::Ready(()) } else { Poll::Pending })
                .await;
        }
    }

    /// Runs work whose memory is not known yet, such as decoding. One such call runs at a time, and
    /// owners take turns.
    pub async fn run_unreserved<T>(&self, work: impl FnOnce() -> T) -> T {
        let _queued = self.locks.queued.lock().await;
        let _running = self.unreserved.lock().await;
        blocking::in_place(work)
    }
}
