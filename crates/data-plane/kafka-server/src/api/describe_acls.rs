//! DescribeAcls (29), versions 1 to 3: returns the ACLs that match a filter, grouped by resource. A
//! cluster without users responds like Kafka without an authorizer.

use std::{collections::BTreeMap, sync::Arc};

use access::AclBinding;
use kafka_wire::messages::{
    DescribeAclsRequest, DescribeAclsResponse,
    describe_acls::{AclDescription, DescribeAclsResource},
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        acls::{FilterFields, check_enabled},
    },
};
use crate::cost::LISTED_BYTES;

impl Api for DescribeAclsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::Describe), "Describe on the cluster");
    const COST: Cost<Self> = Cost { state_bytes, ..Cost::READS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeAclsRequest) -> DescribeAclsResponse {
    match find(&context, &request) {
        Ok(acls) => DescribeAclsResponse { resources: group(acls), ..DescribeAclsResponse::default() },
        Err(refusal) => DescribeAclsResponse {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..DescribeAclsResponse::default()
        },
    }
}

fn find(context: &RequestContext, request: &DescribeAclsRequest) -> Result<Vec<AclBinding>, Refusal> {
    check_enabled(&context.server)?;
    let fields = FilterFields {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter.as_deref(),
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter.as_deref(),
        host: request.host_filter.as_deref(),
        operation: request.operation,
        permission: request.permission_type,
    };
    let Some(filter) = fields.filter()? else { return Ok(Vec::new()) };
    let mut acls = context.server.image.read(|state| state.access().acls().matching(&filter));
    // Kafka clients do not recognize these resource types.
    acls.retain(|acl| !matches!(acl.resource_type, ResourceType::Key | ResourceType::Subject));
    Ok(acls)
}

fn group(acls: Vec<AclBinding>) -> Vec<DescribeAclsResource> {
    let mut resources: BTreeMap<_, Vec<AclDescription>> = BTreeMap::new();
    for acl in acls {
        let resource = (acl.resource_type, acl.resource_name, acl.pattern_type);
        resources.entry(resource).or_default().push(AclDescription {
            principal: acl.principal.into(),
            host: acl.host,
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        });
    }
    let resource = |((resource_type, resource_name, pattern_type), acls): (
        (ResourceType, _, access::PatternType),
        _,
    )| {
        DescribeAclsResource {
            resource_type: resource_type.code(),
            resource_name,
            pattern_type: pattern_type.code(),
            acls,
        }
    };
    resources.into_iter().map(resource).collect()
}

fn authorize(request: DescribeAclsRequest, guard: &Guard<'_>) -> Verdict<DescribeAclsRequest> {
    if guard.cluster(Operation::Describe) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(DescribeAclsResponse { error_code, ..Default::default() })
}

fn state_bytes(_: &DescribeAclsRequest, context: &RequestContext) -> usize {
    LISTED_BYTES * context.server.image.read(|state| state.access().acls().len())
}
