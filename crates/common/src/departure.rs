//! [`DepartureReason`], which coordinators record and the REST API reports.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why a member is no longer in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum DepartureReason {
    /// The client has left: it was closed, or has exceeded `max.poll.interval.ms`.
    Left,
    /// Its heartbeats have stopped.
    SessionTimeout,
    /// It has not taken part in a rebalance in time.
    RebalanceTimeout,
}
