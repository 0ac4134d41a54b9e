//! Periodic work on the replicas that are in use.

pub(crate) mod open_transactions;
pub(crate) mod paced_io;
pub(crate) mod task;
