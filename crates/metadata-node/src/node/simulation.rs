//! Runs a metadata node on a simulated host, with a database in memory. The crate `sim` uses it.

use common::{Broker, BrokerEpoch, BrokerId, BrokerStatus, NodeId};
use futures_util::future::BoxFuture;
use runtime::{StartError, Tasks};
use settings::services_json::ClusterConfig;

use super::{Node, NodeConfig, OpeningStore, timings};
use crate::raft::Consensus;

pub use crate::store::memory::{MemoryDatabase, MemoryFault};

/// A node that can be started.
#[derive(Debug, Clone)]
pub struct SimulatedNode {
    pub cluster: ClusterConfig,
    /// The id of the node. `cluster` must contain it.
    pub id: NodeId,
    /// Its database, which outlives the process.
    pub database: MemoryDatabase,
    /// The number of log entries between two snapshots. A quarter as many entries are retained in
    /// the log after a snapshot.
    pub snapshot_entries: u64,
}

/// The state of a running node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeState {
    /// The highest term that the node knows.
    pub term: u64,
    /// Whether the node leads this term.
    pub is_leader: bool,
    /// The index of the last applied log entry.
    pub applied: u64,
    /// The digest of the applied metadata and keys. It depends only on the applied entries.
    pub digest: u64,
    /// The brokers that are ONLINE in the applied metadata.
    pub online_brokers: Vec<BrokerId>,
    /// All registrations in the applied metadata.
    pub registrations: Vec<(BrokerId, BrokerEpoch)>,
    /// The registrations that are demoted in the applied metadata.
    pub demoted: Vec<(BrokerId, BrokerEpoch)>,
    /// The number of partitions with replicas outside the ISR in the applied metadata.
    pub under_replicated: usize,
}

/// Observes a running node. The node cannot shut down gracefully while a probe exists.
pub struct NodeProbe(Consensus);

impl NodeProbe {
    pub fn state(&self) -> NodeState {
        let hint = self.0.watch_leader().borrow().clone();
        let (applied, digest) = self.0.state_digest();
        let online_brokers = self.0.read(|state| {
            let online = state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
            online.map(|broker| broker.broker_id).collect()
        });
        let (registrations, demoted) = self.0.read(|state| {
            let id = |broker: &Broker| (broker.broker_id, broker.broker_epoch);
            let demoted = state.brokers().filter(|broker| broker.demotion.is_some());
            (state.brokers().map(id).collect(), demoted.map(id).collect())
        });
        let under_replicated = self.0.read(|state| state.under_replicated_partitions());
        let term = hint.term.0;
        let is_leader = hint.is_self;
        NodeState {
            term,
            is_leader,
            applied,
            digest,
            online_brokers,
            registrations,
            demoted,
            under_replicated,
        }
    }
}

impl SimulatedNode {
    /// Runs the node until the shutdown of `tasks` is requested, or until its database replaces a
    /// lost one and it must be started again. Passes a probe to `observe` after the start.
    pub fn run(
        self,
        tasks: Tasks,
        observe: impl FnOnce(NodeProbe) + Send + 'static,
    ) -> BoxFuture<'static, Result<(), StartError>> {
        Box::pin(async move {
            let config = self.config()?;
            let database = self.database;
            let open = move |config, observer| -> OpeningStore {
                let database = database.clone();
                Box::pin(async move { database.open(config, observer).await })
            };
            let Some(node) = Node::start(config, &open, &tasks).await? else { return Ok(()) };
            observe(NodeProbe(node.consensus.clone()));
            node.serve(&tasks).await.map(drop)
        })
    }

    fn config(&self) -> Result<NodeConfig, StartError> {
        let unknown = || StartError::Configuration(format!("metadata node {} is unknown", self.id));
        let entry = self.cluster.metadata_node(self.id).ok_or_else(unknown)?;
        let mut timings = timings(&self.cluster);
        timings.snapshot_entries = self.snapshot_entries;
        timings.kept_entries = self.snapshot_entries / 4;
        Ok(NodeConfig { timings, ..NodeConfig::new(&self.cluster, entry) })
    }
}
