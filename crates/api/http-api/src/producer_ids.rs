//! `POST /api/v1/metadata/producer-ids`: allocates a block of producer ids to a broker (KIP-730).

use common::{BrokerEpoch, BrokerId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Requests a block of producer ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AllocateProducerIdsRequest {
    /// Id of the broker.
    pub broker_id: BrokerId,
    /// Epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
}

/// A block of producer ids. No other broker gets any of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllocateProducerIdsResponse {
    /// The first id.
    pub first_producer_id: i64,
    /// Number of ids.
    pub count: i32,
}
