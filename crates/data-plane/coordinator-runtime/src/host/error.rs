//! The errors of requests to a coordinator.

use commit_log::ProducerError;
use thiserror::Error;

/// The reason why a coordinator cannot respond now. Clients retry, on this broker or another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum CoordinatorError {
    /// The internal topic does not exist or accepts no records (COORDINATOR_NOT_AVAILABLE).
    #[error("the coordinator is not available")]
    NotAvailable,
    /// The coordinator is loading its state (COORDINATOR_LOAD_IN_PROGRESS).
    #[error("the coordinator is loading")]
    Loading,
    /// Another broker is the coordinator (NOT_COORDINATOR).
    #[error("this broker is not the coordinator")]
    NotCoordinator,
    /// The coordinator lost its state while it was processing the request. The request may have
    /// taken effect (NOT_COORDINATOR).
    #[error("the coordinator failed during the request, which may have taken effect")]
    InDoubt,
    /// The producer cannot write to its transaction, either temporarily or permanently.
    #[error(transparent)]
    Producer(#[from] ProducerError),
}
