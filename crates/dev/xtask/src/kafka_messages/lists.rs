//! The Kafka release, the APIs and the records for which code is generated.

/// The Kafka release whose schemas are used.
pub(super) const KAFKA_VERSION: &str = "4.3.0";

/// The APIs that the broker supports.
pub(super) const APIS: &[&str] = &[
    "Produce",
    "Fetch",
    "ListOffsets",
    "Metadata",
    "OffsetCommit",
    "OffsetFetch",
    "FindCoordinator",
    "JoinGroup",
    "Heartbeat",
    "LeaveGroup",
    "SyncGroup",
    "DescribeGroups",
    "ListGroups",
    "SaslHandshake",
    "ApiVersions",
    "CreateTopics",
    "DeleteTopics",
    "DeleteRecords",
    "InitProducerId",
    "OffsetForLeaderEpoch",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "EndTxn",
    "WriteTxnMarkers",
    "TxnOffsetCommit",
    "DescribeAcls",
    "CreateAcls",
    "DeleteAcls",
    "DescribeConfigs",
    "AlterConfigs",
    "AlterReplicaLogDirs",
    "DescribeLogDirs",
    "SaslAuthenticate",
    "CreatePartitions",
    "DeleteGroups",
    "ElectLeaders",
    "IncrementalAlterConfigs",
    "AlterPartitionReassignments",
    "ListPartitionReassignments",
    "OffsetDelete",
    "DescribeClientQuotas",
    "AlterClientQuotas",
    "DescribeUserScramCredentials",
    "AlterUserScramCredentials",
    "DescribeQuorum",
    "UpdateFeatures",
    "DescribeCluster",
    "DescribeProducers",
    "DescribeTransactions",
    "ListTransactions",
    "UnregisterBroker",
    "ConsumerGroupHeartbeat",
    "ConsumerGroupDescribe",
    "ListConfigResources",
    "DescribeTopicPartitions",
    "ShareGroupHeartbeat",
    "ShareGroupDescribe",
    "ShareFetch",
    "ShareAcknowledge",
    "InitializeShareGroupState",
    "ReadShareGroupState",
    "WriteShareGroupState",
    "DeleteShareGroupState",
    "ReadShareGroupStateSummary",
    "DescribeShareGroupOffsets",
    "AlterShareGroupOffsets",
    "DeleteShareGroupOffsets",
];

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

/// Classic groups, offsets, KIP-848 groups and share groups.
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
];
