//! The requests with which `dmq backup` copies and restores the key-value store.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use http_api::{
    backups::KeyRevision,
    kv::{KeyInfo, KeyList},
    paths,
    query::Consistency,
};
use http_server::JsonBody;
use metadata_core::kv::KvCommand;
use runtime::blocking;

use super::client::KvClient;
use crate::http::{
    api::Api,
    params::NoQueryParams,
    problem_response::ApiResult,
    responses::{KvWriteProblems, ReadProblems},
};

/// Get a snapshot of the key-value store
///
/// Returns all keys with their owners at one revision, with every change that was acknowledged
/// before the request.
#[utoipa::path(
    get, operation_id = "getKeySnapshot", path = paths::KEY_SNAPSHOT, tag = "key-value store",
    responses((status = 200, body = KeyList), ReadProblems)
)]
pub(crate) async fn key_snapshot(State(api): State<Arc<Api>>) -> ApiResult<Response> {
    api.wait_for_consistency(Consistency::Linearizable).await?;
    let store = api.consensus.read_keys(|store, _| store.clone());
    let json = blocking::run(move || {
        let keys = store
            .with_prefix("")
            .map(|(key, entry)| KeyInfo { owner: Some(entry.owner.clone()), ..KeyInfo::new(key, entry) })
            .collect();
        let list = KeyList { keys, next: None, revision: store.revision(), stale_ms: None };
        serde_json::to_vec(&list).expect("keys can be serialized as JSON")
    })
    .await;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

/// Raise the revision of the key-value store
///
/// Subsequent changes get revisions above the given one, and clients that follow changes must read
/// all keys again. A revision below the current one has no effect.
#[utoipa::path(
    post, operation_id = "raiseKeyRevision", path = paths::KEY_REVISION, tag = "key-value store",
    request_body = KeyRevision,
    responses((status = 200, body = KeyRevision), ReadProblems, KvWriteProblems)
)]
pub(crate) async fn raise_revision(
    client: KvClient,
    _: NoQueryParams,
    JsonBody(request): JsonBody<KeyRevision>,
) -> ApiResult<Json<KeyRevision>> {
    let (_, revision) = client.change(KvCommand::RaiseRevision { revision: request.revision }).await?;
    Ok(Json(KeyRevision { revision: revision.max(request.revision) }))
}
