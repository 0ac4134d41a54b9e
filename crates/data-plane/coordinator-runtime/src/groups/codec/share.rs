//! Records of share groups (KIP-932).

use std::collections::BTreeMap;

use bytes::Bytes;
use common::{TopicId, TopicName, pool::Owner};
use coordinator::{
    api::TopicPartitions,
    share_records::{
        ShareCurrentAssignment, ShareGroupChange, ShareGroupEpoch, ShareMemberMetadata, ShareRecord,
        SharedTopic, SharedTopics,
    },
};
use kafka_wire::{
    EncodeError,
    coordinator_record::{CoordinatorRecordKey, CoordinatorRecordValue},
    group_records as wire,
    group_records::{
        share_group_current_member_assignment as current, share_group_state_partition_metadata as states,
        share_group_target_assignment_member as target,
    },
};

use super::{RecordError, Value, WireValue, pair, read};
use crate::state_machine::EncodedRecord;

pub(super) fn encode(record: ShareRecord) -> Result<EncodedRecord, EncodeError> {
    let group_id = record.group_id.as_str().to_owned();
    match record.change {
        ShareGroupChange::Member(member_id, value) => {
            let member_id = member_id.as_str().to_owned();
            pair(wire::ShareGroupMemberMetadataKey { group_id, member_id }, value)
        }
        ShareGroupChange::Group(value) => pair(wire::ShareGroupMetadataKey { group_id }, value),
        ShareGroupChange::TargetEpoch(epoch) => {
            let key = wire::ShareGroupTargetAssignmentMetadataKey { group_id };
            pair(key, epoch.map(TargetEpoch))
        }
        ShareGroupChange::Target(member_id, partitions) => {
            let member_id = member_id.as_str().to_owned();
            let key = wire::ShareGroupTargetAssignmentMemberKey { group_id, member_id };
            pair(key, partitions.map(Target))
        }
        ShareGroupChange::Current(member_id, value) => {
            let member_id = member_id.as_str().to_owned();
            pair(wire::ShareGroupCurrentMemberAssignmentKey { group_id, member_id }, value)
        }
        ShareGroupChange::States(topics) => encode_states(group_id, topics),
    }
}

/// Encodes the partitions that may have state. Partitions that were added to a topic count as
/// initializing, and the others as initialized, because their leaders initialize them on demand.
fn encode_states(group_id: String, topics: Option<SharedTopics>) -> Result<EncodedRecord, EncodeError> {
    let info = |topic: &SharedTopic, partitions: Vec<i32>| states::TopicPartitionsInfo {
        topic_id: topic.topic_id.0,
        topic_name: topic.name.as_str().to_owned(),
        partitions,
    };
    let first = |topic: &SharedTopic| {
        let partitions = topic.partitions.iter().filter(|id| topic.added.binary_search(id).is_err());
        info(topic, partitions.copied().collect())
    };
    let value = topics.map(|SharedTopics { topics, owner }| {
        let grown = topics.iter().filter(|topic| !topic.added.is_empty());
        let value = wire::ShareGroupStatePartitionMetadataValue {
            initialized_topics: topics.iter().map(first).collect(),
            initializing_topics: grown.map(|topic| info(topic, topic.added.clone())).collect(),
            owner_digest: owner.to_digest(),
            ..Default::default()
        };
        value.to_bytes(0)
    });
    Ok((wire::ShareGroupStatePartitionMetadataKey { group_id }.to_bytes()?, value.transpose()?))
}

/// Decodes a record of this type, which must be a share group record type.
pub(super) fn decode(kind: i16, key: &Bytes, value: Option<&Bytes>) -> Result<ShareRecord, RecordError> {
    let (group_id, change) = match kind {
        wire::ShareGroupMemberMetadataKey::TYPE => {
            let (key, value) = read::<ShareMemberMetadata>(key, value)?;
            (key.group_id, ShareGroupChange::Member(key.member_id.into(), value))
        }
        wire::ShareGroupMetadataKey::TYPE => {
            let (key, value) = read::<ShareGroupEpoch>(key, value)?;
            (key.group_id, ShareGroupChange::Group(value))
        }
        wire::ShareGroupTargetAssignmentMetadataKey::TYPE => {
            let (key, value) = read::<TargetEpoch>(key, value)?;
            (key.group_id, ShareGroupChange::TargetEpoch(value.map(|TargetEpoch(epoch)| epoch)))
        }
        wire::ShareGroupTargetAssignmentMemberKey::TYPE => {
            let (key, value) = read::<Target>(key, value)?;
            let partitions = value.map(|Target(partitions)| partitions);
            (key.group_id, ShareGroupChange::Target(key.member_id.into(), partitions))
        }
        wire::ShareGroupCurrentMemberAssignmentKey::TYPE => {
            let (key, value) = read::<ShareCurrentAssignment>(key, value)?;
            (key.group_id, ShareGroupChange::Current(key.member_id.into(), value))
        }
        wire::ShareGroupStatePartitionMetadataKey::TYPE => {
            let key = wire::ShareGroupStatePartitionMetadataKey::from_bytes(key)?;
            (key.group_id, ShareGroupChange::States(value.map(decode_states).transpose()?))
        }
        unknown => return Err(RecordError::Unknown(unknown)),
    };
    Ok(ShareRecord { group_id: group_id.into(), change })
}

