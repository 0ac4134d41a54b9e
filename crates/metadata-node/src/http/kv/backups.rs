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
    query::Consistency,
};
use http_server::JsonBody;
use metadata_core::kv::KvCommand;
use runtime::blocking;

use super::client::KvClient;
use crate::http::{api::Api, params::NoQueryParams, problem_response::ApiResult};

/// Handles `GET_KEY_SNAPSHOT`.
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

/// Handles `RAISE_KEY_REVISION`.
pub(crate) async fn raise_revision(
    client: KvClient,
    _: NoQueryParams,
    JsonBody(request): JsonBody<KeyRevision>,
) -> ApiResult<Json<KeyRevision>> {
    let (_, revision) = client.change(KvCommand::RaiseRevision { revision: request.revision }).await?;
    Ok(Json(KeyRevision { revision: revision.max(request.revision) }))
}
