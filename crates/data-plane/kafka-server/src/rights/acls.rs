//! DescribeAcls, CreateAcls and DeleteAcls.

use kafka_wire::{
    ErrorCode,
    messages::{
        CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
        create_acls::AclCreationResult, delete_acls::DeleteAclsFilterResult,
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

impl Guarded for CreateAclsRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.may_change_access() {
            return allowed(self);
        }
        let denied = || AclCreationResult { error_code: DENIED, ..AclCreationResult::default() };
        let results = self.creations.iter().map(|_| denied()).collect();
        Verdict::Refused(CreateAclsResponse { results, ..CreateAclsResponse::default() })
    }
}

impl Guarded for DeleteAclsRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.may_change_access() {
            return allowed(self);
        }
        let denied = || DeleteAclsFilterResult { error_code: DENIED, ..DeleteAclsFilterResult::default() };
        let filter_results = self.filters.iter().map(|_| denied()).collect();
        Verdict::Refused(DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() })
    }
}
