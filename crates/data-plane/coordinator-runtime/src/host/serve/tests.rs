//! Tests of an owner with a partition in memory.

use std::sync::Arc;

use commit_log::{TransactionVersion, disk::sim::SimDisk};
use common::{Offset, TopicName};
use coordinator::{Call, CoordinatorConfig, GroupError, Request, Topics, Transaction, api};
use record_batch::ProducerStamp;
use runtime::Tasks;
use tokio::sync::{mpsc, oneshot, watch};
use uuid::Uuid;

use super::*;
use crate::{
    groups::GroupMachine,
    host::{owner::QUEUE_LENGTH, stage::Stage},
    memory::CoordinatorMemory,
};
use replica_manager::{
    Partition,
    testing::{ME, flushing_leader, partition},
};

/// An owner of a partition, with the senders of its inputs.
struct Bench {
    owner: Owner<GroupMachine>,
    requests: mpsc::Sender<Command<GroupMachine>>,
    topics: watch::Sender<Arc<Topics>>,
    _settings: watch::Sender<CoordinatorConfig>,
}

impl Bench {
    fn new(partition: Arc<Partition>) -> Self {
        let (requests, queue) = mpsc::channel(QUEUE_LENGTH);
        let (topics, topics_receiver) = watch::channel(Arc::default());
        let at_once =
            CoordinatorConfig { group_initial_rebalance_delay_ms: 0, ..CoordinatorConfig::default() };
        let (_settings, config) = watch::channel(at_once);
        let owner = Owner {
            epoch: partition.leader_epoch().unwrap().0,
            partition,
            config,
            context: topics_receiver,
            queue,
            stage: Stage::default(),
            clock: Tasks::new().running_clock(),
            budget: CoordinatorMemory::default(),
            actions: Arc::new(|_, _, _| {}),
        };
        Self { owner, requests, topics, _settings }
    }

    fn ask(&self, request: impl Into<Request>) -> PendingReply {
        ask(&self.requests, request, None)
    }

    /// Changes the topics and runs one turn of the owner.
    async fn turn(&mut self) {
        self.topics.send(Arc::default()).unwrap();
        let machine = GroupMachine::new(self.owner.config.borrow().clone(), self.owner.budget.clone());
        let mut serving = Serving::new(&mut self.owner, machine);
        serving.turn(&mut Vec::with_capacity(REQUESTS_PER_TURN)).await.unwrap();
    }
}

type PendingReply = oneshot::Receiver<Result<coordinator::Reply, CoordinatorError>>;

fn ask(
    requests: &mpsc::Sender<Command<GroupMachine>>,
    request: impl Into<Request>,
    guard: Option<TransactionGuard>,
) -> PendingReply {
    let (reply_to, reply) = oneshot::channel();
    let request = (common::pool::Requester::CLUSTER, request.into());
    requests.try_send(Command::Request { request, guard, reply_to, places: None }).unwrap();
    reply
}

/// Runs turns until there is a reply.
async fn reply_to<T>(serving: &mut Serving<'_, GroupMachine>, mut reply: oneshot::Receiver<T>) -> T {
    loop {
        match reply.try_recv() {
            Ok(reply) => return reply,
            Err(_) => serving.turn(&mut Vec::with_capacity(REQUESTS_PER_TURN)).await.unwrap(),
        }
    }
}

fn commit(producer_id: i64, producer_epoch: i16, offset: i64) -> api::TxnOffsetCommit {
    let partition = api::OffsetCommitPartition {
        partition: 0,
        offset: Offset(offset),
        leader_epoch: -1,
        metadata: String::new(),
    };
    let name = TopicName::new("orders").unwrap();
    api::TxnOffsetCommit {
        group_id: "g".into(),
        transaction: Transaction { producer_id: ProducerId(producer_id), producer_epoch },
        member_id: coordinator::MemberId::default(),
        group_instance_id: None,
        generation_id_or_member_epoch: -1,
        topics: vec![api::OffsetCommitTopic { name, topic_id: None, partitions: vec![partition] }],
    }
}

/// Returns the offset that a consumer would continue at.
async fn fetch(
    serving: &mut Serving<'_, GroupMachine>,
    requests: &mpsc::Sender<Command<GroupMachine>>,
) -> Result<Option<i64>, GroupError> {
    let name = TopicName::new("orders").unwrap();
    let request = api::OffsetFetch {
        group_id: "g".into(),
        member_id: None,
        member_epoch: -1,
        topics: Some(vec![api::OffsetFetchTopic { name, partitions: vec![0] }]),
        require_stable: true,
    };
    let reply = reply_to(serving, ask(requests, request, None)).await.unwrap();
    let topics = api::OffsetFetch::reply(reply).unwrap()?;
    topics[0].partitions[0].result.clone().map(|value| value.map(|value| value.offset.0))
}

