//! Broker settings in the cluster metadata: `/api/v1/metadata/broker-configs` for all brokers,
//! `/api/v1/metadata/brokers/{id}/configs` for one broker. They do not include a broker's startup
//! options.

use std::collections::BTreeMap;

use common::{BrokerId, MetadataVersion};
use metadata_core::BrokerConfigs;
use serde::{Deserialize, Serialize};
use settings::Configs;
use utoipa::ToSchema;

/// Settings of one broker or of all brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerConfigsInfo {
    /// Broker id. Absent if the settings apply to all brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_id: Option<BrokerId>,
    /// Settings, keyed by their Kafka names.
    #[schema(value_type = BTreeMap<String, String>)]
    pub configs: Configs,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// `GET /api/v1/storage/settings`: the settings that a broker was started with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartupSettings {
    /// Id of the broker.
    pub broker_id: BrokerId,
    /// Settings, keyed by their Kafka names. Settings in the cluster metadata take precedence.
    #[schema(value_type = BTreeMap<String, String>)]
    pub configs: Configs,
}

/// Changes the given settings and leaves the others unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterBrokerConfigsRequest {
    /// New values. `null` removes a setting.
    pub configs: BTreeMap<String, Option<String>>,
}

/// All broker settings, as part of the full image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllBrokerConfigs {
    /// Settings that apply to all brokers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, String>)]
    pub cluster: Configs,
    /// Settings of individual brokers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, BTreeMap<String, String>>)]
    pub brokers: BTreeMap<BrokerId, Configs>,
}

impl From<&BrokerConfigs> for AllBrokerConfigs {
    fn from(configs: &BrokerConfigs) -> Self {
        let brokers = configs.brokers().map(|(id, configs)| (id, configs.clone())).collect();
        Self { cluster: configs.cluster_wide().clone(), brokers }
    }
}
