//! [`KeyedSemaphore`]: limits the work in progress separately for each user or other key.

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::weak_map::WeakMap;

/// One semaphore for each key. Keys without work in progress use almost no memory.
#[derive(Debug)]
pub struct KeyedSemaphore<K> {
    permits: u16,
    semaphores: WeakMap<K, Semaphore>,
}

impl<K: Ord> KeyedSemaphore<K> {
    /// Creates semaphores with this number of permits each.
    pub fn new(permits: u16) -> Self {
        Self { permits, semaphores: WeakMap::default() }
    }

    /// Waits for `count` permits of a key, or for all of them if it has fewer. Callers with the
    /// same key are served in order. Cancel safe.
    pub async fn acquire(&self, key: K, count: u16) -> OwnedSemaphorePermit {
        let semaphore = self.semaphores.get_or_create(key, || Semaphore::new(self.permits.into()));
        let permits = semaphore.acquire_many_owned(count.min(self.permits).into()).await;
        permits.expect("the semaphore is never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn callers_with_the_same_key_get_their_turn_in_order() {
        let queues = KeyedSemaphore::new(1);
        let first = queues.acquire("lock", 1).await;
        let [mut second, mut third] = ["lock"; 2].map(|key| Box::pin(queues.acquire(key, 1)));
        assert!((&mut second).now_or_never().is_none() && (&mut third).now_or_never().is_none());
        assert!(queues.acquire("other", 1).now_or_never().is_some());
        drop(first);
        assert!((&mut third).now_or_never().is_none(), "the second caller comes first");
        // A request whose client disconnects leaves the queue.
        drop(second);
        assert!((&mut third).now_or_never().is_some());
    }
}
