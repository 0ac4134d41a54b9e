//! [`Consensus`]: the interface between Raft and the rest of the node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use common::{ClusterId, CollectTree, FaultPoint, MetadataVersion, NodeId, Revision};
use http_api::{
    RaftMember,
    raft::{MemberContact, RaftEvent, RaftTerm},
};
use metadata_core::{
    ChangeLog, Event, Lineage, State,
    kv::{KeyHistory, KeyValueStore},
};
use openraft::async_runtime::watch::WatchReceiver as _;
use runtime::clock;
use tokio::sync::watch;

use super::{
    LeaderHint, LogEntryView, RaftStatus, ReadError, Role,
    bounds::KnownTerm,
    elections::ElectionLog,
    error::describe_lost_database,
    identity::NodeIdentity,
    machine::{ApplyProgress, StateHandle, StateMachine},
    metrics::RaftMetrics,
    net::Peers,
    progress::{MemberProgress, ProgressTracker},
    senders::Senders,
    timers::{AdaptiveTimers, RaftInstant, SessionClock},
    types::{RaftId, StoredMembership, TypeConfig, find_member},
    wire::WireVote,
};
use crate::store::{Backend, HistoryEntry, HistoryQuery, LogPosition, Store};

/// This node's membership in the quorum. Cheap to clone; all clones share one state.
#[derive(Clone)]
pub(crate) struct Consensus {
    pub(super) inner: Arc<ConsensusInner>,
}

pub(super) struct ConsensusInner {
    pub(super) identity: NodeIdentity,
    pub(super) raft: openraft::Raft<TypeConfig, StateMachine>,
    pub(super) applied: Arc<StateHandle>,
    pub(super) store: Store,
    pub(super) backend: Backend,
    pub(super) peers: Peers,
    pub(super) timers: Arc<AdaptiveTimers>,
    /// The voters in `services.json` with their URLs. A new cluster is formed from them.
    pub(super) founders: BTreeMap<NodeId, String>,
    /// The id of the database server, if it has one.
    pub(super) server_id: Option<u64>,
    /// Whether the database contained a vote or log entries at startup.
    pub(super) has_history: bool,
    /// Whether the database is empty, and the quorum has recorded another one for this node.
    pub(super) has_lost_database: AtomicBool,
    /// The number of times that the database has been opened, including this time.
    pub(super) starts: u64,
    /// The evidence of an earlier process that the database has lost commits.
    pub(super) lost_commits: Option<String>,
    /// The highest stored term.
    pub(super) known_term: Arc<KnownTerm>,
    /// The other nodes and the proofs that their requests carry.
    pub(super) senders: Senders,
    /// Whether this process took part in forming the cluster.
    pub(super) has_formed_cluster: AtomicBool,
    pub(super) hint: watch::Receiver<LeaderHint>,
    /// Whether this node may participate: its database is known to be the right one.
    pub(super) admitted: watch::Sender<bool>,
    /// Whether this node has reapplied everything that it may have served before its restart.
    pub(super) recovered: watch::Sender<bool>,
    /// The last entry of the log at startup.
    pub(super) last_log_at_start: Option<LogPosition>,
    /// The number of proposals awaiting their outcome.
    pub(super) waiting_proposals: AtomicUsize,
    /// On a follower: the time of the last message from the leader.
    pub(super) last_leader_contact: watch::Sender<Option<RaftInstant>>,
    /// The newest leader whose RPCs were refused because the database accepted no writes.
    pub(super) last_refused_leader: watch::Sender<Option<WireVote>>,
    pub(super) raft_metrics: Arc<RaftMetrics>,
    /// The recent elections.
    pub(super) elections: Arc<ElectionLog>,
    /// On the leader: the progress of the members.
    pub(super) progress: Arc<ProgressTracker>,
    /// Held during each membership change that this node proposes. Raft accepts only one change at
    /// a time, so this lock makes an operator's change wait, rather than fail, while
    /// [`member_records`](super::member_records) is making one.
    pub(super) membership_lock: tokio::sync::Mutex<()>,
}

