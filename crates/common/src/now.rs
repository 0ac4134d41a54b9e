//! The time of a request.

/// The current time, on two clocks.
///
/// Timeouts use the monotonic clock, so that setting the wall clock forward does not end a session.
/// The caller stops the monotonic clock while the process is paused, because no heartbeats can be
/// received during a pause. Timestamps that are stored use the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock, in ms since an arbitrary origin that is fixed for this process.
    pub monotonic_ms: i64,
    /// The wall clock, in ms since 1970.
    pub unix_ms: i64,
    /// Whether the wall clock and the retention settings are known to be correct. State expires
    /// only while this is true.
    pub is_confirmed: bool,
}
