//! Encodes records.

use coordinator::{GroupId, Record};
use kafka_wire::{EncodeError, group_records as wire};

use super::{pair, share, streams};
use crate::state_machine::EncodedRecord;

/// Encodes a record.
///
/// # Errors
/// Returns an error if a string or an assignment is longer than the format allows.
pub(crate) fn encode(record: Record) -> Result<EncodedRecord, EncodeError> {
    let text = |group_id: GroupId| group_id.as_str().to_owned();
    match record {
        Record::OffsetCommit { group_id, topic, partition, value } => {
            let group = text(group_id);
            let topic = topic.as_str().to_owned();
            pair(wire::OffsetCommitKey { group, topic, partition }, value)
        }
        Record::GroupMetadata { group_id, value } => {
            pair(wire::GroupMetadataKey { group: text(group_id) }, value)
        }
        Record::ConsumerGroupMetadata { group_id, value } => {
            pair(wire::ConsumerGroupMetadataKey { group_id: text(group_id) }, value)
        }
        Record::ConsumerGroupMemberMetadata { group_id, member_id, value } => {
            let group_id = text(group_id);
            let member_id = member_id.as_str().to_owned();
            pair(wire::ConsumerGroupMemberMetadataKey { group_id, member_id }, value)
        }
        Record::ConsumerGroupTargetAssignmentMetadata { group_id, assignment_epoch } => {
            let key = wire::ConsumerGroupTargetAssignmentMetadataKey { group_id: text(group_id) };
            pair(key, assignment_epoch)
        }
        Record::ConsumerGroupTargetAssignmentMember { group_id, member_id, partitions } => {
            let group_id = text(group_id);
            let member_id = member_id.as_str().to_owned();
            pair(wire::ConsumerGroupTargetAssignmentMemberKey { group_id, member_id }, partitions)
        }
        Record::ConsumerGroupCurrentMemberAssignment { group_id, member_id, value } => {
            let group_id = text(group_id);
            let member_id = member_id.as_str().to_owned();
            pair(wire::ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id }, value)
        }
        Record::ConsumerGroupRegularExpression { group_id, expression: regular_expression, value } => {
            let group_id = text(group_id);
            pair(wire::ConsumerGroupRegularExpressionKey { group_id, regular_expression }, value)
        }
        Record::Share(record) => share::encode(record),
        Record::Streams(record) => streams::encode(record),
    }
}
