//! DeleteAcls (31), versions 1 to 3: deletes the ACLs that match filters, and returns them.

use std::sync::Arc;

use access::{AclBinding, AclFilter};
use http_api::acls::AlterAclsRequest;
use kafka_wire::messages::{
    DeleteAclsRequest, DeleteAclsResponse,
    delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl},
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        acls::{FilterFields, alter, check_enabled},
    },
};

impl Api for DeleteAclsRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let enabled = check_enabled(&context.server);
    let parse = |filter: &DeleteAclsFilter| {
        enabled.clone()?;
        let fields = FilterFields {
            resource_type: filter.resource_type_filter,
            resource_name: filter.resource_name_filter.as_deref(),
            pattern_type: filter.pattern_type_filter,
            principal: filter.principal_filter.as_deref(),
            host: filter.host_filter.as_deref(),
            operation: filter.operation,
            permission: filter.permission_type,
        };
        fields.filter()
    };
    let filters: Vec<_> = request.filters.iter().map(parse).collect();
    let remove: Vec<_> = filters.iter().flatten().flatten().cloned().collect();
    let removed = if remove.is_empty() {
        Ok(Vec::new())
    } else {
        // In this protocol, a client sets each field to ANY explicitly.
        let match_all = remove.iter().any(AclFilter::matches_all);
        let request = AlterAclsRequest { add: Vec::new(), remove, match_all };
        alter(&context, &request).await.map(|response| response.removed)
    };
    // The response contains one list for each filter that was sent.
    let mut removed = removed.map(Vec::into_iter);
    let results = filters.into_iter().map(|filter| {
        if filter?.is_none() {
            return Ok(Vec::new());
        }
        match &mut removed {
            Ok(lists) => Ok(lists.next().unwrap_or_default()),
            Err(refusal) => Err(refusal.clone()),
        }
    });
    DeleteAclsResponse { filter_results: results.map(result).collect(), ..DeleteAclsResponse::default() }
}

fn result(removed: Result<Vec<AclBinding>, Refusal>) -> DeleteAclsFilterResult {
    match removed {
        Ok(acls) => DeleteAclsFilterResult {
            matching_acls: acls.into_iter().map(matching_acl).collect(),
            ..DeleteAclsFilterResult::default()
        },
        Err(refusal) => DeleteAclsFilterResult {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..DeleteAclsFilterResult::default()
        },
    }
}

fn matching_acl(acl: AclBinding) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE,
        error_message: None,
        resource_type: acl.resource_type.code(),
        resource_name: acl.resource_name,
        pattern_type: acl.pattern_type.code(),
        principal: acl.principal.into(),
        host: acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    }
}

fn authorize(request: DeleteAclsRequest, guard: &Guard<'_>) -> Verdict<DeleteAclsRequest> {
    if guard.may_change_access() {
        return allowed(request);
    }
    let denied = || DeleteAclsFilterResult {
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let filter_results = request.filters.iter().map(|_| denied()).collect();
    Verdict::Refused(DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() })
}
