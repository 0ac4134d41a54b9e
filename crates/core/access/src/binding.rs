//! ACL bindings: rules that allow or deny operations of users on resources.

use std::{fmt, str::FromStr, sync::Arc};

use common::{PrincipalName, TopicName, principal::InvalidPrincipalName};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::{
    kafka_enum::kafka_enum,
    limits::{HOST_BYTES_MAX, RESOURCE_NAME_BYTES_MAX},
    operation::Operation,
    role::RoleName,
};

/// The wildcard. It matches any resource name in a literal pattern, and any host.
pub const WILDCARD: &str = "*";

/// The name of the only resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

kafka_enum! {
    ResourceType {
        Topic = 2,
        /// A consumer group.
        Group = 3,
        /// The cluster. Its only name is `kafka-cluster`.
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        /// A user, for delegation tokens.
        User = 7,
        /// A key of the key-value store. Kafka does not have this type.
        Key = 100,
        /// A subject of the schema registry. Kafka does not have this type.
        Subject = 101,
    }
}

kafka_enum! {
    /// How the name in an ACL is compared with the name of a resource.
    PatternType {
        /// The names are equal, or the name in the ACL is `*`.
        Literal = 3,
        /// The name of the resource begins with the name in the ACL.
        Prefixed = 4,
    }
}

kafka_enum! {
    /// Whether an ACL allows or denies. A DENY takes precedence over every ALLOW.
    Permission {
        /// The operation is denied.
        Deny = 2,
        Allow = 3,
    }
}

/// The users to whom an ACL applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum AclPrincipal {
    /// All users, including those without credentials: `User:*`.
    Everyone,
    User(PrincipalName),
    Role(RoleName),
    /// All users to whom a DENY forbids the same operation on this topic: `DeniedOn:payroll`. It
    /// protects the copies of the topic's records, and is valid only in a DENY for one topic.
    DeniedOn(SourceTopic),
}

/// A topic whose DENY ACLs also apply to another topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourceTopic {
    /// The text form of the principal.
    principal: Arc<str>,
}

/// Precedes the topic in the text form of [`AclPrincipal::DeniedOn`].
pub const DENIED_ON: &str = "DeniedOn:";

impl SourceTopic {
    /// Wraps the name of a topic.
    pub fn new(name: &TopicName) -> Self {
        Self { principal: format!("{DENIED_ON}{name}").into() }
    }

    pub fn name(&self) -> &str {
        self.principal.strip_prefix(DENIED_ON).unwrap_or_default()
    }
}

/// The text form of [`AclPrincipal::Everyone`].
const EVERYONE: &str = "User:*";

impl FromStr for AclPrincipal {
    type Err = InvalidPrincipalName;

    fn from_str(text: &str) -> Result<Self, InvalidPrincipalName> {
        if text == EVERYONE {
            return Ok(Self::Everyone);
        }
        if let Some(topic) = text.strip_prefix(DENIED_ON) {
            let topic = TopicName::new(topic).map_err(|_| InvalidPrincipalName::Name)?;
            return Ok(Self::DeniedOn(SourceTopic::new(&topic)));
        }
        if RoleName::is_named_by(text) {
            return text.parse().map(Self::Role).map_err(|_| InvalidPrincipalName::Name);
        }
        text.parse().map(Self::User)
    }
}

impl TryFrom<String> for AclPrincipal {
    type Error = InvalidPrincipalName;

    fn try_from(text: String) -> Result<Self, InvalidPrincipalName> {
        text.parse()
    }
}

impl AclPrincipal {
    /// The text form, for example `User:alice`.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Everyone => EVERYONE,
            Self::User(name) => name.as_str(),
            Self::Role(name) => name.as_str(),
            Self::DeniedOn(source) => &source.principal,
        }
    }
}

impl From<AclPrincipal> for String {
    fn from(principal: AclPrincipal) -> Self {
        principal.as_str().to_owned()
    }
}

