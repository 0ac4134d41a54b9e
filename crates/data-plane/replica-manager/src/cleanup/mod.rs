//! Retention, compaction, and the limits on producers and segments.

pub(crate) mod compaction;
pub(crate) mod compaction_pauses;
pub(crate) mod eviction;
pub(crate) mod holds;
pub(crate) mod retention;
pub(crate) mod segment_age;
pub(crate) mod segment_limit;
