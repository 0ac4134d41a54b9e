//! Begins transactions in the partitions of a Produce request.
//!
//! Before a partition accepts the first batch of a transaction, the transaction coordinator has to
//! confirm that the partition belongs to it (KIP-890). Otherwise the partition would not get a
//! marker, and `read_committed` consumers would wait forever. All partitions of a request are
//! confirmed at the same time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use commit_log::{ProducerError, RejectedBatch, TransactionGuard, TransactionVersion};
use common::CollectTree;
use coordinator::{ProducerId, transactions::ProducerIdentity};
use coordinator_runtime::TransactionCheck;
use futures_util::future::join_all;
use kafka_wire::{ErrorCode, messages::ProduceRequest};
use record_batch::{BatchHeader, ProducerStamp};
use replica_manager::{Partition, PartitionError, TopicRef};
use tokio::time::{Instant, timeout_at};

use super::target::{AllowedTopic, AppendError, find_partition};
use crate::api::shared::RequestContext;

/// First version in which the coordinator adds the partition to the transaction. With older
/// versions, clients add it themselves.
const ADDS_PARTITIONS_SINCE: i16 = 12;

/// The maximum time to wait for a transaction to begin. Later requests on the connection wait in
/// the meantime. After this time, the client sends the batch again.
const BEGIN_WAIT: Duration = Duration::from_secs(3);

/// The partition for a transactional batch, and the batch's guard. The guard is `None` if the
/// transaction is already open in the partition.
pub(super) type BeginResult = Result<(Arc<Partition>, Option<TransactionGuard>), AppendError>;

/// A transactional batch in a request.
struct TransactionalBatch<'a> {
    topic: TopicRef<'a>,
    partition: i32,
    transactional_id: &'a str,
    producer: ProducerStamp,
}

/// Begins the transaction in each writable partition of the request where it is not already open.
/// `topics` contains the request's topics. Returns the results for the transactional batches, keyed
/// by topic position and partition position.
pub(super) async fn begin(
    context: &RequestContext,
    request: &ProduceRequest,
    transactional_id: &str,
    topics: &[Result<AllowedTopic<'_>, ErrorCode>],
) -> BTreeMap<(usize, usize), BeginResult> {
    let until = Instant::now() + BEGIN_WAIT;
    let mut beginning = Vec::new();
    for (topic_index, (data, topic)) in request.topic_data.iter().zip(topics).enumerate() {
        let Ok(topic) = topic else { continue };
        let topic = topic.resource().topic;
        for (partition_index, data) in data.partition_data.iter().enumerate() {
            let header = data.records.bytes().and_then(|batch| BatchHeader::parse(batch).ok());
            let header = header.filter(|header| header.attributes.is_transactional());
            if let Some(producer) = header.and_then(|header| header.producer()) {
                let batch = TransactionalBatch { topic, partition: data.index, transactional_id, producer };
                beginning.push(async move {
                    ((topic_index, partition_index), begin_in_partition(context, &batch, until).await)
                });
            }
        }
    }
    join_all(beginning).await.into_iter().collect_tree()
}

async fn begin_in_partition(
    context: &RequestContext,
    batch: &TransactionalBatch<'_>,
    until: Instant,
) -> BeginResult {
    let partition = find_partition(context, batch.topic, batch.partition).await?;
    let producer = batch.producer;
    let adds = context.version() >= ADDS_PARTITIONS_SINCE;
    let version = if adds { TransactionVersion::V2 } else { TransactionVersion::V1 };
    let refused = |code, error| {
        let code = begin_error(context.version(), code);
        Err((context.code_for_version(code), error))
    };
    loop {
        let error = match partition.transaction_guard(producer, version) {
            Ok(None) => return Ok((partition, None)),
            Ok(Some(guard)) => {
                let check = TransactionCheck {
                    transactional_id: batch.transactional_id.to_owned(),
                    producer: ProducerIdentity { id: ProducerId(producer.id.0), epoch: producer.epoch },
                    topic: partition.name().topic.to_string(),
                    topic_id: partition.name().topic_id,
                    partition: batch.partition,
                    adds,
                };
                let confirmed = timeout_at(until, context.server.verifier.check(check)).await;
                return match confirmed.unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)) {
                    Ok(()) => Ok((partition, Some(guard))),
                    Err(code) => refused(code, None),
                };
            }
            Err(error) => error,
        };
        let is_ending = matches!(
            error,
            PartitionError::Refused(RejectedBatch::Producer(ProducerError::TransactionEnding { .. }))
        );
        if !is_ending {
            return Err((error.code(), Some(error)));
        }
        if !partition.await_marker(producer.id, until).await {
            return refused(ErrorCode::CONCURRENT_TRANSACTIONS, Some(error));
        }
    }
}

/// Returns the error code for a transaction that cannot begin. If older clients received the
/// coordinator's retriable codes, they would search for another partition leader or fail.
fn begin_error(version: i16, code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::CONCURRENT_TRANSACTIONS if version >= ADDS_PARTITIONS_SINCE => code,
        code if code.is_retriable() => ErrorCode::NOT_ENOUGH_REPLICAS,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_send_the_batch_again_while_the_coordinator_cannot_confirm_it() {
        for code in [ErrorCode::NOT_COORDINATOR, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS] {
            assert_eq!(
                [11, 12].map(|version| begin_error(version, code)),
                [ErrorCode::NOT_ENOUGH_REPLICAS; 2]
            );
        }
        let concurrent = |version| begin_error(version, ErrorCode::CONCURRENT_TRANSACTIONS);
        assert_eq!(concurrent(11), ErrorCode::NOT_ENOUGH_REPLICAS);
        assert_eq!(concurrent(12), ErrorCode::CONCURRENT_TRANSACTIONS);
        assert_eq!(begin_error(11, ErrorCode::PRODUCER_FENCED), ErrorCode::PRODUCER_FENCED);
    }
}
