//! StreamsGroupDescribe (89), versions 0 and 1: describes streams groups with their topologies,
//! members and tasks (KIP-1071). The description of the processors (KIP-1331) is never stored.

use std::sync::Arc;

use coordinator::{
    GroupError,
    api::{
        self, ConfiguredTopology, InternalTopic, StreamsGroupDescribe, StreamsGroupDescription,
        StreamsMemberDescription, TaskLists,
    },
};
use kafka_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    streams_group_describe::{
        Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskIds, TaskOffset, TopicInfo,
        Topology,
    },
};

use super::{
    prelude::*,
    shared::operations::{self, if_requested},
};
use crate::{cost::repeats::distinct, errors};

/// Values of `TopologyDescriptionStatus`.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;

impl Api for StreamsGroupDescribeRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Group(Operation::Describe),
        "Describe on the group and all topics of its topology",
    );
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let authorized_operations = if_requested(request.include_authorized_operations, operations::ON_GROUP);
    let topology_description_status =
        if request.include_topology_description { NOT_STORED } else { NOT_REQUESTED };
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let describe = StreamsGroupDescribe { group_id: group_id.as_str().into() };
        let group = match context.call_coordinator(&group_id, describe).await {
            Ok(Ok(group)) => {
                DescribedGroup { authorized_operations, topology_description_status, ..describe_group(group) }
            }
            Ok(Err(error)) => DescribedGroup {
                error_code: errors::from_group_error(&error),
                error_message: Some(match error {
                    // Kafka's tools print this text, and its tests compare it.
                    GroupError::GroupIdNotFound => format!("Group {group_id} not found."),
                    error => error.to_string(),
                }),
                ..DescribedGroup::default()
            },
            Err(error) => DescribedGroup {
                error_code: errors::from_coordinator_error(error),
                ..DescribedGroup::default()
            },
        };
        groups.push(DescribedGroup { group_id, ..group });
    }
    StreamsGroupDescribeResponse { groups, ..StreamsGroupDescribeResponse::default() }
}

fn describe_group(group: StreamsGroupDescription) -> DescribedGroup {
    DescribedGroup {
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        topology: Some(describe_topology(&group.topology, &group.configured)),
        members: group.members.into_iter().map(describe_member).collect(),
        assignor_name: Some(group.assignor_name),
        ..DescribedGroup::default()
    }
}

/// As in Kafka, the lists are sorted, and only a ready group has the derived partition counts.
fn describe_topology(topology: &api::Topology, configured: &ConfiguredTopology) -> Topology {
    let topic = |it: &InternalTopic| {
        let derived = configured.internal_partitions.get(&it.name).filter(|_| configured.is_ready());
        TopicInfo {
            name: it.name.clone(),
            partitions: derived.copied().unwrap_or(it.partitions),
            replication_factor: it.replication_factor,
            topic_configs: it.configs.iter().cloned().map(key_value).collect(),
        }
    };
    let topics = |topics: &[InternalTopic]| sorted(topics.iter().map(topic), |it| &it.name);
    let subtopology = |it: &api::Subtopology| Subtopology {
        subtopology_id: it.id.to_string(),
        source_topics: sorted(it.source_topics.iter().cloned(), |name| name),
        repartition_sink_topics: sorted(it.repartition_sink_topics.iter().cloned(), |name| name),
        state_changelog_topics: topics(&it.state_changelog_topics),
        repartition_source_topics: topics(&it.repartition_source_topics),
    };
    let subtopologies = sorted(topology.subtopologies.iter().map(subtopology), |it| &it.subtopology_id);
    Topology { epoch: topology.epoch, subtopologies: Some(subtopologies) }
}

fn sorted<T>(items: impl Iterator<Item = T>, name: fn(&T) -> &String) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_by(|first, second| name(first).cmp(name(second)));
    items
}

fn key_value((key, value): (String, String)) -> KeyValue {
    KeyValue { key, value }
}

fn describe_member(member: StreamsMemberDescription) -> Member {
    let offset = |it: api::TaskOffset| TaskOffset {
        subtopology_id: it.subtopology.to_string(),
        partition: it.partition,
        offset: it.offset,
    };
    Member {
        member_id: member.member_id.as_str().to_owned(),
        member_epoch: member.member_epoch,
        instance_id: member.instance_id.map(|id| id.as_str().to_owned()),
        rack_id: member.rack_id,
        client_id: member.client_id,
        client_host: member.client_host,
        topology_epoch: member.topology_epoch,
        process_id: member.process_id,
        user_endpoint: member.user_endpoint.map(|it| Endpoint { host: it.host, port: it.port }),
        client_tags: member.client_tags.into_iter().map(key_value).collect(),
        task_offsets: member.task_offsets.into_iter().map(offset).collect(),
        task_end_offsets: member.task_end_offsets.into_iter().map(offset).collect(),
        assignment: assignment(member.assignment),
        target_assignment: assignment(member.target_assignment),
        is_classic: false,
    }
}

fn assignment(tasks: TaskLists) -> Assignment {
    let ids =
        |it: api::TaskIds| TaskIds { subtopology_id: it.subtopology.to_string(), partitions: it.partitions };
    let [active_tasks, standby_tasks, warmup_tasks] =
        [tasks.active, tasks.standby, tasks.warmup].map(|list| list.into_iter().map(ids).collect());
    Assignment { active_tasks, standby_tasks, warmup_tasks }
}

fn authorize(
    mut request: StreamsGroupDescribeRequest,
    guard: &Guard<'_>,
) -> Verdict<StreamsGroupDescribeRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.group_ids.into_iter().partition(|id| guard.group(Operation::Describe, id));
    request.group_ids = allowed;
    let refused = |group_id| DescribedGroup {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        group_id,
        ..DescribedGroup::default()
    };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            response.groups.iter_mut().for_each(|group| restrict(guard, group));
            response.groups.extend(refused);
        }),
    )
}

/// Replaces the description of a group with an error if the client may not see one of its topics.
fn restrict(guard: &Guard<'_>, group: &mut DescribedGroup) {
    let subtopologies = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    if subtopologies.flat_map(topics).all(|name| guard.sees_topic(name)) {
        guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
        return;
    }
    // Kafka's tests compare this text.
    let message = "The described group uses topics that the client is not authorized to describe.";
    *group = DescribedGroup {
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        error_message: Some(message.to_owned()),
        group_id: std::mem::take(&mut group.group_id),
        ..DescribedGroup::default()
    };
}

fn topics(subtopology: &Subtopology) -> impl Iterator<Item = &String> {
    let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
    let names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
    names.chain(internal.map(|topic| &topic.name))
}

fn merge_repeats(request: &mut StreamsGroupDescribeRequest) {
    distinct(&mut request.group_ids);
}
