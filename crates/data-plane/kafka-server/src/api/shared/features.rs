//! Features that Kafka clients see.

pub(crate) use http_api::features::FEATURE_NAME as FEATURE;

/// Indicates to clients that groups can use the consumer protocol (KIP-848).
const GROUP_VERSION: (&str, i16) = ("group.version", 1);

/// Indicates to clients that each transaction has its own epoch, and that brokers add partitions to
/// it (KIP-890).
const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 2);

/// Indicates to tools that share groups (KIP-932) and their dead letters (KIP-1191) are enabled.
const SHARE_VERSION: (&str, i16) = ("share.version", 2);

/// Indicates to tools that streams groups are enabled (KIP-1071).
const STREAMS_VERSION: (&str, i16) = ("streams.version", 1);

/// The features that have only one level, each with that level. Clients cannot change them.
pub(crate) const FIXED_FEATURES: [(&str, i16); 4] =
    [GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION];

/// Converts a feature level to the type in Kafka's protocol.
pub(crate) fn level_number(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}
