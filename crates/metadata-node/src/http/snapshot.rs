//! `GET /api/v1/metadata/snapshot`: the complete metadata for backups.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use http_api::query::ReadQuery;

use super::{api::Api, params::QueryParams, problem_response::ApiResult};

/// Handles `GET_SNAPSHOT`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Response> {
    api.wait_for_consistency(query.consistency).await?;
    let state = api.consensus.read(Clone::clone);
    let json = runtime::blocking::run(move || {
        let records: Vec<_> = state.records().collect();
        Bytes::from(serde_json::to_vec(&records).expect("records can be serialized as JSON"))
    })
    .await;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}
