//! Descriptions of a streams group, and the statuses that explain why it has no assignment.

use std::sync::Arc;

use common::Now;
use kafka_wire::consumer_protocol;

use super::{
    group::{Delay, StreamsGroup},
    member::Member,
    topology::TopicProblem,
};
use crate::{
    GroupType, MemberId,
    api::{
        GroupDescription, ListedGroup, MemberDescription, StatusCode, StreamsGroupDescription,
        StreamsMemberDescription, StreamsStatus,
    },
    group::members::MemberState,
    streams_records::StreamsMemberMetadata,
};

const PROTOCOL_TYPE: &str = "streams";
const ASSIGNOR_NAME: &str = "sticky";

impl StreamsGroup {
    /// The statuses that apply to all members, in Kafka's order.
    pub(super) fn statuses(&self) -> Vec<StreamsStatus> {
        let delay = self.delay.map(|delay| {
            let detail = match delay {
                Delay::Initial => "Assignment delayed due to the configured initial rebalance delay.",
                Delay::Memory => {
                    "The tasks do not fit into this user's share of the memory for groups. Delete unused \
                     groups, or raise `group.coordinator.memory.max.bytes`."
                }
            };
            (StatusCode::AssignmentDelayed, detail.to_owned())
        });
        let topics = self.layout.configured.status.as_ref().filter(|_| !self.is_empty()).map(|status| {
            let code = match status.problem {
                TopicProblem::MissingSourceTopics => StatusCode::MissingSourceTopics,
                TopicProblem::IncorrectlyPartitionedTopics => StatusCode::IncorrectlyPartitionedTopics,
                TopicProblem::MissingInternalTopics => StatusCode::MissingInternalTopics,
            };
            match &self.creation.error {
                Some(error) => (code, format!("{}; {error}", status.detail)),
                None => (code, status.detail.clone()),
            }
        });
        let shutdown = self.metadata.shutdown_requested_by.as_ref().map(|member_id| {
            let detail = format!(
                "Streams group member {member_id} encountered a fatal error and requested a shutdown for \
                 the entire application."
            );
            (StatusCode::ShutdownApplication, detail)
        });
        [delay, topics, shutdown]
            .into_iter()
            .flatten()
            .map(|(code, detail)| StreamsStatus { code, detail })
            .collect()
    }

    pub(crate) fn describe_streams_group(&self) -> StreamsGroupDescription {
        StreamsGroupDescription {
            state: self.state(),
            group_epoch: self.metadata.epoch,
            assignment_epoch: self.assignment_epoch,
            assignor_name: ASSIGNOR_NAME.to_owned(),
            topology: self.topology.as_ref().map(|stored| Arc::clone(&stored.topology)).unwrap_or_default(),
            configured: Arc::clone(&self.layout.configured),
            statuses: self.statuses(),
            members: self.members.iter().map(|(member_id, member)| member.describe(member_id)).collect(),
        }
    }

    /// The description for DescribeGroups. A member has the partitions that its active tasks read.
    pub(crate) fn describe(&self, now: Now) -> GroupDescription {
        let members = self.members.iter().map(|(member_id, member)| {
            let partitions = self.layout.inputs.partitions_of(&member.current.assigned.active);
            let named: Vec<_> = partitions.iter().map(|(topic, all)| (topic.as_str(), all.clone())).collect();
            MemberDescription {
                member_id: member_id.clone(),
                group_instance_id: member.metadata.instance_id.clone(),
                client_id: member.metadata.client_id.clone(),
                client_host: member.metadata.client_host.clone(),
                metadata: bytes::Bytes::new(),
                assignment: consumer_protocol::encode_assignment(0, &named),
            }
        });
        let late = self.members.iter().filter(|(_, Member { current, .. })| {
            current.state == MemberState::UnrevokedPartitions
                || current.epochs.current != self.assignment_epoch
        });
        GroupDescription {
            group_type: GroupType::Streams,
            state: self.state(),
            state_age_ms: now.unix_ms.saturating_sub(self.known_state.1).max(0),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocol_name: ASSIGNOR_NAME.to_owned(),
            generation_id: self.metadata.epoch,
            leader: None,
            members: members.collect(),
            waiting_for: late.map(|(member_id, _)| member_id.clone()).collect(),
        }
    }

    /// The entry for ListGroups.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            state: self.state(),
            group_type: GroupType::Streams,
        }
    }
}

impl Member {
    fn describe(&self, member_id: &MemberId) -> StreamsMemberDescription {
        let metadata = StreamsMemberMetadata::clone(&self.metadata);
        StreamsMemberDescription {
            member_id: member_id.clone(),
            member_epoch: self.current.epochs.current,
            instance_id: metadata.instance_id,
            rack_id: metadata.rack_id,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            topology_epoch: metadata.topology_epoch,
            process_id: metadata.process_id,
            user_endpoint: metadata.user_endpoint,
            client_tags: metadata.client_tags,
            task_offsets: self.offsets.to_list(),
            task_end_offsets: self.end_offsets.to_list(),
            assignment: self.current.assigned.to_lists(),
            target_assignment: self.target.to_lists(),
        }
    }
}
