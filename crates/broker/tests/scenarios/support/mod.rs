//! Scripted metadata nodes for the tests of a broker.
//!
//! The nodes respond like real ones, from the state machine of `metadata-core`. Elections and
//! failures happen only when a test triggers them.

#![allow(clippy::result_large_err, reason = "test helpers may be slow")]

pub(crate) mod fixture;
mod handlers;
pub(crate) mod kafka;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::{BrokerId, ClusterId, MetadataVersion, NodeId, PartitionId, Term, TopicId, TopicName};
pub(crate) use fixture::{BrokerFixture, eventually};
use http_api::{ErrorCode, HeartbeatRequest, HistoryEntry, MetadataPush, PushAck, UpdateType};
use http_server::HttpLimits;
use metadata_core::{
    AppliedCommand, ChangeLog, Command, CommandOutcome, Proposal, State,
    command::{IsrChange, IsrMember, ReplicaMove},
};
use runtime::Tasks;
use uuid::Uuid;

/// The scripted quorum.
pub(crate) struct Quorum {
    state: SharedState,
    nodes: Vec<Node>,
}

struct Node {
    url: String,
    tasks: Tasks,
}

type SharedState = Arc<Mutex<QuorumState>>;

/// The committed metadata and the behavior that a test has configured.
pub(crate) struct QuorumState {
    pub(crate) metadata: State,
    deltas: ChangeLog,
    history: Vec<HistoryEntry>,
    pub(crate) index: u64,
    term: u64,
    leader: Option<u64>,
    urls: BTreeMap<u64, String>,
    /// Nodes with an outdated view, each with the leader and the term that it still assumes.
    pub(crate) stale_leaders: BTreeMap<u64, (u64, u64)>,
    /// The error that the leader returns for heartbeats, if any.
    pub(crate) heartbeat_error: Option<ErrorCode>,
    /// Whether the leader considers the previous process of a broker to be gone.
    pub(crate) previous_is_gone: bool,
    /// Whether the controllers store directory stamps.
    pub(crate) stores_stamps: bool,
    /// The accepted heartbeats, in order, each with the id of the node.
    pub(crate) heartbeats: Vec<(u64, HeartbeatRequest)>,
    pub(crate) registrations: usize,
    /// Responses that contained the full metadata instead of deltas.
    pub(crate) full_responses: usize,
    /// Whether the history of changes has been deleted.
    pub(crate) history_is_lost: bool,
}

impl Quorum {
    /// Starts this number of nodes. Node 1 is the leader in term 1.
    pub(crate) async fn start(nodes: u64) -> Self {
        let metadata = State::new(ClusterId("test".into()));
        let state = QuorumState {
            metadata,
            deltas: ChangeLog::new(MetadataVersion(0), 10_000, 1 << 20),
            history: Vec::new(),
            index: 0,
            term: 1,
            leader: Some(1),
            urls: BTreeMap::new(),
            stale_leaders: BTreeMap::new(),
            heartbeat_error: None,
            previous_is_gone: true,
            stores_stamps: false,
            heartbeats: Vec::new(),
            registrations: 0,
            full_responses: 0,
            history_is_lost: false,
        };
        let mut quorum = Self { state: Arc::new(Mutex::new(state)), nodes: Vec::new() };
        for id in 1..=nodes {
            let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            quorum.state().urls.insert(id, url.clone());
            let tasks = Tasks::new();
            let router = handlers::router(id, Arc::clone(&quorum.state));
            http_server::serve(
                &tasks,
                listener,
                router,
                HttpLimits::default(),
                http_server::KnownHosts::default(),
            );
            quorum.nodes.push(Node { url, tasks });
        }
        quorum
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, QuorumState> {
        self.state.lock().unwrap()
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.url.clone()).collect()
    }

    pub(crate) fn url(&self, node: u64) -> String {
        self.state().urls[&node].clone()
    }

    pub(crate) async fn stop(&self, node: u64) {
        let tasks = self.nodes[usize::try_from(node).unwrap() - 1].tasks.clone();
        tasks.drain(Duration::from_millis(100)).await;
    }

    /// Makes a node the leader, in a new term.
    pub(crate) fn elect(&self, node: u64) {
        let mut state = self.state();
        state.term += 1;
        state.leader = Some(node);
    }

    pub(crate) fn last_heartbeat_node(&self) -> Option<u64> {
        self.state().heartbeats.last().map(|(node, _)| *node)
    }

    /// Leaves the quorum without a leader.
    pub(crate) fn remove_leader(&self) {
        self.state().leader = None;
    }

    pub(crate) fn apply(&self, command: Command) -> AppliedCommand {
        self.state().apply(command)
    }

