//! `POST /api/v1/metadata/tiers`: partition leaders publish the records that are in object
//! storage.

use common::{BrokerEpoch, BrokerId};
use metadata_core::command::TierChange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The new tier pointer for one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PublishTierRequest {
    /// The leader of the partition.
    pub broker_id: BrokerId,
    /// Epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The change.
    pub change: TierChange,
}