fn decode_states(value: &Bytes) -> Result<SharedTopics, RecordError> {
    let value = wire::ShareGroupStatePartitionMetadataValue::from_bytes(value)?;
    let mut topics: BTreeMap<TopicId, SharedTopic> = BTreeMap::new();
    for topic in value.initialized_topics.into_iter().chain(value.initializing_topics) {
        let topic_id = TopicId(topic.topic_id);
        let name = TopicName::new(&topic.topic_name)?;
        let none = SharedTopic { topic_id, name, partitions: Vec::new(), added: Vec::new() };
        topics.entry(topic_id).or_insert(none).extend(&topic.partitions);
    }
    Ok(SharedTopics { topics: topics.into_values().collect(), owner: Owner::from_digest(value.owner_digest) })
}

/// The epoch of a target assignment. Its timestamp is not stored.
struct TargetEpoch(i32);

/// The target assignment of a member.
struct Target(Vec<TopicPartitions>);

impl Value for ShareMemberMetadata {
    type Key = wire::ShareGroupMemberMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> {
            rack_id: self.rack_id,
            client_id: self.client_id,
            client_host: self.client_host,
            subscribed_topic_names: self.subscribed_topic_names,
            owner_digest: self.owner.to_digest(),
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self {
            rack_id: value.rack_id,
            client_id: value.client_id,
            client_host: value.client_host,
            subscribed_topic_names: value.subscribed_topic_names,
            owner: Owner::from_digest(value.owner_digest),
        }
    }
}

impl Value for ShareGroupEpoch {
    type Key = wire::ShareGroupMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> { epoch: self.epoch, ..Default::default() }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self { epoch: value.epoch }
    }
}

impl Value for TargetEpoch {
    type Key = wire::ShareGroupTargetAssignmentMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> { assignment_epoch: self.0, ..Default::default() }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self(value.assignment_epoch)
    }
}

impl Value for Target {
    type Key = wire::ShareGroupTargetAssignmentMemberKey;

    fn into_wire(self) -> WireValue<Self> {
        let topic = |topic: TopicPartitions| target::TopicPartition {
            topic_id: topic.topic_id.0,
            partitions: topic.partitions,
        };
        WireValue::<Self> { topic_partitions: self.0.into_iter().map(topic).collect() }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let topic = |topic: target::TopicPartition| TopicPartitions {
            topic_id: TopicId(topic.topic_id),
            partitions: topic.partitions,
        };
        Self(value.topic_partitions.into_iter().map(topic).collect())
    }
}

impl Value for ShareCurrentAssignment {
    type Key = wire::ShareGroupCurrentMemberAssignmentKey;

    fn into_wire(self) -> WireValue<Self> {
        let topic = |topic: TopicPartitions| current::TopicPartitions {
            topic_id: topic.topic_id.0,
            partitions: topic.partitions,
        };
        // State 0 means that the member has its target assignment.
        WireValue::<Self> {
            member_epoch: self.member_epoch,
            previous_member_epoch: self.previous_member_epoch,
            assigned_partitions: self.partitions.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let topic = |topic: current::TopicPartitions| TopicPartitions {
            topic_id: TopicId(topic.topic_id),
            partitions: topic.partitions,
        };
        Self {
            member_epoch: value.member_epoch,
            previous_member_epoch: value.previous_member_epoch,
            partitions: value.assigned_partitions.into_iter().map(topic).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use coordinator::Record;
    use uuid::Uuid;

    use super::{
        super::{decode, encode},
        *,
    };

    #[test]
    fn encoded_records_can_be_decoded() {
        let topic_id = TopicId(Uuid::from_u128(1));
        let name = TopicName::new("orders").unwrap();
        let partitions = vec![TopicPartitions { topic_id, partitions: vec![0, 2] }];
        let metadata = ShareMemberMetadata {
            rack_id: Some("a".to_owned()),
            client_id: "client".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            subscribed_topic_names: vec!["orders".to_owned()],
            owner: Owner::Digest(7),
        };
        let current = ShareCurrentAssignment {
            member_epoch: 3,
            previous_member_epoch: 2,
            partitions: partitions.clone(),
        };
        let changes = [
            ShareGroupChange::Member("m".into(), Some(metadata)),
            ShareGroupChange::Group(Some(ShareGroupEpoch { epoch: 3 })),
            ShareGroupChange::TargetEpoch(Some(3)),
            ShareGroupChange::Target("m".into(), Some(partitions)),
            ShareGroupChange::Current("m".into(), Some(current)),
            ShareGroupChange::States(Some(SharedTopics {
                owner: Owner::Digest(8),
                topics: vec![SharedTopic { topic_id, name, partitions: vec![0, 1, 2], added: vec![1, 2] }],
            })),
            ShareGroupChange::Member("m".into(), None),
            ShareGroupChange::States(None),
        ];
        for change in changes {
            let record = Record::Share(ShareRecord { group_id: "g".into(), change });
            let (key, value) = encode(record.clone()).unwrap();
            assert_eq!(decode(&key, value.as_deref()), Ok(Some(record)));
        }
    }
}
