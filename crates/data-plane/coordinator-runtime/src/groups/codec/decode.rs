//! Decodes records.

use bytes::Bytes;
use common::TopicName;
use coordinator::{Record, records as core};
use kafka_wire::{
    coordinator_record::{CoordinatorRecordKey as _, record_type},
    group_records as wire,
};

use super::{RecordError, offsets_and_classic::Legacy, read, share, streams};

/// Decodes a record. Returns `None` if the record type is obsolete.
pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, RecordError> {
    let kind = record_type(key).ok_or(RecordError::NoKey)?;
    let key = &Bytes::copy_from_slice(key);
    let value = value.map(Bytes::copy_from_slice);
    let value = value.as_ref();
    Ok(Some(match kind {
        wire::LegacyOffsetCommitKey::TYPE => {
            let (wire::LegacyOffsetCommitKey { group, topic, partition }, value) =
                read::<Legacy>(key, value)?;
            let topic = TopicName::new(&topic)?;
            let value = value.map(|Legacy(value)| value);
            Record::OffsetCommit { group_id: group.into(), topic, partition, value }
        }
        wire::OffsetCommitKey::TYPE => {
            let (wire::OffsetCommitKey { group, topic, partition }, value) = read(key, value)?;
            let topic = TopicName::new(&topic)?;
            Record::OffsetCommit { group_id: group.into(), topic, partition, value }
        }
        wire::GroupMetadataKey::TYPE => {
            let (key, value) = read::<core::GroupMetadataValue>(key, value)?;
            Record::GroupMetadata { group_id: key.group.into(), value }
        }
        wire::ConsumerGroupMetadataKey::TYPE => {
            let (key, value) = read::<core::ConsumerGroupMetadataValue>(key, value)?;
            Record::ConsumerGroupMetadata { group_id: key.group_id.into(), value }
        }
        // Written by Kafka before 4.1. Later versions store a hash in the group's record instead.
        wire::ConsumerGroupPartitionMetadataKey::TYPE => return Ok(None),
        wire::ConsumerGroupTargetAssignmentMetadataKey::TYPE => {
            let (key, assignment_epoch) = read::<i32>(key, value)?;
            let group_id = key.group_id.into();
            Record::ConsumerGroupTargetAssignmentMetadata { group_id, assignment_epoch }
        }
        wire::ConsumerGroupRegularExpressionKey::TYPE => {
            let (key, value) = read::<core::RegularExpressionValue>(key, value)?;
            let group_id = key.group_id.into();
            let expression = key.regular_expression;
            Record::ConsumerGroupRegularExpression { group_id, expression, value }
        }
        wire::ShareGroupMemberMetadataKey::TYPE..=wire::ShareGroupStatePartitionMetadataKey::TYPE => {
            Record::Share(share::decode(kind, key, value)?)
        }
        wire::StreamsGroupMetadataKey::TYPE..=wire::StreamsGroupTopologyKey::TYPE => {
            Record::Streams(streams::decode(kind, key, value)?)
        }
        _ => decode_member_record(kind, key, value)?,
    }))
}

/// Decodes a record that describes one consumer group member.
fn decode_member_record(kind: i16, key: &Bytes, value: Option<&Bytes>) -> Result<Record, RecordError> {
    Ok(match kind {
        wire::ConsumerGroupMemberMetadataKey::TYPE => {
            let (key, value) = read::<core::ConsumerGroupMemberMetadataValue>(key, value)?;
            let group_id = key.group_id.into();
            let member_id = key.member_id.into();
            Record::ConsumerGroupMemberMetadata { group_id, member_id, value }
        }
        wire::ConsumerGroupTargetAssignmentMemberKey::TYPE => {
            let (key, partitions) = read::<Vec<coordinator::api::TopicPartitions>>(key, value)?;
            let group_id = key.group_id.into();
            let member_id = key.member_id.into();
            Record::ConsumerGroupTargetAssignmentMember { group_id, member_id, partitions }
        }
        wire::ConsumerGroupCurrentMemberAssignmentKey::TYPE => {
            let (key, value) = read::<core::CurrentMemberAssignmentValue>(key, value)?;
            let group_id = key.group_id.into();
            let member_id = key.member_id.into();
            Record::ConsumerGroupCurrentMemberAssignment { group_id, member_id, value }
        }
        unknown => return Err(RecordError::Unknown(unknown)),
    })
}
