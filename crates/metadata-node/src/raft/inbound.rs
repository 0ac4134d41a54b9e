//! RPCs from other nodes: they are checked, converted and passed to openraft.

use bytes::Bytes;
use common::{CollectTree, Term};
use futures_util::Stream;
use http_api::raft::RaftEventKind;
use openraft::{
    async_runtime::watch::WatchReceiver as _,
    raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest},
};
use uuid::Uuid;

use super::{
    RpcRefusal,
    bounds::{self, OutOfBounds},
    consensus::{Consensus, ConsensusInner},
    machine::SnapshotData,
    types::{LogId, TypeConfig, Vote, find_member},
    wire::{
        AppendEntries, AppendResponse, CardRequest, DatabaseFacts, Header, Hello, InstallSnapshot,
        MemberStatus, NodeCard, ReadIndexResponse, SnapshotResponse, TransferLeader, TransferResponse,
        VoteRequest, VoteResponse, WIRE_VERSION, WireError, WireLogId, WireVote,
    },
};

impl Consensus {
    /// The id of this node's database. Every response contains it.
    pub(crate) fn storage_id(&self) -> Uuid {
        self.inner.identity.storage_id()
    }

    /// The number of times that this node has opened its database. `None` until it participates.
    pub(crate) fn starts(&self) -> Option<u64> {
        self.inner.admitted.borrow().then_some(self.inner.starts)
    }

