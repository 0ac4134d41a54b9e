//! [`RunningClock`]: a clock that does not advance while this process is paused.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::clock;

/// The time between two ticks.
const TICK: Duration = Duration::from_millis(100);

/// The most that the clock advances between two ticks. A session lasts at least one second, so most
/// of it survives a pause. On an overloaded machine the clock runs slow, but it never stops.
const STEP_MAX: Duration = Duration::from_millis(200);

/// Pauses of at least this length are logged.
const HELD_UP: Duration = Duration::from_secs(2);

/// Measures the time that this process has spent running, for client sessions and leases.
///
/// A paused process cannot receive heartbeats or renewals. With the monotonic clock, all sessions
/// could expire as soon as it resumes, before it reads the requests that arrived in the meantime.
/// [`Tasks::running_clock`](crate::Tasks::running_clock) returns the process's clock, which all
/// clones share.
#[derive(Debug, Clone)]
pub struct RunningClock(Arc<Mutex<Tick>>);

#[derive(Debug)]
struct Tick {
    at: Instant,
    /// The clock's reading at this tick.
    time: Duration,
}

impl RunningClock {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Tick { at: Instant::now(), time: Duration::ZERO })))
    }

    /// Returns the current time. It never decreases.
    pub fn now(&self) -> Duration {
        self.lock().time_at(Instant::now())
    }

    /// Returns the current time in whole milliseconds.
    pub fn now_ms(&self) -> i64 {
        clock::as_signed_ms(self.now())
    }

    /// Returns the earliest instant at which the clock can reach `time`, for
    /// `tokio::time::sleep_until`. Check the clock again after sleeping, since a pause delays it.
    pub fn earliest(&self, time: Duration) -> Instant {
        let remaining = time.saturating_sub(self.now());
        Instant::now() + remaining
    }

    /// Like [`earliest`](Self::earliest), for a time in milliseconds.
    pub fn earliest_ms(&self, ms: i64) -> Instant {
        self.earliest(Duration::from_millis(u64::try_from(ms).unwrap_or(0)))
    }

    /// Keeps the clock running. Never returns.
    pub(crate) async fn run(&self) {
        loop {
            sleep(TICK).await;
            let elapsed = self.tick();
            if elapsed > HELD_UP {
                tracing::warn!(
                    event = "process.held_up",
                    elapsed_ms = clock::as_ms(elapsed),
                    "this process was paused; extending sessions and leases by this time"
                );
            }
        }
    }

    /// Advances the clock. Returns the real time elapsed since the previous tick.
    fn tick(&self) -> Duration {
        let mut last = self.lock();
        let at = Instant::now();
        let elapsed = at.duration_since(last.at);
        *last = Tick { at, time: last.time_at(at) };
        elapsed
    }

    fn lock(&self) -> MutexGuard<'_, Tick> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tick {
    fn time_at(&self, now: Instant) -> Duration {
        self.time + now.duration_since(self.at).min(STEP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep_until};

    use super::*;
    use crate::Tasks;

    #[tokio::test(start_paused = true)]
    async fn pauses_hardly_count_and_slow_machines_make_progress() {
        let clock = RunningClock::new();
        advance(TICK).await;
        clock.tick();
        assert_eq!(clock.now(), TICK);
        advance(Duration::from_secs(60)).await;
        assert_eq!(clock.now(), TICK + STEP_MAX);
        clock.tick();
        assert_eq!(clock.now(), TICK + STEP_MAX);
        for _ in 0..10 {
            advance(Duration::from_millis(700)).await;
            clock.tick();
        }
        assert_eq!(clock.now(), TICK + STEP_MAX * 11);
    }

    #[tokio::test(start_paused = true)]
    async fn all_users_of_a_process_share_a_clock_that_runs() {
        let tasks = Tasks::new();
        let clock = tasks.running_clock();
        let deadline = Duration::from_secs(60);
        sleep_until(clock.earliest(deadline)).await;
        assert!(clock.now() >= deadline, "{:?}", clock.now());
        assert!(tasks.running_clock().now() >= deadline);
        assert_eq!(tasks.running(), ["clock"]);
    }
}
