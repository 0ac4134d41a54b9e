//! The metadata node of `dmq dev`, which shares a process with the only broker of its cluster.

use std::sync::Arc;

use runtime::{StartError, Tasks};
use settings::services_json::ClusterConfig;
use transport::Listener;

use super::{Node, NodeConfig};
use crate::{http::ColdRoutes, metrics::Metrics, store::Store};

/// A metadata node without signal handlers, TLS or options from the environment.
///
/// Each new topic gets one replica, so that applications that ask for three work unchanged.
pub struct EmbeddedNode {
    node: Node,
    tasks: Tasks,
}

impl EmbeddedNode {
    /// Starts the first metadata node of `config` on a port that is already open.
    pub async fn start(
        config: &ClusterConfig,
        listener: Listener,
        tasks: &Tasks,
    ) -> Result<Self, StartError> {
        let missing = || StartError::Configuration("the cluster has no metadata node".to_owned());
        let entry = config.metadata_nodes.first().ok_or_else(missing)?;
        let config = NodeConfig { replication_factor_cap: Some(1), ..NodeConfig::new(config, entry) };
        let metrics = Arc::new(Metrics::default());
        let store = Store::open(config.store(), metrics.store.clone()).await?;
        let node = Node::start_on(listener, store, config, metrics, ColdRoutes::new(), tasks).await?;
        Ok(Self { node, tasks: tasks.clone() })
    }

    /// Runs the node until the shutdown of its tasks is requested, and ends them.
    pub async fn serve(self) -> Result<(), StartError> {
        self.node.serve(&self.tasks).await.map(drop)
    }
}

impl std::fmt::Debug for EmbeddedNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EmbeddedNode").finish_non_exhaustive()
    }
}
