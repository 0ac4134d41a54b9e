//! Converts between Kafka's messages and the types of the coordinator.

use std::sync::Arc;

use coordinator::api::{
    CopartitionGroup, Endpoint, EndpointPartitions, InternalTopic, StreamsGroupHeartbeat,
    StreamsMemberUpdate, Subtopology, TaskIds, TaskOffset, Topology,
};
use kafka_wire::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat as wire,
};

use crate::api::shared::RequestContext;

/// First version whose clients know the status for missing client tags (KAFKA-20744).
const MISSING_CLIENT_TAGS_SINCE: i16 = 1;

fn convert<A, B>(items: Vec<A>, convert: impl Fn(A) -> B) -> Vec<B> {
    items.into_iter().map(convert).collect()
}

fn pair(entry: wire::KeyValue) -> (String, String) {
    (entry.key, entry.value)
}

pub(super) fn heartbeat(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeat {
    let ids = |it: wire::RequestTaskIds| TaskIds {
        subtopology: it.subtopology_id.into(),
        partitions: it.partitions,
    };
    let offset = |it: wire::TaskOffset| TaskOffset {
        subtopology: it.subtopology_id.into(),
        partition: it.partition,
        offset: it.offset,
    };
    StreamsGroupHeartbeat {
        group_id: request.group_id.into(),
        member_id: request.member_id.into(),
        member_epoch: request.member_epoch,
        endpoint_information_epoch: request.endpoint_information_epoch,
        instance_id: request.instance_id.map(Into::into),
        rack_id: request.rack_id,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
        topology: request.topology.map(topology).map(Arc::new),
        active_tasks: request.active_tasks.map(|tasks| convert(tasks, ids)),
        standby_tasks: request.standby_tasks.map(|tasks| convert(tasks, ids)),
        warmup_tasks: request.warmup_tasks.map(|tasks| convert(tasks, ids)),
        process_id: request.process_id,
        user_endpoint: request.user_endpoint.map(|it| Endpoint { host: it.host, port: it.port }),
        client_tags: request.client_tags.map(|tags| convert(tags, pair)),
        task_offsets: request.task_offsets.map(|offsets| convert(offsets, offset)),
        task_end_offsets: request.task_end_offsets.map(|offsets| convert(offsets, offset)),
        shutdown_application: request.shutdown_application,
        supports_missing_client_tags: context.version() >= MISSING_CLIENT_TAGS_SINCE,
        client_id: context.client_id().to_owned(),
        client_host: context.client_host(),
    }
}

fn topology(topology: wire::Topology) -> Topology {
    let topic = |it: wire::TopicInfo| InternalTopic {
        name: it.name,
        partitions: it.partitions,
        replication_factor: it.replication_factor,
        configs: convert(it.topic_configs, pair),
    };
    let subtopology = |it: wire::Subtopology| Subtopology {
        id: it.subtopology_id.into(),
        source_topics: it.source_topics,
        source_topic_regex: it.source_topic_regex,
        state_changelog_topics: convert(it.state_changelog_topics, topic),
        repartition_sink_topics: it.repartition_sink_topics,
        repartition_source_topics: convert(it.repartition_source_topics, topic),
        copartition_groups: convert(it.copartition_groups, |it| CopartitionGroup {
            source_topics: it.source_topics,
            source_topic_regex: it.source_topic_regex,
            repartition_source_topics: it.repartition_source_topics,
        }),
    };
    Topology { epoch: topology.epoch, subtopologies: convert(topology.subtopologies, subtopology) }
}

/// As in Kafka, version 0 has no acceptable recovery lag. Its clients do not use the field.
pub(super) fn response(update: StreamsMemberUpdate) -> StreamsGroupHeartbeatResponse {
    let ids = |it: TaskIds| wire::ResponseTaskIds {
        subtopology_id: it.subtopology.to_string(),
        partitions: it.partitions,
    };
    let [active_tasks, standby_tasks, warmup_tasks] = match update.tasks {
        Some(tasks) => [tasks.active, tasks.standby, tasks.warmup].map(|list| Some(convert(list, ids))),
        None => [None, None, None],
    };
    let statuses =
        convert(update.statuses, |it| wire::Status { status_code: it.code as i8, status_detail: it.detail });
    StreamsGroupHeartbeatResponse {
        member_id: update.member_id.as_str().to_owned(),
        member_epoch: update.member_epoch,
        heartbeat_interval_ms: update.heartbeat_interval_ms,
        task_offset_interval_ms: update.task_offset_interval_ms,
        acceptable_recovery_lag: update.acceptable_recovery_lag,
        status: Some(statuses),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        endpoint_information_epoch: update.endpoint_information_epoch,
        partitions_by_user_endpoint: update.endpoints.map(|it| it.partitions().map(endpoint).collect()),
        ..StreamsGroupHeartbeatResponse::default()
    }
}

fn endpoint(member: EndpointPartitions) -> wire::EndpointToPartitions {
    let topic = |(topic, partitions)| wire::TopicPartition { topic, partitions };
    wire::EndpointToPartitions {
        user_endpoint: wire::ResponseEndpoint { host: member.endpoint.host, port: member.endpoint.port },
        active_partitions: convert(member.active, topic),
        standby_partitions: convert(member.standby, topic),
    }
}
