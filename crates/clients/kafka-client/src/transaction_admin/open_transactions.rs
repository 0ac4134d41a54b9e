//! DescribeProducers and WriteTxnMarkers: transactions that are open in partitions.
//!
//! A transaction is hanging if it is open in a partition, but its coordinator does not consider it
//! open. It blocks `read_committed` consumers until an administrator aborts it.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, CollectTree, Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeProducersRequest, DescribeProducersResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
        describe_producers::{ProducerState, TopicRequest},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};

use super::TransactionFilter;
use crate::{
    cluster::{Cluster, ClusterError},
    offsets::TopicPartition,
};

/// A transaction that is open in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenTransaction {
    pub partition: TopicPartition,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The epoch of the coordinator that ended the previous transaction; -1 if there was none.
    pub coordinator_epoch: i32,
    /// The offset of its first record.
    pub start: Offset,
    /// The timestamp of its last batch, in Unix milliseconds.
    pub last_timestamp_ms: i64,
}

impl Cluster {
    /// Returns the open transactions of partitions. Waits up to `max.block.ms` for their leaders.
    ///
    /// # Errors
    /// Returns an error if a leader does not respond.
    pub async fn open_transactions(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<Vec<OpenTransaction>, ClusterError> {
        let mut missing: BTreeSet<TopicPartition> = partitions.into_iter().collect_tree();
        let mut open = Vec::new();
        let mut retries = self.retries();
        while !missing.is_empty() {
            let known_generation = self.generation();
            if let Err(error) = self.describe_producers(&mut missing, &mut open).await {
                retries.wait_after(error).await?;
                let topics = missing.iter().map(|partition| partition.topic.as_str());
                // If this fails, the next attempt fails as well and returns an error.
                let _ = self.refresh(topics, known_generation).await;
            }
        }
        Ok(open)
    }

    /// Sends one request to each leader, and removes the partitions that got a result from
    /// `missing`.
    async fn describe_producers(
        &self,
        missing: &mut BTreeSet<TopicPartition>,
        open: &mut Vec<OpenTransaction>,
    ) -> Result<(), ClusterError> {
        let mut by_leader: BTreeMap<BrokerId, BTreeMap<String, Vec<i32>>> = BTreeMap::new();
        for TopicPartition { topic, partition } in missing.iter() {
            let leader = self.await_leader(topic, *partition).await?;
            let topics = by_leader.entry(leader.broker).or_default();
            topics.entry(topic.clone()).or_default().push(partition.0);
        }
        let mut result = Ok(());
        for (leader, topics) in by_leader {
            let topics =
                topics.into_iter().map(|(name, partition_indexes)| TopicRequest { name, partition_indexes });
            let request = DescribeProducersRequest { topics: topics.collect() };
            let response = self.connection(leader).await?.call(&request).await?;
            let taken = take_results(response, missing, open);
            result = result.and(taken);
        }
        result?;
        missing.first().map_or(Ok(()), |partition| Err(refused(partition, ErrorCode::NOT_LEADER_OR_FOLLOWER)))
    }

    /// Returns the transactions that are open in these partitions but that no coordinator will end.
    /// Considers only those last written to before `written_before_ms`, in Unix milliseconds.
    ///
    /// # Errors
    /// Returns an error if a leader or a coordinator does not respond.
    pub async fn hanging_transactions(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
        written_before_ms: i64,
    ) -> Result<Vec<OpenTransaction>, ClusterError> {
        let mut hanging = self.open_transactions(partitions).await?;
        hanging.retain(|open| open.last_timestamp_ms < written_before_ms);
        if hanging.is_empty() {
            return Ok(hanging);
        }
        let producer_ids: BTreeSet<i64> = hanging.iter().map(|open| open.producer_id).collect_tree();
        let filter = TransactionFilter {
            producer_ids: producer_ids.into_iter().collect(),
            ..TransactionFilter::default()
        };
        let mut known = BTreeSet::new();
        for listed in self.transactions(&filter).await? {
            if let Some(transaction) = self.transaction(&listed.transactional_id).await? {
                let partitions = transaction.partitions.into_iter();
                known.extend(partitions.map(|partition| (transaction.producer_id, partition)));
            }
        }
        hanging.retain(|open| !known.contains(&(open.producer_id, open.partition.clone())));
        // The coordinators may have ended some of them since the first request.
        let still_open = self.open_transactions(hanging.iter().map(|open| open.partition.clone())).await?;
        hanging.retain(|open| still_open.contains(open));
        Ok(hanging)
    }

    /// Aborts a transaction in one partition, bypassing its coordinator. Use this only for hanging
    /// transactions: any other transaction would lose some of its records.
    ///
    /// # Errors
    /// Returns an error if the leader rejects the request or does not respond.
    pub async fn abort_in_partition(&self, transaction: &OpenTransaction) -> Result<(), ClusterError> {
        let TopicPartition { topic, partition } = &transaction.partition;
        let marker = WritableTxnMarker {
            producer_id: transaction.producer_id,
            producer_epoch: transaction.producer_epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: topic.clone(),
                partition_indexes: vec![partition.0],
                ..Default::default()
            }],
            coordinator_epoch: transaction.coordinator_epoch.max(0),
            ..WritableTxnMarker::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
        let mut retries = self.retries();
        loop {
            let known_generation = self.generation();
            match self.write_marker(&transaction.partition, &request).await {
                Ok(()) => return Ok(()),
                Err(error) => retries.wait_after(error).await?,
            }
            // If this fails, the next attempt fails as well and returns an error.
            let _ = self.refresh([topic.as_str()], known_generation).await;
        }
    }

