//! Tiered storage: the leader copies old records to object storage, and deletes them from local
//! disks. Clients read both parts as one log.
//!
//! ```text
//!   pointer.start        log start of this replica        pointer.end            log end
//!        |--- object storage ---|----------- both ------------|----- local disk -----|
//! ```
//!
//! - [`range`] has the rules: where the log begins, and what can be deleted.
//! - [`read`] serves copied records.
//! - [`copy`] is the task that copies and deletes records, [`source`] its access to the local log.
//! - [`guard`] keeps local records until this broker has found their objects.
//! - [`identity`] checks the store on behalf of the guard, and reports problems.
//! - [`election`] continues the log of a new leader that lacks copied records.
//! - [`purge`] deletes the objects of deleted topics.
//! - [`size`] reports how much is copied.
//!
//! The crate `tiered-storage` contains the formats and the order of all changes.

pub(crate) mod copy;
mod election;
pub(crate) mod guard;
mod identity;
mod purge;
pub(crate) mod range;
mod read;
mod size;
mod source;
#[cfg(test)]
mod tests;

pub use copy::TieredStorage;
pub use size::TierSize;
