//! Records of streams groups (KIP-1071).

use std::sync::Arc;

use bytes::Bytes;
use common::pool::Owner;
use coordinator::{
    api::{CopartitionGroup, Endpoint, InternalTopic, Subtopology, TaskIds, TaskLists, Topology},
    streams_records::{
        StreamsCurrentAssignment, StreamsGroupChange as Change, StreamsGroupMetadata, StreamsMemberMetadata,
        StreamsRecord, StreamsTopology,
    },
};
use kafka_wire::{
    EncodeError,
    coordinator_record::CoordinatorRecordKey,
    group_records::{
        self as wire, streams_group_current_member_assignment as current,
        streams_group_member_metadata as member, streams_group_metadata::LastAssignmentConfig,
        streams_group_target_assignment_member as target, streams_group_topology as topology,
    },
};

use super::{RecordError, Value, WireValue, pair, read};
use crate::state_machine::EncodedRecord;

/// The key of the number of standby tasks among the settings of the last assignment.
const STANDBY_REPLICAS: &str = "num.standby.replicas";

pub(super) fn encode(record: StreamsRecord) -> Result<EncodedRecord, EncodeError> {
    let group_id = record.group_id.as_str().to_owned();
    match record.change {
        Change::Group(value) => pair(wire::StreamsGroupMetadataKey { group_id }, value),
        Change::Member(member_id, value) => {
            let member_id = member_id.as_str().to_owned();
            pair(wire::StreamsGroupMemberMetadataKey { group_id, member_id }, value.map(Arc::unwrap_or_clone))
        }
        Change::TargetEpoch(epoch) => {
            pair(wire::StreamsGroupTargetAssignmentMetadataKey { group_id }, epoch.map(TargetEpoch))
        }
        Change::Target(member_id, tasks) => {
            let member_id = member_id.as_str().to_owned();
            pair(wire::StreamsGroupTargetAssignmentMemberKey { group_id, member_id }, tasks)
        }
        Change::Current(member_id, value) => {
            let member_id = member_id.as_str().to_owned();
            pair(wire::StreamsGroupCurrentMemberAssignmentKey { group_id, member_id }, value.map(|it| *it))
        }
        Change::Topology(value) => pair(wire::StreamsGroupTopologyKey { group_id }, value),
    }
}

pub(super) fn decode(kind: i16, key: &Bytes, value: Option<&Bytes>) -> Result<StreamsRecord, RecordError> {
    let (group_id, change) = match kind {
        wire::StreamsGroupMetadataKey::TYPE => {
            let (key, value) = read::<StreamsGroupMetadata>(key, value)?;
            (key.group_id, Change::Group(value))
        }
        wire::StreamsGroupMemberMetadataKey::TYPE => {
            let (key, value) = read::<StreamsMemberMetadata>(key, value)?;
            (key.group_id, Change::Member(key.member_id.into(), value.map(Arc::new)))
        }
        wire::StreamsGroupTargetAssignmentMetadataKey::TYPE => {
            let (key, value) = read::<TargetEpoch>(key, value)?;
            (key.group_id, Change::TargetEpoch(value.map(|TargetEpoch(epoch)| epoch)))
        }
        wire::StreamsGroupTargetAssignmentMemberKey::TYPE => {
            let (key, tasks) = read::<TaskLists>(key, value)?;
            (key.group_id, Change::Target(key.member_id.into(), tasks))
        }
        wire::StreamsGroupCurrentMemberAssignmentKey::TYPE => {
            let (key, value) = read::<StreamsCurrentAssignment>(key, value)?;
            (key.group_id, Change::Current(key.member_id.into(), value.map(Box::new)))
        }
        wire::StreamsGroupTopologyKey::TYPE => {
            let (key, value) = read::<StreamsTopology>(key, value)?;
            (key.group_id, Change::Topology(value))
        }
        unknown => return Err(RecordError::Unknown(unknown)),
    };
    Ok(StreamsRecord { group_id: group_id.into(), change })
}

fn convert<A, B>(items: Vec<A>, convert: impl Fn(A) -> B) -> Vec<B> {
    items.into_iter().map(convert).collect()
}

