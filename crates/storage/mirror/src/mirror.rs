//! [`Mirror`]: a mirror with connections to both clusters.

use std::{path::PathBuf, sync::Arc, time::Duration};

use backup::{Controllers, cut::Source};
use kafka_client::{Address, ClusterOptions, ConnectionOptions, ForeignCluster, cluster::TopicMetadata};
use runtime::clock::unix_ms;

use crate::{
    MirrorError,
    definition::{MirrorDefinition, MirroredTopic},
    store::MirrorStore,
};

/// How long to wait for a leader at the source.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);

/// A mirror with connections to both clusters.
#[derive(Debug)]
pub struct Mirror {
    pub name: String,
    pub definition: MirrorDefinition,
    /// The cluster being copied from.
    pub source: Source,
    /// The TLS settings and the login for the source.
    pub source_access: Arc<ForeignCluster>,
    /// The file with these settings, which also has those for other services of the source.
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

    /// Logs that a change at the source was not copied. The caller tries again.
    pub fn warn_not_followed(&self, error: &MirrorError) {
        tracing::warn!(event = "mirror.not_followed", mirror = %self.name, "{error}");
    }
}
