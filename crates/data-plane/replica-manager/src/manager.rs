//! The replicas of a broker, with the services that work on them.

use std::{ops::Deref, sync::Arc};

use commit_log::disk::Disk;
use metadata_cache::broker_config::LiveConfig;

use crate::{
    partition::{PartitionSettings, PartitionTable},
    recovery::status::RecoveryStatus,
};

/// The entry point for other crates. Clones share the replicas.
#[derive(Debug, Clone)]
pub struct Partitions {
    table: PartitionTable,
    recovery: Arc<RecoveryStatus>,
}

impl Partitions {
    /// Creates a broker's services without any replicas. The logs are on `disk`.
    pub fn new(settings: PartitionSettings, config: LiveConfig, disk: Arc<dyn Disk>) -> Self {
        let table = PartitionTable::new(settings, config, disk);
        Self { table, recovery: Arc::default() }
    }

    pub fn recovery(&self) -> &Arc<RecoveryStatus> {
        &self.recovery
    }
}

impl Deref for Partitions {
    type Target = PartitionTable;

    fn deref(&self) -> &PartitionTable {
        &self.table
    }
}
