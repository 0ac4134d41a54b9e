//! Share group requests to use as seeds. The Kafka targets take their other seeds from another
//! implementation, which does not support share groups.

use kafka_wire::{
    Request,
    messages::{
        AlterShareGroupOffsetsRequest, SCHEMAS, ShareAcknowledgeRequest, ShareFetchRequest,
        ShareGroupHeartbeatRequest, WriteShareGroupStateRequest,
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
        },
        share_acknowledge::{self, AcknowledgePartition, AcknowledgeTopic},
        share_fetch::{self, FetchPartition, FetchTopic},
        write_share_group_state::{PartitionData, StateBatch, WriteStateData},
    },
};

/// Returns inputs for the targets that read bodies.
pub(super) fn bodies() -> Vec<Vec<u8>> {
    let group_id = Some("g".to_owned());
    let member_id = Some("m".to_owned());
    let acknowledged = share_fetch::AcknowledgementBatch {
        first_offset: 3,
        last_offset: 5,
        acknowledge_types: vec![1, 2, 3],
    };
    let partition = FetchPartition { partition_index: 1, acknowledgement_batches: vec![acknowledged] };
    let fetch = ShareFetchRequest {
        group_id: group_id.clone(),
        member_id: member_id.clone(),
        share_session_epoch: 2,
        topics: vec![FetchTopic { partitions: vec![partition], ..FetchTopic::default() }],
        ..ShareFetchRequest::default()
    };
    let acknowledged = share_acknowledge::AcknowledgementBatch {
        first_offset: 0,
        last_offset: 9,
        acknowledge_types: vec![1],
    };
    let partition = AcknowledgePartition { partition_index: 0, acknowledgement_batches: vec![acknowledged] };
    let acknowledge = ShareAcknowledgeRequest {
        group_id,
        member_id,
        topics: vec![AcknowledgeTopic { partitions: vec![partition], ..AcknowledgeTopic::default() }],
        ..ShareAcknowledgeRequest::default()
    };
    let heartbeat = ShareGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: "m".to_owned(),
        subscribed_topic_names: Some(vec!["orders".to_owned()]),
        ..ShareGroupHeartbeatRequest::default()
    };
    let partition = PartitionData { state_batches: vec![StateBatch::default()], ..PartitionData::default() };
    let write = WriteShareGroupStateRequest {
        group_id: "g".to_owned(),
        topics: vec![WriteStateData { partitions: vec![partition], ..WriteStateData::default() }],
    };
    let topic = AlterShareGroupOffsetsRequestTopic {
        topic_name: "orders".to_owned(),
        partitions: vec![AlterShareGroupOffsetsRequestPartition::default()],
    };
    let alter = AlterShareGroupOffsetsRequest { group_id: "g".to_owned(), topics: vec![topic] };
    vec![body(2, &fetch), body(1, &acknowledge), body(1, &heartbeat), body(0, &write), body(0, &alter)]
}

/// Encodes a target input: the API index, the version, the request/response selector and the body.
pub(super) fn body<R: Request>(version: u8, request: &R) -> Vec<u8> {
    let (api, _) = (0..).zip(SCHEMAS).find(|(_, schema)| schema.key == R::KEY).expect("the API has a schema");
    let written = request.write_body(vec![api, version, 0], version.into());
    written.expect("the message can be encoded in its version").0
}
