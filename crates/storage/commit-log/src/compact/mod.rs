//! Decides which records a compacted log keeps: the last one of each key, like Kafka's `LogCleaner`
//! (KIP-58, KIP-98, KIP-354, KIP-534).
//!
//! Compaction has two passes:
//!
//! 1. Read the records since the last compaction and add the last offset of each key to an
//!    [`OffsetMap`]. If the map is full, the remaining records wait for the next compaction.
//! 2. Read the log up to where the first pass ended, and write the retained records to new
//!    segments.
//!
//! These rules apply:
//!
//! - Records are removed if there is a newer one with the same key, if their transaction was
//!   aborted, or if they have no key.
//! - A tombstone remains for `delete.retention.ms` after the first compaction, so that consumers
//!   see the deletion. This delete horizon is stored in the batch. The same applies to the marker
//!   of a transaction without remaining records. Both also remain while another replica may have
//!   the records that they apply to.
//! - Batches keep their offsets, sequence numbers, epochs and codec.
//! - The last batch of each producer is kept even if it is empty, because its sequence number is
//!   needed. The last batch of a segment also remains, so that the end of the segment does not
//!   change.
//! - The first batch of each leader epoch remains. A new replica learns the epochs from the
//!   batches. As a leader, it needs them to find where the log of a follower diverges.
//!
//! This module only decides and encodes. `log::compaction` plans a compaction and replaces files.

mod clean;
mod map;
mod transactions;

pub(crate) use clean::{CleanError, CleanedBatch, Cleaner, lacks_memory, stream};
pub(crate) use map::OffsetMap;
pub(crate) use transactions::TransactionCleaner;

#[cfg(test)]
mod tests;
