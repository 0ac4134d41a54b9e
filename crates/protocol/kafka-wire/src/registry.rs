//! The APIs and versions that the broker supports.
//!
//! The ApiVersions response and the table in `docs/use/kafka-compatibility.md` are generated from
//! this list. A version must be listed only if the broker supports all its features: clients use
//! the highest version that both sides support and do not fall back to a lower one.

use std::ops::RangeInclusive;

use crate::messages::{ApiKey, api_versions::ApiVersion};

/// An API that the broker supports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SupportedApi {
    pub key: ApiKey,
    /// The versions in the ApiVersions response.
    pub advertised: RangeInclusive<i16>,
    /// The versions that the broker accepts. A request in any other version closes the connection.
    pub accepted: RangeInclusive<i16>,
}

/// Sorted by key.
static SUPPORTED_APIS: &[SupportedApi] = &[
    // Old versions of librdkafka disable compression unless the advertised range includes version 0
    // (KAFKA-18659). As in Kafka, actually sending versions 0 to 2 closes the connection.
    SupportedApi { key: ApiKey::Produce, advertised: 0..=13, accepted: 3..=13 },
    supported(ApiKey::Fetch, 4..=18),
    supported(ApiKey::ListOffsets, 1..=11),
    supported(ApiKey::Metadata, 0..=13),
    supported(ApiKey::OffsetCommit, 2..=10),
    supported(ApiKey::OffsetFetch, 1..=10),
    supported(ApiKey::FindCoordinator, 0..=6),
    supported(ApiKey::JoinGroup, 0..=9),
    supported(ApiKey::Heartbeat, 0..=4),
    supported(ApiKey::LeaveGroup, 0..=5),
    supported(ApiKey::SyncGroup, 0..=5),
    supported(ApiKey::DescribeGroups, 0..=6),
    supported(ApiKey::ListGroups, 0..=5),
    supported(ApiKey::SaslHandshake, 0..=1),
    supported(ApiKey::ApiVersions, 0..=5),
    supported(ApiKey::CreateTopics, 2..=7),
    supported(ApiKey::DeleteTopics, 1..=6),
    supported(ApiKey::DeleteRecords, 0..=2),
    supported(ApiKey::InitProducerId, 0..=5),
    supported(ApiKey::OffsetForLeaderEpoch, 2..=4),
    supported(ApiKey::AddPartitionsToTxn, 0..=5),
    supported(ApiKey::AddOffsetsToTxn, 0..=4),
    supported(ApiKey::EndTxn, 0..=5),
    supported(ApiKey::WriteTxnMarkers, 1..=2),
    supported(ApiKey::TxnOffsetCommit, 0..=6),
    supported(ApiKey::DescribeAcls, 1..=3),
    supported(ApiKey::CreateAcls, 1..=3),
    supported(ApiKey::DeleteAcls, 1..=3),
    supported(ApiKey::DescribeConfigs, 1..=4),
    supported(ApiKey::AlterConfigs, 0..=2),
    supported(ApiKey::AlterReplicaLogDirs, 1..=2),
    supported(ApiKey::DescribeLogDirs, 1..=5),
    supported(ApiKey::SaslAuthenticate, 0..=2),
    supported(ApiKey::CreatePartitions, 0..=3),
    supported(ApiKey::DeleteGroups, 0..=3),
    supported(ApiKey::ElectLeaders, 0..=2),
    supported(ApiKey::IncrementalAlterConfigs, 0..=1),
    supported(ApiKey::AlterPartitionReassignments, 0..=1),
    supported(ApiKey::ListPartitionReassignments, 0..=0),
    supported(ApiKey::OffsetDelete, 0..=0),
    supported(ApiKey::DescribeClientQuotas, 0..=1),
    supported(ApiKey::AlterClientQuotas, 0..=1),
    supported(ApiKey::DescribeUserScramCredentials, 0..=0),
    supported(ApiKey::AlterUserScramCredentials, 0..=0),
    supported(ApiKey::DescribeQuorum, 0..=2),
    supported(ApiKey::UpdateFeatures, 0..=2),
    supported(ApiKey::DescribeCluster, 0..=2),
    supported(ApiKey::DescribeProducers, 0..=0),
    supported(ApiKey::UnregisterBroker, 0..=0),
    supported(ApiKey::DescribeTransactions, 0..=0),
    supported(ApiKey::ListTransactions, 0..=2),
    supported(ApiKey::ConsumerGroupHeartbeat, 0..=1),
    supported(ApiKey::ConsumerGroupDescribe, 0..=1),
    supported(ApiKey::ListConfigResources, 0..=1),
    supported(ApiKey::DescribeTopicPartitions, 0..=0),
    supported(ApiKey::ShareGroupHeartbeat, 1..=1),
    supported(ApiKey::ShareGroupDescribe, 1..=1),
    supported(ApiKey::ShareFetch, 1..=2),
    supported(ApiKey::ShareAcknowledge, 1..=2),
    supported(ApiKey::InitializeShareGroupState, 0..=0),
    supported(ApiKey::ReadShareGroupState, 0..=0),
    supported(ApiKey::WriteShareGroupState, 0..=1),
    supported(ApiKey::DeleteShareGroupState, 0..=0),
    supported(ApiKey::ReadShareGroupStateSummary, 0..=1),
    supported(ApiKey::StreamsGroupHeartbeat, 0..=1),
    supported(ApiKey::StreamsGroupDescribe, 0..=1),
    supported(ApiKey::DescribeShareGroupOffsets, 0..=1),
    supported(ApiKey::AlterShareGroupOffsets, 0..=0),
    supported(ApiKey::DeleteShareGroupOffsets, 0..=0),
    supported(ApiKey::StreamsGroupTopologyDescriptionUpdate, 0..=0),
];

