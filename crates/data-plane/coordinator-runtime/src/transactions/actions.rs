//! Actions that wait for the marker sender.

use std::sync::Mutex;

use common::PartitionId;
use coordinator::transactions::Action;
use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

/// An action of a coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingAction {
    /// The partition of `__transaction_state`. Reports go to its coordinator.
    pub coordinator: PartitionId,
    pub action: Action,
}

/// The actions that the sender has not taken yet. Their number is bounded by the number of open
/// transactions.
#[derive(Debug, Default)]
pub(super) struct ActionQueue {
    waiting: Mutex<Vec<PendingAction>>,
    added: Notify,
}

impl ActionQueue {
    pub(super) fn add(&self, coordinator: PartitionId, actions: Vec<Action>) {
        let actions = actions.into_iter().map(|action| PendingAction { coordinator, action });
        abort_if_poisoned(self.waiting.lock()).extend(actions);
        self.added.notify_one();
    }

    /// Takes all queued actions, waiting until there is at least one. Cancel safe.
    pub(super) async fn take(&self) -> Vec<PendingAction> {
        loop {
            let actions = std::mem::take(&mut *abort_if_poisoned(self.waiting.lock()));
            if !actions.is_empty() {
                return actions;
            }
            self.added.notified().await;
        }
    }
}
