//! Protects topics that are restored without the ACLs of the backup.
//!
//! An ALLOW ACL of the cluster, such as one for all topics, can apply to a restored topic. The
//! topic therefore gets the DENY ACLs that applied to its records. They name only the new topic, so
//! they change nothing else.

use std::collections::{BTreeMap, BTreeSet};

use access::{
    AclBinding, AclFilter, AclPrincipal, Operation, PatternType, Permission, ResourceType, RoleName,
    binding::WILDCARD,
};
use common::{PrincipalName, TopicName};
use metadata_client::api;
use metadata_core::Record;
use object_storage::ObjectStorage;

use super::{RestoreOptions, options::BackupPart, permissions::UNKNOWN_ACLS, plan::RestorePlan};
use crate::{BackupError, controllers::Controllers, manifest::Manifest};

/// The alternative if the ACLs of the backup cannot be read.
const ADVICE: &str = "add --no-acls to restore the topics without their Deny ACLs";

/// The permissions that decide which ACLs a restored topic needs.
#[derive(Debug, Default)]
struct KnownPermissions {
    backup: Vec<AclBinding>,
    /// The ACLs of this cluster.
    current: Vec<AclBinding>,
    /// The users who have a role in the backup, but not in this cluster.
    former_members: BTreeMap<RoleName, BTreeSet<PrincipalName>>,
}

/// Adds the DENY ACLs of the new topics to the plan, or a conflict if they are unknown.
pub(super) async fn plan(
    controllers: &Controllers,
    storage: &ObjectStorage,
    manifest: &Manifest,
    options: &RestoreOptions,
    plan: &mut RestorePlan,
) -> Result<(), BackupError> {
    let lacks_key = options.key.is_none() && manifest.metadata.as_ref().is_some_and(|file| file.encrypted);
    if options.without_acls || plan.topics.iter().all(|topic| topic.exists) {
        return Ok(());
    }
    // A full restore includes all ACLs, unless the cluster had them before.
    let is_full = options.topics.is_empty() && !lacks_key;
    if is_full && !plan.history.skips(BackupPart::Permissions) {
        return Ok(());
    }
    if lacks_key {
        plan.conflicts.push(format!("the ACLs of the backup are encrypted; specify --key-file, or {ADVICE}"));
        return Ok(());
    }
    let records = manifest.metadata(storage, options.key.as_ref()).await;
    let unreadable = |error| BackupError::Request(format!("cannot read the ACLs: {error}; {ADVICE}"));
    let Some(mut known) = KnownPermissions::of_backup(records.map_err(unreadable)?) else {
        plan.conflicts.push(format!("{UNKNOWN_ACLS}, or {ADVICE}"));
        return Ok(());
    };
    known.current = controllers.metadata.call(&api::acls(&AclFilter::default())).await?.acls;
    if !known.former_members.is_empty() {
        for user in controllers.metadata.call(&api::users()).await? {
            for role in &user.roles {
                if let Some(members) = known.former_members.get_mut(role) {
                    members.remove(&user.name);
                }
            }
        }
    }
    for topic in plan.topics.iter().filter(|topic| !topic.exists) {
        let original = &topic.original_name;
        let name = &topic.name;
        let mut denials = known.denials(original, name);
        let source = TopicName::new(original).ok().filter(|_| original != name);
        denials.extend(source.map(|source| AclBinding::inherited_denial(&source, name, Operation::All)));
        plan.warnings.extend(denials.iter().map(warning));
        plan.denials.extend(denials);
    }
    Ok(())
}

/// Describes an ACL that a restored topic gets.
fn warning(acl: &AclBinding) -> String {
    let AclBinding { resource_name: name, principal, operation, .. } = acl;
    let Some(source) = acl.source_topic() else {
        return format!("topic `{name}` gets the ACL `Deny {principal} {operation}`");
    };
    let scope = if *operation == Operation::All { String::new() } else { format!(" for {operation}") };
    format!("current and future Deny ACLs{scope} on topic `{source}` also apply to topic `{name}`")
}

impl KnownPermissions {
    /// Takes the ACLs and roles from a backup. Returns `None` if some ACLs cannot be read.
    fn of_backup(records: Vec<Record>) -> Option<Self> {
        let mut known = Self::default();
        let mut expected_acls = 0;
        for record in records {
            match record {
                Record::Header { acls, .. } => expected_acls = acls,
                Record::Acl { acl } => known.backup.push(acl),
                Record::User { name, user } => {
                    for role in user.roles {
                        known.former_members.entry(role).or_default().insert(name.clone());
                    }
                }
                _ => {}
            }
        }
        (known.backup.len() >= expected_acls).then_some(known)
    }

