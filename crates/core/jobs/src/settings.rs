//! The settings of a queue, and the delay between two attempts.

use common::TopicName;

/// The settings of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueSettings {
    /// A job becomes dead after this many attempts.
    pub max_attempts: u32,
    /// The delay after the first failed attempt, in ms. It doubles with each further attempt.
    pub first_retry_ms: i64,
    /// The maximum delay between two attempts, in ms.
    pub max_retry_ms: i64,
    /// Head start in ms for each priority level: a job overtakes jobs of the next lower priority
    /// that are at most this much older.
    pub aging_ms: i64,
    /// Whether jobs with a higher priority always come first. If so, low-priority jobs can starve.
    pub is_strict: bool,
    /// Whether the queue is paused, so that workers get no jobs.
    pub is_paused: bool,
    /// The topic to which due jobs are written as records. `None`: workers take the jobs.
    pub deliver_to: Option<TopicName>,
}

impl Default for QueueSettings {
    fn default() -> Self {
        Self {
            max_attempts: 10,
            first_retry_ms: 1_000,
            max_retry_ms: 3_600_000,
            aging_ms: 60_000,
            is_strict: false,
            is_paused: false,
            deliver_to: None,
        }
    }
}

impl QueueSettings {
    /// Whether both settings result in the same job order.
    pub(crate) fn has_order_of(&self, other: &Self) -> bool {
        (self.aging_ms, self.is_strict) == (other.aging_ms, other.is_strict)
    }

    /// Returns the delay before the next attempt, in ms. It is up to 20 % longer than configured,
    /// depending on `seed`, so that jobs that failed together do not run together again.
    pub(crate) fn retry_delay_ms(&self, attempt: u32, seed: u64) -> i64 {
        let factor = 1_i64 << attempt.saturating_sub(1).min(62);
        let delay = self.first_retry_ms.saturating_mul(factor).min(self.max_retry_ms).max(0);
        let jitter_max = u64::try_from(delay / 5).unwrap_or(0);
        let jitter = mix(seed.wrapping_add(u64::from(attempt))) % jitter_max.saturating_add(1);
        delay.saturating_add(i64::try_from(jitter).unwrap_or(0))
    }
}

/// Distributes seeds evenly (the finalizer of SplitMix64).
fn mix(seed: u64) -> u64 {
    let mixed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Changes to [`QueueSettings`]. `None` keeps the current value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueChanges {
    /// See [`QueueSettings::max_attempts`].
    pub max_attempts: Option<u32>,
    /// See [`QueueSettings::first_retry_ms`].
    pub first_retry_ms: Option<i64>,
    /// See [`QueueSettings::max_retry_ms`].
    pub max_retry_ms: Option<i64>,
    /// See [`QueueSettings::aging_ms`].
    pub aging_ms: Option<i64>,
    /// See [`QueueSettings::is_strict`].
    pub is_strict: Option<bool>,
    /// See [`QueueSettings::is_paused`].
    pub is_paused: Option<bool>,
}

impl QueueChanges {
    pub(crate) fn apply(&self, settings: &mut QueueSettings) {
        fn set<T: Copy>(value: &mut T, change: Option<T>) {
            *value = change.unwrap_or(*value);
        }
        set(&mut settings.max_attempts, self.max_attempts);
        set(&mut settings.first_retry_ms, self.first_retry_ms);
        set(&mut settings.max_retry_ms, self.max_retry_ms);
        set(&mut settings.aging_ms, self.aging_ms);
        set(&mut settings.is_strict, self.is_strict);
        set(&mut settings.is_paused, self.is_paused);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum() {
        let settings = QueueSettings { first_retry_ms: 100, max_retry_ms: 1_000, ..QueueSettings::default() };
        for (attempt, delay) in [(1, 100), (2, 200), (3, 400), (4, 800), (5, 1_000), (u32::MAX, 1_000)] {
            for seed in [0, 1, 2, u64::MAX] {
                let actual = settings.retry_delay_ms(attempt, seed);
                assert!((delay..=delay + delay / 5).contains(&actual), "{attempt}: {actual}");
            }
        }
        let delays = (0..50).map(|seed| settings.retry_delay_ms(5, seed));
        assert!(delays.collect::<std::collections::BTreeSet<_>>().len() > 10, "the delays differ");
    }
}
