//! OffsetForLeaderEpoch (23), versions 2 to 4: returns the end offset of a leader epoch. Consumers
//! use it to detect truncated logs (KIP-320).

use std::sync::Arc;

use common::LeaderEpoch;
use kafka_wire::{
    ErrorCode,
    messages::{
        OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
        offset_for_leader_epoch::{EpochEndOffset, OffsetForLeaderPartition, OffsetForLeaderTopicResult},
    },
};
use replica_manager::TopicRef;

use super::shared::{RequestContext, fields::known_epoch};

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let find = |topic: &str, requested: &OffsetForLeaderPartition| {
        let partition = context.server.partitions.requested(TopicRef::Name(topic), requested.partition)?;
        partition
            .end_of_epoch(LeaderEpoch(requested.leader_epoch), known_epoch(requested.current_leader_epoch))
            .map_err(|error| error.code())
    };
    let respond = |topic: &str, requested: &OffsetForLeaderPartition| {
        let found = find(topic, requested);
        let end = found.ok().flatten();
        EpochEndOffset {
            error_code: found.err().unwrap_or(ErrorCode::NONE),
            partition: requested.partition,
            leader_epoch: end.map_or(-1, |end| end.epoch.0),
            end_offset: end.map_or(-1, |end| end.end.0),
        }
    };
    let topics = request.topics.into_iter().map(|topic| OffsetForLeaderTopicResult {
        partitions: topic.partitions.iter().map(|requested| respond(&topic.topic, requested)).collect(),
        topic: topic.topic,
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..OffsetForLeaderEpochResponse::default() }
}
