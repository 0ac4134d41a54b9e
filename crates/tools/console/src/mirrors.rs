//! `/api/v1/mirrors`: the state of mirrors, and the changes that do not involve their source.
//!
//! The console never reads a mirror's `--source-config`, because it has no permissions of its own.
//! The lag of such a mirror is therefore unknown.

use std::{sync::Arc, time::Duration};

use access::{Operation, ResourceType};
use axum::{Json, extract::State, http::StatusCode};
use feature_state::schemas::mirroring::fills_registry;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{ErrorCode, Problem, kv::MIRROR_KEYS};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use kafka_client::{Address, Cluster, ForeignCluster};
use metadata_client::CallError;
use mirror::{MirrorError, definition::MirrorDefinition, status::MirrorStatus, store::MirrorStore};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;

use crate::{
    Console,
    login::Caller,
    user_clients::{ClusterUser, call_problem, kafka_options},
};

/// The maximum number of mirrors in a response. Each one needs connections to its source.
const MIRRORS_MAX: usize = 50;

/// The number of mirrors that are read at a time. Users choose the sources, and each source can
/// send a response of the maximum size.
const CONCURRENT_READS: usize = 8;

/// How long to wait for the offsets of both clusters.
const LAG_TIMEOUT: Duration = Duration::from_secs(5);

/// The response of `GET /api/v1/mirrors`.
#[derive(Debug, Serialize)]
pub(crate) struct MirrorList {
    /// Sorted by name.
    mirrors: Vec<MirrorRow>,
    total: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct MirrorRow {
    #[serde(flatten)]
    status: MirrorStatus,
    /// Whether `dmq mirror run` copies the mirror, rather than a broker.
    external: bool,
    /// Whether the source needs a file with TLS settings or a login.
    has_source_config: bool,
}

/// The body of `PATCH /api/v1/mirrors/{name}`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeMirrorRequest {
    stopped: bool,
}

/// `GET /api/v1/mirrors`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    caller: Caller,
) -> Result<Json<MirrorList>, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let store = MirrorStore::new(user.metadata.clone());
    // A list omits the keys that the user may not read, which would look like a cluster without
    // mirrors. A single key is refused instead, whether or not it exists.
    find(&user, &store, "-").await?;
    let definitions = store.definitions().await.map_err(problem)?;
    let target = if definitions.is_empty() { None } else { console.kafka_clients.of(&user).await.ok() };
    let mut rows = Vec::new();
    for (name, definition) in definitions.iter().take(MIRRORS_MAX) {
        rows.push(Box::pin(read(name, &definition.value, &store, target.as_ref())));
    }
    let mirrors: Vec<MirrorRow> =
        stream::iter(rows).buffered(CONCURRENT_READS).try_collect().await.map_err(problem)?;
    Ok(Json(MirrorList { mirrors, total: definitions.len() }))
}

async fn read(
    name: &str,
    definition: &MirrorDefinition,
    store: &MirrorStore,
    target: Option<&Cluster>,
) -> Result<MirrorRow, MirrorError> {
    let has_source_config = definition.source_config.is_some();
    let addresses: Vec<Address> = definition.source.iter().filter_map(|it| it.parse().ok()).collect();
    let source = (!has_source_config).then(|| ForeignCluster::new(addresses, None).client(kafka_options()));
    let with_lag = MirrorStatus::read_with(name, definition, store, source.as_ref().zip(target));
    let status = match timeout(LAG_TIMEOUT, Box::pin(with_lag)).await {
        Ok(status) => status?,
        Err(_) => MirrorStatus {
            source_error: Some(format!("the offsets did not arrive within {} s", LAG_TIMEOUT.as_secs())),
            ..Box::pin(MirrorStatus::read_with(name, definition, store, None)).await?
        },
    };
    Ok(MirrorRow { status, external: definition.external, has_source_config })
}

/// `PATCH /api/v1/mirrors/{name}`: stops or resumes a mirror.
pub(crate) async fn change(
    State(console): State<Arc<Console>>,
    PathParams(name): PathParams<String>,
    caller: Caller,
    JsonBody(request): JsonBody<ChangeMirrorRequest>,
) -> Result<StatusCode, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let store = MirrorStore::new(user.metadata.clone());
    let definition = find(&user, &store, &name).await?.ok_or_else(|| unknown(&name))?;
    store.set_stopped(&name, request.stopped, definition.external).await.map_err(problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /api/v1/mirrors/{name}`: deletes a mirror, but not its topics.
pub(crate) async fn delete(
    State(console): State<Arc<Console>>,
    PathParams(name): PathParams<String>,
    _: NoQueryParams,
    caller: Caller,
) -> Result<StatusCode, ProblemResponse> {
    let user = ClusterUser::of(&console.upstream, caller).await?;
    let store = MirrorStore::new(user.metadata.clone());
    let definition = find(&user, &store, &name).await?.ok_or_else(|| unknown(&name))?;
    if fills_registry(&store, &name, &definition).await.map_err(problem)? {
        let detail = format!(
            "mirror `{name}` fills the schema registry; run `dmq mirror stop {name} --delete`, which also lets \
             the registry accept new versions"
        );
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).into());
    }
    store.delete(&name).await.map_err(problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Reads a definition. A refusal names the permission for all keys of mirrors.
async fn find(
    user: &ClusterUser,
    store: &MirrorStore,
    name: &str,
) -> Result<Option<MirrorDefinition>, Problem> {
    match store.find(name).await {
        Ok(found) => Ok(found.map(|stored| stored.value)),
        Err(MirrorError::Call(CallError::Problem(refusal)))
            if refusal.code == ErrorCode::PermissionDenied =>
        {
            Err(user.denied(Operation::Read, ResourceType::Key, &format!("{MIRROR_KEYS}*")))
        }
        Err(error) => Err(problem(error)),
    }
}

fn unknown(name: &str) -> Problem {
    let detail = format!("there is no mirror `{name}`; `GET /api/v1/mirrors` lists all mirrors");
    Problem::new(ErrorCode::NotFound, detail)
}

fn problem(error: MirrorError) -> Problem {
    match error {
        MirrorError::Call(error) => call_problem(error),
        MirrorError::Request(detail) => Problem::new(ErrorCode::InvalidRequest, detail),
        error => Problem::new(ErrorCode::NotReady, error.to_string()),
    }
}
