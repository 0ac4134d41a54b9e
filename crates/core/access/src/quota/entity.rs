//! The entities that have quotas.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::limits::QUOTA_TARGET_BYTES_MAX;

/// The text form of [`QuotaTarget::Default`].
const DEFAULT: &str = "<default>";

/// A specific user, client id or address, or the default for those without their own quota.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum QuotaTarget {
    /// Every user, client id or address without its own quota: `<default>`.
    Default,
    /// The user, client id or address with this name.
    Named(String),
}

impl From<String> for QuotaTarget {
    fn from(text: String) -> Self {
        if text == DEFAULT { Self::Default } else { Self::Named(text) }
    }
}

impl From<QuotaTarget> for String {
    fn from(target: QuotaTarget) -> Self {
        match target {
            QuotaTarget::Default => DEFAULT.to_owned(),
            QuotaTarget::Named(name) => name,
        }
    }
}

/// The clients to which a quota applies: a user, a client id, both together, or an address.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QuotaEntity {
    /// User name without `User:`, or `<default>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, example = "alice")]
    pub user: Option<QuotaTarget>,
    /// Client id, or `<default>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub client_id: Option<QuotaTarget>,
    /// Client IP address to which the quota applies, or `<default>`. It cannot be combined with a
    /// user or client id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub ip: Option<QuotaTarget>,
}

/// The reason why an entity is not valid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidQuotaEntity {
    #[error("the quota must specify a user, a client id or an address")]
    Empty,
    #[error("a quota for an address cannot also name a user or a client id")]
    Combination,
    /// A name is empty or too long.
    #[error("the quota's {field} is {bytes} bytes long; it must be 1 to {QUOTA_TARGET_BYTES_MAX} bytes")]
    Length { field: &'static str, bytes: usize },
    #[error("`{text}` is not an IP address in its shortest form, such as `10.0.0.1` or `::1`")]
    Address { text: String },
}

impl QuotaEntity {
    /// Validates the combination of targets and their names.
    ///
    /// # Errors
    /// Returns the first violated rule.
    pub fn validate(&self) -> Result<(), InvalidQuotaEntity> {
        if self.ip.is_some() && (self.user.is_some() || self.client_id.is_some()) {
            return Err(InvalidQuotaEntity::Combination);
        }
        if *self == Self::default() {
            return Err(InvalidQuotaEntity::Empty);
        }
        for (field, target) in [("user", &self.user), ("client id", &self.client_id), ("address", &self.ip)] {
            if let Some(QuotaTarget::Named(name)) = target
                && !(1..=QUOTA_TARGET_BYTES_MAX).contains(&name.len())
            {
                return Err(InvalidQuotaEntity::Length { field, bytes: name.len() });
            }
        }
        let Some(QuotaTarget::Named(text)) = &self.ip else { return Ok(()) };
        // Quotas are looked up by the text of an address, so each address must have exactly one
        // spelling.
        let is_shortest = |address: IpAddr| address.to_canonical().to_string() == *text;
        if text.parse().is_ok_and(is_shortest) {
            return Ok(());
        }
        Err(InvalidQuotaEntity::Address { text: text.clone() })
    }
}

/// Selects targets of one type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetFilter {
    /// All entities that name a target of this type.
    Any,
    /// Entities with this target.
    Exactly(QuotaTarget),
}

/// Selects entities, as in Kafka's `DescribeClientQuotas`. An omitted field matches all entities.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuotaFilter {
    pub user: Option<TargetFilter>,
    pub client_id: Option<TargetFilter>,
    /// Selects addresses.
    pub ip: Option<TargetFilter>,
    /// Whether to exclude entities that have a target type not mentioned in the filter.
    pub is_strict: bool,
}

impl QuotaFilter {
    pub fn matches(&self, entity: &QuotaEntity) -> bool {
        let pairs =
            [(&self.user, &entity.user), (&self.client_id, &entity.client_id), (&self.ip, &entity.ip)];
        pairs.into_iter().all(|(filter, target)| match (filter, target) {
            (None, target) => target.is_none() || !self.is_strict,
            (Some(_), None) => false,
            (Some(TargetFilter::Any), Some(_)) => true,
            (Some(TargetFilter::Exactly(wanted)), Some(target)) => wanted == target,
        })
    }
}