#[tokio::test]
async fn offsets_are_visible_when_the_marker_is_committed() {
    let tasks = runtime::Tasks::new();
    let partition = flushing_leader(&tasks);
    let Bench { mut owner, requests, topics: _topics, _settings } = Bench::new(Arc::clone(&partition));
    let machine = GroupMachine::new(owner.config.borrow().clone(), owner.budget.clone());
    let serving = &mut Serving::new(&mut owner, machine);
    let refused = reply_to(serving, ask(&requests, commit(7, 2, 50), None)).await;
    assert!(matches!(refused, Err(CoordinatorError::Producer(ProducerError::Unverified { .. }))));
    let producer = ProducerStamp { id: record_batch::ProducerId(7), epoch: 2, base_sequence: 0 };
    let guard = partition.transaction_guard(producer, TransactionVersion::V1).unwrap();
    // Both requests are decided together and share a batch.
    let first = ask(&requests, commit(7, 2, 50), guard.clone());
    let second = ask(&requests, commit(7, 2, 60), guard);
    for committed in [first, second] {
        assert!(reply_to(serving, committed).await.is_ok());
    }
    assert!(reply_to(serving, ask(&requests, commit(7, 2, 70), None)).await.is_ok());
    assert_eq!(fetch(serving, &requests).await, Err(GroupError::UnstableOffsetCommit));
    let marker = TransactionMarker {
        producer: producer.id,
        producer_epoch: 3,
        result: TransactionResult::Commit,
        coordinator_epoch: 0,
        version: TransactionVersion::V1,
    };
    let (reply, ended) = oneshot::channel();
    requests.try_send(Command::EndTransaction { marker, reply_to: reply }).unwrap();
    // The producer is fenced by the marker before it. The owner keeps its state.
    let late = ask(&requests, commit(7, 2, 80), None);
    assert_eq!(reply_to(serving, ended).await, Ok(()));
    assert!(matches!(
        reply_to(serving, late).await,
        Err(CoordinatorError::Producer(ProducerError::Fenced { .. }))
    ));
    assert_eq!(fetch(serving, &requests).await, Ok(Some(70)));
    let epoch = partition.leader_epoch().unwrap().0;
    let machine = GroupMachine::new(CoordinatorConfig::default(), CoordinatorMemory::default());
    let (machine, records) = crate::host::load::load(&partition, epoch, machine).await.unwrap();
    assert_eq!(records, 3);
    serving.machine = machine;
    assert_eq!(fetch(serving, &requests).await, Ok(Some(70)), "the log has the same state");
}

fn join() -> api::JoinGroup {
    let protocol = api::Protocol { name: "range".into(), metadata: bytes::Bytes::new() };
    api::JoinGroup {
        group_id: "g".into(),
        member_id: coordinator::MemberId::default(),
        group_instance_id: None,
        client_id: "c".into(),
        client_host: "/h".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
        require_known_member_id: false,
        supports_skip_assignment: true,
        fresh_id: Uuid::nil(),
    }
}

#[tokio::test]
async fn many_requests_do_not_postpone_topics_and_timers() {
    let mut bench = Bench::new(partition(&SimDisk::default(), &BTreeMap::new(), &[], &[ME], &[ME]));
    let mut joined = bench.ask(join());
    for _ in 0..REQUESTS_PER_TURN {
        bench.ask(api::ListGroups::default());
    }
    bench.turn().await;
    assert_eq!(bench.owner.queue.len(), 1, "one request is left");
    assert!(joined.try_recv().is_ok(), "the rebalance is complete");
    assert!(!bench.owner.context.has_changed().unwrap());
}

#[tokio::test]
async fn sessions_do_not_end_while_the_broker_is_paused() {
    let session = Duration::from_secs(1);
    let partition = partition(&SimDisk::default(), &BTreeMap::new(), &[], &[ME], &[ME]);
    let Bench { mut owner, requests, topics, _settings } = Bench::new(partition);
    let config = CoordinatorConfig { group_min_session_timeout_ms: 1_000, ..owner.config.borrow().clone() };
    let machine = GroupMachine::new(config, owner.budget.clone());
    let serving = &mut Serving::new(&mut owner, machine);
    let request = api::JoinGroup { session_timeout_ms: 1_000, ..join() };
    let joined = reply_to(serving, ask(&requests, request, None)).await.unwrap();
    let joined = api::JoinGroup::reply(joined).unwrap().unwrap();
    // Like SIGSTOP: no task runs, but the clock continues.
    tokio::time::pause();
    tokio::time::advance(session + session / 2).await;
    tokio::time::resume();
    // The owner checks the sessions before it receives the heartbeat.
    topics.send(Arc::default()).unwrap();
    serving.turn(&mut Vec::with_capacity(REQUESTS_PER_TURN)).await.unwrap();
    let heartbeat = api::Heartbeat {
        group_id: "g".into(),
        member_id: joined.member_id,
        group_instance_id: None,
        generation_id: joined.generation_id,
    };
    let reply = reply_to(serving, ask(&requests, heartbeat, None)).await.unwrap();
    assert_eq!(api::Heartbeat::reply(reply), Some(Ok(())));
}

#[tokio::test]
async fn changed_topics_wait_while_the_partition_accepts_no_records() {
    let settings = [("min.insync.replicas".to_owned(), "2".to_owned())].into();
    let replicas = [ME, common::BrokerId(2)];
    let mut bench = Bench::new(partition(&SimDisk::default(), &settings, &[], &replicas, &[ME]));
    bench.turn().await;
    assert!(bench.owner.context.has_changed().unwrap());
}
