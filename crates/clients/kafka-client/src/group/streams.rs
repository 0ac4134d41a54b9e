//! Converts the descriptions of streams groups (KIP-1071), whose members have tasks instead of
//! partitions.

use std::collections::{BTreeMap, BTreeSet};

use common::{CollectTree, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
        streams_group_describe::{DescribedGroup, Subtopology},
    },
};

use super::{GroupDescription, GroupReaders};
use crate::offsets::TopicPartition;

pub(super) fn describe_request(group_id: &str) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest { group_ids: vec![group_id.to_owned()], ..Default::default() }
}

pub(super) fn error_code(response: &StreamsGroupDescribeResponse) -> ErrorCode {
    response.groups.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |group| group.error_code)
}

/// Each member has the partitions that its active tasks read.
pub(super) fn description(group: DescribedGroup) -> GroupDescription {
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    let by_id: BTreeMap<&str, &Subtopology> =
        subtopologies.iter().map(|it| (it.subtopology_id.as_str(), it)).collect_tree();
    let members = group.members.into_iter().map(|member| {
        let mut partitions = BTreeSet::new();
        for tasks in &member.assignment.active_tasks {
            for topic in by_id.get(tasks.subtopology_id.as_str()).into_iter().flat_map(|it| sources(it)) {
                partitions
                    .extend(tasks.partitions.iter().map(|id| TopicPartition::new(topic, PartitionId(*id))));
            }
        }
        (member.member_id, partitions)
    });
    GroupDescription { state: group.group_state, members: members.collect_tree() }
}

/// Changelogs count as well, because tasks restore their state from them.
pub(super) fn readers(group: DescribedGroup) -> GroupReaders {
    if group.members.is_empty() && group.group_state == "Empty" {
        return GroupReaders::Members(Vec::new());
    }
    // Kafka omits the subtopologies while a source topic is missing.
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    let changelogs = subtopologies.iter().flat_map(|it| &it.state_changelog_topics).map(|topic| &topic.name);
    let topics: BTreeSet<&String> = subtopologies.iter().flat_map(sources).chain(changelogs).collect_tree();
    if topics.is_empty() || group.members.is_empty() {
        return GroupReaders::Unknown(format!("it is a streams group in the state {}", group.group_state));
    }
    GroupReaders::Topology { members: group.members.len(), topics: topics.into_iter().cloned().collect() }
}

fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &String> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitioned)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use kafka_wire::{
        ApiKey,
        messages::{
            ConsumerGroupDescribeResponse, DescribeGroupsResponse, FindCoordinatorResponse,
            consumer_group_describe, describe_groups,
            find_coordinator::Coordinator,
            list_groups::ListedGroup,
            streams_group_describe::{Assignment, Member, TaskIds, TopicInfo, Topology},
        },
    };

    use super::*;
    use crate::{Cluster, ClusterOptions, GroupView, mock_broker::MockBroker};

    /// Member `a` has task 0_1, and member `b` has only its standby.
    fn running() -> DescribedGroup {
        let internal = |name: &str| vec![TopicInfo { name: name.to_owned(), ..Default::default() }];
        let subtopology = Subtopology {
            subtopology_id: "0".to_owned(),
            source_topics: vec!["orders".to_owned()],
            repartition_source_topics: internal("s-repartition"),
            state_changelog_topics: internal("s-changelog"),
            ..Default::default()
        };
        let task = || vec![TaskIds { subtopology_id: "0".to_owned(), partitions: vec![1] }];
        let member =
            |id: &str, assignment| Member { member_id: id.to_owned(), assignment, ..Default::default() };
        DescribedGroup {
            group_state: "Stable".to_owned(),
            topology: Some(Topology { epoch: 0, subtopologies: Some(vec![subtopology]) }),
            members: vec![
                member("a", Assignment { active_tasks: task(), ..Default::default() }),
                member("b", Assignment { standby_tasks: task(), ..Default::default() }),
            ],
            ..Default::default()
        }
    }

    /// Starts a broker with this streams group. Without one, it lacks the API.
    async fn start(group: Option<DescribedGroup>) -> (MockBroker, Cluster) {
        let broker = MockBroker::start(move |request| {
            let error_code = ErrorCode::GROUP_ID_NOT_FOUND;
            ready(match request.header.key {
                ApiKey::ApiVersions => {
                    let mut apis = vec![
                        (ApiKey::FindCoordinator, 4),
                        (ApiKey::ConsumerGroupDescribe, 0),
                        (ApiKey::DescribeGroups, 6),
                    ];
                    apis.extend(group.as_ref().map(|_| (ApiKey::StreamsGroupDescribe, 0)));
                    request.respond_versions(&apis)
                }
                ApiKey::FindCoordinator => {
                    let host = request.broker.host.clone();
                    let port = i32::from(request.broker.port);
                    let coordinators = vec![Coordinator { node_id: 1, host, port, ..Default::default() }];
                    request.respond(&FindCoordinatorResponse { coordinators, ..Default::default() })
                }
                ApiKey::ConsumerGroupDescribe => {
                    let groups =
                        vec![consumer_group_describe::DescribedGroup { error_code, ..Default::default() }];
                    request.respond(&ConsumerGroupDescribeResponse { groups, ..Default::default() })
                }
                ApiKey::DescribeGroups => {
                    let group_state = "Dead".to_owned();
                    let groups = vec![describe_groups::DescribedGroup {
                        error_code,
                        group_state,
                        ..Default::default()
                    }];
                    request.respond(&DescribeGroupsResponse { groups, ..Default::default() })
                }
                _ => {
                    let groups = group.iter().cloned().collect();
                    request.respond(&StreamsGroupDescribeResponse { groups, ..Default::default() })
                }
            })
        })
        .await;
        let cluster = Cluster::new([broker.address.clone()], ClusterOptions::default());
        (broker, cluster)
    }

    fn refused(error_code: ErrorCode) -> DescribedGroup {
        DescribedGroup { error_code, ..Default::default() }
    }

    async fn readers_of(group: DescribedGroup) -> GroupReaders {
        let (_broker, cluster) = start(Some(group)).await;
        let listed = ListedGroup {
            group_id: "s".to_owned(),
            group_type: "Streams".to_owned(),
            group_state: "Stable".to_owned(),
            ..Default::default()
        };
        cluster.group_readers(&listed).await.unwrap()
    }

    #[tokio::test]
    async fn a_view_has_the_partitions_of_the_active_tasks() {
        let (_broker, cluster) = start(Some(running())).await;
        let group = GroupView::new(cluster, "s").describe().await.unwrap();
        let read = ["orders", "s-repartition"].map(|topic| TopicPartition::new(topic, PartitionId(1)));
        assert_eq!(group.state, "Stable");
        assert_eq!(group.members, [("a".to_owned(), read.into()), ("b".to_owned(), BTreeSet::new())].into());
    }

    #[tokio::test]
    async fn a_group_of_no_type_is_dead_even_if_the_broker_has_no_streams_groups() {
        let codes = [ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNSUPPORTED_VERSION];
        for group in codes.map(refused).map(Some).into_iter().chain([None]) {
            let (_broker, cluster) = start(group).await;
            assert_eq!(GroupView::new(cluster, "s").describe().await.unwrap().state, "Dead");
        }
    }

    #[tokio::test]
    async fn members_without_active_tasks_also_read_all_topics() {
        let topics = ["orders", "s-changelog", "s-repartition"].map(str::to_owned).to_vec();
        assert_eq!(readers_of(running()).await, GroupReaders::Topology { members: 2, topics });
    }

    #[tokio::test]
    async fn a_group_without_a_visible_topology_may_read_any_topic() {
        let topology = Some(Topology { epoch: 0, subtopologies: None });
        let not_ready = DescribedGroup { group_state: "NotReady".to_owned(), topology, ..running() };
        for group in [not_ready, refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED)] {
            assert!(matches!(readers_of(group).await, GroupReaders::Unknown(_)));
        }
    }
}
