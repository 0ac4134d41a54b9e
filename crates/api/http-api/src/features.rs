//! `GET` and `POST /api/v1/metadata/features`: the feature level. It keeps new commands disabled
//! while some nodes still run an older version.

use common::MetadataVersion;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The name under which Kafka clients see the feature level. It is distinct from Kafka's
/// `metadata.version`, whose numbers have different meanings.
pub const FEATURE_NAME: &str = "dmq.feature.level";

/// The current feature level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FeatureLevel {
    /// The current level.
    pub level: u16,
    /// The highest level that this node supports.
    pub max_level: u16,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// Raises the feature level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SetFeatureLevelRequest {
    /// The new level.
    pub level: u16,
}
