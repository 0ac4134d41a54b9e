//! `POST /api/v1/metadata/isr`: compare-and-set changes to the ISR (KIP-497). They are requested by
//! partition leaders and by replicas whose disk has failed.

use common::{BrokerEpoch, BrokerId, MetadataVersion};
use metadata_core::command::IsrChange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::PartitionChangeResult;

/// A batch of changes. Each one succeeds or fails independently.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterIsrRequest {
    /// The broker that requests the changes.
    pub broker_id: BrokerId,
    /// Epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The proposed changes.
    pub changes: Vec<IsrChange>,
}

/// The results of the changes, in request order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlterIsrResponse {
    /// Metadata version after the changes.
    pub metadata_version: MetadataVersion,
    /// One result per change.
    pub results: Vec<PartitionChangeResult>,
}
