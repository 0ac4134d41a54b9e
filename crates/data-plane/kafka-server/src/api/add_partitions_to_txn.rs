//! AddPartitionsToTxn (24), versions 0 to 5: adds partitions to transactions, or verifies that they
//! are part of them.
//!
//! Clients send versions 0 to 3 with a single transaction. Partition leaders send later versions,
//! with the transactions of many producers. These are processed concurrently, because a request can
//! block until its producer's previous transaction is complete.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{
    CollectTree, Topic,
    topic_name::{CONSUMER_OFFSETS_TOPIC, INTERNAL_TOPICS},
};
use coordinator::{
    ProducerId,
    transactions::{AddPartitionsToTxn, ProducerIdentity, TransactionPartition, VerifyPartitions},
};
use futures_util::future::join_all;
use kafka_wire::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    add_partitions_to_txn::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopic,
        AddPartitionsToTxnTopicResult, AddPartitionsToTxnTransaction,
    },
};

use super::prelude::*;
use crate::cost::CALL_BYTES;

/// First version that contains several transactions.
const SEVERAL_SINCE: i16 = 4;

impl Api for AddPartitionsToTxnRequest {
    const PERMISSION: Permission = Permission::new(
        Need::ByVersion {
            older: &Need::AllOf(&[Need::TransactionalId(Operation::Write), Need::Topic(Operation::Write)]),
            since: SEVERAL_SINCE,
            newer: &Need::Cluster(Operation::ClusterAction),
        },
        "Write on the transactional id and the topics; since version 4, ClusterAction on the cluster",
    );
    const COST: Cost<Self> = Cost { item_bytes: CALL_BYTES / 2, ..Cost::CALLS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    if context.version() < SEVERAL_SINCE {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        let AddPartitionsToTxnResult { topic_results, .. } = process(&context, transaction).await;
        return AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: topic_results,
            ..AddPartitionsToTxnResponse::default()
        };
    }
    let transactions = request.transactions.into_iter().map(|transaction| process(&context, transaction));
    AddPartitionsToTxnResponse {
        results_by_transaction: join_all(transactions).await,
        ..AddPartitionsToTxnResponse::default()
    }
}

async fn process(
    context: &RequestContext,
    transaction: AddPartitionsToTxnTransaction,
) -> AddPartitionsToTxnResult {
    let (partitions, refused) = find_partitions(context, &transaction.topics);
    let codes = if !refused.is_empty() {
        // The coordinator adds all partitions or none.
        Codes { all: ErrorCode::OPERATION_NOT_ATTEMPTED, single: refused }
    } else if transaction.verify_only {
        verify(context, &transaction, partitions).await
    } else {
        let transactional_id = &transaction.transactional_id;
        let request = AddPartitionsToTxn {
            transactional_id: transactional_id.as_str().into(),
            producer: producer(&transaction),
            partitions,
        };
        let added = context.call_transaction_coordinator(transactional_id, request).await;
        Codes { all: added.err().unwrap_or_default(), single: BTreeMap::new() }
    };
    let topic_results = transaction.topics.iter().map(|topic| topic_result(topic, &codes)).collect();
    AddPartitionsToTxnResult { transactional_id: transaction.transactional_id.clone(), topic_results }
}

/// The error codes of a transaction's partitions.
struct Codes<'a> {
    all: ErrorCode,
    /// Overrides `all` for individual partitions.
    single: BTreeMap<(&'a str, i32), ErrorCode>,
}

