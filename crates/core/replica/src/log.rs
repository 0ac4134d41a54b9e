//! The interface to the log of a replica.

use common::{LeaderEpoch, Offset};

/// The current state of a replica's log. [`Leader`](crate::Leader) and
/// [`Follower`](crate::Follower) read it on each call and cache nothing.
pub trait ReplicaLog {
    /// Offset of the first record that can be read.
    fn log_start(&self) -> Offset;

    /// Offset of the next record.
    fn log_end(&self) -> Offset;

    /// The offset below which this replica has stored all records as the flush policy requires.
    /// Never above the log end.
    fn confirmed(&self) -> Offset;

    /// Whether records can be appended. `false` after a disk failure; reads continue.
    fn accepts_records(&self) -> bool;

    /// The last stable offset: all transactions below it are complete. Never above the high
    /// watermark.
    fn last_stable(&self, high_watermark: Offset) -> Offset;

    /// The first offset of each leader epoch that wrote records. Both epochs and offsets are
    /// increasing.
    fn epochs(&self) -> &[(LeaderEpoch, Offset)];

    /// Whether the files contradict each other.
    fn is_inconsistent(&self) -> bool;

    /// Whether the record at `offset` is known to be unreadable.
    fn is_damaged(&self, offset: Offset) -> bool;

    /// Whether batches are damaged whose epochs and producers are not known from a checkpoint.
    fn has_unapplied_loss(&self) -> bool;
}
