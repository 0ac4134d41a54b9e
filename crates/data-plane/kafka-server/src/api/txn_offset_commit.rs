//! TxnOffsetCommit (28), versions 0 to 6: stores a group's offsets, which become visible when a
//! transaction commits.
//!
//! The group's partition of `__consumer_offsets` must belong to the transaction. Clients add it
//! with AddOffsetsToTxn before they send versions 0 to 4, and the transaction coordinator confirms
//! this. Since version 5, the coordinator adds the partition (KIP-890). Version 6 identifies topics
//! by id (KIP-1319).

use std::sync::Arc;

use access::operations::Read;
use commit_log::{ProducerError, TransactionVersion};
use common::{Offset, TopicId, topic_name::CONSUMER_OFFSETS_TOPIC};
use coordinator::{
    GroupError, ProducerId, Transaction,
    api::{CommittedTopic, OffsetCommitPartition, OffsetCommitTopic, TxnOffsetCommit},
    transactions::ProducerIdentity,
};
use coordinator_runtime::{CoordinatorError, TransactionCheck};
use kafka_wire::messages::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
    txn_offset_commit::{
        TxnOffsetCommitRequestTopic, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
    },
};
use replica_manager::TopicRef;
use tokio::time::{Instant, timeout_at};

use super::prelude::*;
use crate::errors;

/// First version in which the coordinator adds the offsets to the transaction.
const ADDS_OFFSETS_SINCE: i16 = 5;

/// First version whose clients retry after COORDINATOR_LOAD_IN_PROGRESS.
const LOADING_SINCE: i16 = 2;

/// First version that identifies topics by id, and whose clients know STALE_MEMBER_EPOCH and
/// GROUP_ID_NOT_FOUND.
const TOPIC_IDS_SINCE: i16 = 6;

impl RequestContext {
    /// Returns the topic's name or id, depending on the version of TxnOffsetCommit.
    pub(crate) fn committed_topic<'a>(&self, topic: &'a TxnOffsetCommitRequestTopic) -> TopicRef<'a> {
        if self.version() >= TOPIC_IDS_SINCE {
            TopicRef::Id(topic.topic_id)
        } else {
            TopicRef::Name(&topic.name)
        }
    }
}

impl Api for TxnOffsetCommitRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[
            Need::TransactionalId(Operation::Write),
            Need::Group(Operation::Read),
            Need::Topic(Operation::Read),
        ]),
        "Write on the transactional id, Read on the group and the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let mut responses = Vec::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        let (response, commit) = prepare(&context, topic);
        responses.push(response);
        topics.extend(commit);
    }
    let response = |topics| TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() };
    if topics.is_empty() {
        return response(responses);
    }
    let commit = TxnOffsetCommit {
        group_id: request.group_id.into(),
        transaction: Transaction {
            producer_id: ProducerId(request.producer_id),
            producer_epoch: request.producer_epoch,
        },
        member_id: request.member_id.into(),
        group_instance_id: request.group_instance_id.map(Into::into),
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        topics,
    };
    let deadline = Instant::now() + context.server.groups.commit_timeout();
    let committed =
        timeout_at(deadline, commit_offsets(&context, &request.transactional_id, commit, deadline));
    let committed = committed.await.unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    let mut results = committed.iter().flatten().flat_map(|topic| &topic.partitions);
    let pending = responses.iter_mut().flat_map(|topic| &mut topic.partitions);
    for partition in pending.filter(|partition| partition.error_code.is_none()) {
        let code = match (&committed, results.next()) {
            (Err(code), _) => *code,
            (Ok(_), Some(result)) => {
                result.result.as_ref().err().map_or(ErrorCode::NONE, |it| group_error(context.version(), it))
            }
            (Ok(_), None) => ErrorCode::UNKNOWN_SERVER_ERROR,
        };
        partition.error_code = context.code_for_version(code);
    }
    response(responses)
}

/// Returns the topic's response, with errors for unknown partitions, and the offsets to commit for
/// the other partitions.
fn prepare(
    context: &RequestContext,
    topic: TxnOffsetCommitRequestTopic,
) -> (TxnOffsetCommitResponseTopic, Option<OffsetCommitTopic>) {
    let named = context.committed_topic(&topic);
    let found = context.server.image.read(|state| match named {
        TopicRef::Name(name) => state.topic(name).cloned(),
        TopicRef::Id(id) => state.topic_by_id(TopicId(id)).cloned(),
    });
    let unknown = if found.is_some() { ErrorCode::UNKNOWN_TOPIC_OR_PARTITION } else { named.unknown_error() };
    let count = found.as_ref().map_or(0, |found| found.partitions.len());
    let mut responses = Vec::new();
    let mut partitions = Vec::new();
    for partition in topic.partitions {
        let partition_index = partition.partition_index;
        let exists = usize::try_from(partition_index).is_ok_and(|index| index < count);
        let error_code = if exists { ErrorCode::NONE } else { unknown };
        responses.push(TxnOffsetCommitResponsePartition { partition_index, error_code });
        if exists {
            partitions.push(OffsetCommitPartition {
                partition: partition_index,
                offset: Offset(partition.committed_offset),
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata.unwrap_or_default(),
            });
        }
    }
    let commit = found.filter(|_| !partitions.is_empty()).map(|found| OffsetCommitTopic {
        name: found.topic_name.clone(),
        topic_id: Some(found.topic_id),
        partitions,
    });
    (
        TxnOffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions: responses },
        commit,
    )
}

