//! [`Now`]: the time that an operation on a partition uses.

use metadata_cache::wall_clock::WallTime;

/// The current time on both clocks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    /// The wall clock, for records and retention.
    pub(crate) wall: WallTime,
    /// The monotonic clock, in ms since the start of the process. For timeouts.
    pub(crate) monotonic_ms: i64,
}
