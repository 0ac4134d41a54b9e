//! ACLs as people read them.

use crate::{
    binding::{AclBinding, AclPrincipal, PatternType, Permission, ResourceType, WILDCARD},
    operation::Operation,
};

impl AclBinding {
    /// Returns the name of the resource, with `*` after a prefix.
    pub fn pattern(&self) -> String {
        let suffix = if self.pattern_type == PatternType::Prefixed { "*" } else { "" };
        format!("{}{suffix}", self.resource_name)
    }

    /// Describes the ACL, as in `alice may read the topic orders`.
    pub fn sentence(&self) -> String {
        let subject = match &self.principal {
            AclPrincipal::Everyone => "all users".to_owned(),
            AclPrincipal::User(name) => name.user().to_owned(),
            AclPrincipal::Role(role) => {
                format!("users with the role {}", role.as_str().strip_prefix("Role:").unwrap_or_default())
            }
            AclPrincipal::DeniedOn(source) => format!("users with the same DENY on {}", source.name()),
        };
        let may = if self.permission == Permission::Allow { "may" } else { "may not" };
        let host = if self.host == WILDCARD { String::new() } else { format!(" from {}", self.host) };
        format!("{subject} {may} {} {}{host}", self.verb(), self.object())
    }

    fn verb(&self) -> &'static str {
        match (self.operation, self.resource_type) {
            (Operation::All, _) if self.permission == Permission::Deny => "do anything with",
            (Operation::All, _) => "do everything with",
            (Operation::Read, ResourceType::Group) => "consume as",
            (Operation::Read, _) => "read",
            (Operation::Write, ResourceType::TransactionalId) => "run transactions with",
            (Operation::Write, _) => "write to",
            (Operation::Create, ResourceType::Cluster) => "create topics in",
            (Operation::Create, _) => "create",
            (Operation::Delete, ResourceType::Cluster) => "delete topics in",
            (Operation::Delete, _) => "delete",
            (Operation::Alter, _) => "change",
            (Operation::Describe, _) => "see",
            (Operation::ClusterAction, _) => "send the requests of nodes to",
            (Operation::DescribeConfigs, _) => "see the settings of",
            (Operation::AlterConfigs, _) => "change the settings of",
            (Operation::IdempotentWrite, _) => "write idempotently to",
            (Operation::CreateTokens, _) => "create delegation tokens for",
            (Operation::DescribeTokens, _) => "see the delegation tokens of",
            (Operation::TwoPhaseCommit, _) => "use two-phase commit with",
        }
    }

    fn object(&self) -> String {
        let noun = match self.resource_type {
            ResourceType::Cluster => return "the cluster".to_owned(),
            ResourceType::Topic => "topic",
            ResourceType::Group => "group",
            ResourceType::TransactionalId => "transactional id",
            ResourceType::DelegationToken => "delegation token",
            ResourceType::User => "user",
            ResourceType::Key => "key",
            ResourceType::Subject => "subject",
        };
        match (self.pattern_type, self.resource_name.as_str(), self.permission) {
            (PatternType::Prefixed, prefix, _) => format!("{noun}s that begin with {prefix}"),
            (PatternType::Literal, WILDCARD, Permission::Allow) => format!("all {noun}s"),
            (PatternType::Literal, WILDCARD, Permission::Deny) => format!("any {noun}"),
            (PatternType::Literal, name, _) => format!("the {noun} {name}"),
        }
    }
}
