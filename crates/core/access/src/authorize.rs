//! Deciding whether a request is allowed.

use std::collections::BTreeSet;

use common::{
    PrincipalName, TopicName,
    topic_name::{
        CONSUMER_OFFSETS_TOPIC, INTERNAL_TOPICS, JOBS_TOPIC, SCHEMA_REGISTRY_TOPIC, SHARE_GROUP_STATE_TOPIC,
        TRANSACTION_STATE_TOPIC,
    },
};

use crate::{
    acls::{AclRef, Acls},
    binding::{AclBinding, PatternType, Permission, ResourceType, WILDCARD},
    operation::Operation,
    subject::{Identity, Subject},
};

/// The settings that affect all decisions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The users with all permissions (`super.users`).
    pub super_users: BTreeSet<PrincipalName>,
    /// Whether all users can access a resource that has no ACLs (`allow.everyone.if.no.acl.found`).
    /// Once the resource has an ACL, only users that an ACL allows can access it.
    pub allow_everyone_if_no_acl_found: bool,
}

impl Policy {
    /// The user, unless it has all permissions.
    fn restricted_user<'a>(&self, subject: &'a Subject) -> Option<Identity<'a>> {
        subject.identity().filter(|user| !self.super_users.contains(user.name))
    }
}

/// A decision, and the reason for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decision<'a> {
    pub is_allowed: bool,
    /// The rule that determined the decision.
    pub reason: Reason<'a>,
}

/// The rule that determined a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason<'a> {
    /// The subject is a super user or one of the node's internal tasks.
    SuperUser,
    /// This ACL allows or denies the operation.
    Acl(AclRef<'a>),
    /// ACLs apply to the resource, but none matches this operation, principal and host.
    NoMatchingAcl,
    /// No ACL of any user applies to the resource.
    NoAclForResource,
}

/// Decides whether `subject` may perform `operation` on the resource `name`.
///
/// These are Kafka's rules, in this order:
///
/// 1. Super users have all permissions.
/// 2. If a DENY applies, the operation is denied, even if the ALLOW is more specific.
/// 3. If an ALLOW applies, the operation is allowed. Read, Write, Delete and Alter include
///    Describe, and AlterConfigs includes DescribeConfigs.
/// 4. All other requests are denied, except with [`Policy::allow_everyone_if_no_acl_found`].
///
/// Unlike in Kafka, a DENY also applies to copies of the data:
///
/// - A topic inherits the DENY ACLs of its sources, see
///   [`DeniedOn`](crate::AclPrincipal::DeniedOn).
/// - Internal topics hold the data of all users. Read needs an ALLOW with their exact name, and is
///   denied to users who must not see a part of this data.
///
/// Read or Write on the topic `T` also allows Read on the subjects `T-key` and `T-value` of the
/// schema registry, unless a DENY applies to the subject.
pub fn authorize<'a>(
    policy: &Policy,
    acls: &'a Acls,
    subject: &'a Subject,
    operation: Operation,
    resource_type: ResourceType,
    name: &'a str,
) -> Decision<'a> {
    match subject.identity() {
        Some(user) => explain(policy, acls, user, operation, resource_type, name),
        None => Decision { is_allowed: true, reason: Reason::SuperUser },
    }
}

/// Returns the decision for a hypothetical request from `user`. The user does not have to be
/// authenticated, so the result only serves as an explanation.
pub fn explain<'a>(
    policy: &Policy,
    acls: &'a Acls,
    user: Identity<'a>,
    operation: Operation,
    resource_type: ResourceType,
    name: &'a str,
) -> Decision<'a> {
    if policy.super_users.contains(user.name) {
        return Decision { is_allowed: true, reason: Reason::SuperUser };
    }
    let decision = decide_by_name(policy, acls, user, operation, resource_type, name);
    if (operation, resource_type) == (Operation::Read, ResourceType::Subject) && is_undecided(decision) {
        return use_of_topic(policy, acls, user, name).unwrap_or(decision);
    }
    if !decision.is_allowed || resource_type != ResourceType::Topic {
        return decision;
    }
    let inherited = acls.inherited_denials(name).filter(|acl| acl.operation.denies(operation));
    for source in inherited.filter_map(AclBinding::source_topic) {
        let of_source = decide_by_name(policy, acls, user, operation, resource_type, source);
        let applies = matches!(of_source.reason, Reason::Acl(_)) || reads_internal_topic(operation, source);
        if applies && !of_source.is_allowed {
            return of_source;
        }
    }
    decision
}

/// Whether no ACL allows or denies the operation.
fn is_undecided(decision: Decision<'_>) -> bool {
    !decision.is_allowed && !matches!(decision.reason, Reason::Acl(_))
}

/// Returns the decision that lets the user read or write the topic whose schemas `registry_subject`
/// holds. The subject can be in any context, because deserializers search all of them.
fn use_of_topic<'a>(
    policy: &Policy,
    acls: &'a Acls,
    user: Identity<'a>,
    registry_subject: &'a str,
) -> Option<Decision<'a>> {
    let name = match registry_subject.strip_prefix(":.") {
        Some(qualified) => qualified.split_once(':')?.1,
        None => registry_subject,
    };
    let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"))?;
    TopicName::new(topic).ok()?;
    let decide = |operation| explain(policy, acls, user, operation, ResourceType::Topic, topic);
    [Operation::Read, Operation::Write].into_iter().map(decide).find(|decision| decision.is_allowed)
}

