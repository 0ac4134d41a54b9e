//! ListOffsets: the first and last offset of a partition, and the offset for a timestamp.

use std::{collections::BTreeMap, time::Duration};

use common::{BrokerId, CollectTree, Offset, PartitionId};
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kafka_wire::{
    ErrorCode,
    messages::{
        ListOffsetsRequest, ListOffsetsResponse,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
    },
};
use tokio::time::timeout;

use crate::{
    cluster::{Cluster, ClusterError, Leader},
    consumer::IsolationLevel,
};

/// An offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The offset of the first record.
    Earliest,
    /// The end offset: the offset of the next record to become visible to consumers.
    Latest,
    /// The offset of the first record at or after this timestamp, in Unix milliseconds.
    Timestamp(i64),
}

impl OffsetSpec {
    fn code(self) -> i64 {
        match self {
            Self::Earliest => -2,
            Self::Latest => -1,
            Self::Timestamp(time_ms) => time_ms.max(0),
        }
    }
}

/// One partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    pub topic: String,
    pub partition: PartitionId,
}

impl TopicPartition {
    pub fn new(topic: impl Into<String>, partition: PartitionId) -> Self {
        Self { topic: topic.into(), partition }
    }
}

type OffsetSpecs = BTreeMap<TopicPartition, OffsetSpec>;

/// The offsets found; `None` if no record exists at or after the requested timestamp.
type Offsets = BTreeMap<TopicPartition, Option<Offset>>;

impl Cluster {
    /// Looks up an offset for each partition; `None` if no record exists at or after the requested
    /// timestamp. Waits up to `max.block.ms` for leaderless partitions.
    ///
    /// # Errors
    /// Returns an error if one of the offsets cannot be determined.
    pub async fn offsets(
        &self,
        specs: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> Result<Offsets, ClusterError> {
        self.offsets_as(IsolationLevel::ReadUncommitted, specs).await
    }

    /// Like [`offsets`](Self::offsets), but as seen by a consumer with this isolation level. With
    /// `read_committed`, the end offset is the last stable offset, where the oldest open
    /// transaction starts.
    ///
    /// # Errors
    /// Returns an error if one of the offsets cannot be determined.
    pub async fn offsets_as(
        &self,
        isolation: IsolationLevel,
        specs: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> Result<Offsets, ClusterError> {
        self.list_all(isolation, specs.into_iter().collect_tree()).await
    }

    /// Returns a boxed future, so that the code is compiled once here rather than in every calling
    /// crate.
    fn list_all(
        &self,
        isolation: IsolationLevel,
        mut specs: OffsetSpecs,
    ) -> BoxFuture<'_, Result<Offsets, ClusterError>> {
        Box::pin(async move {
            let mut offsets = Offsets::new();
            let mut retries = self.retries();
            while !specs.is_empty() {
                let known_generation = self.generation();
                if let Err(error) = self.wait_and_list(isolation, &mut specs, &mut offsets).await {
                    retries.wait_after(error).await?;
                    // If this fails, the next attempt fails as well and returns an error.
                    let _ = self.refresh(topics_of(&specs), known_generation).await;
                }
            }
            Ok(offsets)
        })
    }

    /// Queries the leaders of all partitions concurrently, for at most `time_limit`. Offsets that
    /// cannot be determined are omitted from the result, so an unavailable leader does not delay
    /// others.
    pub async fn offsets_within(
        &self,
        isolation: IsolationLevel,
        specs: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
        time_limit: Duration,
    ) -> Offsets {
        self.list_within(isolation, specs.into_iter().collect_tree(), time_limit).await
    }

    /// Returns a boxed future, so that the code is compiled once here rather than in every calling
    /// crate.
    fn list_within(
        &self,
        isolation: IsolationLevel,
        mut specs: OffsetSpecs,
        time_limit: Duration,
    ) -> BoxFuture<'_, Offsets> {
        Box::pin(async move {
            let mut offsets = Offsets::new();
            let query = async {
                let known_generation = self.generation();
                if self.list_from_leaders(isolation, &mut specs, &mut offsets).await.is_err() {
                    // The leaders may have changed.
                    self.refresh(topics_of(&specs), known_generation).await?;
                    self.list_from_leaders(isolation, &mut specs, &mut offsets).await?;
                }
                Ok::<_, ClusterError>(())
            };
            // After a timeout, return the offsets found so far.
            let _ = timeout(time_limit, query).await;
            offsets
        })
    }

