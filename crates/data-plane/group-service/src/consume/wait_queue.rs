//! Queues of polls that wait for records.
//!
//! Polls of the same group for the same topics share a queue. Only the poll at its head waits at
//! the leaders for new records, so a record wakes a single poll, no matter how many are waiting.
//! When the head leaves the queue for any reason, the next poll becomes the head. It checks for
//! records before it waits. Records therefore never stay unread while polls are waiting.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
};

use runtime::{
    lock::abort_if_poisoned,
    metrics::{Gauge, Scrape},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A group id and sorted topic names.
type QueueKey = (String, Vec<String>);

/// The wait queues of this broker. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct WaitQueues {
    /// Queues with at least one entry.
    queues: Arc<Mutex<BTreeMap<QueueKey, Arc<WaitQueue>>>>,
    /// Number of polls that wait because they found no records.
    waiting: Gauge,
}

#[derive(Debug)]
struct WaitQueue {
    /// A fair semaphore with one permit, which the head holds. Closed when the queue is dissolved.
    head: Arc<Semaphore>,
    /// Number of polls in the queue. It changes only while the table of queues is locked.
    entries: AtomicUsize,
}

impl WaitQueues {
    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.gauge(
            "dmq_group_polls_waiting",
            "Polls of share groups over REST that wait for records; reported by the broker that \
             received them.",
            self.waiting.get(),
        );
    }

    /// Enters the queue for these topics, without waiting.
    pub(crate) fn enter(&self, group_id: &str, topics: &[String]) -> QueueEntry {
        let mut topics = topics.to_vec();
        topics.sort_unstable();
        topics.dedup();
        let key = (group_id.to_owned(), topics);
        let mut queues = self.lock();
        let queue = Arc::clone(queues.entry(key.clone()).or_insert_with(|| Arc::new(WaitQueue::new())));
        queue.entries.fetch_add(1, Ordering::Relaxed);
        drop(queues);
        QueueEntry { queues: self.clone(), key, queue }
    }

    /// Counts a waiting poll until the returned value is dropped.
    pub(crate) fn count_waiting(&self) -> WaitingPoll {
        self.waiting.inc();
        WaitingPoll(self.waiting.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<QueueKey, Arc<WaitQueue>>> {
        abort_if_poisoned(self.queues.lock())
    }
}

impl WaitQueue {
    fn new() -> Self {
        Self { head: Arc::new(Semaphore::new(1)), entries: AtomicUsize::new(0) }
    }
}

/// A poll in a queue. It leaves the queue when this is dropped.
#[derive(Debug)]
pub(crate) struct QueueEntry {
    queues: WaitQueues,
    key: QueueKey,
    queue: Arc<WaitQueue>,
}

/// Marks the head of a queue. The next poll becomes the head when this is dropped.
#[derive(Debug)]
pub(crate) struct QueueHead(
    #[expect(dead_code, reason = "the permit is released when it is dropped")] OwnedSemaphorePermit,
);

impl QueueEntry {
    /// Becomes the head if there is none.
    pub(crate) fn try_head(&self) -> Option<QueueHead> {
        Arc::clone(&self.queue.head).try_acquire_owned().ok().map(QueueHead)
    }

    /// Waits until this entry is the head. Returns `None` if the queue was dissolved. Cancel safe,
    /// but a cancelled entry loses its place in the queue.
    pub(crate) async fn wait_for_head(&self) -> Option<QueueHead> {
        Arc::clone(&self.queue.head).acquire_owned().await.ok().map(QueueHead)
    }

    /// Wakes all polls in this queue, because the head's result also applies to them. Later polls
    /// enter a new queue.
    pub(crate) fn dissolve(&self) {
        self.queue.head.close();
        self.remove_queue(&mut self.queues.lock());
    }

    /// Removes this queue from the table, but not a newer queue with the same key.
    fn remove_queue(&self, queues: &mut BTreeMap<QueueKey, Arc<WaitQueue>>) {
        if queues.get(&self.key).is_some_and(|queue| Arc::ptr_eq(queue, &self.queue)) {
            queues.remove(&self.key);
        }
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        if self.queue.entries.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.remove_queue(&mut queues);
        }
    }
}

