//! TxnOffsetCommit: commits the offsets of a group in a transaction (KIP-447).

use std::collections::BTreeMap;

use common::Offset;
use kafka_wire::{
    ErrorCode,
    messages::{
        TxnOffsetCommitRequest, TxnOffsetCommitResponse,
        txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    },
};

use super::{CurrentTransaction, coordinator::TransactionProtocol};
use crate::{
    cluster::{Cluster, ClusterError},
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    group::GroupMetadata,
    offsets::TopicPartition,
};

/// The first version in which the group coordinator adds the offsets to the transaction.
const COMMIT_V2_SINCE: i16 = 5;

/// The last version that identifies topics by name.
const TOPIC_NAMES_UNTIL: i16 = 5;

/// A connection to the coordinator of a group.
#[derive(Debug)]
pub(super) struct GroupOffsets {
    pub(super) group_id: String,
    link: CoordinatorLink,
}

impl GroupOffsets {
    pub(super) fn new(cluster: Cluster, group_id: String) -> Self {
        let link = CoordinatorLink::new(cluster, CoordinatorKey::Group(group_id.clone()));
        Self { group_id, link }
    }

    /// Commits offsets. They become visible when the transaction commits.
    pub(super) async fn commit(
        &self,
        transaction: &CurrentTransaction,
        group: &GroupMetadata,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ClusterError> {
        let producer = transaction.start();
        let protocol = transaction.protocol();
        if protocol == TransactionProtocol::V1 {
            transaction.coordinator.add_offsets(producer, &self.group_id).await?;
        }
        let mut topics: BTreeMap<&str, Vec<TxnOffsetCommitRequestPartition>> = BTreeMap::new();
        for (TopicPartition { topic, partition }, offset) in offsets {
            topics.entry(topic).or_default().push(TxnOffsetCommitRequestPartition {
                partition_index: partition.0,
                committed_offset: offset.0,
                ..TxnOffsetCommitRequestPartition::default()
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| TxnOffsetCommitRequestTopic {
            name: name.to_owned(),
            partitions,
            ..TxnOffsetCommitRequestTopic::default()
        });
        let request = TxnOffsetCommitRequest {
            transactional_id: transaction.id().to_owned(),
            group_id: self.group_id.clone(),
            producer_id: producer.id.0,
            producer_epoch: producer.epoch,
            generation_id_or_member_epoch: group.epoch,
            member_id: group.member_id.clone(),
            group_instance_id: group.instance_id.clone(),
            topics: topics.collect(),
        };
        let version_max = protocol.version_max(COMMIT_V2_SINCE).min(TOPIC_NAMES_UNTIL);
        self.link.call_with_retries("TxnOffsetCommit", &request, version_max, first_code).await.map(drop)
    }
}

/// The first error code in a response.
fn first_code(response: &TxnOffsetCommitResponse) -> ErrorCode {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = partitions.map(|partition| partition.error_code);
    codes.find(|code| !code.is_none()).unwrap_or_default()
}
