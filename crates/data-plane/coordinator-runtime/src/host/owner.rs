//! The task that owns the state machine of one partition while this broker leads it in one leader
//! epoch. It loads the state and serves requests. If it cannot make a transition durable, it loads
//! the state again.

use std::{sync::Arc, time::Duration};

use commit_log::{TransactionGuard, TransactionMarker};
use common::{BackOff, LeaderEpoch};
use replica_manager::{LeaderLog, Partition, PartitionError};
use runtime::{RunningClock, StopSignal};
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc, oneshot, watch},
    time::Instant,
};

use super::{CoordinatorError, load::load, serve::Serving, stage::Stage};
use crate::state_machine::{ActionSink, StateMachine};

/// The maximum number of requests in an owner's queue. Further requests wait until the queue has
/// space.
pub(super) const QUEUE_LENGTH: usize = 1024;

/// The places that one user has in an owner's queue. Its further requests wait outside, so those of
/// other users pass them. This is enough to fill a turn.
pub(super) const PLACES_PER_USER: u16 = 256;

/// The back-off after failures.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(50), Duration::from_secs(5));

/// The back-off is reset after this long without a failure.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// A command for an owner, with the sender for the reply.
#[derive(Debug)]
pub(super) enum Command<M: StateMachine> {
    /// A request to the state machine. `guard` is needed if it begins a transaction in this
    /// partition. `places` are those of a client, which return when the request is decided.
    Request {
        request: M::Request,
        guard: Option<TransactionGuard>,
        reply_to: ReplySender<M>,
        places: Option<OwnedSemaphorePermit>,
    },
    /// Appends a transaction marker and applies it to the state machine.
    EndTransaction { marker: TransactionMarker, reply_to: MarkerSender },
}

/// The sender for the result of a marker write. If the owner drops it, the marker must be sent
/// again.
pub(super) type MarkerSender = oneshot::Sender<Result<(), PartitionError>>;

/// The sender for a reply. If the owner drops it without a reply, the owner has lost its state, and
/// the caller gets [`CoordinatorError::InDoubt`].
pub(super) type ReplySender<M> = oneshot::Sender<Result<<M as StateMachine>::Reply, CoordinatorError>>;

/// The owner of one partition.
pub(super) struct Owner<M: StateMachine> {
    pub(super) partition: Arc<Partition>,
    pub(super) epoch: LeaderEpoch,
    pub(super) config: watch::Receiver<M::Config>,
    pub(super) context: watch::Receiver<M::Context>,
    pub(super) queue: mpsc::Receiver<Command<M>>,
    pub(super) stage: Stage,
    /// This clock stops while the broker process is paused, so pauses do not count towards session
    /// and lease timeouts.
    pub(super) clock: RunningClock,
    pub(super) budget: M::Budget,
    pub(super) actions: ActionSink<M>,
}

impl<M: StateMachine> Owner<M> {
    pub(super) fn log(&self) -> LeaderLog<'_> {
        LeaderLog::new(&self.partition, self.epoch)
    }

    /// Runs until the broker stops, or until the task is aborted because another broker has become
    /// the leader.
    pub(super) async fn run(mut self, stop: StopSignal) {
        let _ = stop.or(self.own()).await;
    }

    async fn own(&mut self) {
        let mut failures = 0;
        loop {
            let since = Instant::now();
            let partition = self.partition.name().clone();
            let machine = M::new(self.config.borrow_and_update().clone(), self.budget.clone());
            match load(&self.partition, self.epoch, machine).await {
                Ok((machine, records)) => {
                    let ms = runtime::clock::as_ms(since.elapsed());
                    let epoch = self.epoch;
                    tracing::info!(
                        event = "coordinator.loaded", %partition, %epoch, records, ms,
                        "loaded the state of a partition",
                    );
                    let served = Instant::now();
                    let error = Serving::new(self, machine).run().await;
                    tracing::warn!(
                        event = "coordinator.lost", %partition,
                        "reloading the state and discarding uncommitted changes: {error}",
                    );
                    if served.elapsed() > STABLE_AFTER {
                        failures = 0;
                    }
                }
                Err(error) => {
                    tracing::error!(
                        event = "coordinator.not_loaded", %partition,
                        "cannot load the state of a partition; retrying: {error}",
                    );
                    self.stage.fail(error.to_string());
                }
            }
            self.discard_requests();
            failures += 1;
            tokio::time::sleep(BACK_OFF.pause(failures)).await;
        }
    }

    /// Rejects requests until the state is loaded again.
    fn discard_requests(&mut self) {
        self.stage.load();
        while self.queue.try_recv().is_ok() {}
    }
}
