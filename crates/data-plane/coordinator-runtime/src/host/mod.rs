//! Hosts replicated state machines: one for each partition of an internal topic that this broker
//! leads.
//!
//! - [`leadership`] starts an owner when this broker becomes the leader of a partition, and stops
//!   it when another broker takes over.
//! - [`run`] is the task of an [`owner`]. It [loads](load) the state, then [serves](serve)
//!   requests. [`batch`] collects the records that it appends, [`actions`] the work that starts
//!   once they are committed, and [`stage`] exposes its stage to other tasks.
//! - [`routing`] passes requests and markers to owners.

mod actions;
mod batch;
mod error;
mod leadership;
mod load;
mod owner;
mod routing;
mod run;
mod serve;
mod stage;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, RwLock},
};

use common::{CollectTree, LeaderEpoch, PartitionId, pool};
use replica_manager::Partition;
use runtime::{RunningClock, TaskHandle, Tasks, budget::KeyedSemaphore, lock::abort_if_poisoned};
use tokio::sync::{mpsc, watch};

use self::owner::{Command, PLACES_PER_USER};
pub(crate) use self::stage::Stage;
pub use self::{error::CoordinatorError, leadership::Inputs, routing::ReplyReceiver};
use crate::{
    state_machine::{ActionSink, StateMachine},
    topic::CoordinatorTopic,
};

/// The state machines of one internal topic on this broker.
pub struct Host<M: StateMachine> {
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
    pub fn new(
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
    pub fn topic(&self) -> &CoordinatorTopic {
        &self.topic
    }

    /// Returns the latest context of the state machines.
    pub(crate) fn context(&self) -> M::Context {
        self.context.borrow().clone()
    }

    /// Returns the partitions that have an owner on this broker.
    pub fn partitions(&self) -> Vec<PartitionId> {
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
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        let failed = self.stages().into_iter().filter(|(_, stage)| !stage.serves());
        failed.filter_map(|(id, stage)| Some((id, stage.load_error()?))).collect_tree()
    }

    fn read<R>(&self, read: impl FnOnce(&BTreeMap<PartitionId, Entry<M>>) -> R) -> R {
        let owners = abort_if_poisoned(self.owners.read());
        read(&owners)
    }
}
