//! Converts ACLs to and from Kafka's request fields, and applies ACL changes.

use access::{
    AclBinding, AclFilter, AclPrincipal, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use http_api::acls::{AlterAclsRequest, AlterAclsResponse};
use kafka_wire::ErrorCode;
use metadata_client::api;
use settings::services_json::AuthorizationMode;

use super::{METADATA_WAIT, Refusal, RequestContext};
use crate::{Server, errors};

/// The filter code that matches any value of a field.
const ANY: i8 = 1;

/// Rejects ACL requests if permissions are not checked and the cluster has no users. Tools such as
/// MirrorMaker then continue without ACLs.
pub(crate) fn check_enabled(server: &Server) -> Result<(), Refusal> {
    let is_checked = server.authorizer().mode() != AuthorizationMode::Off;
    if !is_checked && server.image.read(|state| state.access().users().is_empty()) {
        let detail = "the cluster has no users, and all clients have all permissions; create a user first";
        return Err(Refusal::new(ErrorCode::SECURITY_DISABLED, detail));
    }
    Ok(())
}

/// The fields of an ACL in a request. Each request has its own type for them, but the fields are
/// the same.
pub(crate) struct AclFields<'a> {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: &'a str,
    pub(crate) pattern_type: i8,
    pub(crate) principal: &'a str,
    pub(crate) host: &'a str,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl AclFields<'_> {
    /// Returns the ACL if it is valid.
    pub(crate) fn binding(&self) -> Result<AclBinding, Refusal> {
        let binding = AclBinding {
            resource_type: known("resource type", self.resource_type, ResourceType::from_code)?,
            resource_name: self.resource_name.to_owned(),
            pattern_type: known("pattern type", self.pattern_type, PatternType::from_code)?,
            principal: principal(self.principal)?,
            host: self.host.to_owned(),
            operation: known("operation", self.operation, Operation::from_code)?,
            permission: known("permission type", self.permission, Permission::from_code)?,
        };
        binding.validate().map_err(|error| invalid(error.to_string()))?;
        Ok(binding)
    }
}

/// The fields of a filter in a request.
pub(crate) struct FilterFields<'a> {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: Option<&'a str>,
    pub(crate) pattern_type: i8,
    pub(crate) principal: Option<&'a str>,
    pub(crate) host: Option<&'a str>,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl FilterFields<'_> {
    /// Returns the filter if it is valid. Returns `None` if the filter cannot match because no ACL
    /// can have its principal. As in Kafka, this is not an error.
    pub(crate) fn filter(&self) -> Result<Option<AclFilter>, Refusal> {
        let filter = AclFilter {
            resource_type: known_or_any("resource type", self.resource_type, ResourceType::from_code)?,
            resource_name: self.resource_name.map(str::to_owned),
            pattern_type: known("pattern type", self.pattern_type, PatternFilter::from_code)?,
            principal: None,
            host: self.host.map(str::to_owned),
            operation: known_or_any("operation", self.operation, Operation::from_code)?,
            permission: known_or_any("permission type", self.permission, Permission::from_code)?,
        };
        let principal = self.principal.map(principal).transpose().ok();
        Ok(principal.map(|principal| AclFilter { principal, ..filter }))
    }
}

/// Changes ACLs and waits until this broker has received the change.
pub(crate) async fn alter(
    context: &RequestContext,
    request: &AlterAclsRequest,
) -> Result<AlterAclsResponse, Refusal> {
    let altered = context.call_controller(api::alter_acls(request)).await;
    let altered =
        altered.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
    let known =
        context.server.image.wait_for(|state| (state.version() >= altered.metadata_version).then_some(()));
    let _ = tokio::time::timeout(METADATA_WAIT, known).await;
    Ok(altered)
}

fn principal(text: &str) -> Result<AclPrincipal, Refusal> {
    text.parse().map_err(|error| invalid(format!("principal `{text}`: {error}")))
}

fn known<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, Refusal> {
    from_code(code).ok_or_else(|| invalid(format!("unrecognized ACL {field}: {code}")))
}

fn known_or_any<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<Option<T>, Refusal> {
    if code == ANY { Ok(None) } else { known(field, code, from_code).map(Some) }
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIELDS: AclFields<'_> = AclFields {
        resource_type: 2,
        resource_name: "orders",
        pattern_type: 3,
        principal: "User:alice",
        host: "*",
        operation: 3,
        permission: 3,
    };

    #[test]
    fn acls_must_be_specific() {
        let binding = FIELDS.binding().unwrap();
        assert_eq!((binding.resource_type, binding.operation), (ResourceType::Topic, Operation::Read));
        for fields in [
            AclFields { resource_type: ANY, ..FIELDS },
            AclFields { pattern_type: 2, ..FIELDS },
            AclFields { operation: 0, ..FIELDS },
            AclFields { permission: ANY, ..FIELDS },
            AclFields { principal: "alice", ..FIELDS },
            AclFields { resource_name: "", ..FIELDS },
            AclFields { resource_type: 4, ..FIELDS },
        ] {
            assert_eq!(fields.binding().unwrap_err().code, ErrorCode::INVALID_REQUEST);
        }
    }

    #[test]
    fn filters_can_match_everything_or_nothing() {
        let all = FilterFields {
            resource_type: ANY,
            resource_name: None,
            pattern_type: ANY,
            principal: None,
            host: None,
            operation: ANY,
            permission: ANY,
        };
        assert_eq!(all.filter().unwrap(), Some(AclFilter::default()));
        assert_eq!(FilterFields { principal: Some("*"), ..all }.filter().unwrap(), None);
        let unknown = FilterFields { operation: 99, ..all };
        assert_eq!(unknown.filter().unwrap_err().code, ErrorCode::INVALID_REQUEST);
    }
}
