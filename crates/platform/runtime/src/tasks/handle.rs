//! [`StopSignal`] and [`TaskHandle`]: the link between a task and its owner.

use std::future::Future;

use tokio_util::sync::CancellationToken;

/// Signals a task to end. Cheap to clone.
#[derive(Debug, Clone)]
pub struct StopSignal(CancellationToken);

impl StopSignal {
    pub(super) fn new(token: CancellationToken) -> Self {
        Self(token)
    }

    /// Returns a signal that is never sent, for tests and tools.
    pub fn never() -> Self {
        Self(CancellationToken::new())
    }

    /// Whether the task has been asked to stop.
    pub fn is_requested(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits until the task is asked to stop. Cancel safe.
    pub async fn requested(&self) {
        self.0.cancelled().await;
    }

    /// Runs `work` until it completes or the task is asked to stop. In the latter case, drops
    /// `work` and returns `None`.
    pub async fn or<F: Future>(&self, work: F) -> Option<F::Output> {
        self.0.run_until_cancelled(work).await
    }
}

/// A task that has been started. Dropping the handle does not stop the task.
#[derive(Debug)]
pub struct TaskHandle {
    pub(super) abort: CancellationToken,
    pub(super) ended: CancellationToken,
}

impl TaskHandle {
    /// Drops the task at its next `await`. This does not count as a failure, even for a critical
    /// task.
    pub fn abort(&self) {
        self.abort.cancel();
    }

    /// Whether the task has ended for any reason.
    pub fn is_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    /// Waits until the task has ended.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }
}
