//! Features that Kafka clients see.

pub(crate) use http_api::features::FEATURE_NAME as FEATURE;

/// Indicates to clients that groups can use the consumer protocol (KIP-848).
const GROUP_VERSION: (&str, i16) = ("group.version", 1);

/// Indicates to clients that each transaction has its own epoch, and that brokers add partitions to
/// it (KIP-890).
const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 2);

/// The features that have only one level, each with that level. Clients cannot change them.
pub(crate) const FIXED_FEATURES: [(&str, i16); 2] = [GROUP_VERSION, TRANSACTION_VERSION];

/// Converts a feature level to the type in Kafka's protocol.
pub(crate) fn level_number(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}
