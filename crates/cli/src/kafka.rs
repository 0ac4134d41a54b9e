//! Options for commands that use the Kafka protocol.

use std::{sync::Arc, time::Duration};

use clap::ValueEnum;
pub(crate) use cli_support::kafka::{BootstrapArgs, registered_brokers};
use kafka_client::{Acks, Cluster, ClusterError, Compression, ErrorCode, cluster::TopicMetadata};
use tokio::time::Instant;

use crate::{commands::shared::similar_names::suggest_among, exit::Failure};

/// How long to wait for a missing topic, which may have just been created.
const TOPIC_WAIT: Duration = Duration::from_secs(2);

/// Finds a topic. Gives up sooner on a missing topic than on an unresponsive broker, because the
/// name is probably wrong.
pub(crate) async fn find_topic(cluster: &Cluster, name: &str) -> Result<Arc<TopicMetadata>, Failure> {
    let deadline = Instant::now() + TOPIC_WAIT;
    let mut failures = 0;
    loop {
        match cluster.look_up(name).await {
            Err(ClusterError::Topic { .. }) if Instant::now() < deadline => {
                failures += 1;
                tokio::time::sleep(cluster.backoff(failures)).await;
            }
            Err(error @ ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => {
                let topics = cluster.refresh_all().await.map(|all| all.topics).unwrap_or_default();
                return Err(suggest_among(error.into(), name, topics.values().map(|topic| &*topic.name)));
            }
            result => return Ok(result?),
        }
    }
}

/// When a record counts as written. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum AcksArg {
    /// Wait until all in-sync replicas have stored the record
    #[default]
    #[value(alias = "-1")]
    All,
    /// Wait until the leader has stored the record
    #[value(name = "1", alias = "leader")]
    Leader,
    /// Do not wait for an acknowledgement
    #[value(name = "0", alias = "none")]
    None,
}

impl From<AcksArg> for Acks {
    fn from(acks: AcksArg) -> Self {
        match acks {
            AcksArg::All => Self::All,
            AcksArg::Leader => Self::Leader,
            AcksArg::None => Self::None,
        }
    }
}

/// Compression of batches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
#[allow(missing_docs, reason = "the names need no description in the help")]
pub(crate) enum CompressionArg {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<CompressionArg> for Compression {
    fn from(compression: CompressionArg) -> Self {
        match compression {
            CompressionArg::None => Self::None,
            CompressionArg::Gzip => Self::Gzip,
            CompressionArg::Snappy => Self::Snappy,
            CompressionArg::Lz4 => Self::Lz4,
            CompressionArg::Zstd => Self::Zstd,
        }
    }
}
