//! A broker's copy of the cluster metadata. It applies the same events with the same code as the
//! controllers, so deltas and full images lead to the same state.

use std::{
    pin::pin,
    sync::{
        Arc, RwLock,
        atomic::{AtomicU64, Ordering},
    },
};

use common::{
    Broker, BrokerId, BrokerStatus, ClusterId, DemotionCause, Endpoint, MetadataVersion, Partition,
    limits::REPLICATION_FACTOR_MAX,
};
use http_api::{AccessImage, ClusterImage, ClusterMetadata, DeltaSet, quotas::QuotaInfo};
use metadata_core::{Event, MetadataPosition, State, recovery::is_recovered_between};
use runtime::lock::abort_if_poisoned;
use thiserror::Error;
use tokio::sync::Notify;

use crate::changes::{ChangeFeed, Changes, Feeds};

/// The reason why pulled metadata was not applied.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ImageError {
    #[error("received metadata of cluster `{received}`, but this broker belongs to cluster `{own}`")]
    WrongCluster {
        /// The cluster that the metadata came from.
        received: ClusterId,
        /// The cluster of this broker.
        own: ClusterId,
    },
    /// The deltas do not start from this image's version, or do not end at the version that they
    /// claim.
    #[error("the deltas from version {from} to {to} cannot be applied to metadata version {own}")]
    Gap {
        /// The version before the deltas.
        from: MetadataVersion,
        /// The version after the deltas.
        to: MetadataVersion,
        own: MetadataVersion,
    },
    /// The full image is older than this one.
    #[error("received metadata version {received}, but this broker already has version {own}")]
    Older {
        /// The version of the full image.
        received: MetadataVersion,
        own: MetadataVersion,
    },
}

/// The metadata at one version. The link writes it, and all parts of the broker read it.
#[derive(Debug)]
pub struct MetadataImage {
    cluster_id: ClusterId,
    inner: RwLock<Inner>,
    /// Changes only while `inner` is locked for writing.
    change_count: AtomicU64,
    /// Notified of each change.
    changed: Notify,
    feeds: Feeds,
}

#[derive(Debug)]
struct Inner {
    /// Never decreases. 0 until the first pull.
    version: MetadataVersion,
    /// The newest change that this broker has applied, also before it restarted.
    position: MetadataPosition,
    state: State,
}

impl MetadataImage {
    /// Creates the image of a broker that has pulled nothing yet.
    pub fn new(cluster_id: ClusterId) -> Self {
        Self::after(cluster_id, MetadataPosition::default())
    }

    /// Like [`new`](Self::new), but refuses metadata from before `position`, which an earlier
    /// process has applied.
    pub fn after(cluster_id: ClusterId, position: MetadataPosition) -> Self {
        let state = State::new(cluster_id.clone());
        let inner = RwLock::new(Inner { version: MetadataVersion(0), position, state });
        Self {
            cluster_id,
            inner,
            change_count: AtomicU64::new(0),
            changed: Notify::new(),
            feeds: Feeds::default(),
        }
    }

    pub fn version(&self) -> MetadataVersion {
        abort_if_poisoned(self.inner.read()).version
    }

    /// Returns the newest change that this broker has applied, also before it restarted.
    pub fn position(&self) -> MetadataPosition {
        abort_if_poisoned(self.inner.read()).position
    }

    /// Returns the metadata and its position, or `None` before the first pull.
    pub fn snapshot(&self) -> Option<(State, MetadataPosition)> {
        let inner = abort_if_poisoned(self.inner.read());
        (inner.version > MetadataVersion(0)).then(|| (inner.state.clone(), inner.position))
    }