    /// Returns this node's card, which another node uses to verify requests from this node. See
    /// [`super::senders`].
    pub(crate) fn card(&self, header: &Header, request: &CardRequest) -> Result<NodeCard, RpcRefusal> {
        self.inner.identity.check(header)?;
        self.inner.senders.record_digest(header.from.node(), request.proof_digest);
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|matched| *matched.get(&header.from)?);
        let starts = self.inner.applied.read(|applied| applied.membership.get_node(&header.from)?.starts);
        Ok(NodeCard {
            cluster_id: self.cluster_id().clone(),
            node_id: self.node_id(),
            proof_digest: self.inner.identity.proof_digest_for(header.from.node()),
            is_writable: self.inner.store.is_working(),
            commit_us: self.inner.store.gauges().commit_us(),
            members: metrics
                .membership_config
                .membership()
                .nodes()
                .map(|(id, member)| (id.node(), member.url.clone()))
                .collect_tree(),
            remembered: DatabaseFacts {
                term: self.inner.senders.term_of(header.from),
                acknowledged: matched
                    .map(|matched| WireLogId { term: metrics.current_term, index: matched.index }),
                starts,
            },
            is_replaced: self
                .inner
                .applied
                .read(|applied| applied.used_ids.contains(&header.from.successor())),
        })
    }

    /// Returns this node's state and what it knows about the requesting node. This works even
    /// before this node participates.
    pub(crate) fn hello(&self, header: &Header) -> Result<Hello, RpcRefusal> {
        self.inner.identity.check(header)?;
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let effective = metrics.membership_config.membership();
        let node = header.from.node();
        let has_log = metrics.last_log_index.is_some();
        Ok(Hello {
            version: WIRE_VERSION,
            cluster_id: self.cluster_id().clone(),
            node_id: self.node_id(),
            storage_id: self.storage_id(),
            initialized: has_log || metrics.current_term > 0,
            admitted: *self.inner.admitted.borrow(),
            forming: metrics.last_log_index == Some(0),
            has_lost_database: self.inner.has_lost_database(),
            is_replacement: self.inner.is_replacement(),
            server_id: self.inner.server_id,
            founders: self.inner.founders.clone(),
            committed: self.inner.applied.read(|applied| {
                match find_member(applied.membership.membership(), node) {
                    Some((id, member)) => {
                        MemberStatus::Member { storage_id: member.storage_id, generation: id.generation() }
                    }
                    None if applied.has_used(node) => MemberStatus::Removed,
                    None => MemberStatus::Unknown,
                }
            }),
            in_log: find_member(effective, node).and_then(|(_, member)| member.storage_id),
        })
    }

    /// Handles an AppendEntries RPC.
    pub(crate) async fn append_entries(
        &self,
        header: &Header,
        body: AppendEntries,
    ) -> Result<AppendResponse, RpcRefusal> {
        let numbers = bounds::check_append(&self.inner.known_term, &body);
        self.inner.check_sender(header, body.vote, numbers).await?;
        self.inner.senders.record_term(header.from, body.vote.term);
        let entries: Result<Vec<_>, WireError> =
            body.entries.into_iter().map(super::wire::WireEntry::into_entry).collect();
        let request = AppendEntriesRequest::<TypeConfig> {
            vote: body.vote.into(),
            prev_log_id: body.prev_log_id.map(Into::into),
            leader_commit: body.leader_commit.map(Into::into),
            entries: entries?,
        };
        // The factor must apply before the wait for the database, which may be the slow part.
        if body.vote.term >= self.inner.hint.borrow().term.0 {
            self.inner.timers.follow(header.slowdown.unwrap_or(1));
        }
        let answer = self.inner.raft.append_entries(request);
        let answer = self.inner.timers.respond_to_leader(answer).await.map_err(|_| RpcRefusal::Stopped)?;
        if !matches!(answer, Err(AppendError::HigherVote(_))) {
            self.inner.record_leader_contact();
        }
        Ok(match answer {
            Ok(_) => AppendResponse::Success,
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote { vote: vote.into() },
        })
    }

    /// Handles a RequestVote RPC.
    pub(crate) async fn request_vote(
        &self,
        header: &Header,
        body: VoteRequest,
    ) -> Result<VoteResponse, RpcRefusal> {
        let numbers = bounds::check_vote_request(&self.inner.known_term, &body);
        self.inner.check_sender(header, body.vote, numbers).await?;
        self.inner.senders.record_term(header.from, body.vote.term);
        self.inner.timers.record_candidate(header.slowdown.unwrap_or(1));
        let mut request = vote_request(&body);
        if body.leadership_transfer {
            // The transfer comes from the leader of the preceding term, and ends only its lease.
            let known = self.inner.raft.server_metrics().borrow_watched().vote;
            let precedes = known.committed && known.leader_id.term + 1 == body.vote.term;
            request.leadership_transfer_from = precedes.then_some(known);
        }
        let answer = self.inner.raft.vote(request).await.map_err(|_| RpcRefusal::Stopped)?;
        let kind = if answer.vote_granted { RaftEventKind::VoteGranted } else { RaftEventKind::VoteRejected };
        self.inner.elections.record(kind, Term(body.vote.term), Some(header.from.node()), None);
        Ok(vote_response(&answer))
    }

    /// Handles a Pre-Vote RPC.
    pub(crate) async fn pre_vote(
        &self,
        header: &Header,
        body: VoteRequest,
    ) -> Result<VoteResponse, RpcRefusal> {
        let numbers = bounds::check_vote_request(&self.inner.known_term, &body);
        self.inner.check_sender(header, body.vote, numbers).await?;
        let answer = self.inner.raft.pre_vote(vote_request(&body)).await.map_err(|_| RpcRefusal::Stopped)?;
        let granted = answer.vote_granted;
        let kind = if granted { RaftEventKind::PreVoteGranted } else { RaftEventKind::PreVoteRejected };
        self.inner.elections.record(kind, Term(body.vote.term), Some(header.from.node()), None);
        Ok(vote_response(&answer))
    }

    /// TimeoutNow: the leader transfers leadership to this node (Raft thesis 3.10).
    pub(crate) async fn timeout_now(
        &self,
        header: &Header,
        body: TransferLeader,
    ) -> Result<TransferResponse, RpcRefusal> {
        let numbers = bounds::check_leader(&self.inner.known_term, body.vote)
            .and_then(|()| bounds::check_position(body.vote.term, body.last_log_id));
        self.inner.check_sender(header, body.vote, numbers).await?;
        let request = TransferLeaderRequest::<TypeConfig>::new(
            Vote::from(body.vote),
            body.to,
            body.last_log_id.map(LogId::from),
        );
        let answer =
            self.inner.raft.handle_transfer_leader(request).await.map_err(|_| RpcRefusal::Stopped)?;
        Ok(TransferResponse { refused: answer.err().map(|error| error.to_string()) })
    }

    /// InstallSnapshot. `body` is the snapshot as it is stored.
    pub(crate) async fn install_snapshot<S, E>(
        &self,
        header: &Header,
        head: &InstallSnapshot,
        body: S,
    ) -> Result<SnapshotResponse, RpcRefusal>
    where
        S: Stream<Item = Result<Bytes, E>> + Unpin,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let numbers = bounds::check_leader(&self.inner.known_term, head.vote);
        self.inner.check_sender(header, head.vote, numbers).await?;
        let (meta, snapshot) =
            SnapshotData::receive(body, self.cluster_id().clone()).await.map_err(RpcRefusal::Snapshot)?;
        bounds::check_position(head.vote.term, meta.last_log_id.map(Into::into))?;
        let snapshot = openraft::Snapshot { meta, snapshot };
        let answer = self
            .inner
            .raft
            .install_full_snapshot(head.vote.into(), snapshot)
            .await
            .map_err(|_| RpcRefusal::Stopped)?;
        Ok(SnapshotResponse { vote: answer.vote.into() })
    }

    /// Checks that a non-Raft request comes from a quorum member.
    pub(crate) async fn verify_member(&self, header: &Header) -> Result<(), RpcRefusal> {
        self.inner.check_membership(header)?;
        self.inner.verify_sender(header).await
    }

    /// Handles a ReadIndex RPC, which a follower sends to serve a linearizable read.
    pub(crate) async fn read_index(&self, header: &Header) -> Result<ReadIndexResponse, RpcRefusal> {
        self.verify_member(header).await?;
        let read_index = self.local_read_index().await.map_err(|_| RpcRefusal::Stopped)?;
        Ok(ReadIndexResponse { read_index })
    }
}

