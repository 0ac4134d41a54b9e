//! Tiered storage: the leader copies old records to object storage, and deletes them from local
//! disks. Clients read both parts as one log.
//!
//! ```text
//!   pointer.start        log start of this replica        pointer.end            log end
//!        |--- object storage ---|----------- both ------------|----- local disk -----|
//! ```
//!
//! - [`tiers`] owns the state, and reports sizes and problems.
//! - [`copy`] is the task that copies and deletes records, [`source`] its access to the local log.
//! - [`guard`] keeps local records until this broker has found their objects.
//! - [`identity`] checks the store on behalf of the guard.
//! - [`purge`] deletes the objects of deleted topics.
//!
//! The crate `tiered-storage` contains the formats and the order of all changes.

pub(crate) mod copy;
pub(crate) mod guard;
mod identity;
mod purge;
mod source;
#[cfg(test)]
mod tests;
pub(crate) mod tiers;

pub use copy::TieredStorage;
pub use tiers::{TierSize, Tiers};
