//! Estimates of the memory that parts of the state use, in bytes.
//!
//! The estimates include the overhead of the maps that hold the data. A map node has room for
//! eleven entries, so a map with a single entry is much larger than the entry.

use common::pool::Owner;
use kafka_wire::consumer_protocol::Subscription;

use crate::{
    InstanceId, MemberId,
    api::Protocol,
    assignment::Assignment,
    records::ConsumerGroupMemberMetadataValue,
    share_records::{ShareMemberMetadata, SharedTopic},
};

/// A classic group without members and offsets.
pub(crate) const GROUP_BYTES: usize = 1_024;

/// The first nodes of a classic group's maps. They remain after the last member has left.
pub(crate) const MEMBER_MAPS_BYTES: usize = 3_584;

/// A consumer, share or streams group without members and offsets, with the first map nodes.
pub(crate) const CONSUMER_GROUP_BYTES: usize = 8_192;

/// A member without its data.
const MEMBER_BYTES: usize = 1_024;

/// The minimum size charged for a member's data. It lets typical members change their metadata and
/// assignment even while the budget is exhausted.
const MEMBER_DATA_BYTES_MIN: usize = 1_024;

/// A member that has received an id but has not yet joined with it.
const PENDING_MEMBER_BYTES: usize = 256;

/// A topic entry in a group's committed offsets, excluding the offsets themselves.
pub(crate) const OFFSET_TOPIC_BYTES: usize = 1_536;

/// A committed offset without its metadata.
const OFFSET_BYTES: usize = 192;

/// The minimum size charged for an offset's metadata, for the same reason as for members.
const OFFSET_METADATA_BYTES_MIN: usize = 64;

/// A string, a topic or a protocol in a collection, without its text.
const ENTRY_BYTES: usize = 64;

/// A partition in an assignment, with its owner and its epoch.
const PARTITION_BYTES: usize = 64;

/// A transactional id with its timer and its place in the order of eviction, without any text.
const TRANSACTIONAL_ID_BYTES: usize = 704;

const TRANSACTION_PARTITION_BYTES: usize = 96;

/// The minimum size charged for a transaction's partitions. A typical transaction that has begun
/// therefore needs no more memory.
const TRANSACTION_BYTES_MIN: usize = 1_024;

/// Names in a collection.
pub(crate) fn of_names<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    names.into_iter().map(|name| name.len() + ENTRY_BYTES).sum()
}

/// A member of a classic group. `ids` are its client id, its host and its instance id.
pub(crate) fn of_classic_member(ids: [&str; 3], protocols: &[Protocol], assignment_bytes: usize) -> usize {
    // The group keeps the topics of all members in a set.
    let subscriptions = protocols.iter().filter_map(|protocol| Subscription::parse(&protocol.metadata));
    let topics = subscriptions.map(|it| it.topics.iter().map(|name| name.len() + ENTRY_BYTES).sum::<usize>());
    of_member(of_ids(ids) + of_protocols(protocols) + topics.max().unwrap_or(0) + assignment_bytes)
}

/// A member id that the client has chosen. Each of the member's three records can leave a copy.
pub(crate) fn of_member_id(member_id: &MemberId) -> usize {
    3 * member_id.as_str().len()
}

pub(crate) fn of_consumer_metadata(metadata: &ConsumerGroupMemberMetadataValue) -> usize {
    let ConsumerGroupMemberMetadataValue { client_id, client_host, instance_id, .. } = metadata;
    let instance_id = instance_id.as_ref().map_or("", InstanceId::as_str);
    let optional = [&metadata.rack_id, &metadata.subscribed_topic_regex, &metadata.server_assignor];
    let optional: usize = optional.into_iter().flatten().map(String::len).sum();
    let classic = metadata.classic_member_metadata.as_ref();
    let protocols = classic.map_or(0, |classic| of_protocols(&classic.supported_protocols));
    // Counted twice, because the group also keeps a subscriber count per topic name and regular
    // expression.
    let subscriptions = 2 * (of_names(&metadata.subscribed_topic_names) + optional);
    of_member(of_ids([client_id, client_host, instance_id]) + subscriptions + protocols)
}

pub(crate) fn of_share_member(metadata: &ShareMemberMetadata) -> usize {
    let ShareMemberMetadata { rack_id, client_id, client_host, subscribed_topic_names, .. } = metadata;
    let rack = rack_id.as_ref().map_or(0, String::len);
    of_member(of_ids([client_id, client_host, ""]) + rack + of_names(subscribed_topic_names))
}

/// A topic's list of partitions that may have share state.
pub(crate) fn of_shared_topic(topic: &SharedTopic) -> usize {
    ENTRY_BYTES + topic.name.as_str().len() + size_of::<i32>() * (topic.partitions.len() + topic.added.len())
}

/// An assignment of a consumer group.
pub(crate) fn of_assignment(assignment: &Assignment) -> usize {
    assignment.topics().map(|(_, partitions)| ENTRY_BYTES + PARTITION_BYTES * partitions.len()).sum()
}

/// A member that has received this id but has not yet joined with it.
pub(crate) fn of_pending_member(member_id: &str) -> usize {
    PENDING_MEMBER_BYTES + member_id.len()
}

/// A committed offset with metadata of this length.
pub(crate) fn of_offset(metadata_bytes: usize) -> usize {
    OFFSET_BYTES + metadata_bytes.max(OFFSET_METADATA_BYTES_MIN)
}

/// A transactional id whose transaction has this number of partitions.
pub(crate) fn of_transactional_id(id: &str, owner: &Owner, partitions: usize) -> usize {
    let name_bytes = if let Owner::User(name) = owner { name.as_str().len() } else { 0 };
    let partitions_bytes = match partitions {
        0 => 0,
        _ => TRANSACTION_PARTITION_BYTES.saturating_mul(partitions).max(TRANSACTION_BYTES_MIN),
    };
    TRANSACTIONAL_ID_BYTES + id.len() + name_bytes + partitions_bytes
}

/// A member with data of this size.
pub(crate) fn of_member(data_bytes: usize) -> usize {
    MEMBER_BYTES + data_bytes.max(MEMBER_DATA_BYTES_MIN)
}

/// Counted twice, because the member id contains the client id or the instance id.
fn of_ids(ids: [&str; 3]) -> usize {
    2 * ids.into_iter().map(str::len).sum::<usize>()
}

/// Names are counted twice, because the group also keeps a member count per protocol name.
fn of_protocols(protocols: &[Protocol]) -> usize {
    let each = protocols.iter();
    each.map(|protocol| 2 * (protocol.name.len() + ENTRY_BYTES) + protocol.metadata.len()).sum()
}
