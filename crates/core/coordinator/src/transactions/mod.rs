//! The transaction coordinator for one partition of `__transaction_state`.
//!
//! [`Transactions`] follows the conventions of the group coordinator: it takes a [`Request`] and
//! the current time, changes its state immediately, and returns a [`TransactionDecision`]. The
//! replies and [actions](Action) of a decision wait until its records are committed. This upholds
//! the key invariant: clients and partitions never receive a decision that can still be lost.
//!
//! Two generations of the protocol use the same state. KIP-98 clients keep their epoch from one
//! transaction to the next. With KIP-890, each transaction has its own epoch.
//!
//! - `transactional.rs` holds the state of one transactional id, and `transactions.rs` the state of
//!   the whole partition.
//! - `api.rs` defines the requests. `dispatch.rs` passes each one to the file with its rules.
//! - The transcripts `testdata/txn_*.txt` show the response in each state.

mod abort_transaction;
mod add_partitions;
mod api;
mod complete_markers;
mod config;
mod decision;
mod describe;
mod dispatch;
mod end_txn;
mod error;
mod identity;
mod init_producer_id;
mod load;
mod marker;
mod memory;
#[cfg(test)]
mod model;
mod postponed;
mod producer_ids;
mod records;
mod status;
mod tick;
mod transactional;
#[expect(clippy::module_inception, reason = "the file defines the type that the module is named after")]
mod transactions;
mod usage;

pub use api::{
    AbortTransaction, AbortTransactionReply, AddPartitionsToTxn, AddPartitionsToTxnReply, AddProducerIds,
    Call, CompleteMarkers, DescribeTransaction, DescribeTransactionReply, EndTxn, EndTxnReply,
    InitProducerId, InitProducerIdReply, ListTransactions, ListTransactionsReply, ListedTransaction, Reply,
    Request, TransactionDescription, VerifyPartitions, VerifyPartitionsReply,
};
pub use config::TransactionConfig;
pub use decision::{Action, TransactionDecision};
pub use error::TransactionError;
pub use identity::ProducerIdentity;
pub use marker::{Marker, PostponedMarkers, TransactionPartition};
pub use memory::TransactionMemory;
pub use records::{TransactionRecord, TransactionTopic, TransactionValue};
pub use status::{TransactionStatus, Verdict};
pub use transactions::Transactions;