    async fn write_marker(
        &self,
        partition: &TopicPartition,
        request: &WriteTxnMarkersRequest,
    ) -> Result<(), ClusterError> {
        let leader = self.await_leader(&partition.topic, partition.partition).await?;
        let response = self.connection(leader.broker).await?.call(request).await?;
        match marker_code(&response) {
            ErrorCode::NONE => Ok(()),
            code => {
                let action = format!("aborting a transaction in {}-{}", partition.topic, partition.partition);
                Err(ClusterError::Refused { action, code, message: None })
            }
        }
    }
}

/// Removes the partitions without an error from `missing` and adds their transactions to `open`.
/// Returns the first error.
fn take_results(
    response: DescribeProducersResponse,
    missing: &mut BTreeSet<TopicPartition>,
    open: &mut Vec<OpenTransaction>,
) -> Result<(), ClusterError> {
    let mut first_error = Ok(());
    for topic in response.topics {
        for result in topic.partitions {
            let partition = TopicPartition::new(topic.name.as_str(), PartitionId(result.partition_index));
            if !result.error_code.is_none() {
                first_error = first_error.and_then(|()| Err(refused(&partition, result.error_code)));
            } else if missing.remove(&partition) {
                let producers = result.active_producers.iter();
                open.extend(producers.filter_map(|producer| open_transaction(&partition, producer)));
            }
        }
    }
    first_error
}

fn refused(partition: &TopicPartition, code: ErrorCode) -> ClusterError {
    let action = format!("listing the producers of {}-{}", partition.topic, partition.partition);
    ClusterError::Refused { action, code, message: None }
}

fn open_transaction(partition: &TopicPartition, producer: &ProducerState) -> Option<OpenTransaction> {
    let start = Some(producer.current_txn_start_offset).filter(|offset| *offset >= 0)?;
    Some(OpenTransaction {
        partition: partition.clone(),
        producer_id: producer.producer_id,
        producer_epoch: i16::try_from(producer.producer_epoch).ok()?,
        coordinator_epoch: producer.coordinator_epoch,
        start: Offset(start),
        last_timestamp_ms: producer.last_timestamp,
    })
}

/// The result for the only partition of a request.
fn marker_code(response: &WriteTxnMarkersResponse) -> ErrorCode {
    let topics = response.markers.iter().flat_map(|marker| &marker.topics);
    let mut partitions = topics.flat_map(|topic| &topic.partitions);
    partitions.next().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |partition| partition.error_code)
}
