//! [`LongWork`]: keeps expensive requests away from the threads that serve other clients.

use std::{
    collections::BTreeMap,
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use super::Owner;
use crate::{blocking, lock::abort_if_poisoned};

/// Gives each owner one thread at a time for long computations.
#[derive(Debug, Default)]
pub struct LongWork {
    owners: Mutex<BTreeMap<Owner, Weak<OwnerLocks>>>,
    unreserved: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct OwnerLocks {
    /// Not an async lock, which could be handed to a future that is not being polled.
    running: Mutex<()>,
    /// Limits the owner to one place in the queue of [`LongWork::unreserved`].
    queued: tokio::sync::Mutex<()>,
}

/// The right of an owner to compute on one thread.
#[derive(Debug)]
pub struct OwnerThread {
    locks: Arc<OwnerLocks>,
    unreserved: Arc<tokio::sync::Mutex<()>>,
}

impl LongWork {
    /// Returns the thread of an owner.
    pub fn thread_of(&self, owner: &Owner) -> OwnerThread {
        let mut owners = abort_if_poisoned(self.owners.lock());
        let locks = owners.get(owner).and_then(Weak::upgrade).unwrap_or_else(|| {
            owners.retain(|_, locks| locks.strong_count() > 0);
            let locks = Arc::default();
            owners.insert(owner.clone(), Arc::downgrade(&locks));
            locks
        });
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

    /// Runs work whose memory is not known yet, such as decoding. One such call runs at a time, and
    /// owners take turns.
    pub async fn run_unreserved<T>(&self, work: impl FnOnce() -> T) -> T {
        let _queued = self.locks.queued.lock().await;
        let _running = self.unreserved.lock().await;
        blocking::in_place(work)
    }
}