impl Consensus {
    pub(crate) fn node_id(&self) -> NodeId {
        self.inner.identity.node_id()
    }

    /// The cluster this node belongs to.
    pub(crate) fn cluster_id(&self) -> &ClusterId {
        self.inner.identity.cluster_id()
    }

    /// Returns the known leader.
    ///
    /// A leader that no quorum has confirmed for longer than its lease does not report itself,
    /// because it may have been paused or cut off. A follower does not report a leader that has
    /// been silent for two election timeouts. In both cases, openraft would still report the old
    /// leader.
    pub(crate) fn leader(&self) -> LeaderHint {
        let hint = self.inner.hint.borrow().clone();
        let hint = self.inner.refused_leader(hint.term).unwrap_or(hint);
        let is_fresh =
            if hint.is_self { self.inner.is_lease_valid() } else { self.inner.is_leader_responsive() };
        if is_fresh { hint } else { LeaderHint { leader: None, term: hint.term, is_self: false } }
    }

    pub(crate) fn watch_leader(&self) -> watch::Receiver<LeaderHint> {
        self.inner.hint.clone()
    }

    /// Reads the applied state under a short read lock. Copy the `Arc`s that you need, and
    /// serialize them after the call.
    pub(crate) fn read<R>(&self, f: impl FnOnce(&State) -> R) -> R {
        self.inner.applied.read(|applied| f(&applied.state))
    }

    /// Whether this node has applied an entry of an elected leader. Does not wait for the state's
    /// lock.
    pub(crate) fn has_applied_entries(&self) -> bool {
        self.inner.applied.term() > 0
    }

    /// Returns the events after `version`. Returns `None` if some of them have been dropped from
    /// memory, and the client needs a full image.
    pub(crate) fn deltas_since(
        &self,
        version: MetadataVersion,
    ) -> Option<Vec<(MetadataVersion, Arc<Event>)>> {
        if FaultPoint::ForgetMetadataChanges.occurs() {
            return None;
        }
        self.inner.applied.read_changes(|_, changes| changes.since(version))
    }

    /// Reads the timelines and the recent changes under a short read lock.
    pub(crate) fn read_changes<R>(&self, f: impl FnOnce(&Lineage, &ChangeLog) -> R) -> R {
        self.inner.applied.read_changes(f)
    }

    /// How long a proposal or a linearizable read waits before it times out.
    pub(crate) fn wait_max(&self) -> Duration {
        self.inner.timers.wait_max()
    }