    /// Returns the DENY ACLs that topic `name` lacks if it gets the records of topic `original`.
    /// This includes current ACLs, because the original topic may have been restricted since.
    fn denials(&self, original: &str, name: &str) -> BTreeSet<AclBinding> {
        let mut denials = BTreeSet::new();
        // An inherited DENY has no effect in a cluster that lacks the ACLs of its source.
        let sources = denials_of(&self.backup, original).filter_map(AclBinding::source_topic);
        let of_sources = sources.flat_map(|source| denials_of(&self.backup, source));
        let missing = of_sources.filter(|acl| {
            matches!(acl.operation, Operation::Read | Operation::All) && !self.current.contains(acl)
        });
        for acl in denials_of(&self.backup, original).chain(missing) {
            if let AclPrincipal::Role(role) = &acl.principal {
                for user in self.former_members.get(role).into_iter().flatten() {
                    let principal = AclPrincipal::User(user.clone());
                    denials.insert(AclBinding { principal, ..for_topic(acl, name) });
                }
            }
            denials.insert(for_topic(acl, name));
        }
        denials.extend(denials_of(&self.current, original).map(|acl| for_topic(acl, name)));
        for existing in denials_of(&self.current, name) {
            denials.remove(&for_topic(existing, name));
        }
        denials
    }
}

fn denials_of<'a>(acls: &'a [AclBinding], topic: &'a str) -> impl Iterator<Item = &'a AclBinding> {
    acls.iter().filter(move |acl| acl.permission == Permission::Deny && applies_to(acl, topic))
}

fn applies_to(acl: &AclBinding, topic: &str) -> bool {
    let name = acl.resource_name.as_str();
    let has_name = match acl.pattern_type {
        PatternType::Literal => name == topic || name == WILDCARD,
        PatternType::Prefixed => topic.starts_with(name),
    };
    has_name && acl.resource_type == ResourceType::Topic
}

/// Returns the same ACL for exactly one topic.
fn for_topic(acl: &AclBinding, topic: &str) -> AclBinding {
    AclBinding { pattern_type: PatternType::Literal, resource_name: topic.to_owned(), ..acl.clone() }
}

#[cfg(test)]
mod tests {
    use access::User;

    use super::*;

    fn deny(principal: &str, name: &str) -> AclBinding {
        AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: name.to_owned(),
            pattern_type: PatternType::Literal,
            principal: principal.parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Deny,
        }
    }

    #[test]
    fn a_copy_gets_the_denials_of_the_original_topic() {
        let backup = [
            deny("User:literal", "orders"),
            deny("User:wildcard", "*"),
            AclBinding { pattern_type: PatternType::Prefixed, ..deny("User:prefix", "ord") },
            deny("Role:guests", "orders"),
            deny("User:covered", "orders"),
            deny("User:other", "ord"),
            AclBinding { resource_type: ResourceType::Group, ..deny("User:group", "orders") },
            AclBinding { permission: Permission::Allow, ..deny("User:allowed", "orders") },
        ];
        let mut records = Vec::from(backup.map(|acl| Record::Acl { acl }));
        let user = User { roles: [RoleName::new("guests").unwrap()].into(), ..User::default() };
        records.push(Record::User { name: "User:guest".parse().unwrap(), user });
        let mut known = KnownPermissions::of_backup(records).unwrap();
        known.current = vec![deny("User:covered", "*"), deny("User:later", "orders")];
        let expected =
            ["User:literal", "User:wildcard", "User:prefix", "Role:guests", "User:guest", "User:later"];
        assert_eq!(known.denials("orders", "copy"), BTreeSet::from(expected.map(|it| deny(it, "copy"))));
    }

    #[test]
    fn warnings_explain_inherited_denials() {
        assert_eq!(warning(&deny("User:eve", "copy")), "topic `copy` gets the ACL `Deny User:eve Read`");
        let read = deny("DeniedOn:pay", "copy");
        assert!(warning(&read).contains("Deny ACLs for Read on topic `pay`"));
        let all = warning(&AclBinding { operation: Operation::All, ..read });
        assert_eq!(all, "current and future Deny ACLs on topic `pay` also apply to topic `copy`");
    }

    #[test]
    fn a_topic_gets_the_denials_of_a_source_that_is_not_restored() {
        let backup = vec![deny("DeniedOn:pay", "dlq.g"), deny("User:eve", "pay")];
        let known = KnownPermissions { backup, ..KnownPermissions::default() };
        assert!(known.denials("dlq.g", "dlq.g").contains(&deny("User:eve", "dlq.g")));
    }
}
