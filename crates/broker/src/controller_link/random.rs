//! Seeded jitter. Brokers that lost the same controller together must not all reconnect at once.

use std::time::Duration;

use common::{BackOff, SplitMix64};

/// Random durations.
#[derive(Debug, Clone)]
pub(super) struct Random(SplitMix64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    /// Returns a random duration between half of `duration` and all of it.
    pub(super) fn upper_half(&mut self, duration: Duration) -> Duration {
        let half = duration / 2;
        let half_ns = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.0.next_u64() % half_ns.max(1))
    }

    /// Returns the pause after `failures` consecutive failures, with jitter.
    pub(super) fn pause(&mut self, back_off: BackOff, failures: u32) -> Duration {
        self.upper_half(back_off.pause(failures))
    }
}
