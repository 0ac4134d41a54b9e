//! A metadata node with an in-memory database.

use std::time::Duration;

use common::NodeId;
use metadata_node::simulation::{MemoryDatabase, MemoryFault, SimulatedNode};
use settings::services_json::ClusterConfig;

use super::{Server, ServerMain};
use crate::{machine::Process, plan::Plan};

/// A metadata node.
pub(crate) struct MetadataServer {
    options: SimulatedNode,
    commit_time: Duration,
    /// When the slow-disk fault ends, if one is active.
    slow_until_ms: Option<u64>,
    failed_until_ms: Option<u64>,
    /// The node's own database, kept here while the node uses a substitute.
    own_database: Option<MemoryDatabase>,
    /// Whether the node is removed from the quorum during the run, after which it refuses to start.
    is_replaced: bool,
}

impl MetadataServer {
    pub(crate) fn new(id: u16, cluster: &ClusterConfig, plan: &Plan) -> Self {
        let database = MemoryDatabase::default();
        let commit_time = Duration::from_millis(plan.commit_ms);
        database.set_commit_time(commit_time);
        let options = SimulatedNode {
            cluster: cluster.clone(),
            id: NodeId(id.into()),
            database,
            snapshot_entries: plan.snapshot_entries,
        };
        Self {
            options,
            commit_time,
            slow_until_ms: None,
            failed_until_ms: None,
            own_database: None,
            is_replaced: plan.replaced_node == Some(id),
        }
    }

    pub(super) fn start(&mut self, process: Process) -> ServerMain {
        let tasks = process.tasks.clone();
        self.options.clone().run(tasks, move |probe| process.observe(probe))
    }

    pub(super) fn crash(&mut self) {
        self.options.database.crash();
    }

    pub(crate) fn database(&self) -> &MemoryDatabase {
        &self.options.database
    }

    /// No fault of its database may end a node.
    pub(super) fn may_fail(&self) -> bool {
        self.is_replaced
    }

    /// Uses this database and this interval of snapshots from the next start on.
    pub(crate) fn restore_database(&mut self, copy: MemoryDatabase, snapshot_entries: u64) {
        copy.set_commit_time(self.commit_time);
        self.options.database = copy;
        self.options.snapshot_entries = snapshot_entries;
    }

    pub(super) fn replace_database(&mut self) {
        let own = std::mem::take(&mut self.options.database);
        self.own_database.get_or_insert(own);
    }

    /// Restores the node's own database and clears its faults.
    pub(super) fn return_database(&mut self) {
        let Some(own) = self.own_database.take() else { return };
        self.options.database = own;
        self.end_faults(u64::MAX);
        self.options.database.set_fault(None);
        self.options.database.set_commit_time(self.commit_time);
    }

    pub(super) fn end_faults(&mut self, now_ms: u64) {
        if self.failed_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some() {
            self.options.database.set_fault(None);
        }
        if self.slow_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some() {
            self.options.database.set_commit_time(self.commit_time);
        }
    }

    pub(super) fn slow_disk(&mut self, commit_ms: u64, until_ms: u64) {
        self.slow_until_ms = Some(until_ms);
        self.options.database.set_commit_time(Duration::from_millis(commit_ms));
    }

    pub(super) fn fail_database(&mut self, fault: MemoryFault, until_ms: u64) {
        self.failed_until_ms = Some(until_ms);
        self.options.database.set_fault(Some(fault));
    }
}

/// The faults of databases. They do not affect brokers.
impl Server {
    /// Gives a stopped metadata node an empty database.
    pub(crate) fn replace_database(&mut self) {
        if let Self::Metadata(server) = self {
            server.replace_database();
        }
    }

    /// Gives a stopped metadata node its own database back.
    pub(crate) fn return_database(&mut self) {
        if let Self::Metadata(server) = self {
            server.return_database();
        }
    }

    /// Calls `change` with the database of a metadata node.
    pub(crate) fn with_database(&self, change: impl FnOnce(&MemoryDatabase)) {
        if let Self::Metadata(server) = self {
            change(server.database());
        }
    }

    /// Makes the database of a metadata node unusable for a while.
    pub(crate) fn fail_database(&mut self, fault: MemoryFault, until_ms: u64) {
        if let Self::Metadata(server) = self {
            server.fail_database(fault, until_ms);
        }
    }
}