/// Returns the name and the feature of an API that the broker does not support, for an error.
pub(crate) fn describe_unsupported(api_key: i16) -> String {
    let tokens = "delegation tokens";
    let metrics = "client metrics";
    let quorum = "changes of the quorum";
    let zookeeper = "clusters with ZooKeeper";
    let kraft = "connections to controllers";
    let (name, feature) = match api_key {
        4 => ("LeaderAndIsr", zookeeper),
        5 => ("StopReplica", zookeeper),
        6 => ("UpdateMetadata", zookeeper),
        7 => ("ControlledShutdown", zookeeper),
        38 => ("CreateDelegationToken", tokens),
        39 => ("RenewDelegationToken", tokens),
        40 => ("ExpireDelegationToken", tokens),
        41 => ("DescribeDelegationToken", tokens),
        52 => ("Vote", kraft),
        53 => ("BeginQuorumEpoch", kraft),
        54 => ("EndQuorumEpoch", kraft),
        56 => ("AlterPartition", kraft),
        58 => ("Envelope", kraft),
        59 => ("FetchSnapshot", kraft),
        62 => ("BrokerRegistration", kraft),
        63 => ("BrokerHeartbeat", kraft),
        67 => ("AllocateProducerIds", kraft),
        70 => ("ControllerRegistration", kraft),
        71 => ("GetTelemetrySubscriptions", metrics),
        72 => ("PushTelemetry", metrics),
        73 => ("AssignReplicasToDirs", kraft),
        80 => ("AddRaftVoter", quorum),
        81 => ("RemoveRaftVoter", quorum),
        82 => ("UpdateRaftVoter", quorum),
        94 => ("UnregisterController", quorum),
        _ => return format!("API key {api_key}"),
    };
    format!("{name} (for {feature})")
}

const fn supported(key: ApiKey, versions: RangeInclusive<i16>) -> SupportedApi {
    SupportedApi { key, advertised: *versions.start()..=*versions.end(), accepted: versions }
}

/// Returns every API that the broker supports, sorted by key.
pub fn all() -> &'static [SupportedApi] {
    SUPPORTED_APIS
}

/// Returns the API with this number, or `None` if the broker does not support it.
pub fn find(api_key: i16) -> Option<&'static SupportedApi> {
    let index = SUPPORTED_APIS.binary_search_by_key(&api_key, |api| api.key as i16).ok()?;
    SUPPORTED_APIS.get(index)
}

/// Returns the list of versions for an ApiVersions response.
pub fn advertised() -> Vec<ApiVersion> {
    let version = |SupportedApi { key, advertised, .. }: &SupportedApi| ApiVersion {
        api_key: *key as i16,
        min_version: *advertised.start(),
        max_version: *advertised.end(),
    };
    SUPPORTED_APIS.iter().map(version).collect()
}

/// Returns the table for `docs/use/kafka-compatibility.md`.
pub fn markdown() -> String {
    let mut table = "| key | API | versions | of Kafka 4.4 |\n|---|---|---|---|\n".to_owned();
    for SupportedApi { key, advertised, accepted } in SUPPORTED_APIS {
        let mut versions = format_range(accepted);
        if advertised != accepted {
            versions += &format!(" ({} advertised)", format_range(advertised));
        }
        let kafka = format_range(&key.schema().versions);
        table += &format!("| {} | {} | {versions} | {kafka} |\n", *key as i16, key.name());
    }
    table
}

fn format_range(versions: &RangeInclusive<i16>) -> String {
    match (versions.start(), versions.end()) {
        (min, max) if min == max => min.to_string(),
        (min, max) => format!("{min}\u{2013}{max}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_and_contains_only_versions_that_messages_have() {
        assert!(SUPPORTED_APIS.is_sorted_by_key(|api| api.key as i16));
        for SupportedApi { key, advertised, accepted } in SUPPORTED_APIS {
            let known = &key.schema().versions;
            assert!(known.contains(accepted.start()) && known.contains(accepted.end()), "{key:?}");
            assert!(advertised.contains(accepted.start()) && advertised.end() == accepted.end(), "{key:?}");
        }
    }

    #[test]
    fn each_api_of_kafka_is_supported_or_refused_by_its_name() {
        for key in 0..=94 {
            assert_eq!(describe_unsupported(key).starts_with("API key"), find(key).is_some(), "{key}");
        }
        let error = crate::header::IncomingRequestError::Key { api_key: 38 };
        assert_eq!(error.to_string(), "CreateDelegationToken (for delegation tokens) is not supported");
    }

    #[test]
    fn the_table_in_docs_matches_the_code() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/use/kafka-compatibility.md");
        let text = std::fs::read_to_string(page).unwrap();
        let begin = "<!-- registry: begin -->\n";
        let end = "<!-- registry: end -->\n";
        let (before, rest) = text.split_once(begin).expect("the page contains both marks");
        let (table, after) = rest.split_once(end).expect("the page contains both marks");
        if std::env::var_os("DMQ_REWRITE").is_some() {
            std::fs::write(page, format!("{before}{begin}{}{end}{after}", markdown())).unwrap();
            return;
        }
        assert_eq!(table, markdown(), "run this test with DMQ_REWRITE=1 and check the difference");
    }
}
