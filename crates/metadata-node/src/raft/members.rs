//! Membership changes: adding, removing and replacing nodes, and transferring leadership.
//!
//! Each change adds or removes at most one voter, so it takes a single entry (Raft thesis 4.1). For
//! a larger change, openraft would write a joint membership, which remains if the request is
//! interrupted.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::NodeId;
use futures_util::future::join_all;
use http::StatusCode;
use openraft::{
    ChangeMembers, Precondition,
    async_runtime::watch::WatchReceiver as _,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
};
use runtime::clock;
use tokio::time::{Instant, timeout};

use super::{
    LeaderHint, MembershipError, RaftStatus,
    consensus::Consensus,
    net::PeerError,
    types::{Member, Membership, RaftId, TypeConfig, find_member},
    wire::MemberStatus,
};

/// The timeout for the first request to a new node.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new node may take to catch up. After that, the request fails and the node stays a
/// learner.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether removed voters stay as learners.
pub(super) const KEEP_REMOVED_VOTERS: bool = false;

impl Consensus {
    /// Adds a node: as a learner until it has caught up, then as a voter if `voter` is set. The
    /// node must be running with an empty database and an id that was never used. Repeating the
    /// request is safe.
    pub(crate) async fn add_member(
        &self,
        id: NodeId,
        url: String,
        voter: bool,
    ) -> Result<RaftStatus, MembershipError> {
        self.ensure_leader()?;
        let url = url.trim_end_matches('/').to_owned();
        let known = self.inner.membership();
        let raft_id = match find_member(known.membership(), id) {
            Some((raft_id, member)) => {
                if member.url != url || (!voter && known.voter_ids().any(|it| it == raft_id)) {
                    return Err(MembershipError::AlreadyMember(id));
                }
                // Either a learner is being promoted, or an earlier attempt is being retried.
                self.check_member(raft_id, member.clone()).await?;
                raft_id
            }
            None => {
                let member = self.check_new_member(id, &url).await?;
                let change = ChangeMembers::AddNodes(BTreeMap::from([(RaftId::first(id), member)]));
                self.change_membership(change, None).await?;
                RaftId::first(id)
            }
        };
        self.wait_until_caught_up(raft_id, &url).await?;
        if voter {
            self.promote(raft_id).await?;
        }
        tracing::info!(event = "raft.member_added", node = %id, %url, voter, "added a node to the quorum");
        Ok(self.status())
    }

    /// Removes a node. Its id cannot be used again. A leader that removes itself transfers
    /// leadership. Repeating the request is safe.
    pub(crate) async fn remove_member(&self, id: NodeId) -> Result<RaftStatus, MembershipError> {
        self.ensure_leader()?;
        let known = self.inner.membership();
        let Some((raft_id, _)) = find_member(known.membership(), id) else {
            let is_committed =
                self.inner.applied.read(|applied| find_member(applied.membership.membership(), id).is_some());
            return match (self.is_used(id), is_committed) {
                (false, _) => Err(MembershipError::UnknownMember(id)),
                (true, true) => Err(MembershipError::InProgress),
                (true, false) => Ok(self.status()),
            };
        };
        if known.voter_ids().eq([raft_id]) {
            return Err(MembershipError::LastVoter(id));
        }
        self.check_remaining_voters(known.membership(), raft_id).await?;
        self.change_membership(removal(known.membership(), raft_id), None).await?;
        tracing::info!(event = "raft.member_removed", node = %id, "removed a node from the quorum");
        Ok(self.status())
    }

