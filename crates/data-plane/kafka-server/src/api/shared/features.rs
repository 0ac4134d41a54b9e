//! Features that Kafka clients see.

pub(crate) use http_api::features::FEATURE_NAME as FEATURE;
use kafka_wire::ApiKey;
use metadata_core::command::{SHARE_GROUPS_LEVEL, TRANSACTIONS_LEVEL};

/// Indicates to clients that groups can use the consumer protocol (KIP-848).
const GROUP_VERSION: (&str, i16) = ("group.version", 1);

/// Indicates to clients that each transaction has its own epoch, and that brokers add partitions to
/// it (KIP-890).
const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 2);

/// Returns the features that have only one level, each with that level. They depend on the feature
/// level of the cluster, and clients cannot change them.
pub(crate) fn fixed_features(feature_level: u16) -> impl Iterator<Item = (&'static str, i16)> {
    let transactions = (feature_level >= TRANSACTIONS_LEVEL).then_some(TRANSACTION_VERSION);
    [GROUP_VERSION].into_iter().chain(transactions)
}

/// Whether the cluster supports an API. Earlier releases cannot read share group records.
pub(crate) fn is_supported(key: ApiKey, feature_level: u16) -> bool {
    feature_level >= SHARE_GROUPS_LEVEL || !is_for_share_groups(key)
}

fn is_for_share_groups(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::ShareGroupHeartbeat
            | ApiKey::ShareGroupDescribe
            | ApiKey::ShareFetch
            | ApiKey::ShareAcknowledge
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::AlterShareGroupOffsets
            | ApiKey::DeleteShareGroupOffsets
            | ApiKey::InitializeShareGroupState
            | ApiKey::ReadShareGroupState
            | ApiKey::WriteShareGroupState
            | ApiKey::DeleteShareGroupState
            | ApiKey::ReadShareGroupStateSummary
    )
}

/// Converts a feature level to the type in Kafka's protocol.
pub(crate) fn level_number(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}
