//! [`Mirror`]: a mirror with connections to both clusters.

use std::{cell::RefCell, path::PathBuf, sync::Arc, time::Duration};

use backup::{Controllers, cut::Source};
use kafka_client::{Address, ClusterOptions, ConnectionOptions, ForeignCluster, cluster::TopicMetadata};
use runtime::clock::unix_ms;
use tokio::time::Instant;

use crate::{
    MirrorError,
    copier::Copier,
    definition::{MirrorDefinition, MirroredTopic},
    deleted_keys,
    follower::{Exchange, Follower},
    partition_copy::CopyClients,
    schemas,
    store::MirrorStore,
};

/// How long to wait for a leader at the source.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval at which the copier reads the follower's decisions.
const EXCHANGE_INTERVAL: Duration = Duration::from_millis(100);

/// A mirror with connections to both clusters.
#[derive(Debug)]
pub struct Mirror {
    pub name: String,
    pub definition: MirrorDefinition,
    /// The cluster being copied from.
    pub source: Source,
    /// The TLS settings and the login for the source.
    pub source_access: Arc<ForeignCluster>,
    /// The file with these settings, which also has those for the source's registry.
    pub source_config: Option<PathBuf>,
    /// The cluster that receives the records.
    pub target: Source,
    /// Clients for the target cluster's REST APIs.
    pub controllers: Controllers,
    /// The state of all mirrors.
    pub store: MirrorStore,
}

impl Mirror {
    /// Discovers the target's brokers. The source is connected on demand.
    ///
    /// # Errors
    /// Returns an error if an address of the source is invalid, or if no metadata node responds.
    pub async fn connect(
        name: String,
        definition: MirrorDefinition,
        controllers: Controllers,
    ) -> Result<Self, MirrorError> {
        Self::connect_with(name, definition, controllers, None).await
    }

    async fn connect_with(
        name: String,
        definition: MirrorDefinition,
        controllers: Controllers,
        source_config: Option<PathBuf>,
    ) -> Result<Self, MirrorError> {
        let addresses = definition.source.iter().map(|address| address.parse::<Address>());
        let addresses = addresses.collect::<Result<Vec<_>, _>>();
        let addresses = addresses.map_err(|error| MirrorError::Request(error.to_string()))?;
        let client_id = format!("{}{name}", common::pool::MIRROR_CLIENT_IDS);
        let connection = ConnectionOptions { client_id, ..ConnectionOptions::default() };
        let options = ClusterOptions { connection, max_block: SOURCE_TIMEOUT, ..ClusterOptions::default() };
        let source_config = source_config.or_else(|| definition.source_config.clone());
        let source_access = ForeignCluster::new(addresses, source_config.clone());
        let source = Source { cluster: source_access.client(options), controllers: None };
        let target = Source::find(controllers.clone()).await?;
        let store = MirrorStore::new(controllers.metadata.clone());
        Ok(Self { name, definition, source, source_access, source_config, target, controllers, store })
    }

    /// Connects to both clusters of an existing mirror.
    ///
    /// # Errors
    /// Returns the same errors as [`connect`](Self::connect), and an error if the mirror does not
    /// exist.
    pub async fn open(name: &str, controllers: Controllers) -> Result<Self, MirrorError> {
        Self::open_with(name, controllers, None).await
    }

    /// Like [`open`](Self::open), but `source_config` replaces the stored path for this process.
    ///
    /// # Errors
    /// Returns the same errors as [`open`](Self::open).
    pub async fn open_with(
        name: &str,
        controllers: Controllers,
        source_config: Option<PathBuf>,
    ) -> Result<Self, MirrorError> {
        let store = MirrorStore::new(controllers.metadata.clone());
        let definition = store.definition(name).await?.value;
        Self::connect_with(name.to_owned(), definition, controllers, source_config).await
    }

    /// The initial state for a topic that has not been copied yet.
    pub(crate) fn new_topic(&self, topic: &TopicMetadata) -> MirroredTopic {
        MirroredTopic {
            name: format!("{}{}", self.definition.prefix, topic.name),
            source_id: topic.id,
            caught_up_ms: unix_ms(),
            ..MirroredTopic::default()
        }
    }

    /// Copies until the mirror is stopped, deleted or changed. It is safe, but wasteful, for
    /// several processes to do this concurrently. See [`runner`](crate::runner).
    pub async fn copy(&self) {
        let exchange = RefCell::new(Exchange::default());
        let clients = CopyClients {
            mirror: self.name.as_str().into(),
            source: self.source.cluster.clone(),
            controllers: self.controllers.clone(),
        };
        let mut copier = Copier::new(clients, self.definition.bytes_per_second);
        tokio::select! {
            () = Follower::new(self, &exchange).run() => {}
            () = Box::pin(deleted_keys::watch(self)) => {}
            () = Box::pin(schemas::follow(self)) => {}
            () = copy_records(&mut copier, &exchange) => {}
        }
    }
}

/// Copies records according to the decisions of the follower. Never returns.
async fn copy_records(copier: &mut Copier, exchange: &RefCell<Exchange>) {
    let mut next_exchange = Instant::now();
    loop {
        if Instant::now() >= next_exchange {
            next_exchange = Instant::now() + EXCHANGE_INTERVAL;
            let mut exchange = exchange.borrow_mut();
            if let Some(plan) = exchange.plan.take() {
                copier.follow(plan);
            }
            copier.exclude(&exchange.excluded);
            exchange.copied = copier.topics();
            exchange.reports.extend(copier.take_reports());
        }
        if let Some(start) = copier.advance().await {
            copier.fetch(start).await;
        }
    }
}
