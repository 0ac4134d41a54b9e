//! Share groups (KIP-932): several consumers process the records of one partition, and each record
//! is acknowledged separately.
//!
//! The crate is pure: it uses no log, network, clock or randomness. Times are arguments, in ms on
//! the monotonic clock unless their name says otherwise.
//!
//! - [`SharePartition`]: the leader of a partition decides which consumer holds which record.
//! - [`ShareStates`]: the stored states of all share partitions in one partition of
//!   `__share_group_state`.
//!
//! `OVERVIEW.md` lists the rules.

mod dead_letter_topic;
mod partition;
mod state_batch;
mod states;

pub use dead_letter_topic::{DEAD_LETTER_GROUP_HEADER, dead_letter_topic};
pub use partition::{
    AcknowledgeError, AcknowledgeKind, AcknowledgedRange, AcquiredRange, Acquisition, DeadRecord,
    LeaseAcknowledgement, LeaseReply, OffsetRange, Owner, ReadBatch, ReplyRefusal, ShareConfig,
    SharePartition, StateWrite, WriteId,
};
pub use state_batch::{DeliveryState, StateBatch, count_finished};
pub use states::{
    InitializeState, ReadState, ShareState, ShareStates, StateError, StateKey, StateRecord, StateSummary,
    WriteState,
};
