//! The RPCs between metadata nodes: `POST /api/v1/raft/...`. They are not part of the public API,
//! and their format can change. Each request names its cluster, its sender and its recipient (see
//! `raft::wire`). If TLS is required, its certificate must name the sender.

use std::{convert::Infallible, future::Future};

use axum::{
    body::{Body, Bytes},
    extract::{FromRequest, FromRequestParts, State},
    http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts},
    middleware::from_fn_with_state,
    response::{IntoResponse, Response},
};
use common::ClusterMember;
use http_api::{ErrorCode, Problem, headers, routes::raft_rpc};
use http_server::{Endpoint, PeerName, ProblemResponse, body_bytes_max, endpoint, read_body};
use runtime::budget::Budget;
use serde::{Serialize, de::DeserializeOwned};

use super::large_bodies::{self, LargeBodies};
use crate::{
    kv::KvService,
    raft::{
        Consensus, RpcRefusal,
        net::{PROOF_HEADER, REQUEST_HEADER, SLOWDOWN_HEADER, STARTS_HEADER, STORAGE_ID_HEADER},
        wire::{Header, InstallSnapshot, Request},
    },
};

/// The request's headers and the node that sent it.
struct RequestHead {
    headers: HeaderMap,
    sender: PeerName,
}

impl<S: Send + Sync> FromRequestParts<S> for RequestHead {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Infallible> {
        let sender = PeerName::from_request_parts(parts, state).await?;
        Ok(Self { headers: parts.headers.clone(), sender })
    }
}

/// The body of an RPC. axum's `Bytes` would keep the read buffer of each chunk.
struct RpcBody(Bytes);

impl<S: Send + Sync> FromRequest<S> for RpcBody {
    type Rejection = ProblemResponse;

    async fn from_request(request: axum::extract::Request, _state: &S) -> Result<Self, ProblemResponse> {
        let bytes_max = body_bytes_max(request.extensions());
        Ok(Self(read_body(request.into_body(), bytes_max).await?))
    }
}

/// Returns the handlers of the RPCs. `bodies` is the memory for the bodies of unverified senders.
pub(crate) fn endpoints(consensus: &Consensus, bodies: Budget) -> Vec<Endpoint<()>> {
    let limit = from_fn_with_state(LargeBodies::of_members(consensus.clone(), bodies), large_bodies::limit);
    let rpcs = [
        endpoint(&raft_rpc::APPEND_ENTRIES, append_entries),
        endpoint(&raft_rpc::REQUEST_VOTE, request_vote),
        endpoint(&raft_rpc::PRE_VOTE, pre_vote),
        endpoint(&raft_rpc::TIMEOUT_NOW, timeout_now),
        endpoint(&raft_rpc::READ_INDEX, read_index),
        endpoint(&raft_rpc::HELLO, hello),
        endpoint(&raft_rpc::CARD, card),
    ];
    // Snapshots are not limited here, because they are read only after the sender was verified.
    let snapshot = endpoint(&raft_rpc::INSTALL_SNAPSHOT, install_snapshot);
    let all = rpcs.into_iter().map(|rpc| rpc.layer(limit.clone())).chain([snapshot]);
    all.map(|rpc| rpc.with_state(consensus.clone())).collect()
}

async fn append_entries(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, body| consensus.append_entries(&header, body).await)
        .await
}

async fn request_vote(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, body| consensus.request_vote(&header, body).await).await
}

async fn pre_vote(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, body| consensus.pre_vote(&header, body).await).await
}

async fn timeout_now(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, body| consensus.timeout_now(&header, body).await).await
}

async fn read_index(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, ()| consensus.read_index(&header).await).await
}

async fn hello(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, ()| consensus.hello(&header)).await
}

async fn card(State(consensus): State<Consensus>, head: RequestHead, body: RpcBody) -> Response {
    answer(&consensus, &head, &body.0, async |header, request| consensus.card(&header, &request)).await
}