    /// The longest election timeout at present. It exceeds the configured one while the quorum is
    /// slow.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.inner.timers.election_timeout()
    }

    /// The clock with which the controller measures sessions and times to live.
    pub(crate) fn session_clock(&self) -> SessionClock {
        self.inner.timers.session_clock.clone()
    }

    /// Reads the key-value store and its recent changes under a short read lock.
    pub(crate) fn read_keys<R>(&self, f: impl FnOnce(&KeyValueStore, &KeyHistory) -> R) -> R {
        self.inner.applied.read_keys(f)
    }

    /// Watches the revision of the key-value store.
    pub(crate) fn watch_revision(&self) -> watch::Receiver<Revision> {
        self.inner.applied.watch_revision()
    }

    /// Watches the position up to which the log is applied.
    pub(crate) fn watch_progress(&self) -> watch::Receiver<ApplyProgress> {
        self.inner.applied.watch_progress()
    }

    pub(crate) fn watch_version(&self) -> watch::Receiver<MetadataVersion> {
        self.inner.applied.watch_version()
    }

    /// Whether this process took part in forming the cluster. If so, no node running an older
    /// release has ever been a member.
    pub(crate) fn has_formed_cluster(&self) -> bool {
        self.inner.has_formed_cluster.load(Ordering::Relaxed)
    }

    /// Whether this node has reapplied everything that it may have served before its last restart.
    /// Until then, its state may be older than what a client has already seen, so it serves no
    /// reads. etcd and openraft have both had this bug.
    pub(crate) fn is_recovered(&self) -> bool {
        *self.inner.recovered.borrow() && !self.inner.has_lost_database()
    }

    /// Whether the Raft core is running. It stops permanently if its database is damaged, and the
    /// node then exits.
    pub(crate) fn is_running(&self) -> bool {
        self.inner.raft.metrics().borrow_watched().running_state.is_ok()
    }

    /// Returns the base URLs of the voters.
    pub(crate) fn voter_urls(&self) -> Vec<String> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        // During a replacement, two generations of a node are members.
        let urls =
            membership.voter_ids().filter_map(|id| Some((id.node(), membership.get_node(&id)?.url.clone())));
        urls.collect_tree::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Returns a copy of the Raft state.
    pub(crate) fn status(&self) -> RaftStatus {
        let (digest, version, applied) = self.inner.applied.read(|applied| {
            let last_applied = applied.last_applied.map_or(0, |last| last.index);
            (applied.digest(), applied.state.version(), last_applied)
        });
        let contacts = self.contacts();
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: std::collections::BTreeSet<RaftId> = membership.voter_ids().collect_tree();
        // During a replacement, the newer generation of a node overwrites the older one.
        let members = membership.nodes().map(|(id, member)| {
            let node_id = id.node();
            let url = member.url.clone();
            (node_id, RaftMember { node_id, url, voter: voters.contains(id) })
        });
        let members: Vec<RaftMember> = members.collect_tree::<BTreeMap<_, _>>().into_values().collect();
        let role = match metrics.state {
            // openraft changes its role only after it has stored a vote.
            openraft::ServerState::Leader if self.abstention().is_some() => Role::Follower,
            openraft::ServerState::Leader => Role::Leader,
            openraft::ServerState::Candidate => Role::Candidate,
            openraft::ServerState::Learner => Role::Learner,
            openraft::ServerState::Follower | openraft::ServerState::Shutdown => Role::Follower,
        };
        let index = |id: &Option<super::types::LogId>| id.as_ref().map_or(0, |id| id.index);
        let replication = metrics.replication.iter().flatten();
        RaftStatus {
            node_id: self.node_id(),
            role,
            current_term: common::Term(metrics.current_term),
            // openraft still reports a leader that has lost its quorum, but the API must not.
            leader_id: self.leader().leader.map(|leader| leader.id),
            commit_index: index(&metrics.local_committed),
            last_applied: applied,
            metadata_version: version,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            snapshot_index: index(&metrics.snapshot),
            purged_index: index(&metrics.purged),
            lost_databases: self.lost_databases(&members),
            members,
            replication: replication.map(|(id, matched)| (id.node(), index(matched))).collect_tree(),
            contacts,
            storage: self.inner.backend.name(),
            problem: self.problem(),
            state_digest: (digest, applied),
        }
    }

    /// Returns the index and the digest of the applied state, to compare nodes.
    pub(crate) fn state_digest(&self) -> (u64, u64) {
        self.inner
            .applied
            .read(|applied| (applied.last_applied.map_or(0, |last| last.index), applied.digest()))
    }

    /// The reason why this node is currently not operational, if any.
    pub(crate) fn problem(&self) -> Option<String> {
        if self.inner.has_lost_database() {
            return Some(describe_lost_database(self.node_id()));
        }
        self.inner.store.problem()
    }

    fn lost_databases(&self, members: &[RaftMember]) -> Vec<NodeId> {
        if self.inner.has_lost_database() || self.inner.store.watch_session().borrow().is_refused() {
            return vec![self.node_id()];
        }
        if !self.inner.hint.borrow().is_self {
            return Vec::new();
        }
        let ids = members.iter().map(|member| member.node_id);
        ids.filter(|id| self.inner.peers.has_other_database(*id)).collect()
    }

    /// On the leader: the time of the last response from each member. This node's own entry holds
    /// the current time.
    fn contacts(&self) -> BTreeMap<NodeId, MemberContact> {
        let progress = super::leader::member_progress(&self.inner.raft, &self.inner.progress).into_iter();
        let contact = |(id, (member, last_caught_up)): (NodeId, (MemberProgress, _))| {
            (id, MemberContact { last_answer: member.answered_ms, last_caught_up })
        };
        let mut contacts: BTreeMap<_, _> = progress.map(contact).collect_tree();
        if self.leader().is_self {
            let now_ms = clock::unix_ms();
            let own = MemberContact { last_answer: now_ms, last_caught_up: Some(now_ms) };
            contacts.insert(self.node_id(), own);
        }
        contacts
    }

    /// Returns metadata events from the SQL projection. They include everything applied before the
    /// call.
    pub(crate) async fn history(&self, query: HistoryQuery) -> Result<Vec<HistoryEntry>, ReadError> {
        self.inner.store.history(query).await.map_err(|error| ReadError::Storage(error.to_string()))
    }

    /// Returns durable log entries from index `from`, at most `limit`, oldest first.
    pub(crate) async fn log_entries(&self, from: u64, limit: usize) -> Result<Vec<LogEntryView>, ReadError> {
        let rows = self.inner.store.log(from, limit).await;
        let rows = rows.map_err(|error| ReadError::Storage(error.to_string()))?;
        Ok(rows
            .into_iter()
            .map(|row| LogEntryView {
                index: row.position.index,
                term: common::Term(row.position.term),
                kind: row.kind.name(),
                payload: row.payload,
            })
            .collect())
    }

    /// Returns the recent election events whose id is greater than `since`.
    pub(crate) fn election_events(&self, since: u64) -> Vec<RaftEvent> {
        self.inner.elections.since(since)
    }

    /// Returns the recent terms that had a leader, newest first.
    pub(crate) fn election_terms(&self) -> Vec<RaftTerm> {
        self.inner.elections.terms()
    }

    /// The metrics of this node's Raft layer.
    pub(crate) fn raft_metrics(&self) -> &Arc<RaftMetrics> {
        &self.inner.raft_metrics
    }

    /// Stops the Raft core. This node no longer responds to RPCs afterwards.
    pub(super) async fn shutdown(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(event = "raft.shutdown_failed", %error, "the Raft core did not shut down cleanly");
        }
    }
}

