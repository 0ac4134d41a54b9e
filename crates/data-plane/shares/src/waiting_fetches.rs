//! Fetches that are waiting for records from share partitions. A new record wakes only one of them,
//! which usually takes all records (KAFKA-20425).
//!
//! Three rules keep records from staying unread while fetches wait:
//!
//! 1. A fetch registers before it reads. `Notify` keeps a notification that arrives in between.
//! 2. A fetch that ends wakes the next one, because it may have used up a notification without
//!    taking all records.
//! 3. When a state ends, all its fetches are woken, because its successor does not know them.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
};

use replica::Isolation;
use tokio::sync::Notify;

/// The fetches that are waiting for records from one partition, oldest first.
#[derive(Debug, Default)]
pub(crate) struct WaitingFetches {
    fetches: VecDeque<WaitingFetch>,
}

#[derive(Debug)]
struct WaitingFetch {
    news: Weak<Notify>,
    isolation: Isolation,
}

impl WaitingFetches {
    pub(crate) fn is_empty(&self) -> bool {
        self.fetches.is_empty()
    }

    /// Appends a fetch, unless it is already waiting.
    pub(crate) fn add(&mut self, news: &Arc<Notify>, isolation: Isolation) {
        self.fetches.retain(|known| known.news.strong_count() > 0);
        if !self.fetches.iter().any(|known| known.is(news)) {
            self.fetches.push_back(WaitingFetch { news: Arc::downgrade(news), isolation });
        }
    }

    pub(crate) fn remove(&mut self, news: &Arc<Notify>) {
        self.fetches.retain(|known| !known.is(news));
    }

    /// Notifies the first fetch that can read the next record. To be notified again, the fetch must
    /// re-register.
    pub(crate) fn wake_one(&mut self, can_read: impl Fn(Isolation) -> bool) {
        while let Some(index) = self.fetches.iter().position(|fetch| can_read(fetch.isolation)) {
            let fetch = self.fetches.remove(index).and_then(|fetch| fetch.news.upgrade());
            if let Some(news) = fetch {
                return news.notify_one();
            }
        }
    }

    pub(crate) fn wake_all(&mut self) {
        for fetch in self.fetches.drain(..) {
            if let Some(news) = fetch.news.upgrade() {
                news.notify_one();
            }
        }
    }
}

impl WaitingFetch {
    fn is(&self, news: &Arc<Notify>) -> bool {
        std::ptr::eq(self.news.as_ptr(), Arc::as_ptr(news))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn count_notified(fetches: &[Arc<Notify>]) -> usize {
        fetches.iter().filter(|news| news.notified().now_or_never().is_some()).count()
    }

    #[test]
    fn a_record_wakes_one_of_a_thousand_fetches() {
        let fetches: Vec<Arc<Notify>> = (0..1_000).map(|_| Arc::default()).collect();
        let mut waiting = WaitingFetches::default();
        for news in fetches.iter().chain(&fetches) {
            waiting.add(news, Isolation::ReadUncommitted);
        }
        for _ in 0..3 {
            waiting.wake_one(|_| true);
            assert_eq!(count_notified(&fetches), 1);
        }
        waiting.remove(&fetches[3]);
        waiting.wake_all();
        assert_eq!(count_notified(&fetches), 996);
        assert!(waiting.is_empty());
    }

    #[test]
    fn fetches_that_cannot_read_the_record_or_have_ended_are_skipped() {
        let [ended, committed, uncommitted] = [(); 3].map(|()| Arc::<Notify>::default());
        let mut waiting = WaitingFetches::default();
        waiting.add(&ended, Isolation::ReadUncommitted);
        waiting.add(&committed, Isolation::ReadCommitted);
        waiting.add(&uncommitted, Isolation::ReadUncommitted);
        drop(ended);
        waiting.wake_one(|isolation| isolation == Isolation::ReadUncommitted);
        assert_eq!(count_notified(&[uncommitted]), 1);
        assert_eq!(count_notified(&[Arc::clone(&committed)]), 0);
        waiting.wake_one(|_| true);
        assert_eq!(count_notified(&[committed]), 1);
    }
}
