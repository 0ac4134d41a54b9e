//! Streams groups (KIP-1071), and a client that behaves like a thread of Kafka Streams.

mod assignment;
mod hostile;
mod membership;
mod offsets;
mod random;
mod readiness;
mod rebalance_time;

use std::{collections::BTreeMap, sync::Arc};

use common::{Offset, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, GroupState, Record, StreamsConfig, Topics,
    api::{
        InternalTopic, JoinGroup, OffsetCommit, OffsetCommitPartition, OffsetCommitTopic, Protocol,
        StatusCode, StreamsGroupDescribe, StreamsGroupDescription, StreamsGroupHeartbeat,
        StreamsMemberUpdate, Subtopology, TaskId, TaskIds, Tasks, Topology, by_subtopology, tasks_of,
    },
    streams_records::StreamsGroupChange,
};
use uuid::Uuid;

use crate::support::{Entry, Harness, subscription, topics};

/// Subtopology 0 reads `t` and has the changelog `log`. Subtopology 1 reads `u` and has no state.
fn topology() -> Topology {
    let reading = |id: &str, topic: &str| Subtopology {
        id: id.into(),
        source_topics: vec![topic.to_owned()],
        ..Subtopology::default()
    };
    let log = InternalTopic { name: "log".to_owned(), ..InternalTopic::default() };
    let stateful = Subtopology { state_changelog_topics: vec![log], ..reading("0", "t") };
    Topology { epoch: 1, subtopologies: vec![stateful, reading("1", "u")] }
}

/// All topics of the topology, for these numbers of tasks.
fn all_topics(stateful: i32, stateless: i32) -> Topics {
    topics(&[("t", 1, stateful), ("log", 2, stateful), ("u", 3, stateless)])
}

/// A configuration without the initial delay.
fn config(num_standby_replicas: usize) -> CoordinatorConfig {
    let streams =
        StreamsConfig { num_standby_replicas, initial_rebalance_delay_ms: 0, ..StreamsConfig::default() };
    CoordinatorConfig { streams, ..CoordinatorConfig::default() }
}

/// A coordinator whose topics yield the tasks `0_0` to `0_3`, `1_0` and `1_1`.
fn harness(config: CoordinatorConfig) -> Harness {
    let mut harness = Harness::new(config);
    harness.set_topics(all_topics(4, 2));
    harness
}

/// A member of the group `g`.
#[derive(Debug, Clone, Default)]
struct Client {
    /// The fields that the client sends in each heartbeat.
    fields: StreamsGroupHeartbeat,
    epoch: i32,
    active: Tasks,
    standby: Tasks,
}

impl Client {
    /// A client in a process of its own.
    fn new(member_id: &str) -> Self {
        Self::in_process(member_id, member_id)
    }

    fn in_process(member_id: &str, process_id: &str) -> Self {
        let fields = StreamsGroupHeartbeat {
            group_id: "g".into(),
            member_id: member_id.into(),
            process_id: Some(process_id.to_owned()),
            ..StreamsGroupHeartbeat::default()
        };
        Self { fields, ..Self::default() }
    }

    fn request(&self) -> StreamsGroupHeartbeat {
        let list = |tasks: &Tasks| {
            let groups = by_subtopology(tasks).into_iter();
            Some(groups.map(|(subtopology, partitions)| TaskIds { subtopology, partitions }).collect())
        };
        StreamsGroupHeartbeat {
            member_epoch: self.epoch,
            rebalance_timeout_ms: (self.epoch == 0).then_some(30_000),
            topology: (self.epoch == 0).then(|| Arc::new(topology())),
            active_tasks: list(&self.active),
            standby_tasks: list(&self.standby),
            warmup_tasks: Some(Vec::new()),
            ..self.fields.clone()
        }
    }

    fn apply(&mut self, update: &StreamsMemberUpdate) {
        self.epoch = update.member_epoch;
        self.fields.endpoint_information_epoch = update.endpoint_information_epoch;
        if let Some(tasks) = &update.tasks {
            (self.active, self.standby) = (set_of(&tasks.active), set_of(&tasks.standby));
        }
    }

    /// Sends a heartbeat that must succeed, and applies the response.
    fn beat(&mut self, harness: &mut Harness) -> StreamsMemberUpdate {
        let update = harness.ask(self.request()).unwrap();
        self.apply(&update);
        harness.check_log();
        update
    }

