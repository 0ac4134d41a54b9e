//! Checks that clients have the same access in this cluster as at the source.

use std::collections::BTreeSet;

use access::{Operation, Permission};
use explain::text::count;

use crate::{
    Mirror,
    check::{Check, or_failure},
    permissions::MissingPermissions,
};

/// The maximum number of users listed in a check result.
const USERS_MAX: usize = 20;

/// Compares the ACLs, quotas and users.
pub(crate) async fn of_permissions(mirror: &Mirror) -> Vec<Check> {
    or_failure("acls", MissingPermissions::find(mirror).await.map(|missing| check(mirror, &missing)))
}

fn check(mirror: &Mirror, missing: &MissingPermissions) -> Vec<Check> {
    let report = |fails: bool, detail: String| {
        if fails { Check::failure("acls", detail) } else { Check::warning("acls", detail) }
    };
    let problems = missing.problems.iter().map(|it| report(missing.obstacles.contains(it), it.clone()));
    let mut checks: Vec<Check> = problems.collect();
    if !missing.acls.is_empty() || !missing.quotas.is_empty() {
        let option = if mirror.definition.external { " --external" } else { "" };
        let detail = format!(
            "only at the source: {}, {}; `dmq mirror start {}{option}` copies them, including ACLs that \
             block producers",
            count(missing.acls.len(), "ACL"),
            count(missing.quotas.len(), "quota"),
            mirror.name
        );
        // Operators deny Write to keep the source idle. Other denials are meant to last.
        let mut denials = missing.acls.iter().filter(|acl| acl.permission == Permission::Deny);
        checks.push(report(denials.any(|acl| acl.operation != Operation::Write), detail));
    }
    if !missing.only_here.is_empty() {
        let users = list(&missing.only_here.iter().map(|acl| acl.principal.to_string()).collect());
        let advice = "remove those that the source has revoked; see `dmq acl list`";
        checks.push(Check::warning("acls", format!("only here: permissions of {users}; {advice}")));
    }
    if !missing.users.is_empty() {
        let detail = format!("only at the source: {}; create them with `dmq user add`", list(&missing.users));
        checks.push(Check::warning("users", detail));
    }
    if !missing.other_users.is_empty() {
        let advice = "check that their certificates or tokens have exactly these names here";
        checks.push(Check::warning(
            "users",
            format!("without a password: {}; {advice}", list(&missing.other_users)),
        ));
    }
    checks
}

fn list(users: &BTreeSet<String>) -> String {
    let more = (users.len() > USERS_MAX).then_some("...");
    users.iter().take(USERS_MAX).map(String::as_str).chain(more).collect::<Vec<_>>().join(", ")
}
