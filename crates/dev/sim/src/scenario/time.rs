//! Waits and measurements in simulated time.

use std::{ops::RangeInclusive, panic::Location, time::Duration};

use runtime::clock::as_ms;
use tokio::time::{Instant, sleep, sleep_until};

/// A condition that is still false after this time fails the scenario.
const WAIT_MAX_MS: u64 = 60_000;

/// The pause between two checks of a condition.
const CHECK_PAUSE_MS: u64 = 10;

/// Lets simulated time pass.
pub async fn sleep_ms(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}

/// Checks a condition every 10 ms until it is true.
///
/// # Panics
/// If it is still false after a minute.
#[track_caller]
pub fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
    let caller = Location::caller();
    async move {
        let stopwatch = Stopwatch::start();
        while !condition().await {
            assert!(stopwatch.elapsed_ms() < WAIT_MAX_MS, "{caller}: not within {WAIT_MAX_MS} ms: {what}");
            sleep_ms(CHECK_PAUSE_MS).await;
        }
    }
}

/// Measures simulated time.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts at 0.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Returns the time since the start.
    pub fn elapsed_ms(self) -> u64 {
        as_ms(self.0.elapsed())
    }

    /// Lets time pass until the stopwatch shows `ms`.
    ///
    /// # Panics
    /// If that time has already passed.
    #[track_caller]
    pub fn sleep_until_ms(self, ms: u64) -> impl Future<Output = ()> {
        self.assert_ms(0..=ms);
        sleep_until(self.0 + Duration::from_millis(ms))
    }

    /// Checks the time since the start.
    ///
    /// # Panics
    /// If it is outside of `expected`.
    #[track_caller]
    pub fn assert_ms(self, expected: RangeInclusive<u64>) {
        let elapsed_ms = self.elapsed_ms();
        assert!(expected.contains(&elapsed_ms), "{elapsed_ms} ms have passed; expected {expected:?}");
    }
}
