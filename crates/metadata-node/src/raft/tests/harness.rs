//! [`Quorum`]: several Raft nodes in one process.

use std::{collections::BTreeMap, future::Future, path::PathBuf, sync::Mutex, time::Duration};

use common::{BrokerId, ClusterId, NodeId};
use http_server::{HttpLimits, KnownHosts};
use local_cluster::ports::ReservedPort;
use metadata_core::{Command, CommandResult, Proposal};
use runtime::{TaskHandle, TaskKind, Tasks};
use tempfile::TempDir;
use tokio::time::timeout;
use uuid::Uuid;

use crate::{
    http::raft_rpc,
    raft::{Admission, AdmissionError, Consensus, ConsensusConfig, ProposeError, config::Timings},
    store::{Store, StoreConfig, memory::MemoryDatabase},
};

/// The timeout of all conditions. No condition takes this long if it ever becomes true.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A running node.
pub(super) struct Node {
    pub(super) consensus: Consensus,
    pub(super) admitted: tokio::task::JoinHandle<Result<Admission, AdmissionError>>,
    pub(super) tasks: Tasks,
    writer: TaskHandle,
}

/// The databases of the nodes.
enum Databases {
    Memory(BTreeMap<u64, MemoryDatabase>),
    /// SQLite files in this directory.
    Files(TempDir),
}

/// Several nodes that share a configuration.
pub(super) struct Quorum {
    databases: Databases,
    pub(super) founders: BTreeMap<NodeId, String>,
    pub(super) timings: Timings,
    pub(super) nodes: BTreeMap<u64, Node>,
}

/// Returns a free address for each of `size` nodes. The ports stay reserved until the process ends,
/// so that no other test or connection takes them while a node is down.
pub(super) fn fresh_addresses(size: u64) -> BTreeMap<NodeId, String> {
    static RESERVED: Mutex<Vec<ReservedPort>> = Mutex::new(Vec::new());
    let reserve = |id| {
        let port = ReservedPort::find().unwrap();
        let url = format!("http://127.0.0.1:{}", port.number());
        RESERVED.lock().unwrap().push(port);
        (NodeId(id), url)
    };
    (1..=size).map(reserve).collect()
}

impl Quorum {
    /// Creates a quorum without starting its nodes. Their databases are in memory.
    pub(super) fn new(size: u64) -> Self {
        Self::with(Databases::Memory(BTreeMap::new()), size)
    }

    /// Creates a quorum with SQLite files.
    pub(super) fn with_files(size: u64) -> Self {
        Self::with(Databases::Files(tempfile::tempdir().unwrap()), size)
    }

    fn with(databases: Databases, size: u64) -> Self {
        let founders = fresh_addresses(size);
        let timings = Timings::new(100, (200, 300));
        Self { databases, founders, timings, nodes: BTreeMap::new() }
    }

    /// Starts a quorum of `size` nodes.
    pub(super) async fn started(size: u64) -> Self {
        let mut quorum = Self::new(size);
        for id in 1..=size {
            quorum.start(id).await;
        }
        quorum
    }

    /// Returns the database of a node, which is empty at first.
    pub(super) fn database(&mut self, id: u64) -> &mut MemoryDatabase {
        match &mut self.databases {
            Databases::Memory(databases) => databases.entry(id).or_default(),
            Databases::Files(_) => panic!("the databases are files"),
        }
    }

    /// Returns the SQLite file of a node.
    pub(super) fn file(&self, id: u64) -> PathBuf {
        match &self.databases {
            Databases::Memory(_) => panic!("the databases are in memory"),
            Databases::Files(dir) => dir.path().join(format!("{id}.db")),
        }
    }

    /// Starts or restarts a founder.
    pub(super) async fn start(&mut self, id: u64) {
        let url = self.founders.get(&NodeId(id)).unwrap().clone();
        self.start_at(id, &url).await;
    }

    /// Starts a node that listens at `url`.
    pub(super) async fn start_at(&mut self, id: u64, url: &str) {
        let tasks = Tasks::new();
        let cluster_id = ClusterId("test".into());
        let config = |database: &str| StoreConfig::new(database, cluster_id.clone(), NodeId(id));
        let observer = std::sync::Arc::new(());
        let opened = match &mut self.databases {
            Databases::Memory(databases) => {
                databases.entry(id).or_default().open(config("memory"), observer).await
            }
            Databases::Files(_) => {
                Store::open(config(&format!("sqlite:{}", self.file(id).display())), observer).await
            }
        };
        let (store, writer, opened) = opened.unwrap();
        let writer = tasks.spawn(TaskKind::Storage, "store.writer", |_| writer.run());
        let config = ConsensusConfig {
            cluster_id,
            node_id: NodeId(id),
            founders: self.founders.clone(),
            timings: self.timings,
        };
        let consensus = Consensus::start(config, store, &opened, &tasks).await.unwrap();
        let listener = runtime::listen::bind("127.0.0.1", port_of(url)).await.unwrap();
        let livez = http_api::Livez {
            alive: true,
            role: http_api::ProcessRole::MetadataNode,
            id,
            incarnation_id: common::IncarnationId(Uuid::new_v4()),
            public_key: None,
            max_feature_level: None,
        };
        let bodies = runtime::budget::Budget::new("raft_bodies", 64 << 20);
        let app = http_server::router(raft_rpc::endpoints(&consensus, bodies), ())
            .merge(http_server::livez(&tasks, livez));
        http_server::serve(&tasks, listener, app, HttpLimits::default(), KnownHosts::default());
        let joining = consensus.clone();
        #[expect(clippy::disallowed_methods, reason = "a test that checks the result of the task")]
        let admitted = tokio::spawn(async move { joining.admit().await });
        self.nodes.insert(id, Node { consensus, admitted, tasks, writer });
    }

