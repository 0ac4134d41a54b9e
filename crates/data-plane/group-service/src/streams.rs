//! The tasks and statuses of streams groups.

use std::collections::{BTreeMap, BTreeSet};

use access::ResourceType;
use auth::Permissions;
use common::CollectTree;
use coordinator::api::{self, StatusCode, StreamsGroupDescribe, StreamsMemberDescription, TaskIds, Topology};
use http_api::{
    ErrorCode, Problem,
    groups::{AssignedTasks, GroupMember, StreamsMember, StreamsStatus, StreamsStatusCode},
};

use crate::{requests, service::GroupService};

/// Adds the process and the tasks to each member, and returns the statuses of the group. Removes
/// members that have left in the meantime.
pub(crate) async fn load_details(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
    members: &mut Vec<GroupMember>,
) -> Result<Vec<StreamsStatus>, Problem> {
    let request = StreamsGroupDescribe { group_id: group_id.into() };
    let group = requests::call_group(service, group_id, request).await?;
    let by_id: BTreeMap<&str, _> = group.members.iter().map(|it| (it.member_id.as_str(), it)).collect_tree();
    members.retain_mut(|member| {
        member.streams = by_id.get(member.member_id.as_str()).map(|member| to_member(member));
        member.streams.is_some()
    });
    let sees = |topic: &str| permissions.sees(ResourceType::Topic, topic);
    let exists = |topic: &str| service.image.read(|state| state.topic(topic).is_some());
    Ok(group.statuses.into_iter().map(|status| to_status(status, &group.topology, sees, exists)).collect())
}

/// Returns the problem for a poll of a streams group. Even an empty group is not converted, because
/// its application would lose its offsets.
pub(crate) fn cannot_join(group_id: &str) -> Problem {
    let detail = format!(
        "group `{group_id}` is a streams group, which only its Kafka Streams application can join; use \
         another group id"
    );
    Problem::new(ErrorCode::InvalidGroupId, detail).with("groupId", group_id)
}

fn to_member(member: &StreamsMemberDescription) -> StreamsMember {
    let tasks = |tasks: &TaskIds| AssignedTasks {
        subtopology: tasks.subtopology.to_string(),
        partitions: tasks.partitions.clone(),
    };
    StreamsMember {
        process_id: member.process_id.clone(),
        endpoint: member.user_endpoint.as_ref().map(|it| format!("{}:{}", it.host, it.port)),
        active_tasks: member.assignment.active.iter().map(tasks).collect(),
        standby_tasks: member.assignment.standby.iter().map(tasks).collect(),
    }
}

/// Converts a status without revealing topics that the user may not see.
fn to_status(
    status: api::StreamsStatus,
    topology: &Topology,
    sees: impl Fn(&str) -> bool,
    exists: impl Fn(&str) -> bool,
) -> StreamsStatus {
    let code = match status.code {
        StatusCode::MissingSourceTopics => StreamsStatusCode::MissingSourceTopics,
        StatusCode::IncorrectlyPartitionedTopics => StreamsStatusCode::IncorrectlyPartitionedTopics,
        StatusCode::MissingInternalTopics => StreamsStatusCode::MissingInternalTopics,
        StatusCode::ShutdownApplication => StreamsStatusCode::ShutdownApplication,
        StatusCode::AssignmentDelayed => StreamsStatusCode::AssignmentDelayed,
        StatusCode::StaleTopology | StatusCode::MissingClientTags => StreamsStatusCode::Other,
    };
    let mut topics = BTreeSet::new();
    if code == StreamsStatusCode::MissingSourceTopics {
        let sources = topology.subtopologies.iter().flat_map(|it| &it.source_topics);
        topics.extend(sources.filter(|topic| sees(topic) && !exists(topic)).cloned());
    }
    let detail = if topology.topics().into_iter().all(&sees) { status.detail } else { String::new() };
    StreamsStatus { code, detail, topics: topics.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use coordinator::api::Subtopology;

    use super::*;

    #[test]
    fn a_status_names_only_topics_that_the_user_may_see() {
        let source_topics = ["orders", "refunds", "salaries"].map(str::to_owned).into();
        let topology =
            Topology { epoch: 0, subtopologies: vec![Subtopology { source_topics, ..Default::default() }] };
        let convert = |hidden: &str| {
            let detail = "refunds, salaries".to_owned();
            let status = api::StreamsStatus { code: StatusCode::MissingSourceTopics, detail };
            let status = to_status(status, &topology, |topic| topic != hidden, |topic| topic == "orders");
            (status.topics.join(" "), status.detail)
        };
        assert_eq!(convert(""), ("refunds salaries".to_owned(), "refunds, salaries".to_owned()));
        assert_eq!(convert("salaries"), ("refunds".to_owned(), String::new()));
    }
}
