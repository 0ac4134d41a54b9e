//! [`RecentSamples`]: statistics of the last few seconds, in constant memory.

use std::time::Duration;

const SLOT: Duration = Duration::from_millis(500);

/// Five complete slots, and the one that is being filled.
const SLOTS: u64 = 6;

/// The samples of the last 2.5 to 3 seconds. Times are readings of one monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecentSamples([(u64, SampleSummary); SLOTS as usize]);

/// The number, the sum and the maximum of some samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SampleSummary {
    pub count: u64,
    pub sum: u64,
    pub max: u64,
}

impl RecentSamples {
    pub fn add(&mut self, now: Duration, value: u64) {
        let number = slot_number(now);
        let Some((known, summary)) = self.0.get_mut((number % SLOTS) as usize) else { return };
        let earlier =
            if std::mem::replace(known, number) == number { *summary } else { SampleSummary::default() };
        *summary = earlier.merge(SampleSummary { count: 1, sum: value, max: value });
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

    fn merge(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            sum: self.sum.saturating_add(other.sum),
            max: self.max.max(other.max),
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
        assert_eq!(samples.summary(at(3_000)), SampleSummary { count: 3, sum: 120, max: 60 });
        assert_eq!(samples.summary(at(6_000)).mean(), None);
    }
}