    /// Closes all tasks. The next heartbeat joins.
    fn reset(&mut self) {
        (self.epoch, self.active, self.standby) = Default::default();
    }

    fn leave(&mut self, harness: &mut Harness, member_epoch: i32) -> Result<i32, GroupError> {
        self.reset();
        let reply = harness.ask(StreamsGroupHeartbeat { member_epoch, ..self.fields.clone() });
        reply.map(|update| update.member_epoch)
    }

    /// Commits an offset for the source partition of a task.
    fn commit(&self, harness: &mut Harness, epoch: i32, task: &TaskId) -> Result<(), GroupError> {
        let name = TopicName::new(if &*task.subtopology == "0" { "t" } else { "u" }).unwrap();
        let partition = task.partition;
        let metadata = String::new();
        let partitions =
            vec![OffsetCommitPartition { partition, offset: Offset(7), leader_epoch: -1, metadata }];
        let topic_id = harness.topics.get(name.as_str()).map(|info| info.id);
        let reply = harness.ask(OffsetCommit {
            group_id: "g".into(),
            member_id: self.fields.member_id.clone(),
            group_instance_id: self.fields.instance_id.clone(),
            generation_id_or_member_epoch: epoch,
            supports_member_epochs: true,
            retention_time_ms: None,
            topics: vec![OffsetCommitTopic { name, topic_id, partitions }],
        });
        reply?.remove(0).partitions.remove(0).result
    }
}

fn set_of(list: &[TaskIds]) -> Tasks {
    list.iter().flat_map(|ids| tasks_of(&ids.subtopology, ids.partitions.clone())).collect()
}

fn codes(update: &StreamsMemberUpdate) -> Vec<StatusCode> {
    update.statuses.iter().map(|status| status.code).collect()
}

fn describe(harness: &mut Harness) -> StreamsGroupDescription {
    harness.ask(StreamsGroupDescribe { group_id: "g".into() }).unwrap()
}

/// Lets the clients send heartbeats until the group is stable.
fn settle<const N: usize>(harness: &mut Harness, mut clients: [&mut Client; N]) {
    for _ in 0..4 {
        for client in &mut clients {
            client.beat(harness);
        }
    }
    assert_eq!(describe(harness).state, GroupState::Stable);
}

/// The first request of a member of the classic protocol.
fn classic_join() -> JoinGroup {
    JoinGroup {
        group_id: "g".into(),
        member_id: "".into(),
        group_instance_id: None,
        client_id: "classic".to_owned(),
        client_host: String::new(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![Protocol { name: "stream".to_owned(), metadata: subscription(&["t"], &[]) }],
        require_known_member_id: false,
        supports_skip_assignment: true,
        fresh_id: Uuid::nil(),
    }
}

/// Removes the records that a later record with the same key replaces, if `removes`
/// accepts their index. A cleaner that has covered the whole log can also remove the tombstones.
fn compact(harness: &mut Harness, removes: impl Fn(usize) -> bool, removes_tombstones: bool) {
    let key_of = |entry: &Entry| {
        let Entry::Record(_, record) = entry else { return None };
        match &**record {
            Record::GroupMetadata { value, .. } => Some(("classic".to_owned(), value.is_some())),
            Record::OffsetCommit { topic, partition, value, .. } => {
                Some((format!("{topic} {partition}"), value.is_some()))
            }
            Record::Streams(record) => {
                let kind = std::mem::discriminant(&record.change);
                let member_id = match &record.change {
                    StreamsGroupChange::Member(id, _)
                    | StreamsGroupChange::Target(id, _)
                    | StreamsGroupChange::Current(id, _) => id.as_str(),
                    _ => "",
                };
                Some((format!("{kind:?} {member_id}"), record.change.is_live()))
            }
            _ => None,
        }
    };
    let keys: Vec<_> = harness.log.iter().map(key_of).collect();
    let last: BTreeMap<_, _> =
        keys.iter().enumerate().filter_map(|(index, key)| Some((&key.as_ref()?.0, index))).collect();
    let mut stays = keys.iter().enumerate().map(|(index, key)| match key {
        Some((key, is_live)) if removes_tombstones => last[key] == index && *is_live,
        Some((key, _)) => last[key] == index || !removes(index),
        None => true,
    });
    harness.log.retain(|_| stays.next().unwrap());
}
