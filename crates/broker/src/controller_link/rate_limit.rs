//! Limits the requests that pushes cause.

use std::time::Duration;

use super::types::Time;

/// The average interval between requests during a sustained stream of pushes.
const PAUSE: Duration = Duration::from_millis(50);

/// The burst allowance: after an idle period, requests skip their pauses until the skipped pauses
/// add up to this duration.
const BURST: Duration = Duration::from_millis(500);

/// Rate-limits requests triggered by pushes. The first ten are sent immediately, then 20 per
/// second.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RateLimit {
    /// Each request adds a pause. The next one is due when less than a burst remains.
    ends_at: Time,
}

impl RateLimit {
    /// Returns the time of the next request.
    pub(super) fn due(self) -> Time {
        self.ends_at.saturating_sub(BURST)
    }

    /// Records a request.
    pub(super) fn record(&mut self, now: Time) {
        self.ends_at = self.ends_at.max(now) + PAUSE;
    }
}
