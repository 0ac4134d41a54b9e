//! Removes records and frees memory. [`replica::deletion_limit`] decides which records may go.
//!
//! - [`cleaner`] owns the state and the queues.
//! - [`retention`] moves the start of logs. [`segment_age`] reads doubtful timestamps for it.
//! - [`compaction`] keeps the newest record of each key, except during [`compaction_pauses`].
//! - [`kept`] explains why old records still exist.
//! - [`eviction`] bounds the memory of producers, and [`segment_limit`] that of segments.

pub(crate) mod cleaner;
pub(crate) mod compaction;
pub(crate) mod compaction_pauses;
pub(crate) mod eviction;
mod kept;
pub(crate) mod retention;
pub(crate) mod segment_age;
pub(crate) mod segment_limit;
