//! [`ShareGroups`]: the sessions and partitions of all share groups on this broker.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use replica_manager::partition::Partition;
use runtime::{
    TaskKind,
    budget::{Class, PoolCollector},
};

use super::{
    GroupPartitions, MissingStart, ShareReader,
    memory::SharePool,
    sessions::{SessionKey, ShareSessions},
};

/// The share groups whose members fetch from this broker.
#[derive(Debug)]
pub(crate) struct ShareGroups {
    pub(crate) partitions: GroupPartitions,
    pub(crate) sessions: ShareSessions,
    connections: AtomicU64,
}

/// The identity of a connection. When it is dropped, the sessions of the connection end.
#[derive(Debug)]
pub(crate) struct ShareConnection {
    groups: Arc<ShareGroups>,
    pub(crate) id: u64,
}

impl ShareGroups {
    pub(crate) fn new(partitions: GroupPartitions) -> Self {
        Self {
            partitions,
            sessions: ShareSessions::new(SharePool::for_sessions()),
            connections: AtomicU64::new(0),
        }
    }

    pub(crate) fn report_pools(&self, pools: &mut PoolCollector) {
        self.partitions.services.memory.report("share_partitions", pools);
        self.sessions.memory.report("share_sessions", pools);
    }

    /// Returns the identity of a new connection.
    pub(crate) fn connect(self: &Arc<Self>) -> ShareConnection {
        let id = self.connections.fetch_add(1, Ordering::Relaxed);
        ShareConnection { groups: Arc::clone(self), id }
    }

    /// Starts loading the state of a partition, unless it is already loaded. The group then skips
    /// expired records.
    pub(crate) fn load(self: &Arc<Self>, group_id: &Arc<str>, partition: Arc<Partition>) {
        let (groups, group_id) = (Arc::clone(self), Arc::clone(group_id));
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
    pub(crate) fn close(&self, key: &SessionKey, connection: u64) {
        self.sessions.close(key, connection, || self.release(key));
    }

    /// Releases the records of a session that has ended.
    pub(crate) fn release(&self, key: &SessionKey) {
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
