//! [`RunningClock`]: a clock that does not advance while this process is paused.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{RecentSamples, blocking, clock, cpu};

/// The times between two ticks. They vary, because a CPU limit has a period of 100 ms, and a timer
/// with the same period would never be late.
const TICKS_MS: [u64; 5] = [100, 70, 130, 85, 115];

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
pub struct RunningClock(Arc<Mutex<Tick>>, Arc<Mutex<Scheduling>>);

#[derive(Debug)]
struct Tick {
    at: Instant,
    /// The clock's reading at this tick.
    time: Duration,
}

/// How the operating system has served this process. Times are relative to `started`.
#[derive(Debug)]
struct Scheduling {
    started: Instant,
    timer_delays: RecentSamples,
    cpu_times: RecentSamples,
}

/// A clock that is never advanced, and stops soon.
impl Default for RunningClock {
    fn default() -> Self {
        let started = Instant::now();
        let (timer_delays, cpu_times) = Default::default();
        let tick = Tick { at: started, time: Duration::ZERO };
        Self(
            Arc::new(Mutex::new(tick)),
            Arc::new(Mutex::new(Scheduling { started, timer_delays, cpu_times })),
        )
    }
}

impl RunningClock {
    /// Returns the mean time by which the recent ticks were late, in microseconds.
    pub fn timer_delay_us(&self) -> Option<u64> {
        // After a pause, the caller can run before the next tick does.
        let overdue = self.lock().at.elapsed().checked_sub(STEP_MAX);
        let Scheduling { started, mut timer_delays, .. } = *self.scheduling();
        if let Some(overdue) = overdue {
            timer_delays.add_duration(started.elapsed(), overdue);
        }
        timer_delays.summary(started.elapsed()).mean()
    }

    /// Returns the CPU time that this process has recently used, in percent of one core.
    pub fn cpu_percent(&self) -> u64 {
        let scheduling = self.scheduling();
        scheduling.cpu_times.rate(scheduling.started.elapsed()) / 10_000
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
        // The real CPU time must not influence a simulation.
        let read_cpu_time = || if blocking::has_threads() { cpu::process_time() } else { Duration::ZERO };
        let mut cpu_time = read_cpu_time();
        for pause in TICKS_MS.into_iter().cycle().map(Duration::from_millis) {
            sleep(pause).await;
            let elapsed = self.tick();
            let before = std::mem::replace(&mut cpu_time, read_cpu_time());
            let Scheduling { started, timer_delays, cpu_times } = &mut *self.scheduling();
            timer_delays.add_duration(started.elapsed(), elapsed.saturating_sub(pause));
            cpu_times.add_duration(started.elapsed(), cpu_time.saturating_sub(before));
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

    fn scheduling(&self) -> MutexGuard<'_, Scheduling> {
        self.1.lock().unwrap_or_else(PoisonError::into_inner)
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

    const TICK: Duration = Duration::from_millis(100);

    #[tokio::test(start_paused = true)]
    async fn pauses_hardly_count_and_slow_machines_make_progress() {
        let clock = RunningClock::default();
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
