//! All replicas of this broker, by name and id.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::PathBuf,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use commit_log::{LogFiles, disk::Disk};
use common::{CollectTree, PartitionId, Topic, TopicId, TopicName};
use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use replica::StoredReplica;
use runtime::{lock::abort_if_poisoned, memory::MemoryShare};
use settings::TopicConfig;
use tokio::sync::Notify;

use super::{
    Partition, PartitionName, PartitionSettings, Services, idle_replicas::SkippedReplicas, name::ReplicaId,
    state::DesiredState,
};

/// The number of deleted replicas whose proof is kept. Others are compared if they are restored.
const DELETED_MAX: usize = 20_000;

/// The replicas of this broker. Clones share them.
#[derive(Debug, Clone)]
pub struct PartitionTable {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    services: Arc<Services>,
    table: RwLock<Table>,
    to_open: Mutex<LogsToOpen>,
    /// Notified when a log has to be opened.
    wake: Notify,
}

/// The lookup maps. A topic that is deleted and recreated gets a new id and takes over the name.
#[derive(Debug, Default)]
struct Table {
    by_id: BTreeMap<ReplicaId, Arc<Partition>>,
    ids: HashMap<TopicName, TopicId>,
    deleted: BTreeMap<ReplicaId, StoredReplica>,
}

impl Table {
    fn of_topic(&self, topic: TopicId) -> impl Iterator<Item = &Arc<Partition>> {
        let ids = (topic, PartitionId(i32::MIN))..=(topic, PartitionId(i32::MAX));
        self.by_id.range(ids).map(|(_, partition)| partition)
    }
}

/// Partitions whose logs have to be opened, with their directories. `None` means that the directory
/// is missing, and only the role has to be updated.
pub(crate) type LogsToOpen = Vec<(Arc<Partition>, Option<PathBuf>)>;

impl PartitionTable {
    /// Creates an empty table, and fits the decompression of this process to its memory limit.
    pub fn new(settings: PartitionSettings, config: LiveConfig, disk: Arc<dyn Disk>) -> Self {
        // A read holds the codec's buffer, a record, and JSON of twice that size.
        record_batch::limit_buffers(MemoryShare::LargeRecord.bytes() / 4);
        let services = Arc::new(Services::new(settings, config, disk));
        let shared =
            Shared { services, table: RwLock::default(), to_open: Mutex::default(), wake: Notify::new() };
        Self { shared: Arc::new(shared) }
    }

    pub fn services(&self) -> &Arc<Services> {
        &self.shared.services
    }

    /// Finds a partition by topic name.
    pub fn get(&self, topic: &str, partition: PartitionId) -> Option<Arc<Partition>> {
        let table = self.read();
        let id = table.ids.get(topic)?;
        table.by_id.get(&(*id, partition)).cloned()
    }

    /// Finds a partition by topic id.
    pub fn get_by_id(&self, topic: TopicId, partition: PartitionId) -> Option<Arc<Partition>> {
        self.read().by_id.get(&(topic, partition)).cloned()
    }

    pub fn of_topic(&self, topic: TopicId) -> Vec<Arc<Partition>> {
        self.read().of_topic(topic).cloned().collect()
    }

