//! [`ShareManager`]: the sessions and partitions of all share groups on this broker.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use common::pool::Charge;
use coordinator_runtime::Groups;
use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use replica_manager::{Partition, Partitions};
use runtime::{
    TaskKind, Tasks,
    budget::{Budget, Class, PoolCollector},
};

use crate::{
    GroupPartitions, MissingStart, ShareGroupStates, ShareReader, ShareServices, ShareStateClient,
    memory::SharePool,
    sessions::{SessionKey, ShareSessions},
};

/// The share groups whose members fetch from this broker.
#[derive(Debug)]
pub struct ShareManager {
    pub partitions: GroupPartitions,
    pub sessions: ShareSessions,
    connections: AtomicU64,
    pub(crate) config: LiveConfig,
    pub(crate) image: SharedImage,
    pub(crate) replicas: Partitions,
    pub(crate) groups: Groups,
    /// The states that this broker stores.
    pub share_states: ShareGroupStates,
    /// Reaches the states on all brokers.
    pub share_client: ShareStateClient,
    /// The memory of records that have not been sent yet. Kafka's fetches use it too.
    pub(crate) responses: Budget,
}

/// The identity of a connection. When it is dropped, the sessions of the connection end.
#[derive(Debug)]
pub struct ShareConnection {
    groups: Arc<ShareManager>,
    pub id: u64,
}

impl ShareManager {
    /// Creates a manager without sessions. [`Self::start`] starts its background tasks.
    pub fn new(
        tasks: &Tasks,
        services: ShareServices,
        groups: Groups,
        share_states: ShareGroupStates,
        responses: Budget,
    ) -> Self {
        Self {
            config: services.config.clone(),
            image: Arc::clone(&services.image),
            replicas: services.partitions.clone(),
            share_client: services.states.clone(),
            partitions: GroupPartitions::new(tasks.clone(), services),
            sessions: ShareSessions::new(SharePool::for_sessions()),
            connections: AtomicU64::new(0),
            groups,
            share_states,
            responses,
        }
    }

    /// Starts to write pending dead letters, and to delete unused groups and states.
    pub fn start(self: &Arc<Self>, tasks: &Tasks) {
        let manager = Arc::clone(self);
        tasks.spawn(TaskKind::Background, "share.dead_letters", move |stop| async move {
            let _ = stop.or(manager.recover_dead_letters()).await;
        });
        let manager = Arc::clone(self);
        tasks.spawn(TaskKind::Background, "groups.expiry", move |stop| async move {
            let work =
                async { tokio::join!(manager.delete_unused_groups(), manager.delete_orphaned_states()) };
            let _ = stop.or(Box::pin(work)).await;
        });
    }

    pub fn report_pools(&self, pools: &mut PoolCollector) {
        self.share_states.report_pools(pools);
        self.partitions.services.memory.report("share_partitions", pools);
        self.sessions.memory.report("share_sessions", pools);
    }

    /// Charges a poll over REST while it waits for records. `None` if the reader has no room.
    pub fn charge_waiting_poll(&self, reader: &ShareReader, bytes: usize) -> Option<Charge> {
        self.sessions.memory.try_charge(reader, bytes)
    }

    /// Returns the identity of a new connection.
    pub fn connect(self: &Arc<Self>) -> ShareConnection {
        let id = self.connections.fetch_add(1, Ordering::Relaxed);
        ShareConnection { groups: Arc::clone(self), id }
    }

    /// Starts loading the state of a partition, unless it is already loaded. The group then skips
    /// expired records.
    pub fn load(self: &Arc<Self>, group_id: &Arc<str>, partition: Arc<Partition>) {
        let groups = Arc::clone(self);
        let group_id = Arc::clone(group_id);
        self.partitions.tasks.spawn(TaskKind::Background, "share.load", move |_| async move {
            let node = ShareReader::new(None, Class::Administrator);
            // After an error, the next fetch or the next search for dead letters loads the state.
            if let Ok(loaded) =
                groups.partitions.get(&node, &group_id, &partition, MissingStart::Refuse).await
            {
                loaded.skip_expired();
            }
        });
    }

    /// Ends a session and releases its records, unless another connection has opened a new session
    /// for the member.
    pub fn close(&self, key: &SessionKey, connection: u64) {
        self.sessions.close(key, connection, || self.release(key));
    }

    /// Releases the records of a session that has ended.
    pub fn release(&self, key: &SessionKey) {
        self.partitions.release(&key.group_id, &key.holder);
    }
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        for key in self.groups.sessions.of_connection(self.id) {
            self.groups.close(&key, self.id);
        }
    }
}
