//! Operations that clients perform on a replica.
//!
//! - [`prepare`] and [`schemas`] check and convert a batch, without the partition's lock.
//! - [`produce`] appends it. [`transactions`] adds guards and markers.
//! - [`fetch`] reads batches, [`offsets`] finds and deletes them.
//! - [`import`] appends the batches of another log.
//! - [`leader_log`] gives coordinators access to the log that holds their state.
//! - [`leadership`] confirms that this leader has not been replaced.

pub(crate) mod fetch;
pub(crate) mod import;
pub(crate) mod leader_log;
pub(crate) mod leadership;
pub(crate) mod offsets;
pub(crate) mod prepare;
pub(crate) mod produce;
mod retry_read;
pub(crate) mod schemas;
mod transactions;
mod waiting_writes;
