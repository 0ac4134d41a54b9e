//! Refuses brokers whose data belongs to another quorum, or is newer than this quorum's databases.
//! Outdated settings and leaders would delete their records.
//!
//! The errors are temporary: a new member learns the history from its leader, and the broker has to
//! keep running, so that `dmq metadata recover` can read its logs and its metadata.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http_api::{ErrorCode, headers};
use metadata_core::MetadataPosition;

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
    if let Some(position) = position
        && let Some(refusal) = check_position(&api, &position).await?
    {
        return Ok(([(headers::METADATA_POSITION, position.into_owned())], refusal).into_response());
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
async fn check_position(api: &Api, position: &str) -> ApiResult<Option<ProblemResponse>> {
    let position: MetadataPosition = position.parse().map_err(|_| {
        let detail = "the header X-Metadata-Position must have the form VERSION or VERSION@TIME";
        ProblemResponse::from_code(ErrorCode::InvalidRequest, detail)
    })?;
    if position.version > api.consensus.read(metadata_core::State::version) {
        // A follower can lag. It changes nothing, and the broker ignores its older metadata.
        if !api.consensus.leader().is_self {
            return Ok(None);
        }
        api.consensus.linearizable().await?;
    }
    if !api.consensus.read_changes(|changes| changes.lacks(position)) {
        return Ok(None);
    }
    let detail = format!(
        "the broker has applied metadata version {}, but this quorum has lost that change, so its databases \
         are older copies; start the metadata nodes with their newest databases, or use `dmq metadata recover`",
        position.version
    );
    Ok(Some(ProblemResponse::from_code(ErrorCode::NotReady, detail)))
}
