//! Finds the topics that the members of a group read, and reports where this is unknown.

use kafka_wire::{
    ErrorCode,
    consumer_protocol::Subscription,
    messages::{
        ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest,
        DescribeGroupsResponse, consumer_group_describe, describe_groups, list_groups::ListedGroup,
    },
};

use super::{streams, subscription::decode_assignment};
use crate::{
    Cluster, ClusterError,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
};

/// The topics that a group reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupReaders {
    /// The subscribed and assigned topics of each member.
    Members(Vec<Vec<String>>),
    /// A streams group with members. Any of them can get a task that reads any of the topics.
    Topology { members: usize, topics: Vec<String> },
    /// The group may read any topic, for this reason.
    Unknown(String),
}

impl Cluster {
    /// Returns the topics that the members of a group read.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn group_readers(&self, group: &ListedGroup) -> Result<GroupReaders, ClusterError> {
        let ListedGroup { group_id, group_state, group_type, .. } = group;
        let action = format!("describing group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.clone()));
        let ids = vec![group_id.clone()];
        let missing = ErrorCode::UNKNOWN_SERVER_ERROR;
        Ok(match group_type.to_lowercase().as_str() {
            "" | "classic" | "consumer" | "share" | "streams" if group_state == "Empty" => {
                GroupReaders::Members(Vec::new())
            }
            // Brokers that report no type have only classic groups.
            "" | "classic" => {
                let request = DescribeGroupsRequest { groups: ids, ..Default::default() };
                let code =
                    |it: &DescribeGroupsResponse| it.groups.first().map_or(missing, |it| it.error_code);
                let mut response = link.call_with_retries(&action, &request, i16::MAX, code).await?;
                of_classic_group(&response.groups.pop().unwrap_or_default())
            }
            "consumer" => {
                let request = ConsumerGroupDescribeRequest { group_ids: ids, ..Default::default() };
                let code = |it: &ConsumerGroupDescribeResponse| {
                    it.groups.first().map_or(missing, |it| it.error_code)
                };
                let mut response = link.call_with_retries(&action, &request, i16::MAX, code).await?;
                of_consumer_group(response.groups.pop().unwrap_or_default())
            }
            "share" => GroupReaders::Members(self.share_subscriptions(group_id).await?),
            "streams" => {
                let request = streams::describe_request(group_id);
                match link.call_with_retries(&action, &request, i16::MAX, streams::error_code).await {
                    Err(ClusterError::Refused { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, .. }) => {
                        GroupReaders::Unknown("the user may not describe all of its topics".to_owned())
                    }
                    response => streams::readers(response?.groups.pop().unwrap_or_default()),
                }
            }
            other => GroupReaders::Unknown(format!("it has the type `{other}` and the state {group_state}")),
        })
    }
}

fn of_classic_group(group: &describe_groups::DescribedGroup) -> GroupReaders {
    let describe_groups::DescribedGroup { members, group_state, protocol_type, .. } = group;
    if members.is_empty() && group_state != "Empty" {
        return GroupReaders::Unknown(format!("it has the state {group_state}"));
    }
    if !members.is_empty() && protocol_type != "consumer" {
        return GroupReaders::Unknown(format!("its members use the protocol `{protocol_type}`"));
    }
    of_members(members.iter().map(|member| {
        // Brokers omit the subscription during a rebalance.
        let subscribed = Subscription::parse(&member.member_metadata)?.topics.into_iter().map(str::to_owned);
        let assigned = decode_assignment(&member.member_assignment).into_iter().map(|it| it.topic);
        Some(subscribed.chain(assigned).collect())
    }))
}

fn of_consumer_group(group: consumer_group_describe::DescribedGroup) -> GroupReaders {
    of_members(group.members.into_iter().map(|member| {
        let has_pattern = member.subscribed_topic_regex.is_some_and(|pattern| !pattern.is_empty());
        let is_settled = group.group_state == "Stable" && !member.assignment.topic_partitions.is_empty();
        let assigned = [member.assignment, member.target_assignment].into_iter();
        let assigned = assigned.flat_map(|it| it.topic_partitions).map(|topic| topic.topic_name);
        (is_settled || !has_pattern).then(|| assigned.chain(member.subscribed_topic_names).collect())
    }))
}

fn of_members(members: impl Iterator<Item = Option<Vec<String>>>) -> GroupReaders {
    match members.map(|topics| topics.filter(|topics| !topics.is_empty())).collect() {
        Some(members) => GroupReaders::Members(members),
        None => GroupReaders::Unknown("a member has no assignment yet".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::ClusterOptions;

    fn reads_orders() -> GroupReaders {
        GroupReaders::Members(vec![vec!["orders".to_owned()]])
    }

    #[test]
    fn classic_members_without_an_assignment_are_not_overlooked() {
        let readers = |protocol: &str, member_metadata| {
            let members =
                vec![describe_groups::DescribedGroupMember { member_metadata, ..Default::default() }];
            let protocol_type = protocol.to_owned();
            of_classic_group(&describe_groups::DescribedGroup {
                protocol_type,
                members,
                ..Default::default()
            })
        };
        let subscription = Subscription { topics: vec!["orders"], ..Subscription::default() }.encode_v2();
        assert_eq!(readers("consumer", subscription.clone()), reads_orders());
        assert!(matches!(readers("consumer", Bytes::new()), GroupReaders::Unknown(_)));
        assert!(matches!(readers("connect", subscription), GroupReaders::Unknown(_)));
    }

    #[test]
    fn a_pattern_without_an_assignment_can_match_any_topic() {
        let readers = |pattern: &str| {
            let member = consumer_group_describe::Member {
                subscribed_topic_names: vec!["orders".to_owned()],
                subscribed_topic_regex: Some(pattern.to_owned()),
                ..Default::default()
            };
            of_consumer_group(consumer_group_describe::DescribedGroup {
                members: vec![member],
                ..Default::default()
            })
        };
        assert_eq!(readers(""), reads_orders());
        assert!(matches!(readers("a.*"), GroupReaders::Unknown(_)));
    }

    #[tokio::test]
    async fn only_empty_groups_of_known_types_need_no_description() {
        let cluster = Cluster::new([], ClusterOptions::default());
        for (kind, state, is_known) in
            [("streams", "Empty", true), ("new", "Stable", false), ("new", "Empty", false)]
        {
            let group = ListedGroup {
                group_type: kind.to_owned(),
                group_state: state.to_owned(),
                ..Default::default()
            };
            let readers = cluster.group_readers(&group).await.unwrap();
            assert_eq!(matches!(readers, GroupReaders::Members(_)), is_known, "{kind} {state}");
        }
    }
}