/// Creates the route for key-value commands forwarded by other nodes.
pub(crate) fn kv_endpoint(kv: KvService, bodies: Budget) -> Endpoint<()> {
    let large = LargeBodies::of_members(kv.consensus().clone(), bodies);
    endpoint(&raft_rpc::KEY_VALUE, key_value)
        .layer(from_fn_with_state(large, large_bodies::limit))
        .with_state(kv)
}

async fn key_value(State(kv): State<KvService>, head: RequestHead, body: RpcBody) -> Response {
    answer(kv.consensus(), &head, &body.0, async |header, command| kv.receive(&header, command).await).await
}

/// Receives a snapshot. The request is carried in a header, since the body holds the snapshot
/// itself.
async fn install_snapshot(State(consensus): State<Consensus>, head: RequestHead, body: Body) -> Response {
    let request = head.headers.get(REQUEST_HEADER).map_or(&b""[..], HeaderValue::as_bytes);
    answer(&consensus, &head, request, async |header, request: InstallSnapshot| {
        consensus.install_snapshot(&header, &request, body.into_data_stream()).await
    })
    .await
}

/// Parses a request, processes it, and adds this node's storage id to the response.
async fn answer<T, A, F>(
    consensus: &Consensus,
    head: &RequestHead,
    request: &[u8],
    process: impl FnOnce(Header, T) -> F,
) -> Response
where
    T: DeserializeOwned,
    A: Serialize,
    F: Future<Output = Result<A, RpcRefusal>>,
{
    let Request { mut header, body } = match serde_json::from_slice::<Request<T>>(request) {
        Ok(request) => request,
        Err(error) => return problem(ErrorCode::InvalidRequest, error.to_string()),
    };
    if !head.sender.may_be(ClusterMember::MetadataNode(header.from.node())) {
        let detail = format!(
            "the certificate of this connection does not belong to metadata node {}",
            header.from.node()
        );
        return problem(ErrorCode::InvalidMembership, detail);
    }
    header.proof = head.headers.get(PROOF_HEADER).and_then(|proof| proof.to_str().ok()?.parse().ok());
    header.slowdown = head.headers.get(SLOWDOWN_HEADER).and_then(|factor| factor.to_str().ok()?.parse().ok());
    let mut response = match process(header, body).await {
        Ok(answer) => match serde_json::to_vec(&answer) {
            Ok(json) => {
                let media_type = HeaderValue::from_static("application/json");
                ([(header::CONTENT_TYPE, media_type)], json).into_response()
            }
            Err(error) => problem(ErrorCode::Internal, error.to_string()),
        },
        Err(refusal) => {
            let code = match &refusal {
                RpcRefusal::Misdirected(_) => ErrorCode::WrongCluster,
                RpcRefusal::Removed(_)
                | RpcRefusal::ForeignStorage { .. }
                | RpcRefusal::UnverifiedSender(_) => ErrorCode::InvalidMembership,
                RpcRefusal::Storage(_) => ErrorCode::StorageUnavailable,
                RpcRefusal::NotAdmitted => ErrorCode::QuorumUnavailable,
                RpcRefusal::Stopped => ErrorCode::ShuttingDown,
                RpcRefusal::Malformed(_) | RpcRefusal::OutOfBounds(_) | RpcRefusal::Snapshot(_) => {
                    ErrorCode::InvalidRequest
                }
            };
            problem(code, refusal.to_string())
        }
    };
    if let Ok(storage_id) = HeaderValue::from_str(&consensus.storage_id().to_string()) {
        response.headers_mut().insert(STORAGE_ID_HEADER, storage_id);
    }
    if let Some(starts) = consensus.starts() {
        response.headers_mut().insert(STARTS_HEADER, HeaderValue::from(starts));
    }
    response
}

fn problem(code: ErrorCode, detail: String) -> Response {
    let problem = Problem::new(code, detail);
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let body = serde_json::to_vec(&problem).unwrap_or_default();
    let media_type = HeaderValue::from_static(headers::PROBLEM_JSON);
    (status, [(header::CONTENT_TYPE, media_type)], body).into_response()
}
