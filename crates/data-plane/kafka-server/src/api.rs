//! The table of Kafka APIs. Each API has one file, with its [row](Api) and its handler.
//!
//! A handler gets a decoded request and returns a response. The codec uses defaults for fields that
//! a version lacks. Handlers therefore check versions only where the meaning differs.

mod prelude;
pub(crate) mod shared;

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_user_scram_credentials;
pub(crate) mod api_versions;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_acls;
mod create_partitions;
mod create_topics;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_share_group_state;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod fetch;
mod find_coordinator;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod initialize_share_group_state;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod read_share_group_state;
mod read_share_group_state_summary;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
mod sync_group;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod write_share_group_state;
mod write_txn_markers;

use kafka_wire::{ApiKey, messages as wire};

use crate::{
    admission::{DecodedRequest, Handler},
    row::Api,
    rules::{ApiRules, Need, Permission, Schedule},
};

/// One part of each row. A table of values would compile all handlers in each of its readers.
trait Column {
    fn of<R: Api>() -> Self;

    /// The value for the requests of a login, which `sasl` handles before the dispatch.
    fn of_login() -> Self;
}

fn look_up<C: Column>(key: ApiKey) -> C {
    match key {
        ApiKey::SaslAuthenticate | ApiKey::SaslHandshake => C::of_login(),
        ApiKey::AddOffsetsToTxn => C::of::<wire::AddOffsetsToTxnRequest>(),
        ApiKey::AddPartitionsToTxn => C::of::<wire::AddPartitionsToTxnRequest>(),
        ApiKey::AlterClientQuotas => C::of::<wire::AlterClientQuotasRequest>(),
        ApiKey::AlterConfigs => C::of::<wire::AlterConfigsRequest>(),
        ApiKey::AlterPartitionReassignments => C::of::<wire::AlterPartitionReassignmentsRequest>(),
        ApiKey::AlterReplicaLogDirs => C::of::<wire::AlterReplicaLogDirsRequest>(),
        ApiKey::AlterShareGroupOffsets => C::of::<wire::AlterShareGroupOffsetsRequest>(),
        ApiKey::AlterUserScramCredentials => C::of::<wire::AlterUserScramCredentialsRequest>(),
        ApiKey::ApiVersions => C::of::<wire::ApiVersionsRequest>(),
        ApiKey::ConsumerGroupDescribe => C::of::<wire::ConsumerGroupDescribeRequest>(),
        ApiKey::ConsumerGroupHeartbeat => C::of::<wire::ConsumerGroupHeartbeatRequest>(),
        ApiKey::CreateAcls => C::of::<wire::CreateAclsRequest>(),
        ApiKey::CreatePartitions => C::of::<wire::CreatePartitionsRequest>(),
        ApiKey::CreateTopics => C::of::<wire::CreateTopicsRequest>(),
        ApiKey::DeleteAcls => C::of::<wire::DeleteAclsRequest>(),
        ApiKey::DeleteGroups => C::of::<wire::DeleteGroupsRequest>(),
        ApiKey::DeleteRecords => C::of::<wire::DeleteRecordsRequest>(),
        ApiKey::DeleteShareGroupOffsets => C::of::<wire::DeleteShareGroupOffsetsRequest>(),
        ApiKey::DeleteShareGroupState => C::of::<wire::DeleteShareGroupStateRequest>(),
        ApiKey::DeleteTopics => C::of::<wire::DeleteTopicsRequest>(),
        ApiKey::DescribeAcls => C::of::<wire::DescribeAclsRequest>(),
        ApiKey::DescribeClientQuotas => C::of::<wire::DescribeClientQuotasRequest>(),
        ApiKey::DescribeCluster => C::of::<wire::DescribeClusterRequest>(),
        ApiKey::DescribeConfigs => C::of::<wire::DescribeConfigsRequest>(),
        ApiKey::DescribeGroups => C::of::<wire::DescribeGroupsRequest>(),
        ApiKey::DescribeLogDirs => C::of::<wire::DescribeLogDirsRequest>(),
        ApiKey::DescribeProducers => C::of::<wire::DescribeProducersRequest>(),
        ApiKey::DescribeQuorum => C::of::<wire::DescribeQuorumRequest>(),
        ApiKey::DescribeShareGroupOffsets => C::of::<wire::DescribeShareGroupOffsetsRequest>(),
        ApiKey::DescribeTopicPartitions => C::of::<wire::DescribeTopicPartitionsRequest>(),
        ApiKey::DescribeTransactions => C::of::<wire::DescribeTransactionsRequest>(),
        ApiKey::DescribeUserScramCredentials => C::of::<wire::DescribeUserScramCredentialsRequest>(),
        ApiKey::ElectLeaders => C::of::<wire::ElectLeadersRequest>(),
        ApiKey::EndTxn => C::of::<wire::EndTxnRequest>(),
        ApiKey::Fetch => C::of::<wire::FetchRequest>(),
        ApiKey::FindCoordinator => C::of::<wire::FindCoordinatorRequest>(),
        ApiKey::Heartbeat => C::of::<wire::HeartbeatRequest>(),
        ApiKey::IncrementalAlterConfigs => C::of::<wire::IncrementalAlterConfigsRequest>(),
        ApiKey::InitProducerId => C::of::<wire::InitProducerIdRequest>(),
        ApiKey::InitializeShareGroupState => C::of::<wire::InitializeShareGroupStateRequest>(),
        ApiKey::JoinGroup => C::of::<wire::JoinGroupRequest>(),
        ApiKey::LeaveGroup => C::of::<wire::LeaveGroupRequest>(),
        ApiKey::ListConfigResources => C::of::<wire::ListConfigResourcesRequest>(),
        ApiKey::ListGroups => C::of::<wire::ListGroupsRequest>(),
        ApiKey::ListOffsets => C::of::<wire::ListOffsetsRequest>(),
        ApiKey::ListPartitionReassignments => C::of::<wire::ListPartitionReassignmentsRequest>(),
        ApiKey::ListTransactions => C::of::<wire::ListTransactionsRequest>(),
        ApiKey::Metadata => C::of::<wire::MetadataRequest>(),
        ApiKey::OffsetCommit => C::of::<wire::OffsetCommitRequest>(),
        ApiKey::OffsetDelete => C::of::<wire::OffsetDeleteRequest>(),
        ApiKey::OffsetFetch => C::of::<wire::OffsetFetchRequest>(),
        ApiKey::OffsetForLeaderEpoch => C::of::<wire::OffsetForLeaderEpochRequest>(),
        ApiKey::Produce => C::of::<wire::ProduceRequest>(),
        ApiKey::ReadShareGroupState => C::of::<wire::ReadShareGroupStateRequest>(),
        ApiKey::ReadShareGroupStateSummary => C::of::<wire::ReadShareGroupStateSummaryRequest>(),
        ApiKey::ShareAcknowledge => C::of::<wire::ShareAcknowledgeRequest>(),
        ApiKey::ShareFetch => C::of::<wire::ShareFetchRequest>(),
        ApiKey::ShareGroupDescribe => C::of::<wire::ShareGroupDescribeRequest>(),
        ApiKey::ShareGroupHeartbeat => C::of::<wire::ShareGroupHeartbeatRequest>(),
        ApiKey::StreamsGroupDescribe => C::of::<wire::StreamsGroupDescribeRequest>(),
        ApiKey::StreamsGroupHeartbeat => C::of::<wire::StreamsGroupHeartbeatRequest>(),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            C::of::<wire::StreamsGroupTopologyDescriptionUpdateRequest>()
        }
        ApiKey::SyncGroup => C::of::<wire::SyncGroupRequest>(),
        ApiKey::TxnOffsetCommit => C::of::<wire::TxnOffsetCommitRequest>(),
        ApiKey::UnregisterBroker => C::of::<wire::UnregisterBrokerRequest>(),
        ApiKey::UpdateFeatures => C::of::<wire::UpdateFeaturesRequest>(),
        ApiKey::WriteShareGroupState => C::of::<wire::WriteShareGroupStateRequest>(),
        ApiKey::WriteTxnMarkers => C::of::<wire::WriteTxnMarkersRequest>(),
    }
}