    /// Returns a counter that increases with each change. Metadata that is read after this call
    /// remains current until the counter changes. Takes no lock.
    pub fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Acquire)
    }

    /// Calls `read` with the metadata. `read` blocks writers, so it must be fast and copy what it
    /// needs.
    pub fn read<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        read(&abort_if_poisoned(self.inner.read()).state)
    }

    /// Returns the name that a topic has now, or `stored` if the topic is deleted. A deleted topic
    /// can be restored under another name.
    pub fn current_name(&self, id: common::TopicId, stored: &common::TopicName) -> common::TopicName {
        self.read(|state| state.topic_by_id(id).map_or(stored, |topic| &topic.topic_name).clone())
    }

    /// Whether another topic than the one with this id now has the name.
    pub fn is_name_reused(&self, name: &str, id: common::TopicId) -> bool {
        self.read(|state| state.topic(name).is_some_and(|topic| topic.topic_id != id))
    }

    /// Returns the base URL of a broker's REST API, without a trailing slash. `None` if the broker
    /// is not registered.
    pub fn url_of(&self, broker: BrokerId) -> Option<String> {
        self.read(|state| state.broker(broker).map(common::Broker::url))
    }

    /// Returns the address at which other brokers send Kafka requests to a broker. `None` if the
    /// broker is not registered or does not have a Kafka listener.
    pub fn kafka_address_of(&self, broker: BrokerId) -> Option<Endpoint> {
        self.read(|state| state.broker(broker)?.inter_broker_address())
    }

    /// Returns the maximum replication factor for a new partition: one replica per registered
    /// broker, including offline ones. `configured` is the number of brokers in `services.json`.
    pub fn replicas_max(&self, configured: usize) -> i16 {
        let brokers = self.read(|state| {
            let registered = state.broker_count();
            // The controllers of a new cluster may still be adding the configured brokers. Later an
            // operator may have removed some.
            if state.topic_count() == 0 { registered.max(configured) } else { registered }
        });
        i16::try_from(brokers.clamp(1, REPLICATION_FACTOR_MAX)).unwrap_or(i16::MAX)
    }

    /// Waits until `find` returns a result. Calls it now, and again after each change.
    pub async fn wait_for<R>(&self, mut find: impl FnMut(&State) -> Option<R>) -> R {
        loop {
            let mut changed = pin!(self.changed.notified());
            // No change is missed from here on.
            changed.as_mut().enable();
            if let Some(found) = self.read(&mut find) {
                return found;
            }
            changed.await;
        }
    }

    /// Whether the controller has fenced `broker`, or demoted it because it cannot be reached.
    pub fn has_failed(&self, broker: BrokerId) -> bool {
        self.read(|state| state.broker(broker).is_some_and(|it| is_fenced(it) || is_cut_off(it)))
    }

    /// Waits until the controller fences `broker` or demotes it for a broken link, or another
    /// process registers with its id. A state in which the broker already is does not count.
    pub async fn wait_for_failure(&self, broker: BrokerId) {
        let process =
            |state: &State| state.broker(broker).map(|it| (it.incarnation_id, is_fenced(it), is_cut_off(it)));
        let first = self.read(process);
        let has_failed = |state: &State| match (first, process(state)) {
            (Some((first_id, was_fenced, was_cut_off)), Some((id, is_fenced, is_cut_off))) => {
                id != first_id || (is_fenced && !was_fenced) || (is_cut_off && !was_cut_off)
            }
            (first, current) => first != current,
        };
        self.wait_for(|state| has_failed(state).then_some(())).await;
    }

    /// Subscribes to all changes from now on.
    pub fn subscribe(&self) -> ChangeFeed {
        self.feeds.subscribe()
    }

    /// Applies pulled metadata and publishes the changes. After an error, the image is unchanged.
    pub fn apply(&self, pulled: ClusterMetadata) -> Result<(), ImageError> {
        let changes = match pulled {
            ClusterMetadata::Deltas(deltas) => self.advance(&deltas)?,
            ClusterMetadata::Full(image) => self.replace(*image)?,
        };
        self.feeds.publish(&changes, self.version());
        self.changed.notify_waiters();
        Ok(())
    }

    /// Replaces the state with a full image, unless that image is older.
    fn replace(&self, image: ClusterImage) -> Result<Changes, ImageError> {
        if image.cluster_id != self.cluster_id {
            return Err(ImageError::WrongCluster {
                received: image.cluster_id,
                own: self.cluster_id.clone(),
            });
        }
        let version = image.version;
        let position = MetadataPosition { version, time_ms: image.changed_at, timeline: image.timeline };
        // The new state is built without the lock, so readers wait for the swap only.
        let state = build(image);
        let mut inner = abort_if_poisoned(self.inner.write());
        if version < inner.position.version {
            return Err(ImageError::Older { received: version, own: inner.position.version });
        }
        let recovered = is_recovered_between(inner.position.version, version);
        let previous = std::mem::replace(&mut *inner, Inner { version, position, state });
        self.change_count.fetch_add(1, Ordering::Release);
        drop(inner);
        // Drop the old state outside the lock, because that is slow with many partitions.
        drop(previous);
        Ok(Changes { full: true, recovered, ..Changes::default() })
    }

    /// Applies the events between the version of this image and a newer one. Events that are
    /// already applied are skipped, so deltas may start at an older version.
    fn advance(&self, deltas: &DeltaSet) -> Result<Changes, ImageError> {
        let mut inner = abort_if_poisoned(self.inner.write());
        let own = inner.version;
        if !is_chain(deltas) || deltas.from_version > own {
            return Err(ImageError::Gap { from: deltas.from_version, to: deltas.version, own });
        }
        let mut changes = Changes::default();
        for delta in deltas.deltas.iter().filter(|delta| delta.version > own) {
            add_moves(&mut changes, &inner.state, &delta.event);
            inner.state.evolve(delta.version, &delta.event);
            changes.add(&delta.event);
        }
        inner.version = own.max(deltas.version);
        if inner.version > own {
            inner.position = MetadataPosition {
                version: inner.version,
                time_ms: deltas.changed_at,
                timeline: deltas.timeline,
            };
            self.change_count.fetch_add(1, Ordering::Release);
        }
        Ok(changes)
    }
}

