//! Options for commands that use the Kafka protocol.

use clap::ValueEnum;
pub(crate) use cli_support::kafka::BootstrapArgs;
use kafka_client::{Acks, Compression};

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
