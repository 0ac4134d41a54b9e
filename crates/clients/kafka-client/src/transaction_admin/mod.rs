//! Lists and describes transactions, and finds those that block a partition (KIP-664).
//!
//! | module | contents |
//! |---|---|
//! | [`transactional_ids`] | the transactions that the coordinators have stored |
//! | [`open_transactions`] | the transactions that are open in partitions |

mod open_transactions;
mod transactional_ids;

pub use open_transactions::OpenTransaction;
pub use transactional_ids::{ListedTransaction, TransactionDescription, TransactionFilter};

#[cfg(test)]
mod tests;
