//! The result of a request or a tick.

use common::Token;

use super::{Marker, Reply, TransactionRecord};
use crate::TransactionalId;

/// Records to append, and the replies and actions that follow once all records that were appended
/// so far are committed.
#[derive(Debug, Default, PartialEq)]
pub struct TransactionDecision {
    /// Records to append in this order, as one batch.
    pub records: Vec<TransactionRecord>,
    /// Replies to this request and to earlier requests that were parked.
    pub replies: Vec<(Token, Reply)>,
    /// Work for other tasks.
    pub actions: Vec<Action>,
}

/// Work for other broker tasks, which report the result in a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Write a marker to the log of a partition. Report it with
    /// [`CompleteMarkers`](super::CompleteMarkers) once it is replicated.
    WriteMarker(Marker),
    /// Allocate a few producer ids and send them with [`AddProducerIds`](super::AddProducerIds).
    AllocateProducerIds,
    /// Report that a transaction was aborted after this timeout, in ms. Clients only see
    /// that they are fenced.
    ReportTimeout(TransactionalId, i32),
}
