//! Limits the bandwidth of replication (KIP-73). A broker has two limits in bytes per second: one
//! for fetches as a follower, one for serving followers as a leader. They apply to the replicas
//! that a topic lists in `follower.replication.throttled.replicas` and
//! `leader.replication.throttled.replicas`. All traffic of these replicas counts, but only replicas
//! outside the ISR are delayed. A third limit applies to moves between the data directories of a
//! broker.

use settings::{RateLimit, SettingKey, broker_config};
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use metadata_cache::broker_config::LiveConfig;

/// The longest wait before the next check. The rate may have changed by then.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A bandwidth limit that several connections share.
#[derive(Debug)]
pub struct Quota {
    config: LiveConfig,
    rate: SettingKey<RateLimit>,
    /// Whether the rate limit for automatic balancing applies while `rate` is unlimited.
    limits_balancing: bool,
    /// `None` while the rate is unlimited.
    bucket: Mutex<Option<TokenBucket>>,
}

impl Quota {
    /// Creates a limit that follows the current value of the setting `rate`.
    pub(crate) fn new(config: &LiveConfig, rate: SettingKey<RateLimit>) -> Self {
        Self { config: config.clone(), rate, limits_balancing: false, bucket: Mutex::default() }
    }

    /// Creates the limit for fetches from leaders.
    pub(crate) fn for_follower(config: &LiveConfig) -> Self {
        Self {
            limits_balancing: true,
            ..Self::new(config, broker_config::FOLLOWER_REPLICATION_THROTTLED_RATE)
        }
    }

    /// Creates the limit for serving followers.
    pub(crate) fn for_leader(config: &LiveConfig) -> Self {
        Self::new(config, broker_config::LEADER_REPLICATION_THROTTLED_RATE)
    }

    fn current_rate(&self) -> Option<u64> {
        let rate = self.config.get(self.rate).0;
        if rate.is_some() || !self.limits_balancing || !self.config.get(broker_config::AUTO_BALANCE_ENABLE) {
            return rate;
        }
        self.config.get(broker_config::AUTO_BALANCE_MAX_BYTES_PER_SECOND).0
    }

    /// Returns how many bytes can be transferred now. `None` means unlimited. `Err` contains the
    /// time at which to check again.
    pub fn allowance(&self, now: Instant) -> Result<Option<u64>, Instant> {
        let mut bucket = self.lock();
        self.refresh(&mut bucket, now).map_or(Ok(None), |bucket| bucket.allowance(now).map(Some))
    }

    /// Charges transferred bytes against the limit.
    pub fn spend(&self, bytes: usize, now: Instant) {
        let mut bucket = self.lock();
        if let Some(bucket) = self.refresh(&mut bucket, now) {
            bucket.spend(bytes, now);
        }
    }

    /// Applies the current rate.
    fn refresh<'a>(&self, bucket: &'a mut Option<TokenBucket>, now: Instant) -> Option<&'a mut TokenBucket> {
        match (self.current_rate(), bucket.as_mut()) {
            (None, _) => *bucket = None,
            (Some(rate), None) => *bucket = Some(TokenBucket::new(rate, now)),
            (Some(rate), Some(known)) => known.set_rate(rate, now),
        }
        bucket.as_mut()
    }

    fn lock(&self) -> MutexGuard<'_, Option<TokenBucket>> {
        self.bucket.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A token bucket with a capacity of one second of traffic. A transfer may overdraw it; the next
/// transfer then waits until the deficit is made up.
#[derive(Debug)]
struct TokenBucket {
    bytes_per_second: u64,
    /// Negative after a transfer that exceeded the limit.
    available: i64,
    as_of: Instant,
}

impl TokenBucket {
    fn new(bytes_per_second: u64, now: Instant) -> Self {
        Self { bytes_per_second, available: signed(bytes_per_second), as_of: now }
    }

    /// Changes the rate. Any deficit carries over.
    fn set_rate(&mut self, bytes_per_second: u64, now: Instant) {
        if bytes_per_second != self.bytes_per_second {
            self.refill(now);
            self.bytes_per_second = bytes_per_second;
            self.available = self.available.min(signed(bytes_per_second));
        }
    }

    fn spend(&mut self, bytes: usize, now: Instant) {
        self.refill(now);
        self.available = self.available.saturating_sub(signed(bytes as u64));
    }

    fn allowance(&mut self, now: Instant) -> Result<u64, Instant> {
        self.refill(now);
        match u64::try_from(self.available) {
            Ok(available) if available > 0 => Ok(available),
            _ => {
                let missing = self.available.unsigned_abs() + 1;
                let nanos = u128::from(missing) * 1_000_000_000 / u128::from(self.bytes_per_second.max(1));
                let pause = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX) / 1_000 * 1_000);
                Err(now + pause.clamp(Duration::from_millis(1), PAUSE_MAX))
            }
        }
    }

    fn refill(&mut self, now: Instant) {
        let rate = self.bytes_per_second;
        let passed = now.saturating_duration_since(self.as_of);
        let bytes = passed.as_nanos() * u128::from(rate) / 1_000_000_000;
        if bytes == 0 {
            // Too little time has passed to earn one byte. The elapsed time carries over to the
            // next call.
            return;
        }
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        self.available = self.available.saturating_add(bytes).min(signed(rate));
        self.as_of = now;
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(start: Instant, ms: u64) -> Instant {
        start + Duration::from_millis(ms)
    }

    #[test]
    fn a_full_bucket_holds_one_second() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1_000, start);
        assert_eq!(bucket.allowance(start), Ok(1_000));
        bucket.spend(1_000, start);
        let again = bucket.allowance(start).unwrap_err();
        assert_eq!(again, after(start, 1));
        assert_eq!(bucket.allowance(after(start, 250)), Ok(250));
        assert_eq!(bucket.allowance(after(start, 9_000)), Ok(1_000), "idle time does not accumulate");
    }

    #[test]
    fn a_debt_is_paid_first() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1_000, start);
        bucket.spend(3_000, start);
        assert_eq!(bucket.allowance(after(start, 1_000)), Err(after(start, 2_000)));
        assert_eq!(bucket.allowance(after(start, 2_001)), Ok(1));
    }

    #[test]
    fn frequent_checks_do_not_lose_time() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1_000, start);
        bucket.spend(1_000, start);
        for micros in 0..10_000 {
            let _ = bucket.allowance(start + Duration::from_micros(micros));
        }
        assert_eq!(bucket.allowance(after(start, 10)), Ok(10));
    }

    #[test]
    fn a_new_rate_applies_at_once_and_debts_remain() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(1_000, start);
        bucket.spend(1_500, start);
        bucket.set_rate(10_000, start);
        assert_eq!(bucket.allowance(start), Err(start + Duration::from_micros(50_100)));
        assert_eq!(bucket.allowance(after(start, 100)), Ok(500));
        bucket.set_rate(0, after(start, 100));
        assert_eq!(
            bucket.allowance(after(start, 5_000)),
            Err(after(start, 6_000)),
            "the next check is in a second"
        );
    }
}
