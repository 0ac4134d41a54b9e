//! Token buckets: how long a client must wait to stay within a rate.

use std::time::Duration;

/// A rate with a tolerance for bursts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate {
    pub per_second: f64,
    /// The maximum idle time over which a client can accumulate units.
    pub burst: Duration,
}

/// The units that a client may still use. The balance can be negative: a request that exceeds the
/// remaining units is executed, and the client waits afterwards.
///
/// Times come from any monotonic clock, as the duration since a fixed point.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TokenBucket {
    available: f64,
    updated_at: Duration,
    /// When a client last had to wait.
    exhausted_at: Option<Duration>,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub fn new(rate: Rate, now: Duration) -> Self {
        Self { available: rate.capacity(), updated_at: now, exhausted_at: None }
    }

    /// Subtracts units that were used and returns the time that the client must wait. The rate may
    /// differ from that of earlier calls.
    pub fn charge(&mut self, rate: Rate, units: f64, now: Duration) -> Duration {
        self.refill(rate, now);
        self.available -= units;
        if self.available < 0.0 {
            self.exhausted_at = Some(now);
        }
        self.wait(rate)
    }

    /// Subtracts units if the bucket is not exhausted.
    ///
    /// # Errors
    /// Returns the time after which the client can try again. Nothing was subtracted.
    pub fn try_charge(&mut self, rate: Rate, units: f64, now: Duration) -> Result<(), Duration> {
        self.refill(rate, now);
        if self.available < 0.0 {
            self.exhausted_at = Some(now);
            return Err(self.wait(rate));
        }
        self.available -= units;
        Ok(())
    }

    /// Whether the bucket has refilled completely, which makes it equivalent to a new one.
    pub(super) fn is_full(&self, rate: Rate, now: Duration) -> bool {
        let mut refilled = *self;
        refilled.refill(rate, now);
        refilled.available >= rate.capacity()
    }

    /// Whether a client must wait now, or had to within the time `window`.
    pub(super) fn throttles(&self, rate: Rate, window: Duration, now: Duration) -> bool {
        let mut refilled = *self;
        refilled.refill(rate, now);
        self.exhausted_at.is_some_and(|time| refilled.available < 0.0 || now.saturating_sub(time) <= window)
    }

    fn refill(&mut self, rate: Rate, now: Duration) {
        let elapsed = now.saturating_sub(self.updated_at);
        self.updated_at = self.updated_at.max(now);
        self.available = (self.available + elapsed.as_secs_f64() * rate.per_second).min(rate.capacity());
    }

    /// The time until the bucket has tokens again.
    fn wait(&self, rate: Rate) -> Duration {
        let seconds = (-self.available).max(0.0) / rate.per_second;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
}

impl Rate {
    fn capacity(self) -> f64 {
        self.per_second * self.burst.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RATE: Rate = Rate { per_second: 1_000.0, burst: Duration::from_secs(1) };

    #[test]
    fn a_client_waits_until_its_debt_is_paid() {
        let mut bucket = TokenBucket::new(RATE, Duration::ZERO);
        assert_eq!(bucket.charge(RATE, 1_000.0, Duration::ZERO), Duration::ZERO);
        assert_eq!(bucket.charge(RATE, 500.0, Duration::ZERO), Duration::from_millis(500));
        assert_eq!(bucket.try_charge(RATE, 1.0, Duration::from_millis(100)), Err(Duration::from_millis(400)));
        assert_eq!(bucket.try_charge(RATE, 9_000.0, Duration::from_millis(500)), Ok(()));
        // A clock that goes back adds nothing.
        assert_eq!(bucket.charge(RATE, 0.0, Duration::ZERO), Duration::from_secs(9));
        assert_eq!(bucket.charge(RATE, 0.0, Duration::from_secs(3_600)), Duration::ZERO);
        assert_eq!(bucket.charge(RATE, 1_001.0, Duration::from_secs(3_600)), Duration::from_millis(1));
    }

    proptest! {
        /// A client that waits as long as required uses at most the rate, plus one burst and one
        /// request.
        #[test]
        fn clients_stay_within_the_rate(requests in prop::collection::vec((0_u32..5_000, 0_u64..2_000), 1..200)) {
            let mut now = Duration::ZERO;
            let mut used = 0.0;
            let mut largest = 0.0_f64;
            let mut bucket = TokenBucket::new(RATE, now);
            for (units, pause_ms) in requests {
                let units = f64::from(units);
                now += bucket.charge(RATE, units, now);
                used += units;
                largest = largest.max(units);
                prop_assert!(used <= RATE.per_second * now.as_secs_f64() + RATE.capacity() + 0.01);
                now += Duration::from_millis(pause_ms);
            }
        }
    }
}