    async fn wait_and_list(
        &self,
        isolation: IsolationLevel,
        specs: &mut OffsetSpecs,
        offsets: &mut Offsets,
    ) -> Result<(), ClusterError> {
        for partition in specs.keys() {
            self.await_leader(&partition.topic, partition.partition).await?;
        }
        self.list_from_leaders(isolation, specs, offsets).await
    }

    /// Moves the partitions whose offset was found from `specs` to `offsets`. Returns the first
    /// error.
    async fn list_from_leaders(
        &self,
        isolation: IsolationLevel,
        specs: &mut OffsetSpecs,
        offsets: &mut Offsets,
    ) -> Result<(), ClusterError> {
        let mut result = Ok(());
        let mut by_leader: BTreeMap<BrokerId, Vec<(TopicPartition, Leader)>> = BTreeMap::new();
        for partition in specs.keys() {
            match self.leader(&partition.topic, partition.partition) {
                Some(leader) => by_leader.entry(leader.broker).or_default().push((partition.clone(), leader)),
                None => {
                    let topic = partition.topic.clone();
                    let code = ErrorCode::LEADER_NOT_AVAILABLE;
                    let partition = partition.partition;
                    result = result.and(Err(ClusterError::NoLeader { topic, partition, code }));
                }
            }
        }
        let mut calls: FuturesUnordered<_> = by_leader
            .into_iter()
            .map(|(broker, partitions)| {
                let request = request(isolation, &partitions, specs);
                async move {
                    let response = self.connection(broker).await?.call(&request).await?;
                    Ok::<_, ClusterError>((partitions, response))
                }
            })
            .collect();
        while let Some(call) = calls.next().await {
            let (partitions, response) = match call {
                Ok(response) => response,
                Err(error) => {
                    result = result.and(Err(error));
                    continue;
                }
            };
            for (partition, _) in partitions {
                match offset_in(&response, &partition) {
                    Ok(offset) => {
                        specs.remove(&partition);
                        offsets.insert(partition, offset);
                    }
                    Err(error) => result = result.and(Err(error)),
                }
            }
        }
        result
    }
}

fn topics_of(specs: &OffsetSpecs) -> impl Iterator<Item = &str> {
    specs.keys().map(|partition| partition.topic.as_str())
}

fn request(
    isolation: IsolationLevel,
    partitions: &[(TopicPartition, Leader)],
    specs: &OffsetSpecs,
) -> ListOffsetsRequest {
    let topics = partitions.iter().filter_map(|(topic_partition, leader)| {
        let partition = ListOffsetsPartition {
            partition_index: topic_partition.partition.0,
            current_leader_epoch: leader.epoch.0,
            timestamp: specs.get(topic_partition)?.code(),
        };
        Some(ListOffsetsTopic { name: topic_partition.topic.clone(), partitions: vec![partition] })
    });
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation.code(),
        topics: merge_topics(topics),
        ..Default::default()
    }
}

/// Merges consecutive entries of the same topic.
fn merge_topics(topics: impl Iterator<Item = ListOffsetsTopic>) -> Vec<ListOffsetsTopic> {
    let mut merged: Vec<ListOffsetsTopic> = Vec::new();
    for topic in topics {
        match merged.last_mut() {
            Some(last) if last.name == topic.name => last.partitions.extend(topic.partitions),
            _ => merged.push(topic),
        }
    }
    merged
}

fn offset_in(
    response: &ListOffsetsResponse,
    partition: &TopicPartition,
) -> Result<Option<Offset>, ClusterError> {
    let result = response
        .topics
        .iter()
        .filter(|topic| topic.name == partition.topic)
        .flat_map(|topic| &topic.partitions)
        .find(|result| result.partition_index == partition.partition.0);
    let code = result.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |result| result.error_code);
    match result {
        Some(result) if code.is_none() => Ok((result.offset >= 0).then_some(Offset(result.offset))),
        _ => {
            let action = format!("listing the offsets of {}-{}", partition.topic, partition.partition);
            Err(ClusterError::Refused { action, code, message: None })
        }
    }
}
