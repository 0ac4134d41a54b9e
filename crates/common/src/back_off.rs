//! The growing pause between retries.

use std::time::Duration;

/// Exponential back-off. The growing pauses avoid flooding a process that stays down with retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackOff {
    first: Duration,
    max: Duration,
}

impl BackOff {
    /// Creates a back-off that starts with `first` and doubles each pause up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns the pause after `failures` consecutive failures.
    pub fn pause(&self, failures: u32) -> Duration {
        let doublings = failures.saturating_sub(1).min(31);
        self.first.saturating_mul(1 << doublings).min(self.max)
    }

    /// Returns the pause after `failures` consecutive failures, shortened by up to half. `random`
    /// is a number between 0 and 1. The jitter keeps processes that failed together from retrying
    /// together.
    pub fn jittered_pause(&self, failures: u32, random: f64) -> Duration {
        let pause = self.pause(failures);
        pause / 2 + (pause / 2).mul_f64(random.clamp(0.0, 1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(1));

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let pauses = (0..9).map(|failures| BACK_OFF.pause(failures).as_millis());
        assert_eq!(pauses.collect::<Vec<_>>(), [20, 20, 40, 80, 160, 320, 640, 1000, 1000]);
        assert_eq!(BACK_OFF.pause(u32::MAX), BACK_OFF.max);
        let longest = BackOff::new(Duration::MAX, Duration::MAX);
        assert_eq!(longest.pause(u32::MAX), Duration::MAX);
        assert!(longest.jittered_pause(u32::MAX, 1.0) > Duration::MAX / 2, "without an overflow");
    }

    #[test]
    fn jitter_shortens_a_pause_by_up_to_a_half() {
        let pauses = [0.0, 0.5, 1.0, 7.0].map(|random| BACK_OFF.jittered_pause(3, random).as_millis());
        assert_eq!(pauses, [40, 60, 80, 80]);
    }
}
