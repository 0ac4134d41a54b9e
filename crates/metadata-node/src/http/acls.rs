//! ACLs.

use std::sync::Arc;

use access::{AclBinding, AclFilter, limits::ACL_FILTERS_PER_REQUEST_MAX};
use axum::{Json, extract::State};
use http_api::{
    ErrorCode, Problem,
    acls::{AclList, AlterAclsRequest, AlterAclsResponse},
    query::Consistency,
};
use http_server::JsonBody;
use metadata_core::{Command, Rejection};

use super::{api::Api, params::QueryParams, problem_response::ApiResult, proposer::Proposer};

/// Handles `LIST_ACLS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(filter): QueryParams<AclFilter>,
) -> ApiResult<Json<AclList>> {
    api.wait_for_consistency(Consistency::Local).await?;
    let list = api.consensus.read(|state| AclList {
        acls: state.access().acls().matching(&filter),
        metadata_version: state.version(),
        authorization: api.authorizer.mode().as_str().to_owned(),
        super_users: api.authorizer.super_users().cloned().collect(),
    });
    Ok(Json(list))
}

/// Handles `ALTER_ACLS`.
pub(super) async fn alter(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    JsonBody(request): JsonBody<AlterAclsRequest>,
) -> ApiResult<Json<AlterAclsResponse>> {
    let AlterAclsRequest { add, remove, match_all } = request;
    if remove.len() > ACL_FILTERS_PER_REQUEST_MAX {
        let value = remove.len() as u64;
        let bound = ACL_FILTERS_PER_REQUEST_MAX as u64;
        return Err(
            Rejection::LimitExceeded { what: "filters of one request".to_owned(), value, bound }.into()
        );
    }
    if !match_all && remove.iter().any(AclFilter::matches_all) {
        let detail = "`remove` has a filter without conditions, which would remove all ACLs, including those \
                      that deny; add a condition such as `principal`, or send `\"matchAll\": true`";
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "remove").into());
    }
    // The command contains the ACLs rather than the filters, so that the history shows what was
    // removed.
    let removed: Vec<Vec<AclBinding>> = if remove.is_empty() {
        Vec::new()
    } else {
        api.wait_for_consistency(Consistency::Linearizable).await?;
        api.consensus.read(|state| remove.iter().map(|it| state.access().acls().matching(it)).collect())
    };
    let command = Command::AlterAcls { added: add, removed: removed.concat() };
    let (_, metadata_version) = proposer.propose(command).await?;
    Ok(Json(AlterAclsResponse { removed, metadata_version }))
}
