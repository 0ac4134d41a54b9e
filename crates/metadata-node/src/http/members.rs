//! `/api/v1/raft/members` and `/api/v1/raft/transfer-leader`: changes of the quorum.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::NodeId;
use http_api::{
    ErrorCode, Problem, RaftMember,
    members::{AddMemberRequest, MembersResponse, TransferLeaderRequest, TransferLeaderResponse},
};
use http_server::{JsonBody, OptionalJsonBody};

use super::{
    api::Api,
    broker_confirmation::announce_voters,
    params::PathParams,
    problem_response::{ApiResult, ProblemResponse},
    proposer::RequireLeader,
};
use crate::raft::{LeaderHint, MembershipError, RaftStatus};

/// The maximum length of a node's URL in bytes.
const URL_BYTES_MAX: usize = 512;

/// Handles `LIST_MEMBERS`.
pub(super) async fn list(State(api): State<Arc<Api>>) -> Json<Vec<RaftMember>> {
    Json(members(api.consensus.status()))
}

/// Handles `ADD_MEMBER`.
pub(super) async fn add(
    State(api): State<Arc<Api>>,
    _leader: RequireLeader,
    JsonBody(request): JsonBody<AddMemberRequest>,
) -> ApiResult<Json<MembersResponse>> {
    let url = base_url(&request.url)?;
    let added = api.consensus.add_member(request.node_id, url, request.voter).await;
    let status = added.map_err(|error| ProblemResponse::from_membership_error(api.node_id, &error))?;
    Ok(Json(MembersResponse { members: members(status) }))
}

/// Handles `REMOVE_MEMBER`.
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    _leader: RequireLeader,
    PathParams(id): PathParams<NodeId>,
) -> ApiResult<Json<MembersResponse>> {
    announce_voters(&api).await;
    let removed = api.consensus.remove_member(id).await;
    let status = removed.map_err(|error| ProblemResponse::from_membership_error(api.node_id, &error))?;
    Ok(Json(MembersResponse { members: members(status) }))
}

/// Handles `REPLACE_MEMBER`.
pub(super) async fn replace(
    State(api): State<Arc<Api>>,
    _leader: RequireLeader,
    PathParams(id): PathParams<NodeId>,
) -> ApiResult<Json<MembersResponse>> {
    let replaced = api.consensus.replace_member(id).await;
    let status = replaced.map_err(|error| ProblemResponse::from_membership_error(api.node_id, &error))?;
    Ok(Json(MembersResponse { members: members(status) }))
}

/// Handles `TRANSFER_LEADER`.
pub(super) async fn transfer(
    State(api): State<Arc<Api>>,
    _leader: RequireLeader,
    OptionalJsonBody(request): OptionalJsonBody<TransferLeaderRequest>,
) -> ApiResult<Json<TransferLeaderResponse>> {
    let to = request.unwrap_or_default().node_id;
    let transferred = api.consensus.transfer_leader(to).await;
    let hint = transferred.map_err(|error| ProblemResponse::from_membership_error(api.node_id, &error))?;
    let LeaderHint { leader: Some(leader), .. } = hint else {
        let error = MembershipError::CannotLead {
            id: to.unwrap_or(api.node_id),
            reason: "it became the leader, but no longer responds".to_owned(),
        };
        return Err(ProblemResponse::from_membership_error(api.node_id, &error));
    };
    Ok(Json(TransferLeaderResponse { from: api.node_id, to: leader.id }))
}

fn members(status: RaftStatus) -> Vec<RaftMember> {
    status.members
}

/// Checks the base URL of a node: other nodes must be able to send requests to it, and it must fit
/// into a header. Members are stored with `http://`, because the security mode decides on TLS.
fn base_url(url: &str) -> ApiResult<String> {
    let authority = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let authority = authority.map(|rest| rest.trim_end_matches('/')).filter(|authority| {
        !authority.is_empty()
            && !authority.contains('/')
            && authority.parse::<axum::http::uri::Authority>().is_ok()
    });
    if let Some(authority) = authority.filter(|_| url.len() <= URL_BYTES_MAX) {
        return Ok(format!("http://{authority}"));
    }
    let shown: String = url.chars().take(200).collect();
    let detail =
        format!("`url`: `{shown}` is not the base URL of a node; use a URL like `http://localhost:9094`");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "url").with("value", shown).into())
}
