//! CreateAcls (30), versions 1 to 3: adds ACLs. Adding an ACL that already exists succeeds.

use std::sync::Arc;

use http_api::acls::AlterAclsRequest;
use kafka_wire::messages::{
    CreateAclsRequest, CreateAclsResponse,
    create_acls::{AclCreation, AclCreationResult},
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        acls::{AclFields, alter, check_enabled},
        error_fields,
    },
};

impl Api for CreateAclsRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: CreateAclsRequest) -> CreateAclsResponse {
    let enabled = check_enabled(&context.server);
    let parse = |creation: &AclCreation| {
        enabled.clone()?;
        let fields = AclFields {
            resource_type: creation.resource_type,
            resource_name: &creation.resource_name,
            pattern_type: creation.resource_pattern_type,
            principal: &creation.principal,
            host: &creation.host,
            operation: creation.operation,
            permission: creation.permission_type,
        };
        fields.binding()
    };
    let bindings: Vec<_> = request.creations.iter().map(parse).collect();
    let add: Vec<_> = bindings.iter().filter_map(|binding| binding.as_ref().ok()).cloned().collect();
    let added = if add.is_empty() {
        Ok(())
    } else {
        alter(&context, &AlterAclsRequest { add, remove: Vec::new(), match_all: false }).await.map(|_| ())
    };
    let result = |binding: Result<_, Refusal>| {
        let (error_code, error_message) = error_fields(binding.and_then(|_| added.clone()));
        AclCreationResult { error_code, error_message }
    };
    CreateAclsResponse {
        results: bindings.into_iter().map(result).collect(),
        ..CreateAclsResponse::default()
    }
}

fn authorize(request: CreateAclsRequest, guard: &Guard<'_>) -> Verdict<CreateAclsRequest> {
    if guard.may_change_access() {
        return allowed(request);
    }
    let denied = || AclCreationResult {
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ..AclCreationResult::default()
    };
    let results = request.creations.iter().map(|_| denied()).collect();
    Verdict::Refused(CreateAclsResponse { results, ..CreateAclsResponse::default() })
}
