//! The Kafka release, the APIs and the records for which code is generated.

/// The Kafka release whose schemas are used.
pub(super) const KAFKA_VERSION: &str = "4.4.0";

/// The file that lists the APIs. It is read as text, because it does not compile until the
/// messages of a new API exist.
pub(super) const REGISTRY: &str = "crates/protocol/kafka-wire/src/registry.rs";

/// Returns the names of the APIs in the text of [`REGISTRY`].
pub(super) fn api_names(registry: &str) -> impl Iterator<Item = &str> {
    let rows = registry.lines().skip_while(|line| !line.starts_with("static SUPPORTED_APIS"));
    let rows = rows.take_while(|line| *line != "];");
    rows.filter_map(|row| Some(row.split_once("ApiKey::")?.1.split_once(',')?.0))
}

/// The internal topics whose records the broker reads or writes.
pub(super) const INTERNAL_TOPICS: &[InternalTopic] = &[
    InternalTopic {
        name: "__consumer_offsets",
        module: "group_records",
        artifact: "kafka-group-coordinator",
        records: GROUP_RECORDS,
    },
    InternalTopic {
        name: "__transaction_state",
        module: "transaction_records",
        artifact: "kafka-transaction-coordinator",
        records: &["TransactionLog"],
    },
    InternalTopic {
        name: "__share_group_state",
        module: "share_state_records",
        artifact: "kafka-share-coordinator",
        records: &["ShareSnapshot"],
    },
];

/// An internal topic of a coordinator.
pub(super) struct InternalTopic {
    pub(super) name: &'static str,
    /// The module of the generated code in `kafka-wire`.
    pub(super) module: &'static str,
    /// The jar that contains the schemas.
    pub(super) artifact: &'static str,
    pub(super) records: &'static [&'static str],
}

/// Classic groups, offsets, KIP-848 groups, share groups and streams groups.
const GROUP_RECORDS: &[&str] = &[
    "LegacyOffsetCommit",
    "OffsetCommit",
    "GroupMetadata",
    "ConsumerGroupMetadata",
    "ConsumerGroupPartitionMetadata",
    "ConsumerGroupMemberMetadata",
    "ConsumerGroupTargetAssignmentMetadata",
    "ConsumerGroupTargetAssignmentMember",
    "ConsumerGroupCurrentMemberAssignment",
    "ConsumerGroupRegularExpression",
    "ShareGroupMemberMetadata",
    "ShareGroupMetadata",
    "ShareGroupTargetAssignmentMetadata",
    "ShareGroupTargetAssignmentMember",
    "ShareGroupCurrentMemberAssignment",
    "ShareGroupStatePartitionMetadata",
    "StreamsGroupMetadata",
    "StreamsGroupMemberMetadata",
    "StreamsGroupTargetAssignmentMetadata",
    "StreamsGroupTargetAssignmentMember",
    "StreamsGroupCurrentMemberAssignment",
    "StreamsGroupTopology",
];

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    #[test]
    fn the_registry_names_the_apis_that_have_messages() {
        let registry = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(REGISTRY);
        let table = fs::read_to_string(registry.with_file_name("messages/table.rs")).unwrap();
        let generated: Vec<&str> = table.split('"').skip(1).step_by(2).collect();
        assert_eq!(api_names(&fs::read_to_string(registry).unwrap()).collect::<Vec<_>>(), generated);
    }
}