impl Value for StreamsGroupMetadata {
    type Key = wire::StreamsGroupMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        let standbys = LastAssignmentConfig {
            key: STANDBY_REPLICAS.to_owned(),
            value: self.standby_replicas.to_string(),
        };
        WireValue::<Self> {
            epoch: self.epoch,
            metadata_hash: self.metadata_hash,
            validated_topology_epoch: self.validated_topology_epoch,
            last_assignment_configs: Some(vec![standbys]),
            shutdown_requested_by: self.shutdown_requested_by.map(|id| id.to_string()).unwrap_or_default(),
            ..Default::default()
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let standbys = value.last_assignment_configs.iter().flatten().find(|it| it.key == STANDBY_REPLICAS);
        Self {
            epoch: value.epoch,
            metadata_hash: value.metadata_hash,
            validated_topology_epoch: value.validated_topology_epoch,
            // A wrong number only causes another assignment.
            standby_replicas: standbys.and_then(|it| it.value.parse().ok()).unwrap_or(0),
            shutdown_requested_by: Some(value.shutdown_requested_by)
                .filter(|id| !id.is_empty())
                .map(Into::into),
        }
    }
}

impl Value for StreamsMemberMetadata {
    type Key = wire::StreamsGroupMemberMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> {
            instance_id: self.instance_id.map(|id| id.as_str().to_owned()),
            rack_id: self.rack_id,
            client_id: self.client_id,
            client_host: self.client_host,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            topology_epoch: self.topology_epoch,
            process_id: self.process_id,
            user_endpoint: self.user_endpoint.map(|Endpoint { host, port }| member::Endpoint { host, port }),
            client_tags: convert(self.client_tags, |(key, value)| member::KeyValue { key, value }),
            owner_digest: self.owner.to_digest(),
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self {
            instance_id: value.instance_id.map(Into::into),
            rack_id: value.rack_id,
            client_id: value.client_id,
            client_host: value.client_host,
            rebalance_timeout_ms: value.rebalance_timeout_ms,
            topology_epoch: value.topology_epoch,
            process_id: value.process_id,
            user_endpoint: value.user_endpoint.map(|member::Endpoint { host, port }| Endpoint { host, port }),
            client_tags: convert(value.client_tags, |tag| (tag.key, tag.value)),
            owner: Owner::from_digest(value.owner_digest),
        }
    }
}

/// The epoch of a target assignment. Its timestamp is not stored.
struct TargetEpoch(i32);

impl Value for TargetEpoch {
    type Key = wire::StreamsGroupTargetAssignmentMetadataKey;

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> { assignment_epoch: self.0, ..Default::default() }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self(value.assignment_epoch)
    }
}

/// The target assignment of a member.
impl Value for TaskLists {
    type Key = wire::StreamsGroupTargetAssignmentMemberKey;

    fn into_wire(self) -> WireValue<Self> {
        let ids = |it: TaskIds| target::TaskIds {
            subtopology_id: it.subtopology.to_string(),
            partitions: it.partitions,
        };
        WireValue::<Self> {
            active_tasks: convert(self.active, ids),
            standby_tasks: convert(self.standby, ids),
            warmup_tasks: convert(self.warmup, ids),
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let ids = |it: target::TaskIds| TaskIds {
            subtopology: it.subtopology_id.into(),
            partitions: it.partitions,
        };
        Self {
            active: convert(value.active_tasks, ids),
            standby: convert(value.standby_tasks, ids),
            warmup: convert(value.warmup_tasks, ids),
        }
    }
}

impl Value for StreamsCurrentAssignment {
    type Key = wire::StreamsGroupCurrentMemberAssignmentKey;

