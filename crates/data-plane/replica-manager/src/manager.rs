//! The replicas of a broker, with the services that work on them.

use std::{
    ops::Deref,
    sync::{Arc, atomic::AtomicBool},
};

use commit_log::disk::Disk;
use metadata_cache::broker_config::LiveConfig;

use crate::{
    cleanup::cleaner::Cleaner,
    directories::LogDirs,
    maintenance::open_transactions::OpenTransactions,
    partition::{PartitionSettings, PartitionTable, throttle::Quota},
    recovery::status::RecoveryStatus,
    tier::Tiers,
};

/// The entry point for other crates. Clones share the replicas.
#[derive(Debug, Clone)]
pub struct Partitions {
    table: PartitionTable,
    /// Whether the replicas that were on disk at the start have been added to the table.
    pub(crate) is_loaded: Arc<AtomicBool>,
    log_dirs: LogDirs,
    leader_quota: Arc<Quota>,
    recovery: Arc<RecoveryStatus>,
    cleaner: Arc<Cleaner>,
    open_transactions: Arc<OpenTransactions>,
}

impl Partitions {
    /// Creates a broker's services without any replicas. The logs are on `disk`.
    pub fn new(settings: PartitionSettings, config: LiveConfig, disk: Arc<dyn Disk>) -> Self {
        let leader_quota = Arc::new(Quota::for_leader(&config));
        let table = PartitionTable::new(settings, config, disk);
        Self {
            table,
            is_loaded: Arc::default(),
            log_dirs: LogDirs::default(),
            leader_quota,
            recovery: Arc::default(),
            cleaner: Arc::default(),
            open_transactions: Arc::default(),
        }
    }

    /// Returns the data directories, and the moves of replicas between them.
    pub fn log_dirs(&self) -> &LogDirs {
        &self.log_dirs
    }

    pub fn cleaner(&self) -> &Arc<Cleaner> {
        &self.cleaner
    }

    pub fn tiers(&self) -> &Arc<Tiers> {
        &self.cleaner.tiers
    }

    pub fn open_transactions(&self) -> &OpenTransactions {
        &self.open_transactions
    }

    /// Returns the bandwidth limit for serving throttled followers.
    pub fn leader_quota(&self) -> &Quota {
        &self.leader_quota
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
