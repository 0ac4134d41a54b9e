//! Converts replica fetches to and from Kafka protocol messages.

use std::time::Duration;

use common::{BrokerEpoch, LeaderEpoch, Offset, PartitionId, TopicId};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic, FetchableTopicResponse, PartitionData, ReplicaState},
    },
};
use replica::{EpochEnd, FetchPosition, LeaderResponse};

use super::ReplicationOptions;
use crate::partition::PartitionName;

/// A partition in a fetch request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RequestedPartition {
    pub(super) name: PartitionName,
    pub(super) position: FetchPosition,
    pub(super) bytes_max: i32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PartitionResponse {
    /// A result for the replica, with the fetched records or the producer snapshot.
    Fetched(LeaderResponse, bytes::Bytes),
    /// An error. The fetch may succeed later, for example after a metadata change.
    Refused(ErrorCode),
}

/// Returns a fetch request for these partitions, in this order. The leader fills its response in
/// the same order.
pub(super) fn request(
    options: &ReplicationOptions,
    (broker_epoch, proof): (BrokerEpoch, bytes::Bytes),
    requested: &[RequestedPartition],
    wait: Duration,
) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for RequestedPartition { name, position, bytes_max } in requested {
        let partition = FetchPartition {
            partition: name.partition.0,
            current_leader_epoch: position.leader_epoch.0,
            fetch_offset: position.fetch_offset.0,
            last_fetched_epoch: position.last_fetched_epoch.map_or(-1, |epoch| epoch.0),
            log_start_offset: position.log_start.0,
            high_watermark: position.high_watermark.0,
            partition_max_bytes: *bytes_max,
            ..FetchPartition::default()
        };
        match topics.last_mut().filter(|topic| topic.topic_id == name.topic_id.0) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(FetchTopic {
                topic_id: name.topic_id.0,
                partitions: vec![partition],
                ..FetchTopic::default()
            }),
        }
    }
    FetchRequest {
        replica_state: ReplicaState { replica_id: options.broker_id.0, replica_epoch: broker_epoch.0, proof },
        max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: 1,
        max_bytes: options.response_bytes_max,
        topics,
        ..FetchRequest::default()
    }
}

pub(super) fn partition_responses(
    topics: Vec<FetchableTopicResponse>,
) -> impl Iterator<Item = ((TopicId, PartitionId), PartitionResponse)> {
    topics.into_iter().flat_map(|topic| {
        let id = TopicId(topic.topic_id);
        topic
            .partitions
            .into_iter()
            .map(move |data| ((id, PartitionId(data.partition_index)), interpret(data)))
    })
}

fn interpret(data: PartitionData) -> PartitionResponse {
    let log_start = Offset(data.log_start_offset);
    // Received records are always in one piece.
    let records = data.records.bytes().cloned().unwrap_or_default();
    match data.error_code {
        ErrorCode::NONE if data.diverging_epoch.epoch >= 0 => {
            let end = EpochEnd {
                epoch: LeaderEpoch(data.diverging_epoch.epoch),
                end: Offset(data.diverging_epoch.end_offset),
            };
            PartitionResponse::Fetched(LeaderResponse::Diverged(end), bytes::Bytes::new())
        }
        ErrorCode::NONE => {
            let high_watermark = Offset(data.high_watermark);
            PartitionResponse::Fetched(LeaderResponse::Records { high_watermark, log_start }, records)
        }
        ErrorCode::OFFSET_OUT_OF_RANGE if log_start.0 >= 0 => {
            PartitionResponse::Fetched(LeaderResponse::OutOfRange { log_start }, records)
        }
        error => PartitionResponse::Refused(error),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use common::{BrokerId, TopicName};
    use kafka_wire::messages::fetch::EpochEndOffset;
    use uuid::Uuid;

    use super::*;

    pub(in crate::replication) fn requested(
        topic: u128,
        partition: i32,
        last: Option<i32>,
    ) -> RequestedPartition {
        RequestedPartition {
            name: PartitionName {
                topic: TopicName::new("t").unwrap(),
                topic_id: TopicId(Uuid::from_u128(topic)),
                partition: PartitionId(partition),
            },
            position: FetchPosition {
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(4),
                fetch_offset: Offset(70),
                last_fetched_epoch: last.map(LeaderEpoch),
                log_start: Offset(7),
                high_watermark: Offset(60),
            },
            bytes_max: 100,
        }
    }

    #[test]
    fn a_request_has_the_position_of_the_replica() {
        let options = ReplicationOptions::new(BrokerId(2), Duration::from_secs(3));
        let requested = [requested(1, 0, Some(3)), requested(1, 2, None), requested(9, 0, Some(4))];
        let request =
            request(&options, (BrokerEpoch(55), "proof".into()), &requested, Duration::from_millis(250));
        assert_eq!(
            request.replica_state,
            ReplicaState { replica_id: 2, replica_epoch: 55, proof: "proof".into() }
        );
        assert_eq!((request.max_wait_ms, request.min_bytes), (250, 1));
        let partition_counts: Vec<_> = request.topics.iter().map(|topic| topic.partitions.len()).collect();
        assert_eq!(partition_counts, [2, 1]);
        let partition = &request.topics[0].partitions[0];
        assert_eq!((partition.current_leader_epoch, partition.last_fetched_epoch), (4, 3));
        assert_eq!((partition.fetch_offset, partition.log_start_offset), (70, 7));
        assert_eq!(partition.high_watermark, 60);
        assert_eq!(request.topics[0].partitions[1].last_fetched_epoch, -1);
    }

    #[test]
    fn a_response_has_records_a_divergence_or_an_error() {
        let data = || PartitionData { high_watermark: 5, log_start_offset: 3, ..PartitionData::default() };
        let none = bytes::Bytes::new();
        let (high_watermark, log_start) = (Offset(5), Offset(3));
        assert_eq!(
            interpret(data()),
            PartitionResponse::Fetched(LeaderResponse::Records { high_watermark, log_start }, none.clone())
        );
        let diverging_epoch = EpochEndOffset { epoch: 0, end_offset: 4 };
        let end = EpochEnd { epoch: LeaderEpoch(0), end: Offset(4) };
        assert_eq!(
            interpret(PartitionData { diverging_epoch, ..data() }),
            PartitionResponse::Fetched(LeaderResponse::Diverged(end), none.clone())
        );
        let out_of_range = PartitionData { error_code: ErrorCode::OFFSET_OUT_OF_RANGE, ..data() };
        assert_eq!(
            interpret(out_of_range.clone()),
            PartitionResponse::Fetched(LeaderResponse::OutOfRange { log_start }, none)
        );
        let unknown_start = PartitionData { log_start_offset: -1, ..out_of_range };
        assert_eq!(interpret(unknown_start), PartitionResponse::Refused(ErrorCode::OFFSET_OUT_OF_RANGE));
        let fenced = PartitionData { error_code: ErrorCode::FENCED_LEADER_EPOCH, ..data() };
        assert_eq!(interpret(fenced), PartitionResponse::Refused(ErrorCode::FENCED_LEADER_EPOCH));
    }
}
