//! The replication rules of one partition: how far its log is committed, which replicas are in
//! sync, and what a follower truncates.
//!
//! The crate performs no I/O and reads no clock. It reads the log through [`ReplicaLog`] and
//! receives the time as an argument, in milliseconds. It returns the work that the caller has to
//! do: a leader returns [`Effects`], a follower returns [`LogAction`]s. The caller keeps the log
//! and the [`Replica`] under one lock, so that each decision matches the log that it applies to.
//!
//! - [`Replica`]: the role, and how new metadata changes it.
//! - [`Leader`]: follower fetches, high watermark, ISR changes, fencing, acknowledgements.
//! - [`Follower`]: what to fetch next, and how a response changes the log.
//! - [`Completeness`]: whether a replica may lead, and when it copies its log again.
//! - [`deletion_limit`]: which records may be deleted, and why the others stay.
//! - [`Positions`]: `log start <= last stable offset <= high watermark <= log end`, checked.
//!
//! `OVERVIEW.md` lists the rules and explains why no acknowledged record is lost.

mod completeness;
mod deletion;
mod epochs;
mod follower;
mod leader;
mod log;
mod partition_metadata;
mod positions;
mod replica;
mod tier_range;

pub use completeness::{
    Completeness, LogComparison, LogExtent, RecoveryStep, StoredReplica, StoredWatermark,
};
pub use deletion::{
    CleanupSettings, Deletion, DeletionFacts, Expiry, HOLD_DELAY_MAX, Hold, Holds, KeptBecause,
    deletion_limit,
};
pub use epochs::EpochEnd;
pub use follower::{FetchPosition, Follower, FollowerProgress, LeaderResponse, LogAction};
pub use leader::{
    AckStatus, Acks, Effects, FetchDecision, FetchError, FollowerFetch, FollowerState, IsrMember,
    IsrProposal, IsrResult, Leader, NotEnoughReplicas, OffsetNotAvailable, ProduceError, WrongEpoch,
};
pub use log::ReplicaLog;
pub use partition_metadata::{PartitionMetadata, ReplicaSettings};
pub use positions::{Isolation, Positions};
pub use replica::{Replica, RoleChange};
pub use tier_range::{TierRange, TierSearch, TierStart};
