//! Transactions on the partitions of `__transaction_state`.
//!
//! - [`requests`]: [`Transactions`] sends requests to the coordinator of a transactional id.
//! - [`machine`]: the `coordinator` crate's `transactions` module as a replicated state machine.
//!   [`codec`] converts its records to Kafka's format.
//! - [`actions`]: the markers that other brokers have to write. [`marker_sender`] sends them, as
//!   scheduled by [`marker_queue`].
//! - [`verifier`] sends requests to the coordinators on other brokers.
//! - [`broker_client`] manages the connections for both.
//!
//! # The interface of the marker sender
//!
//! The sender is a task that takes actions from [`Transactions::next_actions`] and reports their
//! results with [`Transactions::call_coordinator`]. By the time it receives an action, the records
//! of that decision are committed.
//!
//! - `WriteMarker`: send the marker to the leader of the partition with WriteTxnMarkers. Combine
//!   markers for the same broker. Report `CompleteMarkers` when the marker is replicated.
//! - `AllocateProducerIds`: allocate a few producer ids and report `AddProducerIds`.
//!
//! Rules for markers:
//!
//! - Retry each marker until it is written. This includes TRANSACTION_COORDINATOR_FENCED: only
//!   the metadata shows whether another broker is the coordinator.
//! - Before a retry, drop the marker if [`Transactions::is_coordinator`] is false.
//! - After a failure, the coordinator re-emits unfinished markers. Ignore a marker that is already
//!   in progress. With transaction version 0, never have two copies of a marker in flight: the
//!   second one could end the next transaction.
//! - If the topic was deleted, or does not have the partition, the marker is complete. If the topic
//!   is restored later, the leader of the partition aborts the transaction.
//! - Retry a report after any error while [`Transactions::has_coordinator`] is true. The
//!   coordinator may be suspended, or may have lost its state and re-emit unfinished actions.
//! - Until the report succeeds, the marker is in progress.
//!
//! # The interface of the Kafka handlers
//!
//! A handler calls [`Transactions::call`] with one request for each transactional id. Requests wait
//! for up to a second while the last transaction is completing. AddPartitionsToTxn v4+ therefore
//! calls all coordinators at the same time, so that one transaction does not delay the others.

mod actions;
mod broker_client;
mod codec;
mod machine;
mod marker_hold;
mod marker_queue;
mod marker_sender;
mod requests;
mod timeouts;
mod verifier;

#[cfg(test)]
pub(crate) use self::machine::TransactionMachine;
pub use self::{
    actions::PendingAction,
    marker_sender::MarkerSender,
    requests::Transactions,
    verifier::{TransactionCheck, TransactionVerifier},
};