/// Commits offsets after the transaction has been verified for the group's partition.
async fn commit_offsets(
    context: &RequestContext,
    transactional_id: &str,
    commit: TxnOffsetCommit,
    deadline: Instant,
) -> Result<Vec<CommittedTopic>, ErrorCode> {
    let groups = &context.server.groups;
    let group_id = commit.group_id.clone();
    let transaction = commit.transaction;
    let partition = groups.topic().partition_of(group_id.as_str()).ok_or(ErrorCode::NOT_COORDINATOR)?;
    let adds = context.version() >= ADDS_OFFSETS_SINCE;
    let version = if adds { TransactionVersion::V2 } else { TransactionVersion::V1 };
    loop {
        let committed = match groups.transaction_guard(group_id.as_str(), transaction, version) {
            Ok(guard) => {
                if guard.is_some() {
                    let producer =
                        ProducerIdentity { id: transaction.producer_id, epoch: transaction.producer_epoch };
                    let offsets =
                        context.server.image.read(|state| state.topic(CONSUMER_OFFSETS_TOPIC).cloned());
                    let check = TransactionCheck {
                        transactional_id: transactional_id.to_owned(),
                        producer,
                        topic: CONSUMER_OFFSETS_TOPIC.to_owned(),
                        topic_id: offsets.ok_or(ErrorCode::NOT_COORDINATOR)?.topic_id,
                        partition: partition.0,
                        adds,
                    };
                    let checked = context.server.verifier.check(check).await;
                    checked.map_err(|code| check_error(context.version(), code))?;
                }
                groups.commit_transactional(context.requester(), commit.clone(), guard).await
            }
            Err(error) => Err(error),
        };
        match committed {
            Ok(committed) => return committed.map_err(|error| group_error(context.version(), &error)),
            // Another request or a marker has replaced the guard.
            Err(CoordinatorError::Producer(ProducerError::Unverified { .. })) => {}
            Err(CoordinatorError::Producer(ProducerError::TransactionEnding { .. })) => {
                let log = context
                    .server
                    .partitions
                    .leader_partition(TopicRef::Name(CONSUMER_OFFSETS_TOPIC), partition.0);
                let producer = record_batch::ProducerId(transaction.producer_id.0);
                if !log.await?.await_marker(producer, deadline).await {
                    return Err(check_error(context.version(), ErrorCode::CONCURRENT_TRANSACTIONS));
                }
            }
            Err(error) => return Err(errors::from_coordinator_error(error)),
        }
    }
}

/// Returns the error code for a transaction that could not be verified. Errors from the transaction
/// coordinator must not make the client search for the group coordinator.
fn check_error(version: i16, code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::CONCURRENT_TRANSACTIONS if version >= ADDS_OFFSETS_SINCE => code,
        code if code.is_retriable() && version >= LOADING_SINCE => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        code if code.is_retriable() => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        code => code,
    }
}

/// Returns the error code for a group coordinator error. Clients treat unexpected codes as fatal.
fn group_error(version: i16, error: &GroupError) -> ErrorCode {
    match error {
        GroupError::GroupIdNotFound | GroupError::StaleMemberEpoch { .. } if version < TOPIC_IDS_SINCE => {
            ErrorCode::ILLEGAL_GENERATION
        }
        GroupError::OffsetMemoryExhausted { .. } => ErrorCode::TRANSACTION_ABORTABLE,
        error => errors::from_group_error(error),
    }
}

fn authorize(mut request: TxnOffsetCommitRequest, guard: &Guard<'_>) -> Verdict<TxnOffsetCommitRequest> {
    let refuse = |topic: TxnOffsetCommitRequestTopic, error_code| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code,
            })
            .collect(),
    };
    if let Some(error_code) = guard.refuse_offsets(&request.transactional_id, &request.group_id) {
        return Verdict::Refused(TxnOffsetCommitResponse {
            topics: request.topics.into_iter().map(|topic| refuse(topic, error_code)).collect(),
            ..Default::default()
        });
    }
    let mut refused = Vec::new();
    for topic in std::mem::take(&mut request.topics) {
        let named = guard.context.committed_topic(&topic);
        match guard.context.check_topic::<Read>(named).err() {
            None => request.topics.push(topic),
            Some(error_code) => refused.push(refuse(topic, error_code)),
        }
    }
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_retries_while_the_transaction_coordinator_moves() {
        let not_coordinator = |version| check_error(version, ErrorCode::NOT_COORDINATOR);
        assert_eq!(not_coordinator(1), ErrorCode::COORDINATOR_NOT_AVAILABLE);
        assert_eq!(not_coordinator(4), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        let concurrent = |version| check_error(version, ErrorCode::CONCURRENT_TRANSACTIONS);
        assert_eq!(concurrent(4), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        assert_eq!(concurrent(5), ErrorCode::CONCURRENT_TRANSACTIONS);
        assert_eq!(check_error(5, ErrorCode::PRODUCER_FENCED), ErrorCode::PRODUCER_FENCED);
    }

    #[test]
    fn a_producer_can_continue_after_its_offsets_are_refused() {
        let exhausted = GroupError::OffsetMemoryExhausted { max: 1 };
        assert_eq!(group_error(5, &exhausted), ErrorCode::TRANSACTION_ABORTABLE);
    }

    #[test]
    fn only_version_6_has_the_errors_of_consumer_groups() {
        let errors = [GroupError::GroupIdNotFound, GroupError::StaleMemberEpoch { requested: 1, current: 2 }];
        let codes = |version| errors.each_ref().map(|error| group_error(version, error));
        assert_eq!(codes(5), [ErrorCode::ILLEGAL_GENERATION; 2]);
        assert_eq!(codes(6), [ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::STALE_MEMBER_EPOCH]);
    }
}
