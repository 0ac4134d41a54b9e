//! A round-robin queue of subscriptions.

use std::collections::BTreeSet;

use super::messages::SubscriptionId;

/// The number of partitions that a connection visits before it uses its socket and yields.
pub(super) const VISITS_PER_ROUND: usize = 512;

/// Subscriptions that wait for their turn. Each is in the queue at most once.
#[derive(Debug, Default)]
pub(super) struct Turns {
    waiting: BTreeSet<SubscriptionId>,
    next: SubscriptionId,
}

impl Turns {
    pub(super) fn add(&mut self, id: SubscriptionId) {
        self.waiting.insert(id);
    }

    /// Adds a subscription that could not use its turn.
    pub(super) fn add_first(&mut self, id: SubscriptionId) {
        self.add(id);
        self.next = id;
    }

    pub(super) fn extend(&mut self, ids: BTreeSet<SubscriptionId>) {
        if self.waiting.is_empty() {
            self.waiting = ids;
        } else {
            self.waiting.extend(ids);
        }
    }

    pub(super) fn remove(&mut self, id: SubscriptionId) {
        self.waiting.remove(&id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Removes the next subscription. If it is added again, all others come first.
    pub(super) fn pop(&mut self) -> Option<SubscriptionId> {
        let id = *self.waiting.range(self.next..).next().or_else(|| self.waiting.first())?;
        self.next = id.wrapping_add(1);
        self.waiting.take(&id)
    }
}
