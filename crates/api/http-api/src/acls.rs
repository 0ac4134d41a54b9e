//! ACLs: `/api/v1/metadata/acls`.

use std::net::IpAddr;

use access::{AclBinding, AclFilter, Acls, Identity, Operation, Policy, Reason, ResourceType};
use common::{MetadataVersion, PrincipalName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::users::UserInfo;

/// The ACLs that match a filter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AclList {
    /// The ACLs, sorted by principal and resource.
    pub acls: Vec<AclBinding>,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
    /// `security.authorization` of the node that responds: `off`, `report` or `enforce`.
    #[serde(default)]
    #[schema(example = "enforce")]
    pub authorization: String,
    /// `security.superUsers` of this node. These users need no ACLs.
    #[serde(default)]
    pub super_users: Vec<PrincipalName>,
}

/// Asks whether a user may perform an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessQuestion {
    /// The sender of the request.
    pub user: PrincipalName,
    /// The operation that the request needs permission for.
    pub operation: Operation,
    /// The kind of thing that the request names.
    pub resource_type: ResourceType,
    /// The exact name of the resource, not a pattern.
    pub name: String,
    /// The address of the client.
    pub host: IpAddr,
}

/// The answer to an [`AccessQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AccessAnswer {
    /// The decision if permissions are enforced.
    pub allowed: bool,
    /// The deciding rule in words, or the command that adds a missing one.
    pub reason: String,
    /// The ACL that decides, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acl: Option<AclBinding>,
}

impl AclList {
    /// Decides as the nodes do. The list must have all ACLs. Roles from OIDC tokens are unknown.
    pub fn answer(&self, users: &[UserInfo], question: &AccessQuestion) -> AccessAnswer {
        let AccessQuestion { user, operation, resource_type, name, host } = question;
        let mut acls = Acls::default();
        for acl in &self.acls {
            acls.insert(acl);
        }
        let roles = users.iter().find(|it| it.name == *user).map_or(&[][..], |it| it.roles.as_slice());
        let policy = Policy { super_users: self.super_users.iter().cloned().collect(), ..Policy::default() };
        let identity = Identity { name: user, roles, host: *host };
        let decision = access::explain(&policy, &acls, identity, *operation, *resource_type, name);
        let (mut reason, acl) = match decision.reason {
            Reason::Acl(acl) => (acl.to_binding().sentence(), Some(acl.to_binding())),
            Reason::SuperUser => (format!("{} is in `security.superUsers`", user.user()), None),
            Reason::NoMatchingAcl | Reason::NoAclForResource => {
                let command = access::grant_command(user.as_str(), *operation, *resource_type, name);
                (format!("no ACL allows it; add one with `{command}`"), None)
            }
        };
        if !decision.is_allowed && matches!(self.authorization.as_str(), "off" | "report") {
            reason +=
                &format!(" (not enforced, because `security.authorization` is `{}`)", self.authorization);
        }
        AccessAnswer { allowed: decision.is_allowed, reason, acl }
    }
}

/// Adds and removes ACLs in one step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterAclsRequest {
    /// ACLs to add. ACLs that already exist are left unchanged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<AclBinding>,
    /// Filters for ACLs to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<AclFilter>,
    /// Allows a filter without conditions, which removes all ACLs, including those that deny.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub match_all: bool,
}

impl AlterAclsRequest {
    /// Returns the request that adds or removes exactly these ACLs.
    pub fn of(acls: &[AclBinding], is_removal: bool) -> Self {
        if is_removal {
            Self { remove: acls.iter().map(AclFilter::exactly).collect(), ..Self::default() }
        } else {
            Self { add: acls.to_vec(), ..Self::default() }
        }
    }
}

/// The removed ACLs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlterAclsResponse {
    /// For each filter, the ACLs that it matched.
    pub removed: Vec<Vec<AclBinding>>,
    /// Metadata version after the change. A broker enforces the change once it reaches this
    /// version.
    pub metadata_version: MetadataVersion,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_answer_names_the_rule_that_decides() {
        let acl = |principal: &str, name: &str, pattern: &str, permission: &str| {
            json!({"principal": principal, "resourceType": "TOPIC", "resourceName": name,
                   "patternType": pattern, "operation": "WRITE", "permission": permission})
        };
        let acls = [
            acl("Role:shop", "orders", "PREFIXED", "ALLOW"),
            acl("User:ann", "orders-eu", "LITERAL", "DENY"),
        ];
        let list = json!({"acls": acls, "metadataVersion": 1, "authorization": "enforce", "superUsers": ["User:root"]});
        let list: AclList = serde_json::from_value(list).unwrap();
        let ann = json!([{"name": "User:ann", "credentials": [], "tokens": [], "roles": ["Role:shop"]}]);
        let users: Vec<UserInfo> = serde_json::from_value(ann).unwrap();
        let ask = |list: &AclList, user: &str, name: &str| {
            let question = AccessQuestion {
                user: PrincipalName::of_user(user).unwrap(),
                operation: Operation::Write,
                resource_type: ResourceType::Topic,
                name: name.to_owned(),
                host: [127, 0, 0, 1].into(),
            };
            let answer = list.answer(&users, &question);
            format!("{}: {}", answer.allowed, answer.reason)
        };
        let by_role = "true: users with the role shop may write to topics that begin with orders";
        assert_eq!(ask(&list, "ann", "orders-us"), by_role);
        assert_eq!(ask(&list, "ann", "orders-eu"), "false: ann may not write to the topic orders-eu");
        assert_eq!(ask(&list, "root", "orders-eu"), "true: root is in `security.superUsers`");
        assert_eq!(ask(&list, "bob", "a"), "false: no ACL allows it; add one with `dmq allow bob produce a`");
        let reporting = AclList { authorization: "report".to_owned(), ..list };
        assert!(ask(&reporting, "bob", "a").contains("not enforced"));
    }
}