/// See [`WaitQueues::count_waiting`].
#[derive(Debug)]
pub(crate) struct WaitingPoll(Gauge);

impl Drop for WaitingPoll {
    fn drop(&mut self) {
        self.0.dec();
    }
}

#[cfg(test)]
mod tests {
    use std::{future::Future, pin::Pin};

    use futures_util::FutureExt as _;
    use proptest::prelude::*;

    use super::*;

    type PendingPoll = Pin<Box<dyn Future<Output = (QueueEntry, Option<QueueHead>)> + Send>>;

    fn topics(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    /// A poll that waits until it is the head.
    fn wait(queues: &WaitQueues) -> PendingPoll {
        let entry = queues.enter("g", &topics(&["b", "a"]));
        Box::pin(async move {
            let head = entry.wait_for_head().await;
            (entry, head)
        })
    }

    #[test]
    fn polls_of_the_same_group_and_topics_share_a_queue() {
        let queues = WaitQueues::default();
        let entry = queues.enter("g", &topics(&["a", "b"]));
        let head = entry.try_head();
        assert!(head.is_some());
        assert!(queues.enter("g", &topics(&["b", "a", "b"])).try_head().is_none());
        for (group_id, names) in [("g", &["a"][..]), ("h", &["a", "b"])] {
            assert!(queues.enter(group_id, &topics(names)).try_head().is_some());
        }
        drop((entry, head));
        assert!(queues.lock().is_empty());
    }

    #[test]
    fn dissolved_queue_releases_all_polls_and_a_new_one_begins() {
        let queues = WaitQueues::default();
        let entry = queues.enter("g", &topics(&["a", "b"]));
        let _head = entry.try_head().unwrap();
        let mut first = wait(&queues);
        let mut second = wait(&queues);
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        entry.dissolve();
        for mut poll in [first, second] {
            assert!((&mut poll).now_or_never().unwrap().1.is_none());
        }
        let (next, head) = wait(&queues).now_or_never().unwrap();
        assert!(head.is_some());
        drop(entry);
        assert_eq!(queues.lock().len(), 1, "an entry of the old queue does not remove the new one");
        drop(next);
        assert!(queues.lock().is_empty());
    }

    #[test]
    fn entries_that_leave_at_the_same_time_remove_their_queue() {
        let queues = WaitQueues::default();
        for round in 0..2_000 {
            let group_id = round.to_string();
            let [first, second] = [(); 2].map(|()| queues.enter(&group_id, &topics(&["a"])));
            std::thread::scope(|scope| {
                scope.spawn(|| drop(first));
                scope.spawn(|| drop(second));
            });
        }
        assert!(queues.lock().is_empty());
    }

    proptest! {
        /// Polls enter and leave in any order. A queue that is not empty has exactly one head.
        #[test]
        fn queue_with_entries_has_exactly_one_head(
            steps in prop::collection::vec((0..4_u8, any::<usize>()), 1..60),
        ) {
            let queues = WaitQueues::default();
            let mut waiting: Vec<PendingPoll> = Vec::new();
            let mut head: Option<(QueueEntry, Option<QueueHead>)> = None;
            for (step, which) in steps {
                match step {
                    0 | 1 => waiting.push(wait(&queues)),
                    2 if !waiting.is_empty() => drop(waiting.remove(which % waiting.len())),
                    _ => drop(head.take()),
                }
                let mut index = 0;
                while let Some(poll) = waiting.get_mut(index) {
                    match poll.now_or_never() {
                        Some(new_head) => {
                            prop_assert!(head.is_none() && new_head.1.is_some());
                            head = Some(new_head);
                            drop(waiting.remove(index));
                        }
                        None => index += 1,
                    }
                }
                prop_assert!(head.is_some() || waiting.is_empty());
                prop_assert_eq!(queues.lock().len(), usize::from(head.is_some()));
            }
        }
    }
}