    fn into_wire(self) -> WireValue<Self> {
        let with_epochs = |tasks: Vec<TaskIds>, epochs: Vec<Vec<i32>>| {
            let mut epochs = epochs.into_iter();
            let ids = |it: TaskIds| current::TaskIds {
                subtopology_id: it.subtopology.to_string(),
                partitions: it.partitions,
                assignment_epochs: Some(epochs.next().unwrap_or_default()),
            };
            tasks.into_iter().map(ids).collect()
        };
        WireValue::<Self> {
            member_epoch: self.member_epoch,
            previous_member_epoch: self.previous_member_epoch,
            state: self.state,
            active_tasks: with_epochs(self.assigned.active, self.assigned_epochs),
            standby_tasks: with_epochs(self.assigned.standby, Vec::new()),
            warmup_tasks: with_epochs(self.assigned.warmup, Vec::new()),
            active_tasks_pending_revocation: with_epochs(self.revoking.active, self.revoking_epochs),
            standby_tasks_pending_revocation: with_epochs(self.revoking.standby, Vec::new()),
            warmup_tasks_pending_revocation: with_epochs(self.revoking.warmup, Vec::new()),
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let ids = |it: current::TaskIds| TaskIds {
            subtopology: it.subtopology_id.into(),
            partitions: it.partitions,
        };
        let epochs = |tasks: &[current::TaskIds]| {
            tasks.iter().map(|it| it.assignment_epochs.clone().unwrap_or_default()).collect()
        };
        Self {
            member_epoch: value.member_epoch,
            previous_member_epoch: value.previous_member_epoch,
            state: value.state,
            assigned_epochs: epochs(&value.active_tasks),
            revoking_epochs: epochs(&value.active_tasks_pending_revocation),
            assigned: TaskLists {
                active: convert(value.active_tasks, ids),
                standby: convert(value.standby_tasks, ids),
                warmup: convert(value.warmup_tasks, ids),
            },
            revoking: TaskLists {
                active: convert(value.active_tasks_pending_revocation, ids),
                standby: convert(value.standby_tasks_pending_revocation, ids),
                warmup: convert(value.warmup_tasks_pending_revocation, ids),
            },
        }
    }
}

impl Value for StreamsTopology {
    type Key = wire::StreamsGroupTopologyKey;

    fn into_wire(self) -> WireValue<Self> {
        let topic = |it: InternalTopic| topology::TopicInfo {
            name: it.name,
            partitions: it.partitions,
            replication_factor: it.replication_factor,
            topic_configs: convert(it.configs, |(key, value)| topology::TopicConfig { key, value }),
        };
        let subtopology = |it: Subtopology| topology::Subtopology {
            subtopology_id: it.id.to_string(),
            source_topics: it.source_topics,
            source_topic_regex: it.source_topic_regex,
            state_changelog_topics: convert(it.state_changelog_topics, topic),
            repartition_sink_topics: it.repartition_sink_topics,
            repartition_source_topics: convert(it.repartition_source_topics, topic),
            copartition_groups: convert(it.copartition_groups, |it| topology::CopartitionGroup {
                source_topics: it.source_topics,
                source_topic_regex: it.source_topic_regex,
                repartition_source_topics: it.repartition_source_topics,
            }),
        };
        let Topology { epoch, subtopologies } = Arc::unwrap_or_clone(self.topology);
        let subtopologies = convert(subtopologies, subtopology);
        WireValue::<Self> { epoch, subtopologies, owner_digest: self.owner.to_digest() }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let topic = |it: topology::TopicInfo| InternalTopic {
            name: it.name,
            partitions: it.partitions,
            replication_factor: it.replication_factor,
            configs: convert(it.topic_configs, |config| (config.key, config.value)),
        };
        let subtopology = |it: topology::Subtopology| Subtopology {
            id: it.subtopology_id.into(),
            source_topics: it.source_topics,
            source_topic_regex: it.source_topic_regex,
            state_changelog_topics: convert(it.state_changelog_topics, topic),
            repartition_sink_topics: it.repartition_sink_topics,
            repartition_source_topics: convert(it.repartition_source_topics, topic),
            copartition_groups: convert(it.copartition_groups, |it| CopartitionGroup {
                source_topics: it.source_topics,
                source_topic_regex: it.source_topic_regex,
                repartition_source_topics: it.repartition_source_topics,
            }),
        };
        let topology =
            Topology { epoch: value.epoch, subtopologies: convert(value.subtopologies, subtopology) };
        Self { topology: Arc::new(topology), owner: Owner::from_digest(value.owner_digest) }
    }
}

#[cfg(test)]
mod tests {
    use coordinator::Record;
    use kafka_wire::coordinator_record::record_type;

    use super::{
        super::{decode, encode},
        *,
    };

