//! Transactions: records and group offsets become visible together or not at all (KIP-98).
//!
//! | module | contents |
//! |---|---|
//! | [`handle`] | [`TransactionalProducer`]: begin, send, commit, abort |
//! | [`current`] | the state that the handle shares with the sender |
//! | [`coordinator`] | requests to the transaction coordinator, with retries |
//! | [`offsets`] | commits offsets of a consumer group in the transaction |
//! | [`error`] | how to recover from each error (KIP-1050) |

mod coordinator;
mod current;
mod error;
mod handle;
mod offsets;
mod options;

pub(super) use current::CurrentTransaction;
pub use error::{TransactionError, TransactionFailure};
pub use handle::TransactionalProducer;
pub use options::TransactionOptions;

#[cfg(test)]
mod tests;
