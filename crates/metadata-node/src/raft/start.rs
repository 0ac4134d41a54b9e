//! Starts the Raft core and its tasks.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize},
    },
};

use common::{ClusterId, NodeId};
use openraft::async_runtime::watch::WatchReceiver as _;
use runtime::{TaskKind, Tasks};
use tokio::sync::{mpsc, watch};

use super::{
    async_runtime::with_timers,
    bounds::TERM_MAX,
    config::{Timings, TimingsError},
    consensus::{Consensus, ConsensusInner},
    elections::ElectionLog,
    failover,
    identity::NodeIdentity,
    leader,
    log_store::LogStore,
    machine::{StateMachine, limit_log_size},
    member_records,
    metrics::RaftMetrics,
    net::Peers,
    progress::ProgressTracker,
    senders::{self, Senders},
    step_down,
    timers::{AdaptiveTimers, heartbeats},
    types::{RaftId, TypeConfig},
};
use crate::store::{OpenedDatabase, Store};

/// The maximum number of queued reports about peers.
const REPORTS_MAX: usize = 64;

/// The configuration of the quorum on one node.
#[derive(Debug, Clone)]
pub(crate) struct ConsensusConfig {
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
    /// The voters of a new cluster with their URLs, including this node.
    pub(crate) founders: BTreeMap<NodeId, String>,
    pub(crate) timings: Timings,
}

/// Why the Raft core did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConsensusError {
    #[error(transparent)]
    Timings(#[from] TimingsError),
    /// The database contains a term that leaves no higher terms for elections.
    #[error(
        "the database of node {id} contains Raft term {term}; the maximum is {TERM_MAX}, because each \
         election needs a higher term. Elections never reach such a term, so it comes from a forged request. \
         Stop all metadata nodes, run `dmq raft reset-term --id {id}` and the same for each other node, and \
         start them again"
    )]
    Term { id: NodeId, term: u64 },
    #[error("cannot load the snapshot: {0}")]
    State(#[from] io::Error),
    /// openraft cannot load the contents of the store.
    #[error("cannot start the Raft core: {0}")]
    Raft(String),
}

fn check_term(id: NodeId, opened: &OpenedDatabase) -> Result<(), ConsensusError> {
    let term = opened.highest_term;
    if term > TERM_MAX { Err(ConsensusError::Term { id, term }) } else { Ok(()) }
}

/// Starts openraft. Elections are off until the node is admitted.
async fn start_core(
    id: RaftId,
    config: Arc<openraft::Config>,
    timers: &Arc<AdaptiveTimers>,
    peers: Peers,
    log: LogStore,
    machine: StateMachine,
) -> Result<openraft::Raft<TypeConfig, StateMachine>, ConsensusError> {
    let started = with_timers(Arc::clone(timers), openraft::Raft::new(id, config, peers, log, machine)).await;
    let raft = started.map_err(|error| ConsensusError::Raft(error.to_string()))?;
    // Wait for the core to start. Until then, the metrics describe an empty node, and other nodes
    // could mistake this one for new. The core publishes its metrics before it processes its first
    // request.
    let follows = raft.with_raft_state(|state| state.vote_ref().committed).await;
    if follows.map_err(|error| ConsensusError::Raft(error.to_string()))? {
        // openraft renews the lease of the last leader, to protect lease reads. There are none, and
        // the lease would double the time until a restarted quorum has a leader.
        timers.skip_lease();
    }
    Ok(raft)
}

