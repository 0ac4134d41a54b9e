//! The key-value store under test: clients that increment a counter, and clients that read and
//! change registers through random processes of the cluster. The checkers compare their histories
//! with the store.

pub mod history;
pub mod workload;
