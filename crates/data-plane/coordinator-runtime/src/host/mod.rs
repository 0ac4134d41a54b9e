//! Hosts replicated state machines: one for each partition of an internal topic that this broker
//! leads.
//!
//! - [`leadership`] starts an owner when this broker becomes the leader of a partition, and stops
//!   it when another broker takes over.
//! - [`owner`] is the task of one partition. It [loads](load) the state, then [serves](serve)
//!   requests. [`batch`] collects the records that it appends, [`actions`] the work that starts
//!   once they are committed, and [`stage`] exposes its stage to other tasks.
//! - [`routing`] passes requests and markers to owners.

mod actions;
mod batch;
mod leadership;
mod load;
mod owner;
mod routing;
mod serve;
mod stage;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, RwLock},
};

use commit_log::ProducerError;
use common::{CollectTree, LeaderEpoch, PartitionId, pool};
use replica_manager::Partition;
use runtime::{RunningClock, TaskHandle, Tasks, budget::KeyedSemaphore, lock::abort_if_poisoned};
use thiserror::Error;
use tokio::sync::{mpsc, watch};

use self::owner::{Command, PLACES_PER_USER};
pub(crate) use self::{leadership::Inputs, routing::ReplyReceiver, stage::Stage};
use crate::{
    state_machine::{ActionSink, StateMachine},
    topic::CoordinatorTopic,
};

/// The reason why a coordinator cannot respond now. Clients retry, on this broker or another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum CoordinatorError {
    /// The internal topic does not exist or accepts no records (COORDINATOR_NOT_AVAILABLE).
    #[error("the coordinator is not available")]
    NotAvailable,
    /// The coordinator is loading its state (COORDINATOR_LOAD_IN_PROGRESS).
    #[error("the coordinator is loading")]
    Loading,
    /// Another broker is the coordinator (NOT_COORDINATOR).
    #[error("this broker is not the coordinator")]
    NotCoordinator,
    /// The coordinator lost its state while it was processing the request. The request may have
    /// taken effect (NOT_COORDINATOR).
    #[error("the coordinator failed during the request, which may have taken effect")]
    InDoubt,
    /// The producer cannot write to its transaction, either temporarily or permanently.
    #[error(transparent)]
    Producer(#[from] ProducerError),
}

/// The state machines of one internal topic on this broker.
pub(crate) struct Host<M: StateMachine> {
    topic: CoordinatorTopic,
    owners: RwLock<BTreeMap<PartitionId, Entry<M>>>,
    /// The places of each user in the queues.
    places: KeyedSemaphore<(PartitionId, pool::Owner)>,
    tasks: Tasks,
    clock: RunningClock,
    config: watch::Sender<M::Config>,
    context: watch::Sender<M::Context>,
    budget: M::Budget,
    actions: ActionSink<M>,
}

/// A handle through which other tasks reach an owner.
#[derive(Debug)]
struct Entry<M: StateMachine> {
    epoch: LeaderEpoch,
    partition: Arc<Partition>,
    queue: mpsc::Sender<Command<M>>,
    stage: Stage,
    task: TaskHandle,
}

impl<M: StateMachine> fmt::Debug for Host<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("partitions", &self.partitions()).finish_non_exhaustive()
    }
}

impl<M: StateMachine> Host<M> {
    /// Creates a host without state machines. [`follow_leadership`](Host::follow_leadership) starts
    /// them.
    pub(crate) fn new(
        tasks: &Tasks,
        topic: CoordinatorTopic,
        config: M::Config,
        context: M::Context,
        budget: M::Budget,
        actions: ActionSink<M>,
    ) -> Arc<Self> {
        Arc::new(Self {
            topic,
            owners: RwLock::default(),
            places: KeyedSemaphore::new(PLACES_PER_USER),
            tasks: tasks.clone(),
            clock: tasks.running_clock(),
            config: watch::Sender::new(config),
            context: watch::Sender::new(context),
            budget,
            actions,
        })
    }

    /// Returns the internal topic.
    pub(crate) fn topic(&self) -> &CoordinatorTopic {
        &self.topic
    }

    /// Returns the latest context of the state machines.
    pub(crate) fn context(&self) -> M::Context {
        self.context.borrow().clone()
    }

    /// Returns the partitions that have an owner on this broker.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.read(|owners| owners.keys().copied().collect())
    }

    /// Whether this broker leads a partition in this epoch.
    pub(crate) fn leads(&self, partition: PartitionId, epoch: LeaderEpoch) -> bool {
        self.read(|owners| owners.get(&partition).is_some_and(|entry| entry.epoch == epoch))
    }

    /// Returns the stages of all owners.
    pub(crate) fn stages(&self) -> Vec<(PartitionId, Stage)> {
        self.read(|owners| owners.iter().map(|(id, entry)| (*id, entry.stage.clone())).collect())
    }

    /// Returns the partitions that cannot be loaded, with the errors.
    pub(crate) fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        let failed = self.stages().into_iter().filter(|(_, stage)| !stage.serves());
        failed.filter_map(|(id, stage)| Some((id, stage.load_error()?))).collect_tree()
    }

    fn read<R>(&self, read: impl FnOnce(&BTreeMap<PartitionId, Entry<M>>) -> R) -> R {
        let owners = abort_if_poisoned(self.owners.read());
        read(&owners)
    }
}