impl fmt::Display for AclPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An ACL. It is identified by its content: the same ACL exists at most once.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AclBinding {
    /// Type of the resource.
    pub resource_type: ResourceType,
    /// Name or prefix of the resource. The literal name `*` means all resources of the type.
    #[schema(example = "orders")]
    pub resource_name: String,
    /// How the name is compared.
    #[serde(default = "literal")]
    pub pattern_type: PatternType,
    /// User to whom the ACL applies. `User:*` means all users, and `Role:writers` those with the
    /// role `writers`.
    #[schema(value_type = String, example = "User:alice")]
    pub principal: AclPrincipal,
    /// Client host to which the ACL applies: an IP address, a network such as `10.0.0.0/8`, or `*`
    /// for any.
    #[serde(default = "any_host")]
    #[schema(example = "*")]
    pub host: String,
    /// The operation that is allowed or denied.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

fn literal() -> PatternType {
    PatternType::Literal
}

fn any_host() -> String {
    WILDCARD.to_owned()
}

/// The reason why an ACL is not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidAcl {
    /// A string is empty or too long.
    #[error("the ACL's {field} is {bytes} bytes long; it must be 1 to {max} bytes")]
    Length { field: &'static str, bytes: usize, max: usize },
    /// The cluster resource is not named `kafka-cluster`.
    #[error("the ACL names the cluster `{name}`; the only valid name is `{CLUSTER_NAME}`")]
    ClusterName { name: String },
    /// The principal `DeniedOn:` is used in another kind of ACL.
    #[error("`{DENIED_ON}` is valid only in a DENY for all hosts and for one topic; name a user or a role")]
    InheritedDenial,
}

impl AclBinding {
    /// Returns the ACL that denies `operation` on the topic `copy` to all users to whom it is
    /// denied on `source`, now or later.
    pub fn inherited_denial(source: &TopicName, copy: &str, operation: Operation) -> Self {
        Self {
            resource_type: ResourceType::Topic,
            resource_name: copy.to_owned(),
            pattern_type: PatternType::Literal,
            principal: AclPrincipal::DeniedOn(SourceTopic::new(source)),
            host: any_host(),
            operation,
            permission: Permission::Deny,
        }
    }

    /// Returns the topic whose DENY ACLs this ACL extends to a copy, if any.
    pub fn source_topic(&self) -> Option<&str> {
        match &self.principal {
            AclPrincipal::DeniedOn(source) => Some(source.name()),
            _ => None,
        }
    }

    /// Checks the lengths of the strings and the name of the cluster. As in Kafka, the host can be
    /// any text; an ACL whose host is not an address applies to no client.
    ///
    /// # Errors
    /// Returns the first violated rule.
    pub fn validate(&self) -> Result<(), InvalidAcl> {
        for (field, text, max) in [
            ("resource name", &self.resource_name, RESOURCE_NAME_BYTES_MAX),
            ("host", &self.host, HOST_BYTES_MAX),
        ] {
            if !(1..=max).contains(&text.len()) {
                return Err(InvalidAcl::Length { field, bytes: text.len(), max });
            }
        }
        if self.resource_type == ResourceType::Cluster && self.resource_name != CLUSTER_NAME {
            return Err(InvalidAcl::ClusterName { name: self.resource_name.clone() });
        }
        let denies_one_topic = self.permission == Permission::Deny
            && self.resource_type == ResourceType::Topic
            && self.pattern_type == PatternType::Literal
            && self.resource_name != WILDCARD
            && self.host == WILDCARD;
        if self.source_topic().is_some() && !denies_one_topic {
            return Err(InvalidAcl::InheritedDenial);
        }
        Ok(())
    }

    pub(crate) fn resource_pattern(&self) -> ResourcePattern {
        ResourcePattern {
            resource_type: self.resource_type,
            pattern_type: self.pattern_type,
            name: self.resource_name.as_str().into(),
        }
    }
}

/// The resources to which an ACL applies. The order of the fields is the order in the index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ResourcePattern {
    pub(crate) resource_type: ResourceType,
    pub(crate) pattern_type: PatternType,
    pub(crate) name: Arc<str>,
}