impl ConsensusInner {
    /// The newest membership in the log, which may not be committed yet.
    pub(super) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config)
    }

    /// The newest generation of `node` that this node knows.
    pub(super) fn raft_id_of(&self, node: NodeId) -> RaftId {
        find_member(self.membership().membership(), node).map_or_else(|| RaftId::first(node), |(id, _)| id)
    }

    pub(super) fn has_lost_database(&self) -> bool {
        self.has_lost_database.load(Ordering::Relaxed)
    }

    /// Whether this process has started with an empty database that replaces a lost one.
    pub(super) fn is_replacement(&self) -> bool {
        !self.has_history && self.identity.raft_id().generation() > 0
    }

    /// On a follower: whether the leader has sent a message within the last two election timeouts.
    fn is_leader_responsive(&self) -> bool {
        let silence_max = self.timers.configured().election_max * 2;
        self.last_leader_contact.borrow().is_none_or(|at| self.timers.now() - at <= silence_max)
    }

    /// On a follower: records a message from the leader.
    pub(super) fn record_leader_contact(&self) {
        self.last_leader_contact.send_replace(Some(self.timers.now()));
    }

    /// On the leader: whether a quorum has confirmed it within the lease. This only keeps a leader
    /// that was paused from reporting itself. Safety does not depend on this clock: writes need a
    /// commit, and linearizable reads need a ReadIndex.
    pub(super) fn is_lease_valid(&self) -> bool {
        super::leader::time_since_quorum_contact(&self.raft, &self.timers)
            <= self.timers.configured().election_max
    }
}
