//! [`RecentSamples`]: statistics of the last few seconds, in constant memory.

use std::time::Duration;

const SLOT: Duration = Duration::from_millis(500);

/// Five complete slots, and the one that is being filled.
const SLOTS: u64 = 6;

const WINDOW_US: u64 = SLOTS * SLOT.as_micros() as u64;

/// The samples of the last 2.5 to 3 seconds. Times are readings of one monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecentSamples([(u64, SampleSummary); SLOTS as usize]);

/// The number, the sum and the maximum of some samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SampleSummary {
    pub count: u64,
    pub sum: u64,
    pub max: u64,
    sum_of_squares: u64,
}

impl RecentSamples {
    pub fn add(&mut self, now: Duration, value: u64) {
        let number = slot_number(now);
        let Some((known, summary)) = self.0.get_mut((number % SLOTS) as usize) else { return };
        let earlier =
            if std::mem::replace(known, number) == number { *summary } else { SampleSummary::default() };
        let sum_of_squares = value.saturating_mul(value);
        *summary = earlier.merge(SampleSummary { count: 1, sum: value, max: value, sum_of_squares });
    }

    /// Adds a duration in microseconds.
    pub fn add_duration(&mut self, now: Duration, value: Duration) {
        self.add(now, u64::try_from(value.as_micros()).unwrap_or(u64::MAX));
    }

    pub fn summary(&self, now: Duration) -> SampleSummary {
        let recent = self.0.iter().filter(|(number, _)| number + SLOTS > slot_number(now));
        recent.fold(SampleSummary::default(), |all, (_, slot)| all.merge(*slot))
    }

    /// Returns the sum for each second.
    pub fn rate(&self, now: Duration) -> u64 {
        let covered = SLOT.as_micros() * u128::from(SLOTS - 1) + now.as_micros() % SLOT.as_micros();
        u64::try_from(u128::from(self.summary(now).sum) * 1_000_000 / covered).unwrap_or(u64::MAX)
    }
}

impl SampleSummary {
    pub fn mean(self) -> Option<u64> {
        self.sum.checked_div(self.count)
    }

    /// Returns the mean without the largest sample, so that one outlier has no effect.
    pub fn trimmed_mean(self) -> Option<u64> {
        (self.sum - self.max).checked_div(self.count.saturating_sub(1))
    }

    /// Like [`trimmed_mean`](Self::trimmed_mean) for durations, or the duration of the operation
    /// that runs at a random moment if that is longer. Many short operations would otherwise hide
    /// a few that take most of the time.
    pub fn typical_duration_us(self) -> Option<u64> {
        let squares = self.sum_of_squares.saturating_sub(self.max.saturating_mul(self.max));
        Some(self.trimmed_mean()?.max(squares / (self.sum - self.max).max(WINDOW_US)))
    }

    fn merge(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            sum: self.sum.saturating_add(other.sum),
            max: self.max.max(other.max),
            sum_of_squares: self.sum_of_squares.saturating_add(other.sum_of_squares),
        }
    }
}

fn slot_number(now: Duration) -> u64 {
    u64::try_from(now.as_millis() / SLOT.as_millis()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_count_for_three_seconds() {
        let at = Duration::from_millis;
        let mut samples = RecentSamples::default();
        samples.add(at(0), 900);
        assert_eq!((samples.summary(at(0)).mean(), samples.summary(at(0)).trimmed_mean()), (Some(900), None));
        samples.add(at(1_000), 40);
        samples.add(at(1_100), 60);
        assert_eq!((samples.summary(at(2_500)).trimmed_mean(), samples.rate(at(2_500))), (Some(50), 400));
        samples.add(at(3_000), 20);
        assert!(matches!(samples.summary(at(3_000)), SampleSummary { count: 3, sum: 120, max: 60, .. }));
        assert_eq!(samples.summary(at(6_000)).mean(), None);
    }

    #[test]
    fn long_operations_count_by_their_share_of_the_time() {
        for (long_ms, typical_ms) in [(&[900][..], 1), (&[100, 100], 3), (&[800, 800], 213)] {
            let mut samples = RecentSamples::default();
            for ms in [1; 100].iter().chain(long_ms) {
                samples.add_duration(Duration::ZERO, Duration::from_millis(*ms));
            }
            assert_eq!(samples.summary(Duration::ZERO).typical_duration_us().unwrap() / 1_000, typical_ms);
        }
    }
}
