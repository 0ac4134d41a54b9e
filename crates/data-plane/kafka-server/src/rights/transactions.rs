//! APIs for transactions.

use access::{Operation, ResourceType, binding::CLUSTER_NAME, operations::Read};
use kafka_wire::{
    ErrorCode,
    messages::{
        AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
        AddPartitionsToTxnResponse, DescribeTransactionsRequest, EndTxnRequest, EndTxnResponse,
        ListTransactionsRequest, TxnOffsetCommitRequest, TxnOffsetCommitResponse, WriteTxnMarkersRequest,
        WriteTxnMarkersResponse,
        add_partitions_to_txn::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
        },
        describe_transactions::TransactionState,
        txn_offset_commit::{
            TxnOffsetCommitRequestTopic, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
        },
        write_txn_markers::{
            WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
            WritableTxnMarkerTopic, WritableTxnMarkerTopicResult,
        },
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
const GROUP_DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const CLUSTER_DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

/// First version of AddPartitionsToTxn that only brokers send.
const BROKERS_SINCE: i16 = 4;

/// Returns the error if the client may not commit a group's offsets in this transaction.
fn refuse_offsets(guard: &Guard<'_>, transactional_id: &str, group_id: &str) -> Option<ErrorCode> {
    if !guard.transactional_id(Operation::Write, transactional_id) {
        return Some(DENIED);
    }
    (!guard.group(Operation::Read, group_id)).then_some(GROUP_DENIED)
}

impl Guarded for AddPartitionsToTxnRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.version() >= BROKERS_SINCE {
            if guard.cluster(Operation::ClusterAction) {
                return allowed(self);
            }
            return Verdict::Refused(AddPartitionsToTxnResponse {
                error_code: CLUSTER_DENIED,
                ..AddPartitionsToTxnResponse::default()
            });
        }
        let may_write = guard.transactional_id(Operation::Write, &self.v3_and_below_transactional_id);
        let code_of = |topic: &AddPartitionsToTxnTopic| {
            if !may_write {
                DENIED
            } else if guard.topic(Operation::Write, &topic.name) {
                ErrorCode::NONE
            } else {
                TOPIC_DENIED
            }
        };
        let codes: Vec<ErrorCode> = self.v3_and_below_topics.iter().map(code_of).collect();
        if may_write && codes.iter().all(|code| code.is_none()) {
            return allowed(self);
        }
        let results = self.v3_and_below_topics.into_iter().zip(codes).map(|(topic, code)| {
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
            ..AddPartitionsToTxnResponse::default()
        })
    }
}

impl Guarded for AddOffsetsToTxnRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        match refuse_offsets(guard, &self.transactional_id, &self.group_id) {
            None => allowed(self),
            Some(error_code) => {
                Verdict::Refused(AddOffsetsToTxnResponse { error_code, ..AddOffsetsToTxnResponse::default() })
            }
        }
    }
}

impl Guarded for TxnOffsetCommitRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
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
        if let Some(error_code) = refuse_offsets(guard, &self.transactional_id, &self.group_id) {
            return Verdict::Refused(TxnOffsetCommitResponse {
                topics: self.topics.into_iter().map(|topic| refuse(topic, error_code)).collect(),
                ..TxnOffsetCommitResponse::default()
            });
        }
        let mut refused = Vec::new();
        for topic in std::mem::take(&mut self.topics) {
            let named = guard.context.committed_topic(&topic);
            match guard.context.check_topic::<Read>(named).err() {
                None => self.topics.push(topic),
                Some(error_code) => refused.push(refuse(topic, error_code)),
            }
        }
        Verdict::Allowed(self, Box::new(|response, _| response.topics.extend(refused)))
    }
}

impl Guarded for EndTxnRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.transactional_id(Operation::Write, &self.transactional_id) {
            return allowed(self);
        }
        Verdict::Refused(EndTxnResponse { error_code: DENIED, ..EndTxnResponse::default() })
    }
}

impl Guarded for WriteTxnMarkersRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        // Administrators use the Alter permission. As in Kafka, only a missing ClusterAction is
        // reported as a denial.
        let is_allowed = guard.permissions().with_gate(|gate| {
            gate.sees(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)
                || gate.permits(Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME)
        });
        if is_allowed {
            return allowed(self);
        }
        let partition = |partition_index: i32| WritableTxnMarkerPartitionResult {
            partition_index,
            error_code: CLUSTER_DENIED,
        };
        let topic = |topic: WritableTxnMarkerTopic| WritableTxnMarkerTopicResult {
            name: topic.name,
            partitions: topic.partition_indexes.into_iter().map(partition).collect(),
        };
        let refuse = |marker: WritableTxnMarker| WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics: marker.topics.into_iter().map(topic).collect(),
        };
        Verdict::Refused(WriteTxnMarkersResponse { markers: self.markers.into_iter().map(refuse).collect() })
    }
}

impl Guarded for DescribeTransactionsRequest {
    fn guard(mut self, guard: &Guard<'_>) -> Verdict<Self> {
        let (allowed, denied): (Vec<_>, Vec<_>) = self
            .transactional_ids
            .into_iter()
            .partition(|id| guard.transactional_id(Operation::Describe, id));
        self.transactional_ids = allowed;
        let refused = |transactional_id| TransactionState {
            error_code: DENIED,
            transactional_id,
            ..TransactionState::default()
        };
        let refused: Vec<_> = denied.into_iter().map(refused).collect();
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                for state in &mut response.transaction_states {
                    state.topics.retain(|topic| guard.sees_topic(&topic.topic));
                }
                response.transaction_states.extend(refused);
            }),
        )
    }
}

impl Guarded for ListTransactionsRequest {
    fn guard(self, _: &Guard<'_>) -> Verdict<Self> {
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                response.transaction_states.retain(|state| {
                    guard.permissions().sees(ResourceType::TransactionalId, &state.transactional_id)
                });
            }),
        )
    }
}
