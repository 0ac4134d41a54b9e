//! The members of a group and their assignments, as a user may see them.

use std::collections::BTreeMap;

use access::ResourceType;
use auth::Permissions;
use coordinator::api::{MemberDescription, ShareMemberDescription};
use http_api::groups::{AssignedTopic, GroupMember};
use kafka_wire::consumer_protocol::{Subscription, parse_assignment};

use crate::service::GroupService;

/// Converts the members of a group and parses their assignments. Omits topics that the user may not
/// see.
pub(crate) fn to_members(members: Vec<MemberDescription>, permissions: &Permissions) -> Vec<GroupMember> {
    let members = members.into_iter().map(|member| {
        // Other protocol types have their own formats.
        let assigned = parse_assignment(&member.assignment).unwrap_or_default();
        let visible = assigned.into_iter().filter(|(topic, _)| permissions.sees(ResourceType::Topic, topic));
        let assignment =
            visible.map(|(topic, partitions)| AssignedTopic { topic: topic.to_owned(), partitions });
        let mut subscription = Subscription::parse(&member.metadata).unwrap_or_default().topics;
        subscription.retain(|topic| permissions.sees(ResourceType::Topic, topic));
        subscription.sort_unstable();
        GroupMember {
            subscription: subscription.into_iter().map(str::to_owned).collect(),
            member_id: member.member_id.as_str().to_owned(),
            instance_id: member.group_instance_id.map(|id| id.as_str().to_owned()),
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assignment.collect(),
            silence: None,
            streams: None,
        }
    });
    members.collect()
}

/// Converts the members of a share group. Omits topics that the user may not see.
pub(crate) fn to_share_members(
    service: &GroupService,
    members: Vec<ShareMemberDescription>,
    permissions: &Permissions,
) -> Vec<GroupMember> {
    let members = members.into_iter().map(|member| {
        let mut assigned: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic in member.assignment {
            let name = service
                .image
                .read(|state| state.topic_by_id(topic.topic_id).map(|topic| topic.topic_name.to_string()));
            if let Some(name) = name.filter(|name| permissions.sees(ResourceType::Topic, name)) {
                assigned.entry(name).or_default().extend(topic.partitions);
            }
        }
        GroupMember {
            member_id: member.member_id.as_str().to_owned(),
            instance_id: None,
            subscription: Vec::new(),
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assigned
                .into_iter()
                .map(|(topic, partitions)| AssignedTopic { topic, partitions })
                .collect(),
            silence: None,
            streams: None,
        }
    });
    members.collect()
}