impl ConsensusInner {
    /// Checks whether Raft may receive a request. `vote` is the sender's vote, and `numbers` is the
    /// result of checking the other numbers.
    async fn check_sender(
        &self,
        header: &Header,
        vote: WireVote,
        numbers: Result<(), OutOfBounds>,
    ) -> Result<(), RpcRefusal> {
        let checked = match self.check_request(header, vote, numbers) {
            Ok(()) => self.verify_sender(header).await.and_then(|()| self.check_database(vote)),
            refused => refused,
        };
        if let Err(refusal) = &checked {
            self.raft_metrics.rpcs_refused.inc();
            tracing::debug!(event = "raft.rpc_refused", from = %header.from, %refusal);
        }
        checked
    }

    fn check_request(
        &self,
        header: &Header,
        vote: WireVote,
        numbers: Result<(), OutOfBounds>,
    ) -> Result<(), RpcRefusal> {
        self.check_membership(header)?;
        self.identity.check_generation(header)?;
        if vote.node != header.from {
            return Err(OutOfBounds::Inconsistent("the vote names a node that is not the sender").into());
        }
        Ok(numbers?)
    }

    /// Checks whether the sender can be a member. An unknown node is accepted, because this node
    /// may not yet have the entry that added it, and would otherwise never receive it (Raft thesis
    /// 4.1). A node that was removed by a committed entry is refused, and so is one with a
    /// different database.
    fn check_membership(&self, header: &Header) -> Result<(), RpcRefusal> {
        self.identity.check(header)?;
        if !*self.admitted.borrow() {
            return Err(RpcRefusal::NotAdmitted);
        }
        self.applied.read(|applied| match applied.membership.get_node(&header.from) {
            Some(member) => match member.storage_id {
                Some(known) if known != header.storage_id => Err(RpcRefusal::ForeignStorage {
                    id: header.from.node(),
                    known,
                    found: header.storage_id,
                }),
                _ => Ok(()),
            },
            None if applied.used_ids.contains(&header.from) => Err(RpcRefusal::Removed(header.from)),
            // A recovered quorum does not know the generations of the previous one.
            None if applied.has_used(header.from.node())
                && find_member(applied.membership.membership(), header.from.node()).is_none() =>
            {
                Err(RpcRefusal::Removed(header.from))
            }
            None => Ok(()),
        })
    }
}

fn vote_request(body: &VoteRequest) -> openraft::raft::VoteRequest<TypeConfig> {
    openraft::raft::VoteRequest::new(Vote::from(body.vote), body.last_log_id.map(Into::into))
}

fn vote_response(response: &openraft::raft::VoteResponse<TypeConfig>) -> VoteResponse {
    VoteResponse {
        vote: response.vote.into(),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.map(Into::into),
    }
}