    /// Stops a node without a transfer of leadership.
    pub(super) async fn stop(&mut self, id: u64) {
        let node = self.nodes.remove(&id).unwrap();
        node.admitted.abort();
        if node.consensus.inner.store.watch_session().borrow().is_refused() {
            node.writer.abort();
        }
        node.consensus.shutdown().await;
        drop(node.consensus);
        node.tasks.drain(Duration::from_secs(5)).await;
        node.writer.ended().await;
    }

    pub(super) fn port(&self, id: u64) -> u16 {
        port_of(&self.founders[&NodeId(id)])
    }

    pub(super) fn node(&self, id: u64) -> &Consensus {
        &self.nodes.get(&id).unwrap().consensus
    }

    /// Waits until all running nodes agree on a leader, and returns its id.
    pub(super) async fn leader(&self) -> u64 {
        self.eventually("one leader", || {
            let mut hints = self.nodes.values().map(|node| node.consensus.leader());
            let first = hints.next()?;
            let leader = first.leader.as_ref()?.id;
            let agree = hints.all(|hint| hint.is(leader) && hint.term == first.term);
            let established = self.nodes.get(&leader.0)?.consensus.leader().is_self;
            (agree && established).then_some(leader.0)
        })
        .await
    }

    /// Waits until all running nodes have the same state, and returns the last index.
    pub(super) async fn converged(&self) -> u64 {
        self.eventually("the same state everywhere", || {
            let mut all = self.nodes.values().map(|node| node.consensus.status());
            let first = all.next()?;
            let same = all.all(|status| {
                status.state_digest == first.state_digest && status.last_log_index == first.last_applied
            });
            same.then_some(first.last_applied)
        })
        .await
    }

    /// Repeats `condition` until it returns a value.
    pub(super) async fn eventually<T>(&self, what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
        let statuses = || -> Vec<_> { self.nodes.values().map(|node| node.consensus.status()).collect() };
        let missing = || format!("{:#?}", statuses());
        testkit::eventually(what, TIMEOUT, async || condition().ok_or_else(missing)).await
    }

    /// Commits a command through the current leader.
    pub(super) async fn write(&self, request_id: Uuid) -> CommandResult {
        let written = async {
            loop {
                let leader = self.leader().await;
                match self.node(leader).propose(proposal(request_id)).await {
                    Ok(decided) => return decided,
                    Err(ProposeError::NotController(_) | ProposeError::OutcomeUnknown { .. }) => {}
                    Err(error) => panic!("{error}"),
                }
            }
        };
        within("a write", written).await
    }

    /// Commits `count` commands, many of them concurrently.
    pub(super) async fn write_many(&self, count: usize) {
        for batch in (0..count).collect::<Vec<_>>().chunks(64) {
            let writes = batch.iter().map(|_| self.write(Uuid::new_v4()));
            futures_util::future::join_all(writes).await;
        }
    }
}

fn port_of(url: &str) -> u16 {
    url.rsplit_once(':').unwrap().1.parse().unwrap()
}

pub(super) async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.unwrap_or_else(|_| panic!("waited {TIMEOUT:?} for {what}"))
}

/// Returns the broker that [`proposal`] registers.
pub(super) fn broker_id(request_id: Uuid) -> BrokerId {
    let unique = u32::from_ne_bytes(request_id.as_bytes()[..4].try_into().unwrap());
    BrokerId(i32::try_from(unique >> 1).unwrap())
}

/// Returns a command that depends on no other one: each registers another broker.
pub(super) fn proposal(request_id: Uuid) -> Proposal {
    Proposal {
        time_ms: 1,
        author: "test".into(),
        principal: None,
        sender: None,
        request_id: Some(request_id),
        command: Command::RegisterBroker {
            broker_id: broker_id(request_id),
            incarnation_id: common::IncarnationId(request_id),
            host: "localhost".into(),
            port: 8081,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            public_key: None,
            directory_id: None,
            directory_stamps: Vec::new(),
            previous_is_gone: true,
        },
    }
}
