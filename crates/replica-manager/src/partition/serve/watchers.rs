//! Readers waiting for a partition to change. A waiting reader costs one entry here and holds no
//! records. When notified, it reads again.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

/// The subscribers of one kind of event. Clones share them.
#[derive(Debug, Clone, Default)]
pub(in crate::partition) struct Watchers {
    shared: Arc<Mutex<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    next: u64,
    watching: BTreeMap<u64, Arc<Notify>>,
}

/// A subscription to a partition's events. Dropping it unsubscribes.
#[derive(Debug)]
#[must_use = "the watch ends when this is dropped"]
pub struct Watch {
    watchers: Watchers,
    number: u64,
}

impl Watchers {
    /// Notifies `notify` of each event. The notification is kept as a permit until the reader
    /// waits.
    pub(in crate::partition) fn add(&self, notify: &Arc<Notify>) -> Watch {
        let mut table = self.lock();
        table.next += 1;
        let number = table.next;
        table.watching.insert(number, Arc::clone(notify));
        drop(table);
        Watch { watchers: self.clone(), number }
    }

    pub(in crate::partition) fn wake(&self) {
        for notify in self.lock().watching.values() {
            notify.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        abort_if_poisoned(self.shared.lock())
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.watchers.lock().watching.remove(&self.number);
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
}
