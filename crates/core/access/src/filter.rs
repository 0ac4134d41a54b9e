//! Filters for ACLs, as in Kafka's `DescribeAcls` and `DeleteAcls`.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    acls::AclRef,
    binding::{AclBinding, AclPrincipal, PatternType, Permission, ResourceType, WILDCARD},
    operation::Operation,
};

/// Selects ACLs. An omitted field matches any value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct AclFilter {
    /// Type of the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_type: Option<ResourceType>,
    /// Name of the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_name: Option<String>,
    /// How the name is compared.
    #[serde(default)]
    pub pattern_type: PatternFilter,
    /// Principal, for example `User:alice`. `User:*` selects only ACLs for everyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, example = "User:alice")]
    #[param(value_type = Option<String>)]
    pub principal: Option<AclPrincipal>,
    /// Host in the ACL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Operation in the ACL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,
    /// Whether the ACL allows or denies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permission: Option<Permission>,
}

/// The patterns that a filter selects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum PatternFilter {
    /// Patterns of both types whose name equals the name in the filter.
    #[default]
    Any,
    /// All patterns that apply to the resource named in the filter.
    Match,
    /// Literal patterns with this name.
    Literal,
    /// Prefixed patterns with this name.
    Prefixed,
}

impl PatternFilter {
    /// Returns the filter for a code in Kafka's protocol.
    pub fn from_code(code: i8) -> Option<Self> {
        Some(match code {
            1 => Self::Any,
            2 => Self::Match,
            3 => Self::Literal,
            4 => Self::Prefixed,
            _ => return None,
        })
    }
}

impl AclFilter {
    /// Returns the filter that matches only this ACL.
    pub fn exactly(acl: &AclBinding) -> Self {
        Self {
            resource_type: Some(acl.resource_type),
            resource_name: Some(acl.resource_name.clone()),
            pattern_type: match acl.pattern_type {
                PatternType::Literal => PatternFilter::Literal,
                PatternType::Prefixed => PatternFilter::Prefixed,
            },
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }

    /// Whether the filter selects every possible ACL.
    pub fn matches_all(&self) -> bool {
        matches!(self.pattern_type, PatternFilter::Any | PatternFilter::Match)
            && *self == Self { pattern_type: self.pattern_type, ..Self::default() }
    }

    pub fn matches(&self, acl: AclRef<'_>) -> bool {
        fn accepts<T: PartialEq>(filter: Option<T>, value: T) -> bool {
            filter.is_none_or(|wanted| wanted == value)
        }
        accepts(self.resource_type, acl.resource_type())
            && self.matches_name(acl)
            && accepts(self.principal.as_ref().map(AclPrincipal::as_str), acl.principal())
            && accepts(self.host.as_deref(), acl.host())
            && accepts(self.operation, acl.operation())
            && accepts(self.permission, acl.permission())
    }

    fn matches_name(&self, acl: AclRef<'_>) -> bool {
        let same_type = match self.pattern_type {
            PatternFilter::Any | PatternFilter::Match => true,
            PatternFilter::Literal => acl.pattern_type() == PatternType::Literal,
            PatternFilter::Prefixed => acl.pattern_type() == PatternType::Prefixed,
        };
        let Some(name) = self.resource_name.as_deref() else { return same_type };
        let applies = match acl.pattern_type() {
            PatternType::Literal => acl.resource_name() == WILDCARD,
            PatternType::Prefixed => name.starts_with(acl.resource_name()),
        };
        same_type && (acl.resource_name() == name || (self.pattern_type == PatternFilter::Match && applies))
    }
}
