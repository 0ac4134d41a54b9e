//! Estimates of record sizes.
//!
//! A request is rejected before it changes anything if its record would be too large for the log. A
//! decision that cannot be appended would make the coordinator lose all its uncommitted decisions.
//!
//! The estimates cover only records whose size depends on clients. They are upper bounds, because
//! this crate does not know how records are encoded.

use common::limits::GROUP_ID_BYTES_MAX;

use crate::{
    CoordinatorConfig, GroupError,
    api::{
        ConfiguredTopology, ConsumerGroupHeartbeat, JoinGroup, Protocol, ShareGroupHeartbeat,
        StreamsGroupHeartbeat, Topology,
    },
    assignment::Assignment,
    records::GroupMetadataValue,
};

/// The size of a record and its batch excluding variable-length fields, in bytes.
const RECORD_BYTES: usize = 512 + GROUP_ID_BYTES_MAX;

/// The overhead of a string or list, in bytes.
const FIELD_BYTES: usize = 8;

/// The maximum length of a topic name, in bytes.
const TOPIC_NAME_BYTES: usize = 249;

impl CoordinatorConfig {
    /// Checks that the log accepts a record of this size.
    pub(crate) fn check_record(&self, bytes: usize) -> Result<(), GroupError> {
        let max = self.record_bytes_max;
        if bytes > max { Err(GroupError::RecordTooLarge { bytes, max }) } else { Ok(()) }
    }
}

/// The size of a classic group's record.
pub(crate) fn of_group(value: &GroupMetadataValue) -> usize {
    let members = value.members.iter().map(|member| {
        let instance = member.group_instance_id.as_ref().map_or(0, |id| id.as_str().len());
        let names = member.member_id.as_str().len() + member.client_id.len() + member.client_host.len();
        instance + names + member.subscription.len() + member.assignment.len() + 8 * FIELD_BYTES
    });
    RECORD_BYTES + value.protocol_type.len() + members.sum::<usize>()
}

/// The record size for the consumer group member that sends this heartbeat.
pub(crate) fn of_consumer(request: &ConsumerGroupHeartbeat) -> usize {
    let names = request.subscribed_topic_names.iter().flatten().map(|name| name.len() + FIELD_BYTES);
    let expression = request.subscribed_topic_regex.as_ref().map_or(0, String::len);
    of_names([&request.client_id, &request.client_host]) + names.sum::<usize>() + expression
}

/// The record size for the share group member that sends this heartbeat.
pub(crate) fn of_share_member(request: &ShareGroupHeartbeat) -> usize {
    let names = request.subscribed_topic_names.iter().flatten().map(|name| name.len() + FIELD_BYTES);
    of_names([&request.client_id, &request.client_host]) + names.sum::<usize>()
}

/// The record size for the streams group member that sends this heartbeat. Its five ids can stem
/// from earlier heartbeats, so they count with their maximum length.
pub(crate) fn of_streams_member(request: &StreamsGroupHeartbeat, id_bytes_max: usize) -> usize {
    let tags = request.client_tags.iter().flatten().map(|(key, value)| key.len() + value.len() + FIELD_BYTES);
    of_names([&request.client_id, &request.client_host]) + 5 * id_bytes_max + tags.sum::<usize>()
}

pub(crate) fn of_topology(topology: &Topology) -> usize {
    RECORD_BYTES + topology.record_bytes()
}

/// The record size for a streams group member that has all tasks. An active task that becomes a
/// standby has two entries and an epoch, and each subtopology can be in four lists.
pub(crate) fn of_tasks(configured: &ConfiguredTopology) -> usize {
    let lists = configured.subtopologies.keys().map(|id| 4 * (id.len() + 2 * FIELD_BYTES));
    2 * RECORD_BYTES + lists.sum::<usize>() + 3 * size_of::<i32>() * configured.task_count()
}

/// The record size for a consumer group member that joins with the classic protocol. The record
/// contains the subscribed topics twice.
pub(crate) fn of_classic_consumer(request: &JoinGroup) -> usize {
    of_names([&request.client_id, &request.client_host]) + of_protocols(&request.protocols)
}

/// The size of all protocol metadata, plus the topics that are parsed from the first protocol.
pub(crate) fn of_protocols(protocols: &[Protocol]) -> usize {
    let each =
        protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len() + 2 * FIELD_BYTES);
    // The length prefix of a topic name takes two bytes in the metadata and counts as eight here.
    let topics = protocols.first().map_or(0, |protocol| 4 * protocol.metadata.len());
    RECORD_BYTES + each.sum::<usize>() + topics
}

/// The size of an assignment in the format of the classic protocol.
pub(crate) fn of_assignment(assignment: &Assignment) -> usize {
    let topics = assignment.topics().map(|(_, partitions)| TOPIC_NAME_BYTES + 4 * partitions.len());
    topics.map(|topic| topic + FIELD_BYTES).sum()
}

fn of_names(names: [&String; 2]) -> usize {
    RECORD_BYTES + names.into_iter().map(String::len).sum::<usize>()
}