    /// Creates a topic. All partitions have the same replicas.
    pub(crate) fn create_topic(&self, name: &str, partitions: usize, replicas: &[i32]) -> TopicId {
        let replicas: Vec<BrokerId> = replicas.iter().copied().map(BrokerId).collect();
        let topic_id = TopicId(Uuid::new_v4());
        let applied = self.apply(Command::CreateTopic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id,
            num_partitions: i32::try_from(partitions).unwrap(),
            replication_factor: i16::try_from(replicas.len()).unwrap(),
            configs: BTreeMap::new(),
            assignments: Some(vec![replicas; partitions]),
            placement_seed: 0,
            internal: false,
        });
        applied.result.unwrap();
        topic_id
    }

    /// Moves partition 0 of a topic to these brokers, and adds all of them to the ISR.
    pub(crate) fn reassign(&self, topic: &str, replicas: &[i32]) {
        let name = TopicName::new(topic).unwrap();
        let target: Vec<BrokerId> = replicas.iter().copied().map(BrokerId).collect();
        let topic_name = name.clone();
        let partition = PartitionId(0);
        let replica_move = ReplicaMove { topic_name, topic_id: None, partition, replicas: Some(target) };
        let partition_state =
            match self.apply(Command::ReassignPartitions { moves: vec![replica_move] }).result.unwrap() {
                CommandOutcome::Reassignments { mut results } => results.remove(0).result.unwrap(),
                other => panic!("{other:?}"),
            };
        let state = self.state();
        let epoch_of = |id: &BrokerId| state.metadata.broker(*id).unwrap().broker_epoch;
        let member = |id| IsrMember { broker_id: id, broker_epoch: epoch_of(&id) };
        let leader = partition_state.leader.unwrap();
        let change = IsrChange {
            topic_id: state.metadata.topic(topic).unwrap().topic_id,
            topic_name: name,
            partition,
            leader_epoch: partition_state.leader_epoch,
            partition_epoch: partition_state.partition_epoch,
            commit_point: None,
            new_isr: partition_state.replicas.iter().copied().map(member).collect(),
        };
        let broker_epoch = epoch_of(&leader);
        drop(state);
        self.apply(Command::AlterIsr { broker_id: leader, broker_epoch, changes: vec![change] })
            .result
            .unwrap();
    }

    pub(crate) fn delete_topic(&self, name: &str) {
        self.apply(Command::DeleteTopic {
            topic_name: TopicName::new(name).unwrap(),
            topic_id: None,
            time_ms: None,
        })
        .result
        .unwrap();
    }

    /// Registers a broker that has no process in this test.
    pub(crate) fn register_broker(&self, id: i32) {
        let command = handlers::registration(BrokerId(id), Uuid::new_v4(), "localhost".into(), 9, None, true);
        self.apply(command).result.unwrap();
    }

    /// Discards the deltas of all previous versions, so that brokers need the full metadata.
    pub(crate) fn truncate_deltas(&self) {
        let mut state = self.state();
        let version = state.metadata.version();
        state.deltas.reset(version);
    }

    pub(crate) fn version(&self) -> MetadataVersion {
        self.state().metadata.version()
    }

    /// The push that the leader would send now.
    pub(crate) fn push(&self, update_type: UpdateType) -> MetadataPush {
        let state = self.state();
        let leader = state.leader.unwrap();
        MetadataPush {
            update_type,
            version: state.metadata.version(),
            controller_id: NodeId(leader),
            controller_url: state.urls[&leader].clone(),
            controller_term: Term(state.term),
            timestamp: runtime::clock::unix_ms(),
        }
    }
}

impl QuorumState {
    pub(crate) fn apply(&mut self, command: Command) -> AppliedCommand {
        self.index += 1;
        let proposal = Proposal {
            time_ms: 0,
            author: "test".into(),
            principal: None,
            sender: None,
            request_id: None,
            command,
        };
        let applied = self.metadata.apply(MetadataVersion(self.index), &proposal);
        self.deltas.push(&applied.changes);
        for change in &applied.changes {
            let after = serde_json::to_value(&*change.event).unwrap();
            self.history.push(HistoryEntry {
                version: change.version,
                time: 0,
                author: "test".into(),
                request_id: None,
                kind: after["kind"].as_str().unwrap().to_owned(),
                subject: String::new(),
                before: serde_json::Value::Null,
                after,
            });
        }
        applied
    }
}

/// Sends a push to a broker, as the controller does.
pub(crate) async fn send_push(broker: &BrokerFixture, push: &MetadataPush) -> PushAck {
    let url = format!("{}{}", broker.url(), http_api::routes::PUSH_METADATA.path);
    let response =
        fixture::http_client().send(metadata_client::HttpRequest::post_json(url, push)).await.unwrap();
    assert_eq!(response.status, 200, "{:?}", response.body);
    response.json().unwrap()
}
