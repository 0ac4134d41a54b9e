//! Errors of drains and rebalances.

use common::BrokerId;
use kafka_client::ClusterError;
use metadata_client::CallError;

use crate::throttle::{THROTTLED_RATE, THROTTLED_REPLICAS};

/// Replicas cannot be moved.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// The controller did not respond or refused the request.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The brokers did not respond or refused the request.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("broker {0} is not registered; `dmq broker list` lists all brokers")]
    UnknownBroker(BrokerId),
    /// The state of the cluster does not allow the goal.
    #[error("{reason}; {advice}")]
    Impossible { reason: String, advice: &'static str },
    /// The caller has asked to stop. The moves in progress continue, without the throttle.
    #[error("interrupted")]
    Interrupted,
    #[error("the previous values of `{THROTTLED_RATE}` and `{THROTTLED_REPLICAS}` were not restored: {0}")]
    NotRestored(CallError),
}
