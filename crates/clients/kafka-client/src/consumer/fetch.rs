//! Encodes Fetch requests and decodes the partitions of their responses.

use std::{collections::HashMap, sync::Arc, time::Duration};

use common::{LeaderEpoch, Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest, FetchResponse,
        fetch::{FetchPartition, FetchTopic, PartitionData},
    },
};
use record_batch::ProducerId;
use uuid::Uuid;

use super::ConsumerOptions;

/// The last version of Fetch that identifies topics by name.
const VERSION_WITH_NAMES: i16 = 12;

/// A partition to fetch.
#[derive(Debug, Clone)]
pub(super) struct FetchTarget {
    /// The partition's key in the consumer's partition map.
    pub(super) key: usize,
    pub(super) topic: Arc<str>,
    pub(super) topic_id: Uuid,
    pub(super) partition: PartitionId,
    pub(super) epoch: LeaderEpoch,
    pub(super) offset: Offset,
}

/// Builds a request that lists all partitions. Also returns the highest version that can encode it.
pub(super) fn request(
    targets: &[FetchTarget],
    wait: Duration,
    options: &ConsumerOptions,
) -> (FetchRequest, i16) {
    let bytes = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
    let mut topics: Vec<FetchTopic> = Vec::new();
    let mut version_max = i16::MAX;
    for target in targets {
        if target.topic_id.is_nil() {
            version_max = VERSION_WITH_NAMES;
        }
        let partition = FetchPartition {
            partition: target.partition.0,
            current_leader_epoch: target.epoch.0,
            fetch_offset: target.offset.0,
            partition_max_bytes: bytes(options.partition_fetch_max_bytes),
            ..FetchPartition::default()
        };
        match topics.last_mut() {
            Some(last) if last.topic == *target.topic => last.partitions.push(partition),
            _ => topics.push(FetchTopic {
                topic: target.topic.to_string(),
                topic_id: target.topic_id,
                partitions: vec![partition],
            }),
        }
    }
    let request = FetchRequest {
        max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: bytes(options.fetch_min_bytes),
        max_bytes: bytes(options.fetch_max_bytes),
        isolation_level: options.isolation_level.code(),
        topics,
        ..FetchRequest::default()
    };
    (request, version_max)
}

/// The partitions of a fetch response.
pub(super) struct FetchResults<'a>(HashMap<(Uuid, &'a str, i32), &'a PartitionData>);

impl<'a> FetchResults<'a> {
    pub(super) fn new(response: &'a FetchResponse) -> Self {
        let results = response.responses.iter().flat_map(|topic| {
            let key = |data: &PartitionData| (topic.topic_id, topic.topic.as_str(), data.partition_index);
            topic.partitions.iter().map(move |data| (key(data), data))
        });
        Self(results.collect())
    }

    /// The data of a partition. A response identifies topics either by id or by name.
    pub(super) fn get(&self, target: &FetchTarget) -> Option<&'a PartitionData> {
        let by_id = self.0.get(&(target.topic_id, "", target.partition.0));
        by_id.or_else(|| self.0.get(&(Uuid::nil(), &*target.topic, target.partition.0))).copied()
    }
}

/// The aborted transactions of a partition. Only responses to `read_committed` consumers contain
/// them.
pub(super) fn aborted_transactions(data: &PartitionData) -> Vec<(ProducerId, Offset)> {
    let all = data.aborted_transactions.iter().flatten();
    all.map(|transaction| (ProducerId(transaction.producer_id), Offset(transaction.first_offset))).collect()
}

/// Whether a later fetch may succeed, possibly from another broker.
pub(super) fn is_temporary(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::UNKNOWN_SERVER_ERROR
}
