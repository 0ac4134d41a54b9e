//! [`KeyQueues`]: orders the requests that wait for a key to be deleted.
//!
//! Only the first request in a key's queue tries to create the key. Releasing a lock therefore
//! wakes one client rather than all of them (ZooKeeper's "herd effect"). Each node has its own
//! queues.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use metadata_core::kv::Key;
use tokio::sync::OwnedMutexGuard;

/// A request's turn at the head of the queue. Dropping it ends the turn.
pub(crate) type Turn = OwnedMutexGuard<()>;

/// One queue for each key that requests wait for. `tokio`'s mutex is fair: it serves waiting tasks
/// in FIFO order.
#[derive(Debug, Default)]
pub(super) struct KeyQueues {
    queues: Mutex<BTreeMap<Key, Weak<tokio::sync::Mutex<()>>>>,
}

impl KeyQueues {
    /// Waits until all earlier requests for `key` have ended.
    pub(super) async fn wait_for_turn(&self, key: &Key) -> Turn {
        let queue = self.queue(key);
        queue.lock_owned().await
    }

    fn queue(&self, key: &Key) -> Arc<tokio::sync::Mutex<()>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = queues.get(key).and_then(Weak::upgrade) {
            return queue;
        }
        // Drop the queues that have no requests left.
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::default();
        queues.insert(key.clone(), Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn requests_get_their_turn_in_order() {
        let (queues, key) = (KeyQueues::default(), Key::new("lock").unwrap());
        let first = queues.wait_for_turn(&key).await;
        let mut second = Box::pin(queues.wait_for_turn(&key));
        let mut third = Box::pin(queues.wait_for_turn(&key));
        assert!((&mut second).now_or_never().is_none() && (&mut third).now_or_never().is_none());
        assert!(queues.wait_for_turn(&Key::new("other").unwrap()).now_or_never().is_some());
        drop(first);
        assert!((&mut third).now_or_never().is_none(), "the second request comes first");
        // A request whose client disconnects leaves the queue.
        drop(second);
        assert!((&mut third).now_or_never().is_some());
        drop(third);
        queues.queue(&Key::new("new").unwrap());
        assert_eq!(queues.queues.lock().unwrap().len(), 1, "empty queues are removed");
    }
}
