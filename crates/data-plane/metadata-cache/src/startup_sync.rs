//! Tracks whether a broker has joined the ISRs of the replicas that it had at its start.
//!
//! The broker is not ready before that, so a rolling restart does not continue with the next one.
//! The result is final: a broker that falls behind later can still serve clients.

use std::{sync::Arc, time::Duration};

use common::{BrokerId, BrokerStatus, IncarnationId, Partition, PartitionId, TopicId};
use metadata_core::State;
use runtime::{TaskKind, Tasks};
use tokio::sync::watch;

use crate::image::{MetadataImage, SharedImage};

/// The minimum pause between two checks. Each one looks at all replicas that are still behind.
const CHECK_PAUSE: Duration = Duration::from_millis(100);

/// The progress of a broker that has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SyncProgress {
    /// The metadata does not list this process as ONLINE yet.
    Unregistered,
    /// Some replicas have a leader and are not in its ISR yet.
    CatchingUp {
        replicas: usize,
        /// One of them, as `topic:partition`.
        example: String,
    },
    Complete,
}

/// Reports the [`SyncProgress`] of this process.
#[derive(Debug, Clone)]
pub struct StartupSync(watch::Receiver<SyncProgress>);

impl StartupSync {
    /// Starts a task that follows the metadata until the replicas of this process are in sync.
    pub fn start(tasks: &Tasks, image: &SharedImage, broker: BrokerId, incarnation: IncarnationId) -> Self {
        let (sender, receiver) = watch::channel(SyncProgress::Unregistered);
        let image = Arc::clone(image);
        tasks.spawn(TaskKind::Background, "startup-sync", move |_stop| async move {
            follow(&image, broker, incarnation, &sender).await;
        });
        Self(receiver)
    }

    pub fn progress(&self) -> SyncProgress {
        self.0.borrow().clone()
    }
}

async fn follow(
    image: &MetadataImage,
    broker: BrokerId,
    incarnation: IncarnationId,
    progress: &watch::Sender<SyncProgress>,
) {
    // Earlier metadata shows the ISRs of the previous process.
    let registered = |state: &State| {
        let own = state.broker(broker).filter(|it| it.incarnation_id == incarnation)?;
        (own.status == BrokerStatus::Online).then(|| state.clone())
    };
    let mut state = image.wait_for(registered).await;
    let mut behind = ReplicasBehind::of(broker, &state);
    loop {
        let current = behind.update(&state);
        progress.send_replace(current.clone());
        if current == SyncProgress::Complete {
            return;
        }
        tokio::time::sleep(CHECK_PAUSE).await;
        let version = state.version();
        state = image.wait_for(|newer| (newer.version() != version).then(|| newer.clone())).await;
    }
}

/// The replicas of a broker that have not been in the ISR since its start.
#[derive(Debug)]
struct ReplicasBehind {
    broker: BrokerId,
    partitions: Vec<(TopicId, PartitionId)>,
}

impl ReplicasBehind {
    fn of(broker: BrokerId, state: &State) -> Self {
        let partitions = state.topics().flat_map(|topic| {
            let behind = topic.partitions.iter().filter(move |partition| is_behind(broker, partition));
            behind.map(|partition| (topic.topic_id, partition.id))
        });
        Self { broker, partitions: partitions.collect() }
    }

    /// Removes the replicas that are in sync, or that were deleted or moved to another broker.
    fn update(&mut self, state: &State) -> SyncProgress {
        let mut replicas = 0;
        let mut example = None;
        self.partitions.retain(|(topic_id, id)| {
            let Some(topic) = state.topic_by_id(*topic_id) else { return false };
            let partition = usize::try_from(id.0).ok().and_then(|index| topic.partitions.get(index));
            let Some(partition) = partition.filter(|it| is_behind(self.broker, it)) else { return false };
            // Without a leader, a replica cannot catch up until another broker returns.
            if partition.leader.is_some() {
                replicas += 1;
                example.get_or_insert_with(|| format!("{}:{id}", topic.topic_name));
            }
            true
        });
        example.map_or(SyncProgress::Complete, |example| SyncProgress::CatchingUp { replicas, example })
    }
}

/// Whether the broker has a replica outside the ISR. One that a reassignment adds does not count,
/// because the partition does not depend on it yet.
fn is_behind(broker: BrokerId, partition: &Partition) -> bool {
    let mut settled = partition.replicas.iter().take(partition.settled_replicas());
    settled.any(|id| *id == broker) && !partition.isr.contains(&broker)
}
