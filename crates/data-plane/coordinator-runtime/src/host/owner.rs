//! The owner of the state machine of one partition in one leader epoch, and its commands.

use std::sync::Arc;

use commit_log::{TransactionGuard, TransactionMarker};
use common::LeaderEpoch;
use replica_manager::{LeaderLog, Partition, PartitionError};
use runtime::RunningClock;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

use super::{CoordinatorError, stage::Stage};
use crate::state_machine::{ActionSink, StateMachine};

/// The maximum number of requests in an owner's queue. Further requests wait until the queue has
/// space.
pub(super) const QUEUE_LENGTH: usize = 1024;

/// The places that one user has in an owner's queue. Its further requests wait outside, so those of
/// other users pass them. This is enough to fill a turn.
pub(super) const PLACES_PER_USER: u16 = 256;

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
}