impl Consensus {
    /// Starts the Raft core and its tasks on an open store. The node participates only after
    /// [`Self::admit`](Consensus::admit).
    pub(crate) async fn start(
        config: ConsensusConfig,
        store: Store,
        opened: &OpenedDatabase,
        tasks: &Tasks,
    ) -> Result<Self, ConsensusError> {
        check_term(config.node_id, opened)?;
        let identity = NodeIdentity::new(config.cluster_id.clone(), opened.raft_id, opened.storage_id);
        let openraft_config = config.timings.openraft(&config.cluster_id.0)?;
        let (report_sender, reports) = mpsc::channel(REPORTS_MAX);
        let log = LogStore::new(store.clone(), opened);
        let raft_metrics = Arc::new(RaftMetrics::default());
        let machine = StateMachine::open(store.clone(), config.cluster_id, Arc::clone(&raft_metrics)).await?;
        let applied = machine.applied();
        let log_bytes = machine.log_bytes();
        let known_term = log.known_term();
        let elections = Arc::new(ElectionLog::new(config.node_id));
        let timers = Arc::new(AdaptiveTimers::new(config.timings, tasks.running_clock()));
        let peers = Peers::new(
            identity.clone(),
            Arc::clone(&timers),
            report_sender,
            config.founders.clone(),
            Arc::clone(&applied),
            Arc::clone(&known_term),
            Arc::clone(&elections),
        );
        let raft = start_core(opened.raft_id, openraft_config, &timers, peers.clone(), log, machine).await?;
        let progress = Arc::new(ProgressTracker::default());
        let watcher = leader::LeaderWatcher {
            id: opened.raft_id,
            raft: raft.clone(),
            applied: Arc::clone(&applied),
            founders: config.founders.clone(),
            raft_metrics: Arc::clone(&raft_metrics),
            elections: Arc::clone(&elections),
            progress: Arc::clone(&progress),
            timers: Arc::clone(&timers),
        };
        let inner = ConsensusInner {
            identity,
            raft,
            applied,
            store,
            backend: opened.backend,
            peers,
            timers,
            founders: config.founders,
            server_id: opened.server_id,
            has_formed_cluster: AtomicBool::new(false),
            has_lost_database: AtomicBool::new(false),
            has_history: opened.vote.is_some() || opened.last_log.is_some() || opened.purged.is_some(),
            starts: opened.starts,
            lost_commits: opened.lost_commits.clone(),
            known_term,
            senders: Senders::default(),
            hint: leader::watch(watcher, tasks),
            admitted: watch::Sender::new(false),
            recovered: watch::Sender::new(false),
            last_log_at_start: opened.last_log.or(opened.purged),
            waiting_proposals: AtomicUsize::new(0),
            last_refused_leader: watch::Sender::new(None),
            last_leader_contact: watch::Sender::new(None),
            raft_metrics,
            elections,
            progress,
            membership_lock: tokio::sync::Mutex::default(),
        };
        let consensus = Self { inner: Arc::new(inner) };
        consensus.start_tasks(reports, log_bytes, tasks);
        Ok(consensus)
    }

    fn start_tasks(
        &self,
        reports: mpsc::Receiver<super::net::PeerReport>,
        log_bytes: Arc<AtomicU64>,
        tasks: &Tasks,
    ) {
        let raft = self.inner.raft.clone();
        let applied = Arc::clone(&self.inner.applied);
        tasks.spawn(TaskKind::Background, "raft.log_size", |stop| {
            limit_log_size(raft, applied, log_bytes, stop)
        });
        let this = self.clone();
        tasks.spawn(TaskKind::Raft, "raft.member_records", |stop| member_records::run(this, reports, stop));
        let this = self.clone();
        tasks.spawn(TaskKind::Background, "raft.senders", |stop| senders::run(this, stop));
        let this = self.clone();
        tasks.spawn(TaskKind::Raft, "raft.step_down", |stop| step_down::run(this, stop));
        let this = self.clone();
        tasks.spawn(TaskKind::Raft, "raft.heartbeats", |stop| heartbeats::run(this, stop));
        let this = self.clone();
        tasks.spawn(TaskKind::Raft, "raft.failover", |stop| failover::run(this, stop));
        let this = self.clone();
        tasks.spawn(TaskKind::Background, "raft.recovery", |_| async move {
            this.inner.wait_for_recovery().await;
        });
        let this = self.clone();
        tasks.spawn(TaskKind::Raft, "raft.core", |stop| async move {
            match stop.or(this.core_stopped()).await {
                Some(stopped) => Err(stopped),
                None => {
                    this.shutdown().await;
                    Ok(())
                }
            }
        });
    }

    /// Waits until the Raft core stops unexpectedly, and returns the reason. The core is never
    /// restarted, because database errors are fatal. The node must then exit: without Raft it would
    /// still respond to HTTP requests and look alive.
    async fn core_stopped(&self) -> CoreStopped {
        let mut server = self.inner.raft.server_metrics();
        // This channel closes with the core. It changes rarely, unlike the channel that carries the
        // reason.
        while server.changed().await.is_ok() {}
        match &self.inner.raft.metrics().borrow_watched().running_state {
            Ok(()) => CoreStopped("no reason was given".to_owned()),
            Err(error) => CoreStopped(error.to_string()),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the Raft core has stopped: {0}")]
struct CoreStopped(String);
