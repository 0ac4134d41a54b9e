//! Requests for the APIs of streams groups (KIP-1071), with the permissions that they need.

use access::{
    Operation::{Describe, Read},
    ResourceType::{Group, Topic},
};
use kafka_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupTopologyDescriptionUpdateRequest,
    streams_group_heartbeat::{Subtopology, Topology},
};

use super::{
    Names,
    kafka::{Case, case},
};

pub(super) fn cases(Names { topic, group, .. }: Names) -> Vec<Case> {
    let subtopology = Subtopology { source_topics: vec![topic.into()], ..Subtopology::default() };
    // Only a join may have a topology, so the group does not change.
    let heartbeat = StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "unknown".into(),
        member_epoch: 5,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        ..StreamsGroupHeartbeatRequest::default()
    };
    let described = StreamsGroupDescribeRequest { group_ids: vec![group.into()], ..Default::default() };
    let update =
        StreamsGroupTopologyDescriptionUpdateRequest { group_id: group.into(), ..Default::default() };
    vec![
        case(1, &heartbeat, &[(Read, Group, group), (Describe, Topic, topic)]),
        case(1, &described, &[(Describe, Group, group)]),
        case(0, &update, &[(Read, Group, group)]),
    ]
}
