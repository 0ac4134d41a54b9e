//! Membership changes: adding and removing nodes, and transferring leadership.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::NodeId;
use openraft::{
    ChangeMembers,
    async_runtime::watch::WatchReceiver as _,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
};
use runtime::clock;
use tokio::time::{Instant, timeout};

use super::{
    LeaderHint, MembershipError, RaftStatus,
    consensus::Consensus,
    types::{Member, TypeConfig},
    wire::MemberStatus,
};

/// The timeout for the first request to a new node.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new node may take to catch up. After that, the request fails and the node stays a
/// learner.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether removed voters stay as learners. Any change can complete an interrupted removal, so all
/// changes must use the same value.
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
        let known = self.inner.raft.server_metrics();
        let member = known.borrow_watched().membership_config.membership().get_node(&id).cloned();
        let is_voter = known.borrow_watched().membership_config.voter_ids().any(|voter| voter == id);
        match member {
            // Either a learner is being promoted to voter, or an earlier attempt is being retried.
            Some(member) if member.url == url && (voter || !is_voter) => {
                self.check_member(id, member).await?
            }
            Some(_) => return Err(MembershipError::AlreadyMember(id)),
            None => {
                let member = self.check_new_member(id, &url).await?;
                let change = ChangeMembers::AddNodes(BTreeMap::from([(id, member)]));
                self.change_membership(change).await?;
            }
        }
        if id != self.node_id() {
            self.wait_until_caught_up(id, &url).await?;
        }
        if voter {
            // An earlier attempt may not be committed yet, so this is also necessary for a voter.
            self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await?;
        }
        tracing::info!(event = "raft.member_added", node = %id, %url, voter, "added a node to the quorum");
        Ok(self.status())
    }

    /// Removes a node. Its id cannot be used again. A leader that removes itself transfers
    /// leadership. Repeating the request is safe.
    pub(crate) async fn remove_member(&self, id: NodeId) -> Result<RaftStatus, MembershipError> {
        self.ensure_leader()?;
        let known = self.inner.raft.server_metrics();
        let membership = known.borrow_watched().membership_config.membership().clone();
        if membership.get_node(&id).is_none() {
            return match (self.is_used(id), self.is_committed_member(id)) {
                (false, _) => Err(MembershipError::UnknownMember(id)),
                (true, true) => Err(MembershipError::InProgress),
                (true, false) => Ok(self.status()),
            };
        }
        let voters: BTreeSet<NodeId> = membership.voter_ids().collect();
        if voters.len() == 1 && voters.contains(&id) {
            return Err(MembershipError::LastVoter(id));
        }
        if voters.contains(&id) {
            self.change_membership(ChangeMembers::RemoveVoters(BTreeSet::from([id]))).await?;
        } else {
            self.change_membership(ChangeMembers::RemoveNodes(BTreeSet::from([id]))).await?;
        }
        tracing::info!(event = "raft.member_removed", node = %id, "removed a node from the quorum");
        Ok(self.status())
    }

    /// Transfers leadership to `to`, or to the voter with the most complete log, and waits until
    /// that node has become the leader.
    pub(crate) async fn transfer_leader(&self, to: Option<NodeId>) -> Result<LeaderHint, MembershipError> {
        self.ensure_leader()?;
        let to = self.choose_successor(to)?;
        let raft = &self.inner.raft;
        raft.trigger().transfer_leader(to).await.map_err(|_| MembershipError::ShuttingDown)?;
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
        self.inner.applied.read(|applied| applied.used_ids.contains(&id))
    }

    fn is_committed_member(&self, id: NodeId) -> bool {
        self.inner.applied.read(|applied| applied.membership.get_node(&id).is_some())
    }

    /// Checks that a node that is added again is a committed member, and still has its database.
    async fn check_member(&self, id: NodeId, member: Member) -> Result<(), MembershipError> {
        if !self.is_committed_member(id) {
            return Err(MembershipError::InProgress);
        }
        if id == self.node_id() {
            return Ok(());
        }
        let (url, recorded) = (member.url.clone(), member.storage_id);
        let hello = self.inner.peers.client(id, member).hello(HELLO_TIMEOUT).await;
        let reason = match hello {
            Ok(hello) if recorded.is_none_or(|recorded| recorded == hello.storage_id) => return Ok(()),
            Ok(_) => "it has lost its database; remove it, and add it with a new id".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(MembershipError::Unusable { id, url, reason })
    }

    /// Checks that the node being added is new, and returns its member record.
    async fn check_new_member(&self, id: NodeId, url: &str) -> Result<Member, MembershipError> {
        if self.is_used(id) {
            return Err(MembershipError::IdUsed(id));
        }
        let unusable = |reason: String| MembershipError::Unusable { id, url: url.to_owned(), reason };
        let member = Member::at(url);
        let hello = self.inner.peers.client(id, member).hello(HELLO_TIMEOUT).await;
        let hello = hello.map_err(|error| unusable(error.to_string()))?;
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

    async fn wait_until_caught_up(&self, id: NodeId, url: &str) -> Result<(), MembershipError> {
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
                id,
                url: url.to_owned(),
                reason: format!(
                    "it did not catch up within {} s; repeat the request",
                    CATCH_UP_TIMEOUT.as_secs()
                ),
            })
        })
    }

    async fn change_membership(&self, change: ChangeMembers<NodeId, Member>) -> Result<(), MembershipError> {
        if self.inner.store.is_full() {
            return Err(MembershipError::StorageFull);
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
        let changed = self.inner.raft.change_membership(change, KEEP_REMOVED_VOTERS);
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
                Some(MembershipError::UnknownMember(missing.node_id))
            }
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::EmptyMembership(_)) => {
                Some(MembershipError::LastVoter(self.node_id()))
            }
            ClientWriteError::ChangeMembershipError(_) => Some(MembershipError::InProgress),
            ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_) => None,
        }
    }
}
