//! The partitions of a transaction, and the markers that end it there.

use std::collections::BTreeSet;

use common::{LeaderEpoch, TopicId, TopicName};

use super::{ProducerIdentity, Verdict};
use crate::TransactionalId;

/// A partition in a transaction.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionPartition {
    /// The name of the topic when the partition was added.
    pub topic: TopicName,
    /// The topic that gets the marker. It can be deleted and restored under another name.
    pub topic_id: TopicId,
    pub partition: i32,
}

/// A marker for one partition. Writing it a second time also succeeds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marker {
    pub transactional_id: TransactionalId,
    pub producer: ProducerIdentity,
    /// Whether to commit or abort.
    pub verdict: Verdict,
    pub partition: TransactionPartition,
    /// The leader epoch of the coordinator. A partition rejects epochs lower than the highest that
    /// it has seen.
    pub coordinator_epoch: LeaderEpoch,
    /// `TransactionVersion` of WriteTxnMarkers v2. With 2, the epoch of the marker belongs to this
    /// transaction only. A partition then rejects the marker if a transaction with this epoch is
    /// open. With 0, the marker has the epoch of the client.
    pub transaction_version: i16,
    /// The time of the decision, in ms since 1970. It is different for each decision of a
    /// transactional id. `None` if the marker is postponed.
    pub decided_timestamp_ms: Option<i64>,
}

impl Marker {
    /// Whether the transaction has ended without this marker, because its topic was deleted.
    pub fn is_postponed(&self) -> bool {
        self.decided_timestamp_ms.is_none()
    }
}

/// The markers that one transaction still owes to one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostponedMarkers {
    /// The name of the topic before its deletion.
    pub topic: TopicName,
    /// The id of the topic, which a restoration keeps.
    pub topic_id: TopicId,
    pub partitions: BTreeSet<i32>,
    /// See [`Marker::producer`].
    pub producer: ProducerIdentity,
    /// Whether the transaction was committed or aborted.
    pub verdict: Verdict,
    /// See [`Marker::transaction_version`].
    pub transaction_version: i16,
}

impl PostponedMarkers {
    pub(super) fn marker(
        &self,
        id: &TransactionalId,
        partition: i32,
        coordinator_epoch: LeaderEpoch,
    ) -> Marker {
        Marker {
            transactional_id: id.clone(),
            producer: self.producer,
            verdict: self.verdict,
            partition: TransactionPartition { topic: self.topic.clone(), topic_id: self.topic_id, partition },
            coordinator_epoch,
            transaction_version: self.transaction_version,
            decided_timestamp_ms: None,
        }
    }
}
