//! Restores users, roles and ACLs without ever granting more access than the backup has.
//!
//! The changes that restrict access come first, and the first failure stops the restoration.

use std::collections::BTreeSet;

use access::{
    AclBinding, Permission, RoleName,
    scram::{ScramCredential, ScramKeys},
};
use http_api::{acls::AlterAclsRequest, users::SetCredentialRequest};
use metadata_client::{CallError, api};
use metadata_core::Record;

use super::{history::RestoreHistory, options::BackupPart};
use crate::{BackupError, controllers::Controllers};

/// The number of ACLs that are created with one request.
const ACLS_PER_REQUEST: usize = 500;

/// The reason why a backup with unknown kinds of ACLs is refused.
pub(super) const UNKNOWN_ACLS: &str =
    "this version cannot read all ACLs of the backup; use the version that created it";

/// A request that restores permissions. It can be repeated.
#[derive(Debug, PartialEq, Eq)]
enum PermissionChange {
    Acls(Vec<AclBinding>),
    Role(String, RoleName),
    Password(String, ScramCredential),
}

/// Restores the permissions. Returns descriptions of the parts that were omitted on purpose.
pub(super) async fn restore(
    controllers: &Controllers,
    records: &[Record],
    history: &RestoreHistory,
) -> Result<Vec<String>, BackupError> {
    if history.skips(BackupPart::Permissions)
        || !records.iter().any(|record| matches!(record, Record::Acl { .. } | Record::User { .. }))
    {
        return Ok(Vec::new());
    }
    let users = controllers.metadata.call(&api::users()).await?;
    let with_login = users.iter().filter(|user| !user.credentials.is_empty() || !user.tokens.is_empty());
    let with_login: BTreeSet<&str> = with_login.map(|user| user.name.user()).collect();
    let mut skipped = Vec::new();
    for change in ordered_changes(records, &with_login, &mut skipped)? {
        let sent = change.send(controllers).await;
        sent.map_err(|error| BackupError::Request(format!("cannot restore users and ACLs: {error}")))?;
    }
    history.add(controllers, BackupPart::Permissions).await?;
    Ok(skipped)
}

/// Adds the DENY ACLs of topics that are restored without the other permissions.
pub(super) async fn deny(controllers: &Controllers, denials: &[AclBinding]) -> Result<(), BackupError> {
    for acls in denials.chunks(ACLS_PER_REQUEST) {
        let sent = PermissionChange::Acls(acls.to_vec()).send(controllers).await;
        sent.map_err(|error| BackupError::Request(format!("cannot restore users and ACLs: {error}")))?;
    }
    Ok(())
}

/// Returns the changes in an order that is safe to interrupt. Roles come before passwords, because
/// DENY ACLs can apply to them. The users in `with_login` keep their passwords.
fn ordered_changes(
    records: &[Record],
    with_login: &BTreeSet<&str>,
    skipped: &mut Vec<String>,
) -> Result<Vec<PermissionChange>, BackupError> {
    let mut denied = Vec::new();
    let mut allowed = Vec::new();
    let mut expected_acls = 0;
    let mut users = Vec::new();
    for record in records {
        match record {
            Record::Header { acls, .. } => expected_acls = *acls,
            Record::Acl { acl } if acl.permission == Permission::Deny => denied.push(acl.clone()),
            Record::Acl { acl } => allowed.push(acl.clone()),
            Record::User { name, user } => {
                let name = name.user();
                users.extend(
                    user.roles.iter().map(|role| PermissionChange::Role(name.to_owned(), role.clone())),
                );
                if with_login.contains(name) {
                    skipped.push(format!("user `{name}` exists and keeps its passwords and API tokens"));
                    continue;
                }
                let (removed, complete): (Vec<_>, Vec<_>) =
                    user.credentials.iter().cloned().partition(|it| it.secret == ScramKeys::default());
                users.extend(complete.into_iter().map(|it| PermissionChange::Password(name.to_owned(), it)));
                if !removed.is_empty() {
                    skipped.push(format!("the backup has no password for user `{name}`"));
                }
                if !user.tokens.is_empty() {
                    skipped.push(format!("user `{name}` needs new API tokens"));
                }
            }
            _ => {}
        }
    }
    if denied.len() + allowed.len() < expected_acls {
        return Err(BackupError::Request(UNKNOWN_ACLS.to_owned()));
    }
    let request = |acls: &[AclBinding]| PermissionChange::Acls(acls.to_vec());
    let mut changes: Vec<_> = denied.chunks(ACLS_PER_REQUEST).map(request).collect();
    changes.extend(users);
    changes.extend(allowed.chunks(ACLS_PER_REQUEST).map(request));
    Ok(changes)
}

impl PermissionChange {
    async fn send(self, controllers: &Controllers) -> Result<(), CallError> {
        let metadata = &controllers.metadata;
        match self {
            Self::Acls(add) => {
                let request = AlterAclsRequest { add, remove: Vec::new(), match_all: false };
                metadata.call(&api::alter_acls(&request)).await.map(drop)
            }
            Self::Role(user, role) => metadata.call(&api::add_role(&user, role.name())).await.map(drop),
            Self::Password(user, credential) => {
                let request = SetCredentialRequest { credential };
                metadata.call(&api::set_credential(&user, &request)).await.map(drop)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use access::{Operation, PatternType, ResourceType, User, scram::ScramMechanism};

    use super::*;

    fn acl(principal: &str, permission: Permission) -> AclBinding {
        AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: "orders".to_owned(),
            pattern_type: PatternType::Literal,
            principal: principal.parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission,
        }
    }

    #[test]
    fn access_is_restricted_before_it_is_granted() {
        let allow = acl("User:*", Permission::Allow);
        let deny = acl("Role:guests", Permission::Deny);
        let role = RoleName::new("guests").unwrap();
        let credential = ScramCredential::from_password(ScramMechanism::Sha256, b"secret", b"salt", 1);
        let user =
            User { credentials: vec![credential.clone()], roles: [role.clone()].into(), ..User::default() };
        let records = [
            Record::Acl { acl: allow.clone() },
            Record::Acl { acl: deny.clone() },
            Record::User { name: "User:alice".parse().unwrap(), user },
        ];
        let mut expected = vec![
            PermissionChange::Acls(vec![deny]),
            PermissionChange::Role("alice".to_owned(), role),
            PermissionChange::Password("alice".to_owned(), credential),
            PermissionChange::Acls(vec![allow]),
        ];
        assert_eq!(ordered_changes(&records, &BTreeSet::new(), &mut Vec::new()).unwrap(), expected);
        // An existing user keeps its password, but needs its roles.
        expected.remove(2);
        assert_eq!(ordered_changes(&records, &["alice"].into(), &mut Vec::new()).unwrap(), expected);
    }
}
