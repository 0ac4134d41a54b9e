//! [`ControllerLink`]: shares the state machine between its task, the pushes and the shutdown.

use std::{sync::Arc, time::Duration};

use metadata_cache::controller_handle::ControllerHandle;
use tokio::sync::{Notify, watch};

use super::{
    metrics::LinkMetrics,
    state_machine::LinkStateMachine,
    types::{LinkConfig, Time},
};

/// A running broker's link to the controller. Clones share the same link.
#[derive(Debug, Clone)]
pub(crate) struct ControllerLink {
    machine: watch::Sender<LinkStateMachine>,
    /// Notified when the state machine may have new work for the task.
    wake: Arc<Notify>,
    handle: ControllerHandle,
    metrics: LinkMetrics,
}

impl ControllerLink {
    /// Creates a link that does nothing until its task runs. `seed` determines the jitter of its
    /// pauses.
    pub(crate) fn new(config: LinkConfig, seed: u64, handle: ControllerHandle) -> Self {
        let machine = watch::Sender::new(LinkStateMachine::new(config, seed));
        Self { machine, wake: Arc::default(), handle, metrics: LinkMetrics::default() }
    }

    pub(crate) fn handle(&self) -> &ControllerHandle {
        &self.handle
    }

    pub(crate) fn metrics(&self) -> &LinkMetrics {
        &self.metrics
    }

    pub(super) fn config(&self) -> LinkConfig {
        self.machine.borrow().config
    }

    /// Asks the controller to grant a shutdown, and returns when the broker starts leaving. That
    /// happens without a grant after `wait`, or if no controller responds.
    pub(crate) async fn leave_when_safe(&self, wait: Duration) {
        self.update(|machine, now| machine.leave_when_safe(now, wait));
        self.wait_until(|machine| !machine.is_waiting_to_leave()).await;
    }

    /// Starts leaving the cluster. The link's task ends when the broker has left.
    pub(crate) fn leave(&self) {
        self.update(LinkStateMachine::leave);
    }

    /// Changes the state machine from outside its task, and wakes the task.
    pub(super) fn update<R: Default>(&self, change: impl FnOnce(&mut LinkStateMachine, Time) -> R) -> R {
        let result = self.step(change);
        self.wake.notify_one();
        result
    }

    /// Changes the state machine, and publishes its status to the data plane.
    pub(super) fn step<R: Default>(&self, change: impl FnOnce(&mut LinkStateMachine, Time) -> R) -> R {
        let mut result = R::default();
        self.machine.send_modify(|machine| {
            result = change(machine, self.handle.now());
            self.handle.set_status(machine.status());
        });
        result
    }

    /// Waits for a call of [`update`](Self::update).
    pub(super) async fn updated(&self) {
        self.wake.notified().await;
    }

    pub(super) async fn wait_until(&self, condition: impl FnMut(&LinkStateMachine) -> bool) {
        // The channel stays open, because `self` owns the sender.
        let _ = self.machine.subscribe().wait_for(condition).await;
    }
}
