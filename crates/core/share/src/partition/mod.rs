//! The records of a partition that a share group is processing.
//!
//! - [`share_partition`]: the window of records between the start and the end offset.
//! - [`acquire`]: consumers receive records.
//! - [`acknowledge`]: consumers finish, release or keep them.
//! - [`leases`]: the same for readers without a session.
//! - [`dead_letters`]: records that are copied before they are archived.
//! - [`write`]: each decision is stored before it takes effect.
//! - [`runs`]: consecutive records in the same state.

mod acknowledge;
mod acquire;
mod config;
mod dead_letters;
mod leases;
mod runs;
mod share_partition;
#[cfg(test)]
mod tests;
mod write;

pub use acknowledge::{AcknowledgeError, AcknowledgeKind, AcknowledgedRange};
pub use acquire::{AcquiredRange, Acquisition, ReadBatch};
pub use config::ShareConfig;
pub use dead_letters::DeadRecord;
pub use leases::{LeaseAcknowledgement, LeaseReply, OffsetRange, ReplyRefusal};
pub use runs::Owner;
pub use share_partition::SharePartition;
pub use write::{StateWrite, WriteId};