    /// Returns all partitions, ordered by their ids.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.read().by_id.values().cloned().collect()
    }

    /// Returns the partitions that are in use. They include all with a failed or damaged log, or
    /// with an open transaction.
    pub fn active(&self) -> Vec<Arc<Partition>> {
        let ids = self.services().activity.active().clone();
        self.resolve(&ids)
    }

    /// Returns the partitions that may need compaction or object storage.
    pub(crate) fn compacted_or_tiered(&self) -> Vec<Arc<Partition>> {
        let ids = self.services().activity.compacted_or_tiered().clone();
        self.resolve(&ids)
    }

    /// Returns the partitions that a scrape of the metrics visits, and the sums over all others.
    pub(crate) fn select_for_metrics(&self, series_max: usize) -> (Vec<Arc<Partition>>, SkippedReplicas) {
        let (ids, skipped) = self.services().activity.select_for_metrics(series_max);
        (self.resolve(&ids.into_iter().collect_tree()), skipped)
    }

    fn resolve(&self, ids: &BTreeSet<ReplicaId>) -> Vec<Arc<Partition>> {
        let table = self.read();
        ids.iter().filter_map(|id| table.by_id.get(id)).cloned().collect()
    }

    pub(crate) fn count(&self) -> usize {
        self.read().by_id.len()
    }

    /// Waits until `find` returns a result. Calls it now, and again whenever a partition changes
    /// its role.
    pub async fn wait_for<R>(&self, find: impl FnMut() -> Option<R>) -> R {
        Self::wait(&self.shared.services.role_changes.of_any_topic, find).await
    }

    /// Like [`wait_for`](Self::wait_for), but only internal topics cause another call.
    pub async fn wait_for_internal<R>(&self, find: impl FnMut() -> Option<R>) -> R {
        Self::wait(&self.shared.services.role_changes.of_internal_topic, find).await
    }

    async fn wait<R>(changes: &Notify, mut find: impl FnMut() -> Option<R>) -> R {
        loop {
            let mut changed = pin!(changes.notified());
            // No change is missed from here on.
            changed.as_mut().enable();
            if let Some(found) = find() {
                return found;
            }
            changed.await;
        }
    }

    /// Returns the ids of all partitions, in order.
    pub(crate) fn ids(&self) -> Vec<ReplicaId> {
        self.read().by_id.keys().copied().collect()
    }

    /// Adds a replica whose directory exists. The reconciler opens its log. Does nothing if the
    /// replica is already in the table.
    pub(crate) fn add(
        &self,
        image: &SharedImage,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        partition: PartitionId,
        dir: PathBuf,
        files: LogFiles,
    ) {
        if let Some(partition) = self.insert(image, topic, config, partition) {
            partition.peek().files = files;
            self.schedule_open(&partition, dir);
        }
    }

    /// Adds a replica whose data directory is missing. It leaves the ISR if other replicas are in
    /// sync. Does nothing if the replica is already in the table.
    pub(crate) fn add_missing(
        &self,
        image: &SharedImage,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        partition: PartitionId,
    ) {
        if let Some(partition) = self.insert(image, topic, config, partition) {
            partition.record_missing();
            self.lock_to_open().push((partition, None));
            self.shared.wake.notify_one();
        }
    }

    /// Creates a partition without adding it to the table.
    pub(crate) fn unlisted(
        &self,
        image: &SharedImage,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        partition: PartitionId,
    ) -> Option<Arc<Partition>> {
        let desired = DesiredState::of(image, topic, config, partition)?;
        let name = PartitionName { topic: topic.topic_name.clone(), topic_id: topic.topic_id, partition };
        Some(Arc::new(Partition::new(name, desired, Arc::clone(&self.shared.services))))
    }

    /// Returns the new partition, or `None` if it is already in the table.
    fn insert(
        &self,
        image: &SharedImage,
        topic: &Topic,
        config: &Arc<TopicConfig>,
        partition: PartitionId,
    ) -> Option<Arc<Partition>> {
        if self.get_by_id(topic.topic_id, partition).is_some() {
            return None;
        }
        let partition = self.unlisted(image, topic, config, partition)?;
        let name = partition.name();
        let mut table = self.write();
        if table.by_id.contains_key(&name.id()) {
            return None;
        }
        table.by_id.insert(name.id(), Arc::clone(&partition));
        table.ids.insert(name.topic.clone(), name.topic_id);
        drop(table);
        // This also activates the partition, which the metrics would miss otherwise.
        self.services().activity.list_if_compacted_or_tiered(name.id(), &partition.lock().desired);
        Some(partition)
    }

    /// Asks the reconciler to open a log.
    pub(crate) fn schedule_open(&self, partition: &Arc<Partition>, dir: PathBuf) {
        self.lock_to_open().push((Arc::clone(partition), Some(dir)));
        self.shared.wake.notify_one();
    }

    /// Removes the replicas of a topic. Nothing uses their files afterwards.
    pub fn remove_topic(&self, topic_id: TopicId) {
        for partition in self.of_topic(topic_id) {
            let Some(stored) = self.remove(topic_id, partition.name().partition) else { continue };
            let deleted = &mut self.write().deleted;
            if deleted.len() >= DELETED_MAX {
                deleted.pop_first();
            }
            deleted.insert(partition.name().id(), stored);
        }
    }

    /// Returns the facts with which this process has closed a replica whose topic is now restored.
    pub(crate) fn take_deleted(&self, id: ReplicaId) -> Option<StoredReplica> {
        self.write().deleted.remove(&id)
    }

    /// Removes one replica. Nothing uses its files afterwards.
    pub fn remove(&self, topic_id: TopicId, partition: PartitionId) -> Option<StoredReplica> {
        let mut table = self.write();
        let removed = table.by_id.remove(&(topic_id, partition))?;
        let name = &removed.name().topic;
        if table.of_topic(topic_id).next().is_none() && table.ids.get(name) == Some(&topic_id) {
            table.ids.remove(name);
        }
        drop(table);
        let stored = removed.close_removed();
        self.services().activity.compacted_or_tiered().remove(&(topic_id, partition));
        stored
    }

    /// Waits until logs have to be opened, and returns them.
    pub(crate) async fn next_logs_to_open(&self) -> LogsToOpen {
        self.shared.wake.notified().await;
        std::mem::take(&mut *self.lock_to_open())
    }

    fn lock_to_open(&self) -> MutexGuard<'_, LogsToOpen> {
        abort_if_poisoned(self.shared.to_open.lock())
    }

    fn read(&self) -> RwLockReadGuard<'_, Table> {
        abort_if_poisoned(self.shared.table.read())
    }

    fn write(&self) -> RwLockWriteGuard<'_, Table> {
        abort_if_poisoned(self.shared.table.write())
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use futures_util::FutureExt as _;

    use super::*;
    use crate::testing::leader;

    /// Whether `event` ends a wait for the end of a partition's leadership.
    fn ends_the_wait<T>(event: impl FnOnce(&Arc<Partition>) -> T) -> bool {
        let partition = leader(&SimDisk::new(), &[]);
        let services = Arc::clone(&partition.services);
        let shared =
            Shared { services, table: RwLock::default(), to_open: Mutex::default(), wake: Notify::new() };
        let partitions = PartitionTable { shared: Arc::new(shared) };
        let mut ended = pin!(partitions.wait_for(|| partition.leader_epoch().is_none().then_some(())));
        assert!(ended.as_mut().now_or_never().is_none());
        event(&partition);
        ended.now_or_never().is_some()
    }

    /// A coordinator must stop if its replica is removed without a change of the leader first.
    #[test]
    fn removing_a_leader_is_a_change_of_its_role() {
        assert!(ends_the_wait(Partition::close_removed));
    }

    #[test]
    fn closing_a_leader_after_a_panic_is_a_change_of_its_role() {
        assert!(ends_the_wait(|partition| partition.close_after_panic(&mut partition.lock())));
    }
}
