//! Settings of individual consumer groups: `/api/v1/metadata/groups/{group}/configs`.

use std::collections::BTreeMap;

use common::MetadataVersion;
use serde::{Deserialize, Serialize};
use settings::Configs;
use utoipa::ToSchema;

/// Settings of one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupConfigsInfo {
    /// Group id.
    pub group_id: String,
    /// Settings, keyed by their Kafka names.
    #[schema(value_type = BTreeMap<String, String>)]
    pub configs: Configs,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// Changes the given settings and leaves the others unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterGroupConfigsRequest {
    /// New values. `null` removes a setting.
    pub configs: BTreeMap<String, Option<String>>,
}
