//! A heartbeat of a streams group to use as a seed, with an entry in each of its nested lists.

use kafka_wire::messages::{
    StreamsGroupHeartbeatRequest,
    streams_group_heartbeat::{
        CopartitionGroup, KeyValue, RequestEndpoint, RequestTaskIds, Subtopology, TaskOffset, TopicInfo,
        Topology,
    },
};

use super::share_groups::body;

/// Returns inputs for the targets that read bodies.
pub(super) fn bodies() -> Vec<Vec<u8>> {
    let topic = TopicInfo { topic_configs: vec![KeyValue::default()], ..TopicInfo::default() };
    let subtopology = Subtopology {
        source_topics: vec!["orders".to_owned()],
        state_changelog_topics: vec![topic.clone()],
        repartition_source_topics: vec![topic],
        copartition_groups: vec![CopartitionGroup { source_topics: vec![0], ..CopartitionGroup::default() }],
        ..Subtopology::default()
    };
    let heartbeat = StreamsGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(vec![RequestTaskIds { subtopology_id: "0".to_owned(), partitions: vec![1] }]),
        user_endpoint: Some(RequestEndpoint::default()),
        client_tags: Some(vec![KeyValue::default()]),
        task_offsets: Some(vec![TaskOffset::default()]),
        ..StreamsGroupHeartbeatRequest::default()
    };
    vec![body(1, &heartbeat)]
}
