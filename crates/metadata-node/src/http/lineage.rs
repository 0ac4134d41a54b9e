//! Refuses brokers whose data belongs to another quorum, or is newer than this quorum's databases.
//! Outdated settings and leaders would delete their records.
//!
//! The errors are temporary: a new member learns the history from its leader, and the broker has to
//! keep running, so that `dmq metadata recover` can read its logs and its metadata.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::Method,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http_api::{ErrorCode, headers};
use metadata_core::PositionClaim;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};

/// Checks the headers that brokers send with each request.
pub(super) async fn check(State(api): State<Arc<Api>>, request: Request, next: Next) -> ApiResult<Response> {
    let [quorum_id, position] = [headers::QUORUM_ID, headers::METADATA_POSITION]
        .map(|name| Some(String::from_utf8_lossy(request.headers().get(name)?.as_bytes())));
    if let Some(quorum_id) = quorum_id
        && let Err(refusal) = check_quorum(&api, &quorum_id)
    {
        return Ok(([(headers::QUORUM_ID, quorum_id.into_owned())], refusal).into_response());
    }
    let Some(position) = position else { return Ok(next.run(request).await) };
    let claim: PositionClaim = position.parse().map_err(|_| {
        let detail = "the header X-Metadata-Position must have the form VERSION[@TIME][/TIMELINE][;refused]";
        ProblemResponse::from_code(ErrorCode::InvalidRequest, detail)
    })?;
    let is_behind = || api.consensus.read(metadata_core::State::version) < claim.position.version;
    if is_behind() {
        if !api.consensus.leader().is_self {
            // A follower can lag. It changes nothing, and the broker ignores its older metadata.
            // But it may reach the broker's version while it serves a pull.
            let is_read = request.method() == Method::GET;
            let response = next.run(request).await;
            let refusal = if is_read && !is_behind() { check_position(&api, claim) } else { None };
            return Ok(refusal.unwrap_or(response));
        }
        api.consensus.linearizable().await?;
    }
    if let Some(refusal) = check_position(&api, claim) {
        return Ok(refusal);
    }
    Ok(next.run(request).await)
}

/// Whether a request has a header that [`check`] reads.
pub(super) fn is_claimed(request: &Request) -> bool {
    [headers::QUORUM_ID, headers::METADATA_POSITION]
        .into_iter()
        .any(|name| request.headers().contains_key(name))
}

fn check_quorum(api: &Api, meant_for: &str) -> ApiResult<()> {
    let reason = match api.consensus.read(metadata_core::State::quorum_id) {
        Some(own) if meant_for.parse().ok() == Some(own) => return Ok(()),
        Some(_) => "belongs to another quorum",
        None if api.consensus.is_recovered() => "has an empty or new database",
        None => "has not applied its log yet",
    };
    let detail = format!(
        "the broker's data belongs to quorum {meant_for}, but this node {reason}; if this persists, start \
         the metadata nodes with their previous databases, or use `dmq metadata recover`"
    );
    Err(ProblemResponse::from_code(ErrorCode::NotReady, detail))
}

/// Returns a refusal if the quorum has lost this change.
fn check_position(api: &Api, claim: PositionClaim) -> Option<Response> {
    if !api.consensus.read_changes(|lineage, recent| lineage.lacks(claim, recent)) {
        return None;
    }
    let detail = format!(
        "the broker has applied metadata version {}, but this quorum has lost that change, so its databases \
         are older copies; start the metadata nodes with their newest databases, or use `dmq metadata recover`",
        claim.position.version
    );
    let refusal = ProblemResponse::from_code(ErrorCode::NotReady, detail);
    Some(([(headers::METADATA_POSITION, claim.position.to_string())], refusal).into_response())
}
