//! Requests for the APIs of share groups (KIP-932), with the permissions that they need.

use access::{
    Operation::{ClusterAction, Delete, Describe, Read},
    ResourceType::{Cluster, Group, Topic},
    binding::CLUSTER_NAME,
};
use kafka_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DeleteShareGroupStateRequest,
    DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, InitializeShareGroupStateRequest,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, ShareAcknowledgeRequest,
    ShareFetchRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, WriteShareGroupStateRequest,
    alter_share_group_offsets::{AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic},
    delete_share_group_offsets::DeleteShareGroupOffsetsRequestTopic,
    delete_share_group_state::{self, DeleteStateData},
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
    },
    initialize_share_group_state::{self, InitializeStateData},
    read_share_group_state::{self, ReadStateData},
    read_share_group_state_summary::{self, ReadStateSummaryData},
    share_acknowledge::{AcknowledgePartition, AcknowledgeTopic},
    share_fetch::{FetchPartition, FetchTopic},
    write_share_group_state::{self, WriteStateData},
};
use uuid::Uuid;

use super::{
    Names,
    kafka::{Case, case},
};

/// `CoordinatorType` of the states of share groups.
const SHARE_STATE: i8 = 2;

/// A topic that does not exist, so that the states of other topics do not change.
const UNKNOWN_TOPIC: Uuid = Uuid::from_u128(7);

pub(super) fn cases(names: Names) -> Vec<Case> {
    [members(names), offsets(names), states(names)].into_iter().flatten().collect()
}

/// The requests of the members of a group.
fn members(Names { topic, topic_id, group, .. }: Names) -> Vec<Case> {
    // The member is unknown, so the group does not change.
    let heartbeat = ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "unknown".into(),
        member_epoch: 5,
        subscribed_topic_names: Some(vec![topic.into()]),
        ..ShareGroupHeartbeatRequest::default()
    };
    let described =
        ShareGroupDescribeRequest { group_ids: vec![group.into()], ..ShareGroupDescribeRequest::default() };
    // Opens a session without partitions.
    let open = ShareFetchRequest {
        group_id: Some(group.into()),
        member_id: Some("matrix".into()),
        max_records: 1,
        ..ShareFetchRequest::default()
    };
    let fetched = FetchTopic { topic_id, partitions: vec![FetchPartition::default()] };
    let fetch = ShareFetchRequest { topics: vec![fetched], ..open.clone() };
    let acknowledged = AcknowledgeTopic { topic_id, partitions: vec![AcknowledgePartition::default()] };
    let acknowledge = ShareAcknowledgeRequest {
        group_id: Some(group.into()),
        member_id: Some("matrix".into()),
        share_session_epoch: 1,
        topics: vec![acknowledged],
        ..ShareAcknowledgeRequest::default()
    };
    let read = [(Read, Group, group), (Read, Topic, topic)];
    vec![
        case(1, &heartbeat, &[(Read, Group, group), (Describe, Topic, topic)]),
        case(1, &described, &[(Describe, Group, group)]),
        case(1, &fetch, &read),
        case(1, &acknowledge, &read).after(1, &open),
    ]
}

/// The requests of administrators.
fn offsets(Names { topic, group, .. }: Names) -> Vec<Case> {
    let described = DescribeShareGroupOffsetsRequestTopic { topic_name: topic.into(), partitions: vec![0] };
    let described =
        DescribeShareGroupOffsetsRequestGroup { group_id: group.into(), topics: Some(vec![described]) };
    let altered = AlterShareGroupOffsetsRequestTopic {
        topic_name: topic.into(),
        partitions: vec![AlterShareGroupOffsetsRequestPartition::default()],
    };
    let alter = AlterShareGroupOffsetsRequest { group_id: group.into(), topics: vec![altered] };
    let deleted = DeleteShareGroupOffsetsRequestTopic { topic_name: topic.into() };
    let delete = DeleteShareGroupOffsetsRequest { group_id: group.into(), topics: vec![deleted] };
    vec![
        case(
            0,
            &DescribeShareGroupOffsetsRequest { groups: vec![described] },
            &[(Describe, Group, group), (Describe, Topic, topic)],
        ),
        case(0, &alter, &[(Read, Group, group), (Read, Topic, topic)]),
        case(0, &delete, &[(Delete, Group, group), (Read, Topic, topic)]),
    ]
}

/// The requests with which brokers store the states of groups.
fn states(Names { group, .. }: Names) -> Vec<Case> {
    let group_id = group.to_owned();
    let topic_id = UNKNOWN_TOPIC;
    let find = FindCoordinatorRequest {
        key_type: SHARE_STATE,
        coordinator_keys: vec![group.into()],
        ..FindCoordinatorRequest::default()
    };
    let initialized = vec![initialize_share_group_state::PartitionData::default()];
    let initialize = InitializeShareGroupStateRequest {
        group_id: group_id.clone(),
        topics: vec![InitializeStateData { topic_id, partitions: initialized }],
        ..InitializeShareGroupStateRequest::default()
    };
    let read = vec![read_share_group_state::PartitionData::default()];
    let read = ReadShareGroupStateRequest {
        group_id: group_id.clone(),
        topics: vec![ReadStateData { topic_id, partitions: read }],
    };
    let written = vec![write_share_group_state::PartitionData::default()];
    let write = WriteShareGroupStateRequest {
        group_id: group_id.clone(),
        topics: vec![WriteStateData { topic_id, partitions: written }],
    };
    let summarized = vec![read_share_group_state_summary::PartitionData::default()];
    let summarize = ReadShareGroupStateSummaryRequest {
        group_id: group_id.clone(),
        topics: vec![ReadStateSummaryData { topic_id, partitions: summarized }],
    };
    let deleted = vec![delete_share_group_state::PartitionData::default()];
    let delete = DeleteShareGroupStateRequest {
        group_id,
        topics: vec![DeleteStateData { topic_id, partitions: deleted }],
    };
    let action = [(ClusterAction, Cluster, CLUSTER_NAME)];
    vec![
        case(6, &find, &action),
        case(0, &initialize, &action),
        case(0, &read, &action),
        case(0, &write, &action),
        case(0, &summarize, &action),
        case(0, &delete, &action),
    ]
}
