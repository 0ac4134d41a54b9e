//! Detects errors of a wall clock that the controllers share, as they do on one machine.
//!
//! A running broker compares the wall clock with the monotonic clock. A starting broker compares it
//! with the last time that it has stored. Neither can tell an error from a suspended machine or a
//! long outage, so the new time is accepted after a pause in which an operator can correct it.
//!
//! Another pause follows the correction of a clock that was behind. Producers that share the clock
//! have written records that now seem old.

use std::path::PathBuf;

use metadata_client::quorum_clock::DIFFERENCE_MAX_MS;
use runtime::{atomic_file, blocking};

/// A longer outage counts as a jump of the clock.
const OUTAGE_MAX_MS: i64 = 3_600_000;

/// A stored time lags behind its latest update by at most this much.
pub(crate) const STORE_INTERVAL_MS: u64 = 300_000;

const FORMAT_VERSION: u32 = 1;

/// The reason for a pause that has not ended. It is stored with the time, so that a restart does
/// not end the pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClockPause {
    /// The clock is ahead of the stored time, and not because of a short outage.
    Ahead,
    /// The clock is or was behind.
    Behind,
}

impl ClockPause {
    fn suffix(self) -> &'static str {
        match self {
            Self::Ahead => " ahead",
            Self::Behind => " behind",
        }
    }
}

/// The last wall time that was accepted. All offsets are wall times minus monotonic times, in ms,
/// so they change only if the wall clock jumps.
#[derive(Debug)]
pub(crate) struct TrustedTime {
    offset_ms: Option<i64>,
    /// The largest step forward that does not count as a jump.
    step_max_ms: i64,
    /// The offset after a jump, and the monotonic time at which it was first seen.
    jump: Option<(i64, i64)>,
    /// Whether the clock has been behind since a time was last accepted.
    pub(crate) was_behind: bool,
}

impl TrustedTime {
    /// Continues from a time that is current. Without one, the first time is accepted.
    pub(crate) fn new(offset_ms: Option<i64>) -> Self {
        Self { offset_ms, step_max_ms: DIFFERENCE_MAX_MS, jump: None, was_behind: false }
    }

    /// Continues from the time that an earlier process has stored.
    pub(crate) fn after_restart(offset_ms: i64, pause: Option<ClockPause>) -> Self {
        let step_max_ms = if pause.is_some() { DIFFERENCE_MAX_MS } else { OUTAGE_MAX_MS };
        Self { step_max_ms, was_behind: pause == Some(ClockPause::Behind), ..Self::new(Some(offset_ms)) }
    }

    /// Returns the pause that is in progress.
    pub(crate) fn pause(&self) -> Option<ClockPause> {
        if self.was_behind { Some(ClockPause::Behind) } else { self.jump.map(|_| ClockPause::Ahead) }
    }

    /// Considers an offset on which the broker and the controllers agree. Returns the trusted one.
    pub(crate) fn observe(&mut self, offset_ms: i64, monotonic_ms: i64, pause_ms: i64) -> i64 {
        let trusted_ms = self.offset_ms.unwrap_or(offset_ms);
        let step_ms = offset_ms.saturating_sub(trusted_ms);
        self.was_behind |= step_ms < -DIFFERENCE_MAX_MS;
        if self.was_behind || step_ms > self.step_max_ms {
            // Each further jump starts a new pause.
            self.jump.take_if(|(seen_ms, _)| offset_ms.abs_diff(*seen_ms) > DIFFERENCE_MAX_MS.unsigned_abs());
            let (_, since_ms) = *self.jump.get_or_insert((offset_ms, monotonic_ms));
            if monotonic_ms - since_ms < pause_ms {
                return trusted_ms;
            }
        }
        *self = Self::new(Some(offset_ms));
        offset_ms
    }
}

/// A file with a time in ms since 1970.
#[derive(Debug)]
pub(crate) struct TimeFile {
    path: PathBuf,
    written: Option<(i64, Option<ClockPause>)>,
}

impl TimeFile {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, written: None }
    }

    /// Returns the time and the pause, or `None` if none was stored.
    /// A damaged file has the time 0.
    pub(crate) async fn read(&self) -> Option<(i64, Option<ClockPause>)> {
        let path = self.path.clone();
        match blocking::run(move || atomic_file::read(&path, FORMAT_VERSION)).await {
            Ok(text) => {
                let text = String::from_utf8_lossy(&text?).trim().to_owned();
                let mut pauses = [ClockPause::Ahead, ClockPause::Behind].into_iter();
                let pause = pauses.find(|pause| text.ends_with(pause.suffix()));
                let stored_ms = text.trim_end_matches(pause.map_or("", ClockPause::suffix));
                Some((stored_ms.parse().unwrap_or(0).max(0), pause))
            }
            Err(error) => {
                tracing::warn!(event = "clock.not_read", "{error}; deletions by age can be late");
                Some((0, None))
            }
        }
    }

    /// Stores the time every few minutes, and when a pause begins or ends.
    pub(crate) async fn update(&mut self, now_ms: i64, pause: Option<ClockPause>) {
        if self.written.is_some_and(|(ms, stored)| stored == pause && now_ms.abs_diff(ms) < STORE_INTERVAL_MS)
        {
            return;
        }
        self.written = Some((now_ms, pause));
        let suffix = pause.map_or("", ClockPause::suffix);
        let path = self.path.clone();
        let write =
            move || atomic_file::write(&path, FORMAT_VERSION, format!("{now_ms}{suffix}\n").as_bytes());
        if let Err(error) = blocking::run(write).await {
            tracing::warn!(event = "clock.not_stored", "{error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    #[test]
    fn a_new_time_is_trusted_after_it_has_lasted_for_the_pause() {
        let mut time = TrustedTime::new(None);
        let steps = [(0, 0), (DAY, 1), (0, 2), (DAY, 50), (DAY, 59), (-DAY, 60), (-DAY, 69), (-DAY, 70)];
        let trusted = steps.map(|(offset_ms, at_ms)| time.observe(offset_ms, at_ms, 10));
        assert_eq!(trusted, [0, 0, 0, 0, 0, 0, 0, -DAY]);
    }

    #[test]
    fn only_the_first_step_can_be_an_outage() {
        let mut time = TrustedTime::after_restart(0, None);
        assert_eq!(time.observe(OUTAGE_MAX_MS + 1, 0, 10), 0);
        assert_eq!(time.observe(OUTAGE_MAX_MS, 1, 10), OUTAGE_MAX_MS);
        assert_eq!(time.observe(2 * OUTAGE_MAX_MS, 2, 10), OUTAGE_MAX_MS);
    }
}
