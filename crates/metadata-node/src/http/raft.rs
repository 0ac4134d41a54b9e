//! `GET /api/v1/raft/status`, `/log`, `/events` and `/terms`: the Raft state of this node.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{
    RaftLogEntry, RaftState, RaftStatus,
    query::{RAFT_LOG_LIMIT_MAX, RAFT_TERMS_LIMIT_MAX, RaftEventsQuery, RaftLogQuery, RaftTermsQuery},
    raft::{RaftEvent, RaftLogKind, RaftTerm, StorageKind},
};
use serde_json::Value;

use super::{
    api::Api,
    history::{INDEX_MAX, limit, parsed},
    params::QueryParams,
    problem_response::ApiResult,
};
use crate::raft::Role;

/// Handles `GET_RAFT_STATUS`.
pub(super) async fn status(State(api): State<Arc<Api>>) -> Json<RaftStatus> {
    Json(current_status(&api))
}

/// Handles `GET_RAFT_LOG`.
pub(super) async fn log(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<RaftLogQuery>,
) -> ApiResult<Json<Vec<RaftLogEntry>>> {
    let limit = limit(query.limit, RAFT_LOG_LIMIT_MAX)?;
    let newest_from = || {
        let last = api.consensus.status().last_log_index;
        (last + 1).saturating_sub(u64::try_from(limit).unwrap_or(u64::MAX))
    };
    let from = query.from.unwrap_or_else(newest_from).min(INDEX_MAX);
    let entries = api.consensus.log_entries(from, limit).await?;
    let shown = entries.into_iter().map(|entry| {
        Ok(RaftLogEntry {
            index: entry.index,
            term: entry.term,
            kind: match entry.kind {
                "blank" => RaftLogKind::Blank,
                "membership" => RaftLogKind::Membership,
                _ => RaftLogKind::Command,
            },
            payload: without_keys(parsed(entry.payload.as_deref())?),
        })
    });
    shown.collect::<ApiResult<_>>().map(Json)
}

/// Handles `GET_RAFT_EVENTS`.
pub(super) async fn events(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<RaftEventsQuery>,
) -> Json<Vec<RaftEvent>> {
    Json(api.consensus.election_events(query.since))
}

/// Handles `GET_RAFT_TERMS`.
pub(super) async fn terms(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<RaftTermsQuery>,
) -> ApiResult<Json<Vec<RaftTerm>>> {
    let limit = limit(query.limit, RAFT_TERMS_LIMIT_MAX)?;
    let mut terms = api.consensus.election_terms();
    terms.truncate(limit);
    Ok(Json(terms))
}

/// Redacts key-value commands from a log entry, because reading keys requires a separate
/// permission.
fn without_keys(mut payload: Value) -> Value {
    if let Some(command) = payload.get_mut("kv") {
        *command = Value::Null;
    }
    payload
}

pub(super) fn current_status(api: &Api) -> RaftStatus {
    let status = api.consensus.status();
    RaftStatus {
        node_id: status.node_id,
        state: match status.role {
            Role::Leader => RaftState::Leader,
            Role::Follower => RaftState::Follower,
            Role::Candidate => RaftState::Candidate,
            Role::Learner => RaftState::Learner,
        },
        is_leader: status.role == Role::Leader && status.leader_id == Some(status.node_id),
        current_term: status.current_term,
        leader_id: status.leader_id,
        commit_index: status.commit_index,
        last_applied: status.last_applied,
        metadata_version: status.metadata_version,
        last_log_index: status.last_log_index,
        snapshot_index: status.snapshot_index,
        purged_index: status.purged_index,
        members: status.members,
        replication: status.replication,
        contacts: status.contacts,
        storage: if status.storage == "postgres" { StorageKind::Postgres } else { StorageKind::Sqlite },
        problem: status.problem,
        slow_commit_ms: api.store.gauges().slow_commit_ms(),
        certificates: runtime::security::check().filter(|check| check.degraded),
        lost_databases: status.lost_databases,
        state_digest: format!("{:016x}", status.state_digest.0),
        state_digest_index: status.state_digest.1,
    }
}
