//! Committed offsets of groups: commit, fetch, deletion, expiry and transactions.

mod commit;
mod delete;
mod expire;
mod fetch;
mod memory;
mod retained;
mod store;
mod transactions;

pub(crate) use commit::CommitOptions;
pub(crate) use expire::RetentionStart;
pub(crate) use store::Offsets;
