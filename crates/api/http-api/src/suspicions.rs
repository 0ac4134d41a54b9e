//! `POST /api/v1/metadata/suspicions`: reports that a connection to a broker broke.

use common::BrokerId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A report that a broker may have crashed. The controller probes the broker before acting on the
/// report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SuspicionRequest {
    /// The broker that may have crashed.
    pub suspect: BrokerId,
    /// The process that reports it: a broker id, or a name such as `broker:102`.
    pub reporter: Reporter,
    /// A description of what the reporter observed.
    pub reason: String,
}

/// The reporter: a broker id or a free-form name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Reporter {
    /// The id of a broker.
    Broker(BrokerId),
    /// The name of another process.
    Name(String),
}

/// The result of a report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SuspicionResponse {
    /// `true` if a check of the suspect has started or is in progress. `false` if the suspect was
    /// checked recently or is not online.
    pub checking: bool,
}