/// Returns the partitions that can be added, and an error code for each of the others. As in Kafka,
/// clients cannot write to internal topics.
fn find_partitions<'a>(
    context: &RequestContext,
    topics: &'a [AddPartitionsToTxnTopic],
) -> (Vec<TransactionPartition>, BTreeMap<(&'a str, i32), ErrorCode>) {
    let mut partitions = Vec::new();
    let mut refused = BTreeMap::new();
    for topic in topics {
        let is_refused = match topic.name.as_str() {
            // Clients add this topic with AddOffsetsToTxn instead.
            CONSUMER_OFFSETS_TOPIC => context.version() < SEVERAL_SINCE,
            name => INTERNAL_TOPICS.contains(&name),
        };
        if is_refused {
            let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            refused.extend(topic.partitions.iter().map(|index| ((topic.name.as_str(), *index), code)));
            continue;
        }
        let found = context.server.image.read(|state| state.topic(&topic.name).cloned());
        // Partition leaders also send the id. With another one, the marker would miss their log.
        let found = found.filter(|found| topic.topic_id.is_nil() || topic.topic_id == found.topic_id.0);
        for index in topic.partitions.iter().copied() {
            let exists = |found: &&Arc<Topic>| {
                usize::try_from(index).is_ok_and(|index| index < found.partitions.len())
            };
            match found.as_ref().filter(exists) {
                Some(found) => partitions.push(TransactionPartition {
                    topic: found.topic_name.clone(),
                    topic_id: found.topic_id,
                    partition: index,
                }),
                None => {
                    refused.insert((topic.name.as_str(), index), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
                }
            }
        }
    }
    (partitions, refused)
}

async fn verify<'a>(
    context: &RequestContext,
    transaction: &'a AddPartitionsToTxnTransaction,
    partitions: Vec<TransactionPartition>,
) -> Codes<'a> {
    let transactional_id = &transaction.transactional_id;
    let request = VerifyPartitions {
        transactional_id: transactional_id.as_str().into(),
        producer: producer(transaction),
        partitions,
    };
    match context.call_transaction_coordinator(transactional_id, request).await {
        Ok(missing) => {
            let missing: BTreeSet<(&str, i32)> =
                missing.iter().map(|missing| (missing.topic.as_str(), missing.partition)).collect_tree();
            let abortable = context.code_for_version(ErrorCode::TRANSACTION_ABORTABLE);
            let keys = transaction.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(move |partition| (topic.name.as_str(), *partition))
            });
            let single = keys.filter(|key| missing.contains(key)).map(|key| (key, abortable)).collect_tree();
            Codes { all: ErrorCode::NONE, single }
        }
        Err(code) => Codes { all: code, single: BTreeMap::new() },
    }
}

fn producer(transaction: &AddPartitionsToTxnTransaction) -> ProducerIdentity {
    ProducerIdentity { id: ProducerId(transaction.producer_id), epoch: transaction.producer_epoch }
}

fn topic_result(topic: &AddPartitionsToTxnTopic, codes: &Codes<'_>) -> AddPartitionsToTxnTopicResult {
    let results = topic.partitions.iter().map(|&partition_index| AddPartitionsToTxnPartitionResult {
        partition_index,
        partition_error_code: codes
            .single
            .get(&(topic.name.as_str(), partition_index))
            .copied()
            .unwrap_or(codes.all),
    });
    AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition: results.collect() }
}

fn authorize(request: AddPartitionsToTxnRequest, guard: &Guard<'_>) -> Verdict<AddPartitionsToTxnRequest> {
    if guard.version() >= SEVERAL_SINCE {
        if guard.cluster(Operation::ClusterAction) {
            return allowed(request);
        }
        return Verdict::Refused(AddPartitionsToTxnResponse {
            error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ..Default::default()
        });
    }
    let may_write = guard.transactional_id(Operation::Write, &request.v3_and_below_transactional_id);
    let code_of = |topic: &AddPartitionsToTxnTopic| {
        if !may_write {
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        } else if guard.topic(Operation::Write, &topic.name) {
            ErrorCode::NONE
        } else {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
        }
    };
    let codes: Vec<ErrorCode> = request.v3_and_below_topics.iter().map(code_of).collect();
    if may_write && codes.iter().all(|code| code.is_none()) {
        return allowed(request);
    }
    let results = request.v3_and_below_topics.into_iter().zip(codes).map(|(topic, code)| {
        // The coordinator adds all partitions or none.
        let partition_error_code = if code.is_none() { ErrorCode::OPERATION_NOT_ATTEMPTED } else { code };
        let partition =
            |partition_index| AddPartitionsToTxnPartitionResult { partition_index, partition_error_code };
        AddPartitionsToTxnTopicResult {
            name: topic.name,
            results_by_partition: topic.partitions.into_iter().map(partition).collect(),
        }
    });
    Verdict::Refused(AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: results.collect(),
        ..Default::default()
    })
}
