//! The consumer group state machine: the `coordinator` crate, with records in Kafka's format.

use std::{convert::Infallible, sync::Arc};

use common::{LeaderEpoch, Now, Token, pool::Requester};
use coordinator::{
    Coordinator, CoordinatorConfig, Decision, ProducerId, Record, Reply, Request, Topics, Transaction,
    api::OffsetCommitTopic,
    streams_records::{StreamsGroupChange, StreamsRecord},
};

use super::codec;
use crate::{
    memory::CoordinatorMemory,
    state_machine::{Decided, ReplayError, StateMachine, Transition},
};

/// The places in the queue for a request whose work depends on the size of its group.
const GROUP_REQUEST_PLACES: u16 = 16;

/// A commit takes another place in the queue for each this many partitions.
const PARTITIONS_PER_PLACE: usize = 32;

/// The groups of one partition of `__consumer_offsets`.
#[derive(Debug)]
pub(crate) struct GroupMachine {
    coordinator: Coordinator,
    memory: CoordinatorMemory,
    replay_unix_ms: i64,
}

impl StateMachine for GroupMachine {
    type Request = (Requester, Request);
    type Reply = Reply;
    type Action = Infallible;
    type Config = CoordinatorConfig;
    type Context = Arc<Topics>;
    type Budget = CoordinatorMemory;

    fn new(config: CoordinatorConfig, memory: CoordinatorMemory) -> Self {
        let coordinator = Coordinator::new(config).with_pool(memory.pool.clone());
        Self { coordinator, memory, replay_unix_ms: -1 }
    }

    fn set_replay_time(&mut self, unix_ms: i64) {
        self.replay_unix_ms = unix_ms;
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError> {
        match (codec::decode(key, value), transaction) {
            (Ok(Some(record)), Some(producer)) => self.coordinator.replay_transactional(producer, record),
            (Ok(Some(record)), None) => self.coordinator.replay_at(record, self.replay_unix_ms),
            (Ok(None), _) => {}
            (Err(error), _) if error.is_from_newer_broker() => {
                return Err(ReplayError::FromNewerBroker(error.to_string()));
            }
            (Err(error), _) => return Err(ReplayError::Malformed(error.to_string())),
        }
        Ok(())
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        self.coordinator.end_transaction(producer, is_committed);
    }

    fn activate(&mut self, topics: Arc<Topics>, _epoch: LeaderEpoch, now: Now) -> Decided<Self> {
        encode(self.coordinator.activate(topics, now))
    }

    fn handle(&mut self, token: Token, (requester, request): Self::Request, now: Now) -> Decided<Self> {
        let user = requester.owner.clone();
        let decision = self.coordinator.handle_for(requester, token, request, now);
        if self.coordinator.take_refusal() {
            self.memory.warn_of_refusal(&user, now);
        }
        encode(decision)
    }

    fn set_config(&mut self, config: CoordinatorConfig) {
        self.coordinator.set_config(config);
    }

    fn set_context(&mut self, topics: Arc<Topics>, now: Now) -> Decided<Self> {
        encode(self.coordinator.set_topics(topics, now))
    }

    fn tick(&mut self, now: Now) -> Decided<Self> {
        encode(self.coordinator.tick(now))
    }

    fn next_deadline(&self) -> Option<i64> {
        self.coordinator.next_deadline()
    }

    fn transaction((_, request): &Self::Request) -> Option<Transaction> {
        match request {
            Request::TxnOffsetCommit(commit) => Some(commit.transaction),
            _ => None,
        }
    }

    fn queue_places((_, request): &Self::Request) -> u16 {
        let of_commit = |topics: &[OffsetCommitTopic]| {
            let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
            u16::try_from(1 + partitions / PARTITIONS_PER_PLACE).unwrap_or(u16::MAX)
        };
        match request {
            Request::Heartbeat(_) => 1,
            Request::ConsumerGroupHeartbeat(it)
                if it.member_epoch > 0
                    && it.subscribed_topic_names.is_none()
                    && it.subscribed_topic_regex.is_none()
                    && it.matches.is_none() =>
            {
                1
            }
            Request::ShareGroupHeartbeat(it)
                if it.member_epoch > 0 && it.subscribed_topic_names.is_none() =>
            {
                1
            }
            Request::StreamsGroupHeartbeat(it)
                if it.member_epoch > 0
                    && it.process_id.is_none()
                    && it.rack_id.is_none()
                    && it.client_tags.is_none()
                    && it.active_tasks.is_none()
                    && it.task_offsets.is_none() =>
            {
                1
            }
            Request::OffsetCommit(commit) => of_commit(&commit.topics),
            Request::TxnOffsetCommit(commit) => of_commit(&commit.topics),
            Request::ListGroups(_) => u16::MAX,
            Request::OffsetFetch(fetch) if fetch.topics.is_none() => u16::MAX,
            _ => GROUP_REQUEST_PLACES,
        }
    }

    /// A consumer that resumes at a stale offset processes records twice.
    fn needs_current_state((_, request): &Self::Request) -> bool {
        // Brokers delete the states of a share group that is described as missing.
        matches!(request, Request::OffsetFetch(_) | Request::ShareGroupDescribe(_))
    }

    fn is_read_only((_, request): &Self::Request) -> bool {
        match request {
            Request::Heartbeat(_)
            | Request::OffsetFetch(_)
            | Request::DescribeGroup(_)
            | Request::ListGroups(_)
            | Request::CollectGroupStats(_)
            | Request::ListDepartures(_)
            | Request::ConsumerGroupDescribe(_)
            | Request::ShareGroupDescribe(_)
            | Request::StreamsGroupDescribe(_) => true,
            Request::JoinGroup(_)
            | Request::SyncGroup(_)
            | Request::LeaveGroup(_)
            | Request::OffsetCommit(_)
            | Request::TxnOffsetCommit(_)
            | Request::OffsetDelete(_)
            | Request::DeleteGroup(_)
            | Request::RecordSkip(_)
            | Request::ConsumerGroupHeartbeat(_)
            | Request::ShareGroupHeartbeat(_)
            | Request::StreamsGroupHeartbeat(_)
            | Request::StreamsTopicsCreated(_)
            | Request::ChangeShareStates(_)
            | Request::ConvertToShareGroup(_)
            | Request::DeleteConvertedOffsets(_) => false,
        }
    }
}

fn encode(decision: Decision) -> Decided<GroupMachine> {
    // The host takes the transaction from the request.
    let Decision { records, transaction: _, replies } = decision;
    records.iter().for_each(log_generation);
    let records = records.into_iter().map(codec::encode).collect::<Result<_, _>>()?;
    Ok(Transition { records, replies, actions: Vec::new() })
}

/// Logs the new generation of a group. The group's page in the console shows these lines.
fn log_generation(record: &Record) {
    let (group_id, generation, members) = match record {
        Record::GroupMetadata { group_id, value: Some(value) } => {
            (group_id, value.generation, Some(value.members.len()))
        }
        Record::ConsumerGroupMetadata { group_id, value: Some(value) } => (group_id, value.epoch, None),
        Record::Streams(StreamsRecord { group_id, change: StreamsGroupChange::Group(Some(value)) }) => {
            (group_id, value.epoch, None)
        }
        _ => return,
    };
    let group = group_id.as_str();
    tracing::info!(event = "group.generation", group, generation, members, "the group has a new generation");
}
