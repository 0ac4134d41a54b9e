//! Counts events over the last minute. The counts are not persisted.

use common::Now;

const SECONDS: usize = 60;

/// The queue events whose rates are tracked.
#[derive(Debug, Default)]
pub(crate) struct JobRates {
    pub(crate) enqueued: RateCounter,
    /// Jobs that workers have finished.
    pub(crate) done: RateCounter,
    /// Failed attempts.
    pub(crate) failed: RateCounter,
}

/// Counts the events of the last minute.
#[derive(Debug)]
pub(crate) struct RateCounter {
    /// The number of events in each second.
    counts: [u32; SECONDS],
    /// The last second with an event, on the monotonic clock.
    last_second: i64,
}

impl Default for RateCounter {
    fn default() -> Self {
        Self { counts: [0; SECONDS], last_second: 0 }
    }
}

impl RateCounter {
    pub(crate) fn count(&mut self, now: Now) {
        self.advance(now);
        let slot = usize::try_from(self.last_second.rem_euclid(60)).unwrap_or(0);
        if let Some(count) = self.counts.get_mut(slot) {
            *count = count.saturating_add(1);
        }
    }

    /// Returns the number of events in the last minute.
    pub(crate) fn last_minute(&mut self, now: Now) -> u64 {
        self.advance(now);
        self.counts.iter().map(|count| u64::from(*count)).sum()
    }

    /// Resets the counts of the seconds that have passed since the last event.
    fn advance(&mut self, now: Now) {
        let second = now.monotonic_ms.div_euclid(1_000);
        let passed = second.saturating_sub(self.last_second).clamp(0, 60);
        for step in 1..=passed {
            let slot = usize::try_from(self.last_second.saturating_add(step).rem_euclid(60)).unwrap_or(0);
            if let Some(count) = self.counts.get_mut(slot) {
                *count = 0;
            }
        }
        self.last_second = self.last_second.max(second);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_count_for_a_minute() {
        let at = |seconds: i64| Now { monotonic_ms: seconds * 1_000, unix_ms: 0, is_confirmed: true };
        let mut counter = RateCounter::default();
        counter.count(at(1));
        counter.count(at(1));
        counter.count(at(30));
        assert_eq!(counter.last_minute(at(60)), 3);
        assert_eq!(counter.last_minute(at(61)), 1);
        assert_eq!(counter.last_minute(at(1_000)), 0);
    }
}