fn is_fenced(broker: &Broker) -> bool {
    broker.status == BrokerStatus::Offline
}

fn is_cut_off(broker: &Broker) -> bool {
    broker.demoted_for() == Some(DemotionCause::BrokenLink)
}

/// Adds the changes of replicas that `event` makes.
fn add_moves(changes: &mut Changes, before: &State, event: &Event) {
    let Event::PartitionsChanged { topic_id, partitions, .. } = event else { return };
    let Some(topic) = before.topic_by_id(*topic_id) else { return };
    let previous = |after: &Partition| {
        let position = usize::try_from(after.id.0).ok();
        position
            .and_then(|position| topic.partitions.get(position))
            .filter(|it| it.replicas != after.replicas)
    };
    let changed = partitions.iter().filter_map(|after| Some((previous(after)?, after)));
    for (previous, after) in changed {
        changes.topics.insert(topic.topic_name.clone());
        let gone = previous.replicas.iter().filter(|replica| !after.replicas.contains(replica));
        changes.removed.extend(gone.map(|replica| (*topic_id, after.id, *replica)));
    }
}

/// Whether the deltas are ordered and end at the version that they claim.
fn is_chain(deltas: &DeltaSet) -> bool {
    let mut versions = deltas.deltas.iter().map(|delta| delta.version);
    let first_and_last = versions.next().map(|first| (first, versions.next_back().unwrap_or(first)));
    deltas.deltas.is_sorted_by_key(|delta| delta.version)
        && deltas.from_version <= deltas.version
        && first_and_last.is_none_or(|(first, last)| first > deltas.from_version && last <= deltas.version)
}

/// Builds the state from an image, as if its brokers had registered and its topics had been
/// created.
fn build(image: ClusterImage) -> State {
    let mut state = State::new(image.cluster_id);
    if let Some(quorum_id) = image.quorum_id {
        state.evolve(image.version, &Event::QuorumIdAssigned { quorum_id });
    }
    for broker in image.brokers {
        state.evolve(image.version, &Event::BrokerRegistered { broker: broker.into() });
    }
    for (broker_id, configs) in image.broker_configs.brokers {
        let event = Event::BrokerConfigsChanged { broker_id: Some(broker_id), configs };
        state.evolve(image.version, &event);
    }
    let configs = image.broker_configs.cluster;
    state.evolve(image.version, &Event::BrokerConfigsChanged { broker_id: None, configs });
    for (group_id, configs) in image.group_configs {
        state.evolve(image.version, &Event::GroupConfigsChanged { group_id, configs });
    }
    build_access(&mut state, image.version, image.access);
    if image.feature_level > 0 {
        state.evolve(image.version, &Event::FeatureLevelChanged { level: image.feature_level });
    }
    for deleted in image.deleted_topics {
        state.insert_deleted_topic(deleted);
    }
    // Sets the version, too.
    state.evolve(image.version, &Event::FeatureLevelChanged { level: state.feature_level() });
    for topic in image.topics {
        let mut topic: common::Topic = topic.into();
        topic.partitions.shrink_to_fit();
        state.evolve(image.version, &Event::TopicCreated { topic: Arc::new(topic) });
    }
    state
}

fn build_access(state: &mut State, version: MetadataVersion, access: AccessImage) {
    let AccessImage { acls, users, quotas, secret } = access;
    state.evolve(version, &Event::AclsChanged { added: acls, removed: Vec::new() });
    if let Some(secret) = secret {
        state.evolve(version, &Event::DecoyKeyCreated { secret });
    }
    for (name, user) in users {
        state.evolve(version, &Event::UserChanged { name, user });
    }
    for QuotaInfo { entity, limits } in quotas {
        state.evolve(version, &Event::QuotasChanged { entity, limits });
    }
}

/// The metadata image that all parts of a broker share.
pub type SharedImage = Arc<MetadataImage>;

#[cfg(test)]
mod tests;
