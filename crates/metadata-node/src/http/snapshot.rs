//! `GET /api/v1/metadata/snapshot`: the complete metadata for backups.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use http_api::{paths, query::ReadQuery};

use super::{api::Api, params::QueryParams, problem_response::ApiResult, responses::ReadProblems};

/// Get a snapshot of the metadata
///
/// Returns the same records as a Raft snapshot: settings, users with their password-derived keys,
/// ACLs, quotas and topics. The first record is a header.
#[utoipa::path(
    get, operation_id = "getSnapshot", path = paths::SNAPSHOT, tag = "cluster", params(ReadQuery),
    responses((status = 200, body = Vec<serde_json::Value>), ReadProblems)
)]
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
