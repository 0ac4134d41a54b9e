//! Starts an owner for each partition that this broker leads, and provides the current settings and
//! the current context to the owners.

use std::{collections::BTreeMap, sync::Arc};

use common::{CollectTree, LeaderEpoch, MetadataVersion, PartitionId};
use metadata_cache::{
    changes::{ChangeFeed, Changes},
    image::SharedImage,
};
use metadata_core::State;
use replica_manager::{Partition, Partitions};
use runtime::{StopSignal, TaskKind, lock::abort_if_poisoned};
use settings::topic_config::is_read_only;
use tokio::sync::{mpsc, watch};

use super::{
    Entry, Host,
    owner::{Owner, QUEUE_LENGTH},
    stage::Stage,
};
use crate::state_machine::StateMachine;

/// The partitions that this broker leads, with their leader epochs.
type Led = BTreeMap<PartitionId, (LeaderEpoch, Arc<Partition>)>;

/// The source of the settings and the context.
pub trait Inputs<M: StateMachine>: Send + 'static {
    /// Returns the current settings.
    fn config(&self) -> M::Config;

    /// Returns the context for the metadata after the changes. By default, it does not change.
    fn context(&self, before: &M::Context, _state: &State, _changes: &Changes) -> M::Context {
        before.clone()
    }
}

impl<M: StateMachine> Host<M> {
    /// Starts the task that starts and stops owners for the partitions of the topic.
    pub fn follow_leadership(
        self: &Arc<Self>,
        image: &SharedImage,
        partitions: &Partitions,
        inputs: impl Inputs<M>,
    ) {
        let host = Arc::clone(self);
        let (image, partitions, feed) = (Arc::clone(image), partitions.clone(), image.subscribe());
        self.tasks.spawn(TaskKind::Coordinator, "coordinator.supervisor", move |stop| {
            host.supervise(image, feed, partitions, inputs, stop)
        });
    }

    /// Starts and stops owners until the broker stops.
    async fn supervise(
        self: Arc<Self>,
        image: SharedImage,
        feed: ChangeFeed,
        partitions: Partitions,
        inputs: impl Inputs<M>,
        stop: StopSignal,
    ) {
        // The metadata version up to which the context has all changes.
        let mut version = image.version();
        self.refresh(&inputs, &image, Changes { full: true, ..Changes::default() }, version);
        loop {
            let epochs: BTreeMap<_, _> =
                self.read(|owners| owners.iter().map(|(id, entry)| (*id, entry.epoch)).collect_tree());
            let changed = partitions.wait_for_internal(|| {
                let led = led_partitions(self.topic.name(), &image, &partitions);
                let has_changed = led.len() != epochs.len()
                    || led.iter().any(|(id, (epoch, _))| epochs.get(id) != Some(epoch));
                has_changed.then_some(led)
            });
            tokio::select! {
                () = stop.requested() => return,
                led = changed => {
                    // A new owner must see metadata at least as new as the version that made this
                    // broker the leader.
                    let changes;
                    (changes, version) = feed.take().unwrap_or_else(|| (Changes::default(), version));
                    self.refresh(&inputs, &image, changes, version);
                    self.lead(led);
                }
                (changes, latest) = feed.next() => {
                    version = latest;
                    if changes.full || changes.topology || changes.configs {
                        self.refresh(&inputs, &image, changes, version);
                    }
                }
            }
        }
    }

    /// Applies the changes up to `version`, and those that the image has beyond it.
    fn refresh(
        &self,
        inputs: &impl Inputs<M>,
        image: &SharedImage,
        mut changes: Changes,
        version: MetadataVersion,
    ) {
        let state = image.read(State::clone);
        changes.full |= state.version() > version;
        send_if_changed(&self.context, inputs.context(&self.context(), &state, &changes));
        send_if_changed(&self.config, inputs.config());
    }

    /// Stops the owners of partitions that this broker no longer leads in the same leader epoch,
    /// and starts missing ones.
    fn lead(&self, led: Led) {
        let mut owners = abort_if_poisoned(self.owners.write());
        owners.retain(|id, entry| {
            let stays = led.get(id).is_some_and(|(epoch, _)| *epoch == entry.epoch);
            if !stays {
                // Requests that wait for the task fail with NOT_COORDINATOR.
                entry.task.abort();
            }
            stays
        });
        for (id, (epoch, partition)) in led {
            owners.entry(id).or_insert_with(|| self.start_owner(epoch, partition));
        }
    }

    fn start_owner(&self, epoch: LeaderEpoch, partition: Arc<Partition>) -> Entry<M> {
        let (queue, received) = mpsc::channel(QUEUE_LENGTH);
        let stage = Stage::default();
        let owner = Owner::<M> {
            partition: Arc::clone(&partition),
            epoch,
            config: self.config.subscribe(),
            context: self.context.subscribe(),
            queue: received,
            stage: stage.clone(),
            clock: self.clock.clone(),
            budget: self.budget.clone(),
            actions: Arc::clone(&self.actions),
        };
        let task = self.tasks.spawn(TaskKind::Coordinator, "coordinator.owner", move |stop| owner.run(stop));
        Entry { epoch, partition, queue, stage, task }
    }
}

/// Returns the partitions of `topic` that this broker leads. None are returned for a read-only
/// topic, because a restore is still importing its records.
fn led_partitions(topic: &str, image: &SharedImage, partitions: &Partitions) -> Led {
    let id = image.read(|state| {
        state.topic(topic).filter(|topic| !is_read_only(&topic.configs)).map(|topic| topic.topic_id)
    });
    let partitions = id.map(|id| partitions.of_topic(id)).unwrap_or_default();
    let led = partitions.into_iter().filter_map(|partition| {
        let (epoch, leads) = partition.leader_epoch()?;
        leads.then(|| (partition.name().partition, (epoch, partition)))
    });
    led.collect_tree()
}

fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, now: T) {
    sender.send_if_modified(|before| {
        let has_changed = *before != now;
        // Keep an equal value, because a search for topics compares the addresses of contexts.
        if has_changed {
            *before = now;
        }
        has_changed
    });
}
