//! [`PeerClient`]: the RPCs to one other node.

use std::{
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use common::Term;
use futures_util::{Stream, future::BoxFuture, stream::BoxStream};
use http::{HeaderName, HeaderValue, Method, header};
use http_api::{raft::RaftEventKind, routes::raft_rpc};
use http_body_util::{BodyExt, Full};
use openraft::{
    OptionalSend, RaftNetworkV2,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::{RPCOption, RPCTypes, stream_append_sequential},
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use runtime::lock::abort_if_poisoned;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    connection::{Body, Connection, Endpoint, PeerError},
    context::{PeerContext, PeerReport},
    late_commits,
};
use crate::{
    kv::{ForwardedCommand, ForwardedResult},
    raft::{
        machine::SnapshotData,
        types::{Member, RaftId, TypeConfig, Vote},
        wire::{self, AppendEntries, AppendResponse, Request, WireEntry},
    },
};

/// The paths of read-only requests. They carry no proof, because the recipient's address is
/// untrusted: it can come from an operator's request to add a member.
const WITHOUT_PROOF: [&str; 2] = [raft_rpc::HELLO.path, raft_rpc::CARD.path];

/// Carries the responding node's storage id.
pub(crate) const STORAGE_ID_HEADER: HeaderName = HeaderName::from_static("x-raft-storage-id");
/// Carries the proof that a request comes from the process at its sender's address; see
/// [`crate::raft::senders`].
pub(crate) const PROOF_HEADER: HeaderName = HeaderName::from_static("x-raft-proof");
/// Carries the number of times that the responding node has opened its database. Absent until the
/// node participates.
pub(crate) const STARTS_HEADER: HeaderName = HeaderName::from_static("x-raft-starts");
/// Carries the factor by which the sender's timeouts are longer than configured. A request omits
/// the factor 1.
pub(crate) const SLOWDOWN_HEADER: HeaderName = HeaderName::from_static("x-raft-slowdown");
/// Carries the [`Request`] during a snapshot transfer, since the HTTP body holds the snapshot
/// itself.
pub(crate) const REQUEST_HEADER: HeaderName = HeaderName::from_static("x-raft-request");

/// A client for one node. It holds at most one connection, opened on demand.
pub(crate) struct PeerClient {
    context: Arc<PeerContext>,
    id: RaftId,
    member: Member,
    /// The number of times that the node had opened its database, as of its last response.
    starts: Option<u64>,
    proof: HeaderValue,
    /// The lock is never taken, because all access is through `&mut self`. openraft requires a
    /// `Sync` type, and a connection is not `Sync`.
    connection: Mutex<Option<Connection>>,
}

impl Drop for PeerClient {
    fn drop(&mut self) {
        if let Some(connection) = self.open_connection().take() {
            self.context.give_back(&self.member.url, connection);
        }
    }
}

impl PeerClient {
    pub(super) fn new(context: Arc<PeerContext>, id: RaftId, member: Member) -> Self {
        let proof = context.identity.proof_for(id.node()).to_hex();
        let proof = HeaderValue::from_str(&proof).expect("hexadecimal digits fit into a header");
        Self { context, id, member, starts: None, proof, connection: Mutex::new(None) }
    }

    fn open_connection(&mut self) -> &mut Option<Connection> {
        self.connection.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Requests the node's state; see [`wire::Hello`].
    pub(crate) async fn hello(&mut self, timeout: Duration) -> Result<wire::Hello, PeerError> {
        self.post(raft_rpc::HELLO.path, &(), timeout).await
    }

    /// Requests the node's card.
    pub(crate) async fn card(&mut self, timeout: Duration) -> Result<wire::NodeCard, PeerError> {
        let request =
            wire::CardRequest { proof_digest: Some(self.context.identity.proof_digest_for(self.id.node())) };
        let card: wire::NodeCard = self.call(raft_rpc::CARD.path, &request, timeout).await?;
        if card.node_id != self.id.node() || card.cluster_id != *self.context.identity.cluster_id() {
            return Err(PeerError::OtherNode {
                expected: self.id.node(),
                found: card.node_id,
                cluster_id: card.cluster_id,
            });
        }
        Ok(card)
    }

    /// Requests a read index from the leader (Raft thesis 6.4).
    pub(crate) async fn read_index(
        &mut self,
        timeout: Duration,
    ) -> Result<wire::ReadIndexResponse, PeerError> {
        self.post(raft_rpc::READ_INDEX.path, &(), timeout).await
    }

    /// Sends a key-value command to the leader. The command must be idempotent.
    pub(crate) async fn key_value(
        &mut self,
        command: &ForwardedCommand,
        timeout: Duration,
    ) -> Result<ForwardedResult, PeerError> {
        self.post(raft_rpc::KEY_VALUE.path, command, timeout).await
    }

    /// Sends a request, and records whether the node is reachable.
    async fn post<T: Serialize, A: DeserializeOwned>(
        &mut self,
        path: &'static str,
        body: &T,
        timeout: Duration,
    ) -> Result<A, PeerError> {
        let answer = self.call(path, body, timeout).await;
        self.context.record_reachability(self.id.node(), answer.as_ref().map(|_| ()));
        answer
    }

    async fn call<T: Serialize, A: DeserializeOwned>(
        &mut self,
        path: &'static str,
        body: &T,
        timeout: Duration,
    ) -> Result<A, PeerError> {
        let header = self.context.identity.header_to(self.id);
        let request = Bytes::from(serde_json::to_vec(&Request { header, body })?);
        let body = || Full::new(request.clone()).map_err(|never| match never {}).boxed_unsync();
        let mut headers = vec![(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        if !WITHOUT_PROOF.contains(&path) {
            headers.push((PROOF_HEADER, self.proof.clone()));
        }
        let factor = self.context.timers.factor();
        if factor > 1 {
            headers.push((SLOWDOWN_HEADER, factor.into()));
        }
        let answer = tokio::time::timeout(timeout, self.exchange(path, &headers, body))
            .await
            .unwrap_or(Err(PeerError::Timeout(timeout)));
        Ok(serde_json::from_slice(&answer?)?)
    }

    /// Sends a request. The peer may have closed an idle connection in the meantime, so the request
    /// is retried once on a new connection. All RPCs are idempotent.
    async fn exchange(
        &mut self,
        path: &'static str,
        headers: &[(HeaderName, HeaderValue)],
        mut body: impl FnMut() -> Body,
    ) -> Result<Bytes, PeerError> {
        let kept = self.open_connection().take().or_else(|| self.context.take_idle(&self.member.url));
        if let Some(mut connection) = kept {
            match connection.call(Method::POST, path, headers, body()).await {
                Err(PeerError::Broken(_)) => {}
                answer => return self.finish(connection, answer),
            }
        }
        let mut connection = Connection::open(&Endpoint::parse(&self.member.url)?, self.id.node()).await?;
        let answer = connection.call(Method::POST, path, headers, body()).await;
        self.finish(connection, answer)
    }

    /// Keeps the connection for the next request, and checks the database of the node that
    /// responded.
    fn finish(
        &mut self,
        connection: Connection,
        answer: Result<super::connection::PeerResponse, PeerError>,
    ) -> Result<Bytes, PeerError> {
        let answer = answer?;
        *self.open_connection() = Some(connection);
        let storage_id = answer.headers.get(STORAGE_ID_HEADER).and_then(|id| id.to_str().ok());
        let starts = answer.headers.get(STARTS_HEADER).and_then(|starts| starts.to_str().ok()?.parse().ok());
        let has_started = starts > self.starts;
        if let Some(storage_id) = storage_id.and_then(|id| Uuid::parse_str(id).ok()) {
            if self.member.storage_id.is_none() {
                self.member.storage_id = self.context.recorded(self.id);
            }
            if let Some(known) = self.member.storage_id
                && known != storage_id
            {
                return Err(PeerError::ForeignStorage { id: self.id.node(), known, found: storage_id });
            }
            // Later generations are recorded at once, so one without a record is not a member.
            let is_news =
                if self.member.storage_id.is_some() { has_started } else { self.id.generation() == 0 };
            if is_news {
                self.starts = starts.max(self.starts);
                let report = PeerReport { id: self.id, storage_id, starts: self.starts };
                // If the queue is full, it already has a report about this node.
                let _ = self.context.reports.try_send(report);
            }
        }
        answer.into_body()
    }

    fn rpc_error(&self, action: RPCTypes, timeout: Duration, error: &PeerError) -> RPCError<TypeConfig> {
        match error {
            PeerError::Timeout(_) => RPCError::Timeout(Timeout {
                action,
                id: self.context.identity.raft_id(),
                target: self.id,
                timeout,
            }),
            error if error.is_unreachable() => RPCError::Unreachable(Unreachable::from_string(error)),
            error => RPCError::Network(NetworkError::from_string(error)),
        }
    }

    fn record_request(&self, kind: RaftEventKind, request: &VoteRequest<TypeConfig>) {
        let term = Term(request.vote.leader_id.term);
        self.context.elections.record(kind, term, Some(self.id.node()), None);
    }

    async fn ask_for_vote(
        &mut self,
        path: &'static str,
        rpc: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let timeout = self.context.timers.rpc_timeout();
        let sent = Instant::now();
        let request = wire::VoteRequest {
            vote: rpc.vote.into(),
            last_log_id: rpc.last_log_id.map(Into::into),
            leadership_transfer: rpc.leadership_transfer_from.is_some(),
        };
        let answer: wire::VoteResponse = self
            .post(path, &request, timeout)
            .await
            .and_then(|answer: wire::VoteResponse| {
                self.context.known_term.check(answer.vote.term)?;
                Ok(answer)
            })
            .inspect_err(|_| self.context.timers.record_vote_failure(self.id.node()))
            .map_err(|error| self.rpc_error(RPCTypes::Vote, timeout, &error))?;
        self.context.timers.record_vote_response(self.id.node(), sent);
        Ok(VoteResponse::<TypeConfig>::new(
            Vote::from(answer.vote),
            answer.last_log_id.map(Into::into),
            answer.granted,
        ))
    }
}

type ResponseStream<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// openraft never cancels an RPC that is late, so each one needs a timeout here. Except for
/// snapshots, the timeouts that openraft suggests are too short for a slow peer; see
/// [`Timings::rpc_timeout`](crate::raft::config::Timings::rpc_timeout).
impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let timeout = self.context.timers.rpc_timeout();
        let last_log_id = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        let entries: Result<Vec<_>, _> = rpc.entries.into_iter().map(WireEntry::from_entry).collect();
        let request = AppendEntries {
            vote: rpc.vote.into(),
            prev_log_id: rpc.prev_log_id.map(Into::into),
            leader_commit: rpc.leader_commit.map(Into::into),
            entries: entries.map_err(|error| RPCError::Network(NetworkError::new(&error)))?,
        };
        let answer: AppendResponse = self
            .post(raft_rpc::APPEND_ENTRIES.path, &request, timeout)
            .await
            .and_then(|answer| {
                if let AppendResponse::HigherVote { vote } = &answer {
                    self.context.known_term.check(vote.term)?;
                }
                Ok(answer)
            })
            .map_err(|error| self.rpc_error(RPCTypes::AppendEntries, timeout, &error))?;
        Ok(match answer {
            AppendResponse::Success => Ok(last_log_id),
            AppendResponse::Conflict => {
                let invalid =
                    || NetworkError::from_string("the node reports a conflict before the first entry");
                // Without a hint, the leader finds the end of the common log by binary search.
                Err(AppendError::Conflict { log_id: rpc.prev_log_id.ok_or_else(invalid)?, hint: None })
            }
            AppendResponse::HigherVote { vote } => Err(AppendError::HigherVote(vote.into())),
        })
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<ResponseStream<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        stream_append_sequential(self, late_commits::combine(input), option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = Arc::new(());
        abort_if_poisoned(self.context.vote_requests.lock()).insert(self.id.node(), Arc::downgrade(&request));
        self.record_request(RaftEventKind::VoteRequested, &rpc);
        self.ask_for_vote(raft_rpc::REQUEST_VOTE.path, rpc).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        if self.context.timers.is_leader_waiting() {
            return Err(RPCError::Network(NetworkError::from_string("the leader is waiting for this node")));
        }
        // A peer with a slow database would grant both, and the next term would undo the election.
        let awaits_vote = abort_if_poisoned(self.context.vote_requests.lock())
            .get(&self.id.node())
            .is_some_and(|request| request.strong_count() > 0);
        if awaits_vote {
            return Err(RPCError::Network(NetworkError::from_string("the peer is still voting")));
        }
        self.record_request(RaftEventKind::PreVoteRequested, &rpc);
        self.ask_for_vote(raft_rpc::PRE_VOTE.path, rpc).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let timeout = option.hard_ttl();
        let head = Request {
            header: self.context.identity.header_to(self.id),
            body: wire::InstallSnapshot { vote: vote.into() },
        };
        let unsendable = |text: String| StreamingError::Network(NetworkError::from_string(text));
        let head = serde_json::to_string(&head).map_err(|error| unsendable(error.to_string()))?;
        let head = HeaderValue::from_str(&head).map_err(|error| unsendable(error.to_string()))?;
        let data = snapshot.snapshot;
        let headers = [(REQUEST_HEADER, head), (PROOF_HEADER, self.proof.clone())];
        let send = self.exchange(raft_rpc::INSTALL_SNAPSHOT.path, &headers, || data.body());
        let answer = tokio::select! {
            answer = tokio::time::timeout(timeout, send) => answer,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        let answer = answer.unwrap_or(Err(PeerError::Timeout(timeout)));
        let answer: Result<wire::SnapshotResponse, PeerError> =
            answer.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let answer = answer.and_then(|answer| {
            self.context.known_term.check(answer.vote.term)?;
            Ok(answer)
        });
        match answer {
            Ok(answer) => Ok(SnapshotResponse::new(answer.vote.into())),
            Err(error) => Err(self.rpc_error(RPCTypes::InstallSnapshot, timeout, &error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let timeout = self.context.timers.rpc_timeout();
        let request = wire::TransferLeader {
            vote: (*req.from_leader()).into(),
            to: *req.to_node_id(),
            last_log_id: req.last_log_id().copied().map(Into::into),
        };
        let answer: wire::TransferResponse =
            self.post(raft_rpc::TIMEOUT_NOW.path, &request, timeout)
                .await
                .map_err(|error| self.rpc_error(RPCTypes::TransferLeader, timeout, &error))?;
        if let Some(reason) = answer.refused {
            tracing::warn!(
                event = "raft.transfer_refused",
                node = %self.id.node(),
                %reason,
                "the node refused to take over leadership"
            );
        }
        Ok(Ok(()))
    }
}
