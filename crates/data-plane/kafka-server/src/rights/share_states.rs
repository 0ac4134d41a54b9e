//! APIs that brokers use to store share group state.

use access::Operation;
use kafka_wire::{
    ErrorCode,
    messages::{
        DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
        InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
        ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, WriteShareGroupStateRequest,
        WriteShareGroupStateResponse, delete_share_group_state, initialize_share_group_state,
        read_share_group_state, read_share_group_state_summary, write_share_group_state,
    },
};

use super::{Guard, Guarded, Verdict, allowed};

/// Allows a request only from brokers. The responses contain an error code for each partition.
macro_rules! allow_brokers {
    ($request:ident, $response:ident, $module:ident, $topic:ident) => {
        impl Guarded for $request {
            fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
                if guard.cluster(Operation::ClusterAction) {
                    return allowed(self);
                }
                let refuse = |partition| $module::PartitionResult {
                    partition,
                    error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                    ..$module::PartitionResult::default()
                };
                let topics = self.topics.into_iter().map(|topic| $module::$topic {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions.into_iter().map(|data| refuse(data.partition)).collect(),
                });
                Verdict::Refused($response { results: topics.collect() })
            }
        }
    };
}

allow_brokers!(
    InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse,
    initialize_share_group_state,
    InitializeStateResult
);
allow_brokers!(
    ReadShareGroupStateRequest,
    ReadShareGroupStateResponse,
    read_share_group_state,
    ReadStateResult
);
allow_brokers!(
    WriteShareGroupStateRequest,
    WriteShareGroupStateResponse,
    write_share_group_state,
    WriteStateResult
);
allow_brokers!(
    DeleteShareGroupStateRequest,
    DeleteShareGroupStateResponse,
    delete_share_group_state,
    DeleteStateResult
);
allow_brokers!(
    ReadShareGroupStateSummaryRequest,
    ReadShareGroupStateSummaryResponse,
    read_share_group_state_summary,
    ReadStateSummaryResult
);