    /// Makes a member that runs with an empty database a voter again, as the next generation of its
    /// [`RaftId`]. Repeating the request is safe: it continues after the last completed step.
    pub(crate) async fn replace_member(&self, id: NodeId) -> Result<RaftStatus, MembershipError> {
        self.ensure_leader()?;
        let known = self.inner.membership();
        let (mut raft_id, member) =
            find_member(known.membership(), id).ok_or(MembershipError::UnknownMember(id))?;
        let url = self.inner.founders.get(&id).unwrap_or(&member.url);
        let unusable = |reason: String| MembershipError::Unusable { id, url: url.clone(), reason };
        // The next generation has no recorded database, so the client accepts any.
        let hello = self.inner.peers.client(raft_id.successor(), Member::at(url)).hello(HELLO_TIMEOUT).await;
        let hello = hello.map_err(|error| hello_failure(id, url, &error))?;
        if member.storage_id.is_some_and(|recorded| recorded != hello.storage_id) {
            if hello.initialized {
                return Err(unusable("its database is not empty; start it with an empty one".to_owned()));
            }
            // An uncommitted change takes effect, too. Without a majority, it would keep the
            // previous database from restoring the quorum.
            self.linearizable()
                .await
                .map_err(|_| MembershipError::NotController(self.inner.other_leader()))?;
            let successor = Member { storage_id: Some(hello.storage_id), ..Member::at(url) };
            // With one change for both generations, the node is a member at all times.
            let change = ChangeMembers::Batch(vec![
                ChangeMembers::AddNodes(BTreeMap::from([(raft_id.successor(), successor)])),
                removal(known.membership(), raft_id),
            ]);
            // A delayed request must not add a generation that has been retired in the meantime.
            let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *known.log_id() };
            self.change_membership(change, Some(unchanged)).await?;
            raft_id = raft_id.successor();
        } else {
            let is_interrupted = raft_id.generation() > 0 && known.voter_ids().all(|it| it != raft_id);
            if !is_interrupted && !hello.is_replacement {
                return Err(MembershipError::NothingToReplace(id));
            }
        }
        self.wait_until_caught_up(raft_id, url).await?;
        self.promote(raft_id).await?;
        let generation = raft_id.generation();
        tracing::info!(event = "raft.member_replaced", node = %id, generation, "replaced the database of a node");
        Ok(self.status())
    }

    /// Makes a learner a voter. This is also necessary for a voter, because an earlier attempt may
    /// not be committed yet.
    async fn promote(&self, id: RaftId) -> Result<(), MembershipError> {
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id])), None).await
    }

    /// Transfers leadership to `to`, or to the voter with the most complete log, and waits until
    /// that node has become the leader.
    pub(crate) async fn transfer_leader(&self, to: Option<NodeId>) -> Result<LeaderHint, MembershipError> {
        self.ensure_leader()?;
        let to = self.choose_successor(to)?;
        let raft = &self.inner.raft;
        raft.trigger()
            .transfer_leader(self.inner.raft_id_of(to))
            .await
            .map_err(|_| MembershipError::ShuttingDown)?;
        let mut hints = self.watch_leader();
        let time_limit = (self.election_timeout() * 4).min(self.wait_max());
        let transferred = hints.wait_for(|hint| hint.is(to));
        match timeout(time_limit, transferred).await {
            Ok(Ok(hint)) => Ok(hint.clone()),
            Ok(Err(_)) => Err(MembershipError::ShuttingDown),
            Err(_) => Err(MembershipError::CannotLead {
                id: to,
                reason: format!("it did not take over within {} ms", time_limit.as_millis()),
            }),
        }
    }

    /// Transfers leadership before a shutdown, if this node is the leader and another can take
    /// over. Writes then pause for milliseconds rather than a whole election timeout.
    pub(crate) async fn transfer_before_shutdown(&self) {
        if !self.leader().is_self {
            return;
        }
        match self.transfer_leader(None).await {
            Ok(hint) => {
                let to = hint.leader.map(|leader| leader.id.0);
                tracing::info!(event = "raft.handed_over", to, "transferred leadership");
            }
            Err(error) => {
                tracing::warn!(event = "raft.not_handed_over", %error, "leadership was not transferred")
            }
        }
    }

    /// Chooses the next leader.
    fn choose_successor(&self, to: Option<NodeId>) -> Result<NodeId, MembershipError> {
        let status = self.status();
        let matched = |id: NodeId| status.replication.get(&id).copied().unwrap_or(0);
        let me = self.node_id();
        match to {
            Some(id) => {
                let cannot = |reason: &str| MembershipError::CannotLead { id, reason: reason.to_owned() };
                let member = status.members.iter().find(|member| member.node_id == id);
                let member = member.ok_or(MembershipError::UnknownMember(id))?;
                if !member.voter {
                    return Err(cannot("it is a learner"));
                }
                if id == me {
                    return Err(cannot("it is already the leader"));
                }
                Ok(id)
            }
            None => status
                .members
                .iter()
                .filter(|member| member.voter && member.node_id != me)
                .map(|member| member.node_id)
                .max_by_key(|id| (matched(*id), std::cmp::Reverse(*id)))
                .ok_or_else(|| MembershipError::CannotLead {
                    id: me,
                    reason: "there is no other voter".to_owned(),
                }),
        }
    }

    fn ensure_leader(&self) -> Result<(), MembershipError> {
        if self.leader().is_self {
            Ok(())
        } else {
            Err(MembershipError::NotController(self.inner.other_leader()))
        }
    }

    /// Whether this id is unavailable for new nodes.
    fn is_used(&self, id: NodeId) -> bool {
        self.inner.applied.read(|applied| applied.has_used(id))
    }

    /// Checks that a node is a committed member, and still has its database.
    async fn check_member(&self, raft_id: RaftId, member: Member) -> Result<(), MembershipError> {
        let id = raft_id.node();
        if self.inner.applied.read(|applied| applied.membership.get_node(&raft_id).is_none()) {
            return Err(MembershipError::InProgress);
        }
        if id == self.node_id() {
            return Ok(());
        }
        let url = member.url.clone();
        let recorded = member.storage_id;
        let hello = self.inner.peers.client(raft_id, member).hello(HELLO_TIMEOUT).await;
        let reason = match hello {
            Ok(hello) if recorded.is_none_or(|recorded| recorded == hello.storage_id) => return Ok(()),
            Ok(_) => format!("it has lost its database; run `dmq raft members replace {id}`"),
            Err(error) => return Err(hello_failure(id, &url, &error)),
        };
        Err(MembershipError::Unusable { id, url, reason })
    }

    /// Checks that a majority of the other voters can commit a removal. The change takes effect
    /// before its commit, so otherwise no leader could be elected to undo it.
    async fn check_remaining_voters(
        &self,
        membership: &Membership,
        removed: RaftId,
    ) -> Result<(), MembershipError> {
        if membership.voter_ids().all(|id| id != removed) {
            return Ok(());
        }
        let remaining = membership.voter_ids().filter(|id| *id != removed);
        let checks =
            remaining.filter_map(|id| Some(self.check_member(id, membership.get_node(&id)?.clone())));
        let results = join_all(checks).await;
        let available = results.iter().filter(|result| result.is_ok()).count();
        if 2 * available > results.len() {
            return Ok(());
        }
        match results.into_iter().find_map(Result::err) {
            Some(
                MembershipError::Unusable { id, url, reason }
                | MembershipError::Unreachable { id, url, reason },
            ) => {
                let reason = format!("{reason}. Removing node {} would leave no majority", removed.node());
                Err(MembershipError::Unusable { id, url, reason })
            }
            other => Err(other.unwrap_or(MembershipError::InProgress)),
        }
    }

    /// Checks that the node being added is new, and returns its member record.
    async fn check_new_member(&self, id: NodeId, url: &str) -> Result<Member, MembershipError> {
        if self.is_used(id) {
            return Err(MembershipError::IdUsed(id));
        }
        let unusable = |reason: String| MembershipError::Unusable { id, url: url.to_owned(), reason };
        let member = Member::at(url);
        let hello = self.inner.peers.client(RaftId::first(id), member).hello(HELLO_TIMEOUT).await;
        let hello = hello.map_err(|error| hello_failure(id, url, &error))?;
        if hello.node_id != id || hello.cluster_id != *self.cluster_id() {
            return Err(unusable(format!(
                "that address belongs to node {} of cluster `{}`",
                hello.node_id, hello.cluster_id
            )));
        }
        if hello.initialized || hello.committed != MemberStatus::Unknown {
            return Err(unusable("its database is not empty: it belongs to a cluster".to_owned()));
        }
        Ok(Member { storage_id: Some(hello.storage_id), ..Member::at(url) })
    }

    async fn wait_until_caught_up(&self, id: RaftId, url: &str) -> Result<(), MembershipError> {
        if id == self.inner.identity.raft_id() {
            return Ok(());
        }
        let mut metrics = self.inner.raft.data_metrics();
        let target = metrics.borrow_watched().last_log.map_or(0, |last| last.index);
        let caught_up = async {
            loop {
                {
                    let now = metrics.borrow_and_update();
                    let matched = now.replication.as_ref().and_then(|map| map.get(&id).copied().flatten());
                    if matched.is_some_and(|matched| matched.index >= target) {
                        return Ok(());
                    }
                }
                self.ensure_leader()?;
                metrics.changed().await.map_err(|_| MembershipError::ShuttingDown)?;
            }
        };
        timeout(CATCH_UP_TIMEOUT, caught_up).await.unwrap_or_else(|_| {
            Err(MembershipError::Unusable {
                id: id.node(),
                url: url.to_owned(),
                reason: format!(
                    "it did not catch up within {} s; repeat the request",
                    CATCH_UP_TIMEOUT.as_secs()
                ),
            })
        })
    }

    async fn change_membership(
        &self,
        change: ChangeMembers<RaftId, Member>,
        precondition: Option<Precondition<TypeConfig>>,
    ) -> Result<(), MembershipError> {
        if let Some(problem) = self.inner.store.problem() {
            return Err(MembershipError::Storage(problem));
        }
        let started = Instant::now();
        let unknown = || {
            let waited_ms = clock::as_ms(started.elapsed());
            MembershipError::OutcomeUnknown { waited_ms }
        };
        let time_limit = self.inner.timers.wait_max();
        let Ok(_one_by_one) = timeout(time_limit, self.inner.membership_lock.lock()).await else {
            return Err(MembershipError::InProgress);
        };
        let changed = self.inner.raft.change_membership_if(change, KEEP_REMOVED_VOTERS, precondition);
        let Ok(changed) = timeout(time_limit, changed).await else {
            return Err(unknown());
        };
        match changed {
            Ok(_) => Ok(()),
            Err(RaftError::Fatal(_)) => Err(MembershipError::ShuttingDown),
            Err(RaftError::APIError(error)) => Err(self.membership_error(error).unwrap_or_else(unknown)),
        }
    }

    /// Maps an openraft error. Returns `None` if the change was proposed but its outcome is
    /// unknown.
    fn membership_error(&self, error: ClientWriteError<TypeConfig>) -> Option<MembershipError> {
        match error {
            ClientWriteError::ForwardToLeader(_) => {
                Some(MembershipError::NotController(self.inner.other_leader()))
            }
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::LearnerNotFound(missing)) => {
                Some(MembershipError::UnknownMember(missing.node_id.node()))
            }
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::EmptyMembership(_)) => {
                Some(MembershipError::LastVoter(self.node_id()))
            }
            ClientWriteError::ChangeMembershipError(_) => Some(MembershipError::InProgress),
            ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_) => None,
        }
    }
}

/// Distinguishes a node that may still be starting from one that will never be usable.
fn hello_failure(id: NodeId, url: &str, error: &PeerError) -> MembershipError {
    let (url, reason) = (url.to_owned(), error.to_string());
    match error {
        PeerError::Connect(_)
        | PeerError::Timeout(_)
        | PeerError::Broken(_)
        | PeerError::Refused { status: StatusCode::SERVICE_UNAVAILABLE, .. } => {
            MembershipError::Unreachable { id, url, reason }
        }
        _ => MembershipError::Unusable { id, url, reason },
    }
}

/// Returns the change that removes a voter or a learner.
fn removal(membership: &Membership, id: RaftId) -> ChangeMembers<RaftId, Member> {
    let ids = BTreeSet::from([id]);
    if membership.voter_ids().any(|voter| voter == id) {
        ChangeMembers::RemoveVoters(ids)
    } else {
        ChangeMembers::RemoveNodes(ids)
    }
}
