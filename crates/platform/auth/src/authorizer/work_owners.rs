//! The current permissions of a [`WorkOwner`].
//!
//! Background work continues while its owner could still send the request that does the same.

use std::sync::Arc;

use access::{Operation, ResourceType, User, WorkOwner, grant_command};
use settings::services_json::AuthorizationMode;

use super::{Authorizer, Permissions};
use crate::ClientSession;

impl Authorizer {
    /// Returns the permissions of an owner, even if the user was deleted.
    pub fn owner_permissions(self: &Arc<Self>, owner: &WorkOwner) -> Permissions {
        self.permissions(&ClientSession::of_work_owner(owner))
    }

    /// Checks that an owner still exists and may perform `operation` on a resource. A refusal is
    /// not audited, because paused work repeats the check.
    ///
    /// # Errors
    /// Returns the reason for which the work must pause.
    pub fn check_owner(
        self: &Arc<Self>,
        owner: &WorkOwner,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Result<(), String> {
        if self.mode == AuthorizationMode::Off {
            return Ok(());
        }
        let user = &owner.principal;
        let can_log_in = |user: &User| !user.credentials.is_empty() || !user.tokens.is_empty();
        if owner.has_stored_login && !self.rules().users.get(user).is_some_and(can_log_in) {
            return Err(format!("the owner {user} was deleted"));
        }
        let permissions = self.owner_permissions(owner);
        let is_allowed = match self.mode {
            // This lists the missing permission in `dmq acl would-refuse`.
            AuthorizationMode::Report => permissions.allow(operation, resource_type, name),
            _ => permissions.with_gate(|gate| gate.sees(operation, resource_type, name)),
        };
        if is_allowed {
            return Ok(());
        }
        let command = grant_command(user.as_str(), operation, resource_type, name);
        let kind = resource_type.to_string().to_lowercase();
        Err(format!("the owner {user} lacks {operation} on {kind} `{name}`, which `{command}` grants"))
    }
}

#[cfg(test)]
mod tests {
    use access::{AclBinding, PatternType, Permission, RoleName};
    use settings::services_json::SecurityConfig;

    use super::*;
    use crate::authorizer::AccessRules;

    #[test]
    fn work_needs_an_existing_owner_with_the_permission() {
        let mut rules = AccessRules::default();
        rules.acls.insert(&AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: "mail".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "Role:staff".parse().unwrap(),
            host: "10.0.0.7".to_owned(),
            operation: Operation::Write,
            permission: Permission::Allow,
        });
        let check = |authorization, owner: &WorkOwner| {
            let security = SecurityConfig { authorization, ..SecurityConfig::default() };
            let rules = rules.clone();
            let authorizer = Arc::new(Authorizer::new(&security, move || rules.clone()).unwrap());
            authorizer.check_owner(owner, Operation::Write, ResourceType::Topic, "mail")
        };
        let staff = WorkOwner {
            principal: "User:eve".parse().unwrap(),
            address: "10.0.0.7".parse().unwrap(),
            roles: vec![RoleName::new("staff").unwrap()],
            has_stored_login: false,
        };
        assert_eq!(check(AuthorizationMode::Enforce, &staff), Ok(()));

        let elsewhere = WorkOwner { address: "10.0.0.8".parse().unwrap(), ..staff.clone() };
        let reason = check(AuthorizationMode::Enforce, &elsewhere).unwrap_err();
        assert!(reason.contains("dmq allow eve produce mail"), "{reason}");
        assert_eq!(check(AuthorizationMode::Report, &elsewhere), Ok(()));

        let deleted = WorkOwner { has_stored_login: true, ..staff };
        assert_eq!(
            check(AuthorizationMode::Enforce, &deleted).unwrap_err(),
            "the owner User:eve was deleted"
        );
        assert_eq!(check(AuthorizationMode::Off, &deleted), Ok(()));
    }
}
