//! Readers waiting for a partition to change. A waiting reader costs one entry here and holds no
//! records. When notified, it reads again.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard},
};

use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

/// The partitions of one reader that have changed, so that it need not visit the others. The reader
/// chooses a token for each partition.
#[derive(Debug, Default)]
pub struct ChangedPartitions {
    tokens: Mutex<BTreeSet<u64>>,
    wake: Notify,
}

impl ChangedPartitions {
    /// Removes and returns the tokens.
    pub fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut *self.lock())
    }

    /// Waits until there is a token. Only one task may wait. Cancel safe.
    pub async fn wait(&self) {
        while self.lock().is_empty() {
            self.wake.notified().await;
        }
    }

    fn add(&self, token: u64) {
        let mut tokens = self.lock();
        let is_first = tokens.is_empty();
        tokens.insert(token);
        drop(tokens);
        if is_first {
            self.wake.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        abort_if_poisoned(self.tokens.lock())
    }
}

/// The subscribers of one kind of event. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Watchers {
    shared: Arc<Mutex<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    next: u64,
    events: u64,
    /// Sorted by number. Most partitions have one or two entries, for which a map is too large.
    watching: Vec<(u64, Watcher)>,
}

#[derive(Debug)]
enum Watcher {
    Task(Arc<Notify>),
    EachEvent(Arc<ChangedPartitions>, u64),
    /// Ends with its event, so that abandoned fetch sessions do not slow down a partition.
    NextEvent(Arc<ChangedPartitions>, u64),
}

/// A subscription to a partition's events. Dropping it unsubscribes.
#[derive(Debug)]
#[must_use = "the watch ends when this is dropped"]
pub struct Watch {
    watchers: Watchers,
    number: u64,
}

/// A point in the events of a partition. Take it before you read the partition.
#[derive(Debug)]
pub struct EventMark {
    watchers: Watchers,
    events: u64,
}

impl EventMark {
    /// Adds `token` to `changed` at the first event after the mark. Returns `None` if that event
    /// has already occurred.
    pub fn watch_once(self, changed: &Arc<ChangedPartitions>, token: u64) -> Option<Watch> {
        let watch = self.watchers.insert(Watcher::NextEvent(Arc::clone(changed), token));
        let is_unchanged = self.watchers.lock().events == self.events;
        is_unchanged.then_some(watch)
    }
}

impl Watchers {
    /// Notifies `notify` of each event. The notification is kept as a permit until the reader
    /// waits.
    pub(crate) fn add(&self, notify: &Arc<Notify>) -> Watch {
        self.insert(Watcher::Task(Arc::clone(notify)))
    }

    /// Adds `token` to `changed` at each event.
    pub(crate) fn add_token(&self, changed: &Arc<ChangedPartitions>, token: u64) -> Watch {
        self.insert(Watcher::EachEvent(Arc::clone(changed), token))
    }

    pub(crate) fn mark(&self) -> EventMark {
        EventMark { watchers: self.clone(), events: self.lock().events }
    }

    pub(crate) fn wake(&self) {
        let mut table = self.lock();
        table.events += 1;
        table.watching.retain(|(_, watcher)| {
            match watcher {
                Watcher::Task(notify) => notify.notify_one(),
                Watcher::EachEvent(changed, token) | Watcher::NextEvent(changed, token) => {
                    changed.add(*token)
                }
            }
            !matches!(watcher, Watcher::NextEvent(..))
        });
    }

    fn insert(&self, watcher: Watcher) -> Watch {
        let mut table = self.lock();
        table.next += 1;
        let number = table.next;
        if table.watching.len() < 2 {
            table.watching.reserve_exact(1);
        }
        table.watching.push((number, watcher));
        drop(table);
        Watch { watchers: self.clone(), number }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        abort_if_poisoned(self.shared.lock())
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let watching = &mut self.watchers.lock().watching;
        if let Ok(index) = watching.binary_search_by_key(&self.number, |(number, _)| *number) {
            watching.remove(index);
        }
        if watching.capacity() > 4 * (watching.len() + 1) {
            watching.shrink_to(2 * watching.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_wake_between_two_waits_is_not_lost() {
        let watchers = Watchers::default();
        let notify = Arc::new(Notify::new());
        let watch = watchers.add(&notify);
        watchers.wake();
        notify.notified().await;
        drop(watch);
        assert!(watchers.lock().watching.is_empty());
    }

    #[test]
    fn a_mark_reports_only_the_first_event_after_it() {
        let watchers = Watchers::default();
        let changed = Arc::default();
        let outdated = watchers.mark();
        watchers.wake();
        assert!(outdated.watch_once(&changed, 1).is_none());
        let _watches = (watchers.mark().watch_once(&changed, 2), watchers.add_token(&changed, 3));
        watchers.wake();
        assert_eq!(changed.take(), [2, 3].into());
        watchers.wake();
        assert_eq!(changed.take(), [3].into());
    }
}