/// Returns the rules of an API, from which its documentation and its attacks are generated.
pub fn api_rules(key: ApiKey) -> ApiRules {
    look_up(key)
}

impl Column for ApiRules {
    fn of<R: Api>() -> Self {
        const { Self { permission: R::PERMISSION, item_bytes: R::COST.item_bytes } }
    }

    fn of_login() -> Self {
        Self { permission: Permission::new(Need::Nothing, "none"), item_bytes: 0 }
    }
}

/// Inline, so that the cold crate `broker` compiles the handlers that are inline, too.
#[inline]
pub(crate) fn handler(key: ApiKey) -> Handler {
    look_up(key)
}

impl Column for Handler {
    fn of<R: Api>() -> Self {
        Self { schedule: R::SCHEDULE, decode: <R as Api>::decode }
    }

    fn of_login() -> Self {
        Self {
            schedule: Schedule::Ordinary,
            decode: |_| DecodedRequest::Invalid("SASL requests must be handled before dispatch".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the table for `docs/reference/permissions.md`.
    fn markdown() -> String {
        let mut table = "| API | permission |\n|---|---|\n".to_owned();
        for api in kafka_wire::registry::all() {
            table += &format!("| {} | {} |\n", api.key.name(), api_rules(api.key).permission.description);
        }
        table
    }

    #[test]
    fn the_table_in_docs_matches_the_code() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/permissions.md");
        let text = std::fs::read_to_string(page).unwrap();
        let begin = "<!-- kafka rights: begin -->\n";
        let end = "<!-- kafka rights: end -->\n";
        let (before, rest) = text.split_once(begin).expect("the page contains both marks");
        let (table, after) = rest.split_once(end).expect("the page contains both marks");
        if std::env::var_os("DMQ_REWRITE").is_some() {
            std::fs::write(page, format!("{before}{begin}{}{end}{after}", markdown())).unwrap();
            return;
        }
        assert_eq!(table, markdown(), "run this test with DMQ_REWRITE=1 and check the difference");
    }
}