    fn tasks(first: i32) -> TaskLists {
        let ids = |id: &str, from: i32| TaskIds { subtopology: id.into(), partitions: vec![from, from + 1] };
        TaskLists {
            active: vec![ids("0", first), ids("1", first + 2)],
            standby: vec![ids("0", first + 4)],
            warmup: vec![ids("1", first + 6)],
        }
    }

    fn topology() -> Topology {
        let topic = |name: &str| InternalTopic {
            name: name.into(),
            partitions: 4,
            replication_factor: 3,
            configs: vec![("cleanup.policy".into(), "compact".into())],
        };
        let subtopology = Subtopology {
            id: "0".into(),
            source_topics: vec!["orders".into()],
            source_topic_regex: vec!["o.*".into()],
            state_changelog_topics: vec![topic("changelog")],
            repartition_sink_topics: vec!["sink".into()],
            repartition_source_topics: vec![topic("repartition")],
            copartition_groups: vec![CopartitionGroup {
                source_topics: vec![1],
                source_topic_regex: vec![2],
                repartition_source_topics: vec![3],
            }],
        };
        Topology { epoch: 2, subtopologies: vec![subtopology] }
    }

    /// One record of each type, in the order of their numbers.
    fn records(is_live: bool) -> [Record; 6] {
        let group = StreamsGroupMetadata {
            epoch: 9,
            metadata_hash: -3,
            validated_topology_epoch: 2,
            standby_replicas: 1,
            shutdown_requested_by: Some("m".into()),
        };
        let member = StreamsMemberMetadata {
            instance_id: Some("i".into()),
            rack_id: None,
            client_id: "c".into(),
            client_host: "/127.0.0.1".into(),
            rebalance_timeout_ms: 300_000,
            topology_epoch: 2,
            process_id: "p".into(),
            user_endpoint: Some(Endpoint { host: "app".into(), port: 65_000 }),
            client_tags: vec![("zone".into(), "a".into())],
            owner: Owner::Digest(7),
        };
        let current = StreamsCurrentAssignment {
            member_epoch: 8,
            previous_member_epoch: 7,
            state: 2,
            assigned: tasks(0),
            revoking: tasks(10),
            assigned_epochs: vec![vec![1, 2], vec![3, 4]],
            revoking_epochs: vec![vec![], vec![5, 6]],
        };
        let topology = StreamsTopology { topology: Arc::new(topology()), owner: Owner::Digest(-7) };
        [
            Change::Group(is_live.then_some(group)),
            Change::Member("m".into(), is_live.then(|| Arc::new(member))),
            Change::TargetEpoch(is_live.then_some(9)),
            Change::Target("m".into(), is_live.then(|| tasks(20))),
            Change::Current("m".into(), is_live.then(|| Box::new(current))),
            Change::Topology(is_live.then_some(topology)),
        ]
        .map(|change| Record::Streams(StreamsRecord { group_id: "g".into(), change }))
    }

    #[test]
    fn records_and_tombstones_have_kafkas_types_and_can_be_decoded() {
        for is_live in [true, false] {
            for (record, kind) in records(is_live).into_iter().zip([17, 19, 20, 21, 22, 23]) {
                let (key, value) = encode(record.clone()).unwrap();
                assert_eq!((record_type(&key), value.is_some()), (Some(kind), is_live));
                assert_eq!(decode(&key, value.as_deref()), Ok(Some(record)));
            }
        }
    }

    /// Each value is cut at each position, and each of its bytes is replaced.
    #[test]
    fn damaged_records_are_refused_or_can_be_written_again() {
        for record in records(true) {
            let (key, value) = encode(record).unwrap();
            let value = value.unwrap();
            for position in 0..value.len() {
                assert!(decode(&key, Some(&value[..position])).is_err());
                for byte in [0, 1, 2, 0x7f, 0x80, 0xff] {
                    let mut damaged = value.to_vec();
                    damaged[position] = byte;
                    let Ok(Some(read)) = decode(&key, Some(&damaged)) else { continue };
                    let (key, value) = encode(read.clone()).unwrap();
                    assert_eq!(decode(&key, value.as_deref()), Ok(Some(read)));
                }
            }
        }
    }
}
