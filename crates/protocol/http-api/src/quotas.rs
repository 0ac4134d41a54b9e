//! Quotas of users, client ids and addresses: `/api/v1/metadata/quotas`.

use std::collections::BTreeMap;

use access::quota::{QuotaEntity, QuotaKey, QuotaLimits, QuotaValue};
use common::MetadataVersion;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The quotas of one entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaInfo {
    /// The clients to which the quotas apply.
    pub entity: QuotaEntity,
    /// The quotas, keyed by their Kafka names.
    #[schema(value_type = BTreeMap<String, f64>)]
    pub limits: QuotaLimits,
}

impl From<(&QuotaEntity, &QuotaLimits)> for QuotaInfo {
    fn from((entity, limits): (&QuotaEntity, &QuotaLimits)) -> Self {
        Self { entity: entity.clone(), limits: limits.clone() }
    }
}

/// The quotas of all entities.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaList {
    /// The quotas, sorted by entity.
    pub quotas: Vec<QuotaInfo>,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// Changes the given quotas of one entity and leaves the others unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterQuotasRequest {
    /// The clients to which the quotas apply.
    pub entity: QuotaEntity,
    /// New values, keyed by their Kafka names. `null` removes a quota.
    #[schema(value_type = BTreeMap<String, Option<f64>>)]
    pub limits: BTreeMap<QuotaKey, Option<QuotaValue>>,
}