/// Decides whether `subject` may read a version of the registry's subject `name`, which the
/// subjects `referrers` reference. The users of a topic may read all that its subjects reference.
pub(crate) fn authorize_version(
    policy: &Policy,
    acls: &Acls,
    subject: &Subject,
    name: &str,
    mut referrers: impl Iterator<Item = String>,
) -> bool {
    let Some(user) = policy.restricted_user(subject) else { return true };
    let decision = explain(policy, acls, user, Operation::Read, ResourceType::Subject, name);
    let is_of_own_topic = |referrer: String| {
        use_of_topic(policy, acls, user, &referrer).is_some()
            && explain(policy, acls, user, Operation::Read, ResourceType::Subject, &referrer).is_allowed
    };
    decision.is_allowed || (is_undecided(decision) && referrers.any(is_of_own_topic))
}

fn reads_internal_topic(operation: Operation, topic: &str) -> bool {
    operation == Operation::Read && INTERNAL_TOPICS.contains(&topic)
}

/// Returns a DENY that hides a part of the data in an internal topic from the user.
fn denial_of_content<'a>(acls: &'a Acls, user: Identity<'a>, topic: &str) -> Option<AclRef<'a>> {
    let (resource_type, operation) = match topic {
        JOBS_TOPIC => (ResourceType::Topic, Operation::Read),
        CONSUMER_OFFSETS_TOPIC | SHARE_GROUP_STATE_TOPIC => (ResourceType::Group, Operation::Describe),
        TRANSACTION_STATE_TOPIC => (ResourceType::TransactionalId, Operation::Describe),
        SCHEMA_REGISTRY_TOPIC => (ResourceType::Subject, Operation::Read),
        _ => return None,
    };
    acls.of_type(user, resource_type).find(|acl| {
        let is_internal = resource_type == ResourceType::Topic
            && acl.pattern_type() == PatternType::Literal
            && INTERNAL_TOPICS.contains(&acl.resource_name());
        acl.permission() == Permission::Deny && acl.applies(operation, user.host) && !is_internal
    })
}

/// Decides without the DENY ACLs that a topic inherits.
fn decide_by_name<'a>(
    policy: &Policy,
    acls: &'a Acls,
    user: Identity<'a>,
    operation: Operation,
    resource_type: ResourceType,
    name: &'a str,
) -> Decision<'a> {
    let is_internal = resource_type == ResourceType::Topic && reads_internal_topic(operation, name);
    let is_exact =
        |acl: AclRef<'_>| acl.pattern_type() == PatternType::Literal && acl.resource_name() == name;
    let mut allow = None;
    for acl in acls.of_resource(user, resource_type, name).filter(|acl| acl.applies(operation, user.host)) {
        match acl.permission() {
            Permission::Deny => return Decision { is_allowed: false, reason: Reason::Acl(acl) },
            Permission::Allow if is_internal && !is_exact(acl) => {}
            Permission::Allow => allow = allow.or(Some(acl)),
        }
    }
    if let Some(acl) = allow {
        if is_internal && let Some(denial) = denial_of_content(acls, user, name) {
            return Decision { is_allowed: false, reason: Reason::Acl(denial) };
        }
        return Decision { is_allowed: true, reason: Reason::Acl(acl) };
    }
    if is_internal || acls.mention(resource_type, name) {
        return Decision { is_allowed: false, reason: Reason::NoMatchingAcl };
    }
    Decision { is_allowed: policy.allow_everyone_if_no_acl_found, reason: Reason::NoAclForResource }
}

/// Decides whether `subject` may perform `operation` on at least one resource of a type, whether or
/// not such a resource exists. Idempotent producers need this for Write on topics.
pub fn authorize_any(
    policy: &Policy,
    acls: &Acls,
    subject: &Subject,
    operation: Operation,
    resource_type: ResourceType,
) -> bool {
    let Some(user) = policy.restricted_user(subject) else { return true };
    let is_allowed = |name: &str| authorize(policy, acls, subject, operation, resource_type, name).is_allowed;
    let allows = acls
        .of_type(user, resource_type)
        .filter(|acl| acl.permission() == Permission::Allow && acl.applies(operation, subject.host()));
    // A pattern that matches many resources allows at least one of them, unless a DENY covers the
    // whole pattern. No other DENY can apply to a name that no ACL mentions.
    let mut candidates = allows.map(|acl| match acl.pattern_type() {
        PatternType::Literal if acl.resource_name() != WILDCARD => is_allowed(acl.resource_name()),
        PatternType::Literal => is_allowed(UNMENTIONED),
        PatternType::Prefixed => is_allowed(&format!("{}{UNMENTIONED}", acl.resource_name())),
    });
    candidates.any(|is_allowed| is_allowed)
        || (policy.allow_everyone_if_no_acl_found && is_allowed(UNMENTIONED))
}

/// Decides whether `subject` may perform `operation` on all resources of a type. A DENY on any one
/// of them is enough to refuse it.
pub fn authorize_all(
    policy: &Policy,
    acls: &Acls,
    subject: &Subject,
    operation: Operation,
    resource_type: ResourceType,
) -> bool {
    let Some(user) = policy.restricted_user(subject) else { return true };
    let mut is_allowed = false;
    for acl in acls.of_type(user, resource_type).filter(|acl| acl.applies(operation, subject.host())) {
        match acl.permission() {
            Permission::Deny => return false,
            Permission::Allow => {
                is_allowed |= acl.pattern_type() == PatternType::Literal && acl.resource_name() == WILDCARD;
            }
        }
    }
    is_allowed
}

/// A string that never occurs in the names of ACLs.
const UNMENTIONED: &str = "\u{10ffff}";
