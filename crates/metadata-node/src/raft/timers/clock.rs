//! [`RaftClock`]: the clock that openraft reads.
//!
//! openraft's timeouts are fixed after its start, so the node slows the clock instead. The clock
//! also skips stalls of this process, because the node cannot receive heartbeats during them.

use std::{
    ops::{Add, AddAssign, Sub, SubAssign},
    sync::Mutex,
    time::Duration,
};

use runtime::{RunningClock, lock::abort_if_poisoned};
use tokio::time::Instant;

/// A clock that runs slower than real time by a factor. It never goes back, which ReadIndex relies
/// on to order heartbeats and reads.
#[derive(Debug)]
pub(super) struct RaftClock {
    running: RunningClock,
    rate: Mutex<ClockRate>,
}

/// The factor, and the readings of both clocks at its last change.
#[derive(Debug)]
struct ClockRate {
    factor: u32,
    running: Duration,
    slowed: Instant,
}

impl ClockRate {
    fn slowed_at(&self, running: Duration) -> Instant {
        self.slowed + running.saturating_sub(self.running) / self.factor
    }
}

impl RaftClock {
    pub(super) fn new(running: RunningClock) -> Self {
        let rate = ClockRate { factor: 1, running: running.now(), slowed: Instant::now() };
        Self { running, rate: Mutex::new(rate) }
    }

    pub(super) fn now(&self) -> RaftInstant {
        let rate = abort_if_poisoned(self.rate.lock());
        RaftInstant { slowed: rate.slowed_at(self.running.now()), real: Instant::now(), factor: rate.factor }
    }

    pub(super) fn advance(&self, duration: Duration) {
        abort_if_poisoned(self.rate.lock()).slowed += duration;
    }

    /// Sets the factor from now on, and returns the previous one. `factor` must not be 0.
    pub(super) fn set_factor(&self, factor: u32) -> u32 {
        let mut rate = abort_if_poisoned(self.rate.lock());
        let previous = rate.factor;
        if factor != previous {
            let running = self.running.now();
            *rate = ClockRate { factor, running, slowed: rate.slowed_at(running) };
        }
        previous
    }
}

/// A reading of a [`RaftClock`]. It includes the real time and the factor, because openraft reports
/// the time of the last acknowledged heartbeat only as such a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RaftInstant {
    slowed: Instant,
    real: Instant,
    factor: u32,
}

impl RaftInstant {
    /// Returns the real time, for code that does not run on the clock of a node.
    pub(in crate::raft) fn unslowed() -> Self {
        let now = Instant::now();
        Self { slowed: now, real: now, factor: 1 }
    }

    /// The real time of the reading.
    pub(in crate::raft) fn real(&self) -> Instant {
        self.real
    }

    /// The factor at the time of the reading.
    pub(in crate::raft) fn factor(&self) -> u32 {
        self.factor
    }

    /// Applies `shift` to the slowed and the real time.
    pub(in crate::raft) fn try_shift(self, shift: impl Fn(Instant) -> Option<Instant>) -> Option<Self> {
        Some(Self { slowed: shift(self.slowed)?, real: shift(self.real)?, ..self })
    }

    /// Returns the real time until `deadline`, if the factor does not change.
    pub(in crate::raft) fn real_time_until(self, deadline: Self) -> Duration {
        (deadline - self).saturating_mul(self.factor)
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self { slowed: self.slowed + duration, real: self.real + duration, ..self }
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self { slowed: self.slowed - duration, real: self.real - duration, ..self }
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.slowed.saturating_duration_since(earlier.slowed)
    }
}

#[cfg(test)]
mod tests {
    use runtime::Tasks;
    use tokio::time::{advance, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clock_runs_slower_by_the_factor_without_jumps_and_skips_stalls() {
        let tasks = Tasks::new();
        let clock = RaftClock::new(tasks.running_clock());
        let start = clock.now();
        for (factor, elapsed_ms) in [(1, 800), (8, 900), (2, 1_300), (1, 2_100)] {
            let before = clock.now();
            clock.set_factor(factor);
            assert_eq!(clock.now().slowed, before.slowed);
            sleep(Duration::from_millis(800)).await;
            assert_eq!(clock.now() - start, Duration::from_millis(elapsed_ms));
        }
        let before = clock.now();
        advance(Duration::from_secs(60)).await;
        assert!(clock.now() - before <= Duration::from_millis(200));
        assert_eq!(before.real().elapsed(), Duration::from_secs(60));
    }
}
