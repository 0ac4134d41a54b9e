//! `/readyz` and `/metrics`. All processes share the implementation of `/livez`,
//! [`http_server::livez`].

use std::sync::Arc;

use access::{ResourceType, binding::CLUSTER_NAME};
use auth::Permissions;
use axum::{
    Json,
    extract::State,
    http::{StatusCode, header},
    response::IntoResponse,
};
use http_api::{Check, Readiness, routes::ReadyQuery};

use super::{api::Api, params::QueryParams, problem_response::ApiResult, problems};

/// The maximum number of entries that are committed but not yet applied. A node that lags further
/// is not ready, because its state is stale.
const APPLY_LAG_MAX: u64 = 1_000;

/// Handles `READYZ`.
pub(super) async fn readyz(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
    QueryParams(query): QueryParams<ReadyQuery>,
) -> ApiResult<(StatusCode, Json<Readiness>)> {
    let mut checks = vec![leader(&api), recovered(&api), applied(&api), storage(&api)];
    checks.extend(runtime::security::check());
    let mut readiness = Readiness::of(checks);
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    if readiness.ready && !query.verbose {
        readiness.checks.retain(|check| check.degraded);
    }
    if !permissions.sees(ResourceType::Cluster, CLUSTER_NAME) {
        readiness.hide_details();
    }
    Ok((status, Json(readiness)))
}

fn check(name: &str, ok: bool, detail: String) -> Check {
    Check { name: name.to_owned(), ok, detail, degraded: false }
}

fn leader(api: &Api) -> Check {
    let hint = api.consensus.leader();
    let detail = match &hint.leader {
        Some(_) if hint.is_self => format!("this node leads in term {}", hint.term),
        Some(leader) => {
            let url = transport::client_url(&leader.url);
            format!("node {} at {url} leads in term {}", leader.id, hint.term)
        }
        None => format!(
            "no leader is known in term {}: an election is in progress, or too few nodes are reachable and can vote",
            hint.term
        ),
    };
    check("leader", hint.leader.is_some(), detail)
}

fn recovered(api: &Api) -> Check {
    let ok = api.consensus.is_recovered();
    let detail = if ok {
        "all entries from before the last restart have been applied"
    } else {
        "the node has just started and is catching up"
    };
    check("recovered", ok, detail.to_owned())
}

fn applied(api: &Api) -> Check {
    let status = api.consensus.status();
    let lag = status.commit_index.saturating_sub(status.last_applied);
    let detail = format!(
        "applied index {} is {lag} behind commit index {}; the maximum is {APPLY_LAG_MAX}",
        status.last_applied, status.commit_index
    );
    check("applied", lag <= APPLY_LAG_MAX, detail)
}

fn storage(api: &Api) -> Check {
    if !api.consensus.is_running() {
        return check("storage", false, "the Raft core has stopped: the database failed".to_owned());
    }
    match api.consensus.problem() {
        Some(problem) => check("storage", false, problem),
        None => check("storage", true, format!("the {} database accepts writes", api.store.backend())),
    }
}

/// Handles `METRICS`.
pub(super) async fn metrics(State(api): State<Arc<Api>>, permissions: Permissions) -> impl IntoResponse {
    let problems = problems::for_metrics(&api, permissions).await;
    let mut scrape = api.metrics.scrape(&api.consensus, &api.store);
    problems::write_metrics(problems.as_deref(), &mut scrape);
    ([(header::CONTENT_TYPE, runtime::metrics::CONTENT_TYPE)], scrape.finish())
}
