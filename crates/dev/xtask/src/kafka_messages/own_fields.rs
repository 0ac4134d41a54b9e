//! Fields that only DistributedMQ uses. They are tagged, so that other brokers and clients skip
//! them (KIP-482).

use super::schema::{Field, Schema};

/// Each entry holds the message name, the structure that contains the field (the message itself for
/// top-level fields), and the field in schema file syntax. Kafka's tags start at 0; this project's
/// start at 1000.
const OWN_FIELDS: &[(&str, &str, &str)] = &[
    (
        "ProduceResponse",
        "PartitionProduceResponse",
        r#"{"name": "NothingAppended", "type": "bool", "versions": "9+", "taggedVersions": "9+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // Proves that the sender is the broker with the id in `ReplicaId`.
    (
        "FetchRequest",
        "ReplicaState",
        r#"{"name": "Proof", "type": "bytes", "versions": "15+", "taggedVersions": "15+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // Proves that the sender is a broker.
    (
        "WriteTxnMarkersRequest",
        "WriteTxnMarkersRequest",
        r#"{"name": "Proof", "type": "bytes", "versions": "1+", "taggedVersions": "1+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // The user whose share of the coordinator's memory the transactional id uses.
    (
        "TransactionLogValue",
        "TransactionLogValue",
        r#"{"name": "Owner", "type": "string", "versions": "1+", "taggedVersions": "1+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // The user whose share of the memory an entry uses: `Owner::to_digest`.
    (
        "OffsetCommitValue",
        "OffsetCommitValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "4+", "taggedVersions": "4+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "GroupMetadataValue",
        "MemberMetadata",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "4+", "taggedVersions": "4+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "ConsumerGroupMemberMetadataValue",
        "ConsumerGroupMemberMetadataValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "ConsumerGroupRegularExpressionValue",
        "ConsumerGroupRegularExpressionValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "ShareGroupMemberMetadataValue",
        "ShareGroupMemberMetadataValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "ShareGroupStatePartitionMetadataValue",
        "ShareGroupStatePartitionMetadataValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "StreamsGroupMemberMetadataValue",
        "StreamsGroupMemberMetadataValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "StreamsGroupTopologyValue",
        "StreamsGroupTopologyValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "ShareSnapshotValue",
        "ShareSnapshotValue",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "InitializeShareGroupStateRequest",
        "InitializeShareGroupStateRequest",
        r#"{"name": "OwnerDigest", "type": "int64", "versions": "0+", "taggedVersions": "0+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // Whether that user can use the reserve of administrators.
    (
        "InitializeShareGroupStateRequest",
        "InitializeShareGroupStateRequest",
        r#"{"name": "IsAdministrator", "type": "bool", "versions": "0+", "taggedVersions": "0+", "tag": 1001,
            "ignorable": true}"#,
    ),
    // The member that has asked a streams group to stop. Kafka forgets it in a failover.
    (
        "StreamsGroupMetadataValue",
        "StreamsGroupMetadataValue",
        r#"{"name": "ShutdownRequestedBy", "type": "string", "versions": "0+", "taggedVersions": "0+",
            "tag": 1000, "ignorable": true}"#,
    ),
    // Kafka has the expiry only in version 1, which has no tagged fields for the owner.
    (
        "OffsetCommitValue",
        "OffsetCommitValue",
        r#"{"name": "ExpireTimestampMs", "type": "int64", "versions": "4+", "taggedVersions": "4+", "tag": 1001,
            "default": -1, "ignorable": true}"#,
    ),
    // The records that were deleted before the group read them, and when it last skipped some.
    (
        "OffsetCommitValue",
        "OffsetCommitValue",
        r#"{"name": "SkippedRecords", "type": "int64", "versions": "4+", "taggedVersions": "4+", "tag": 1002,
            "ignorable": true}"#,
    ),
    (
        "OffsetCommitValue",
        "OffsetCommitValue",
        r#"{"name": "SkippedAtMs", "type": "int64", "versions": "4+", "taggedVersions": "4+", "tag": 1003,
            "ignorable": true}"#,
    ),
    // The last use of the newest transactional id that the partition has evicted.
    (
        "TransactionLogValue",
        "TransactionLogValue",
        r#"{"name": "EvictedUntilMs", "type": "int64", "versions": "1+", "taggedVersions": "1+", "tag": 1001,
            "default": -1, "ignorable": true}"#,
    ),
    // Markers go to the topic that has the records, even if another one has taken its name.
    (
        "AddPartitionsToTxnRequest",
        "AddPartitionsToTxnTopic",
        r#"{"name": "TopicId", "type": "uuid", "versions": "4+", "taggedVersions": "4+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "WriteTxnMarkersRequest",
        "WritableTxnMarkerTopic",
        r#"{"name": "TopicId", "type": "uuid", "versions": "1+", "taggedVersions": "1+", "tag": 1000,
            "ignorable": true}"#,
    ),
    (
        "TransactionLogValue",
        "PartitionsSchema",
        r#"{"name": "TopicId", "type": "uuid", "versions": "1+", "taggedVersions": "1+", "tag": 1000,
            "ignorable": true}"#,
    ),
    // The markers of earlier transactions for deleted topics that can be restored.
    (
        "TransactionLogValue",
        "TransactionLogValue",
        r#"{"name": "PostponedMarkers", "type": "[]PostponedMarkersSchema", "versions": "1+",
            "taggedVersions": "1+", "tag": 1002, "ignorable": true, "fields": [
            {"name": "Topic", "type": "string", "versions": "1+"},
            {"name": "TopicId", "type": "uuid", "versions": "1+"},
            {"name": "PartitionIds", "type": "[]int32", "versions": "1+"},
            {"name": "ProducerId", "type": "int64", "versions": "1+"},
            {"name": "ProducerEpoch", "type": "int16", "versions": "1+"},
            {"name": "Committed", "type": "bool", "versions": "1+"},
            {"name": "TransactionVersion", "type": "int16", "versions": "1+"}]}"#,
    ),
    // The key of a share partition's leases, and the owner of its dead letters.
    (
        "ShareSnapshotValue",
        "ShareSnapshotValue",
        r#"{"name": "LeaderData", "type": "bytes", "versions": "0+", "taggedVersions": "0+", "tag": 1001,
            "ignorable": true}"#,
    ),
    (
        "WriteShareGroupStateRequest",
        "PartitionData",
        r#"{"name": "LeaderData", "type": "bytes", "versions": "0+", "taggedVersions": "0+", "tag": 1001,
            "ignorable": true}"#,
    ),
    (
        "ReadShareGroupStateResponse",
        "PartitionResult",
        r#"{"name": "LeaderData", "type": "bytes", "versions": "0+", "taggedVersions": "0+", "tag": 1001,
            "ignorable": true}"#,
    ),
];

/// Adds this project's own fields to a message schema.
pub(super) fn add(schema: &mut Schema) -> Result<(), String> {
    for (_, structure, field) in OWN_FIELDS.iter().filter(|(message, ..)| *message == schema.name) {
        let field: Field = serde_json::from_str(field)
            .map_err(|error| format!("cannot parse an additional field of {structure}: {error}"))?;
        let declared = if schema.name == *structure {
            Some(&mut schema.fields)
        } else if let Some(common) = schema.common_structs.iter_mut().find(|it| it.name == *structure) {
            Some(&mut common.fields)
        } else {
            declaration(&mut schema.fields, structure)
        };
        declared.ok_or_else(|| format!("{} has no {structure}", schema.name))?.push(field);
    }
    Ok(())
}

/// Finds the fields of the structure with this name.
fn declaration<'a>(fields: &'a mut [Field], structure: &str) -> Option<&'a mut Vec<Field>> {
    fields.iter_mut().find_map(|field| {
        let is_match = field.kind.strip_prefix("[]").unwrap_or(&field.kind) == structure;
        let inner = field.fields.as_mut()?;
        if is_match { Some(inner) } else { declaration(inner, structure) }
    })
}
