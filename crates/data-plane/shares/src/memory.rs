//! The memory that a leader keeps for share groups, and [`ShareReader`], the client that pays.

use std::sync::Arc;

use access::WorkOwner;
use common::pool::{Charge, Class, Owner, Pool};
use kafka_wire::ErrorCode;
use runtime::{budget::PoolCollector, memory::MemoryShare};

/// The error of a partition whose state does not fit into the reader's share. Clients retry.
pub const NO_MEMORY: ErrorCode = ErrorCode::THROTTLING_QUOTA_EXCEEDED;

/// The message for [`ErrorCode::THROTTLING_QUOTA_EXCEEDED`] from a share partition.
pub const SHARE_MEMORY_EXHAUSTED: &str = "the user's share of the pool `share_partitions` is full on the \
     leader of the partition; read fewer groups and partitions at the same time, or retry later";

/// A client that receives or acknowledges records. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ShareReader {
    /// `None` for a node.
    pub(crate) user: Option<Arc<WorkOwner>>,
    pub(crate) owner: Owner,
    pub(crate) class: Class,
}

impl ShareReader {
    /// Creates a reader. `user` is `None` for a node.
    pub fn new(user: Option<WorkOwner>, class: Class) -> Self {
        let owner = user.as_ref().map_or(Owner::Cluster, WorkOwner::pool_owner);
        Self { user: user.map(Arc::new), owner, class }
    }

    /// Returns the user, or `None` for a node.
    pub fn user(&self) -> Option<&WorkOwner> {
        self.user.as_deref()
    }
}

/// A pool with a fixed size. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SharePool {
    pool: Pool,
    pub(crate) max_bytes: usize,
}

impl SharePool {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { pool: Pool::default(), max_bytes }
    }

    pub(crate) fn for_partitions() -> Self {
        Self::new(MemoryShare::SharePartitions.bytes())
    }

    pub(crate) fn for_sessions() -> Self {
        Self::new(MemoryShare::ShareSessions.bytes())
    }

    /// Returns how many more bytes a reader can get.
    pub(crate) fn room(&self, reader: &ShareReader) -> usize {
        self.pool.read(|shares| shares.room(&reader.owner, reader.class, self.max_bytes))
    }

    /// Charges a reader if it has room. Nodes always have, because pending dead letters must be
    /// written.
    pub(crate) fn try_charge(&self, reader: &ShareReader, bytes: usize) -> Option<Charge> {
        if reader.user.is_none() {
            return Some(self.pool.charge(&reader.owner, bytes));
        }
        self.pool.try_charge(&reader.owner, reader.class, bytes, self.max_bytes)
    }

    pub(crate) fn report(&self, name: &'static str, pools: &mut PoolCollector) {
        let Self { pool, max_bytes } = self.clone();
        pools.add(name, move || pool.usage(max_bytes));
    }
}
