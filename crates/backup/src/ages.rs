//! Determines the ages of backups without trusting a single reading of a clock.
//!
//! A clock that is far ahead looks like a long pause between two backups, or after the last one.
//! Such a pause counts only as much as the second longest one. After a real pause, backups
//! therefore expire late.

use std::ops::Range;

/// Pauses up to this length are never unusual, so that daily backups can be late.
const USUAL_PAUSE_MS: u64 = 25 * 3_600_000;

/// The times of all backups at an address, in Unix milliseconds.
#[derive(Debug)]
pub(crate) struct BackupAges {
    now_ms: u64,
    /// The time of each backup, newest first, but no later than that of a newer one.
    times_ms: Vec<u64>,
    /// The period that does not count.
    ignored_ms: Range<u64>,
}

impl BackupAges {
    /// `created_ms` is in the order of the ids, newest first.
    pub(crate) fn new(created_ms: impl Iterator<Item = u64>, now_ms: u64) -> Self {
        let mut pauses = Vec::new();
        let mut next_ms = now_ms;
        for time_ms in created_ms {
            let time_ms = time_ms.min(next_ms);
            pauses.push(time_ms..next_ms);
            next_ms = time_ms;
        }
        let times_ms = pauses.iter().map(|pause| pause.start).collect();
        let length = |pause: &Range<u64>| pause.end - pause.start;
        pauses.sort_by_key(length);
        let longest = pauses.pop().unwrap_or_default();
        let usual_ms = pauses.last().map_or(0, length);
        let is_unusual = length(&longest) > USUAL_PAUSE_MS.max(usual_ms.saturating_mul(2));
        let ignored_ms = if is_unusual { longest.start + usual_ms..longest.end } else { 0..0 };
        Self { now_ms, times_ms, ignored_ms }
    }

    /// Returns the milliseconds since `time_ms`, without an unusual pause.
    pub(crate) fn since(&self, time_ms: u64) -> u64 {
        let ignored = self.ignored_ms.end.saturating_sub(self.ignored_ms.start.max(time_ms));
        self.now_ms.saturating_sub(time_ms).saturating_sub(ignored)
    }

    /// Returns the age of each backup in milliseconds, newest first.
    pub(crate) fn all(&self) -> impl Iterator<Item = u64> {
        self.times_ms.iter().map(|time_ms| self.since(*time_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(days: [u64; 3], today: u64) -> Vec<u64> {
        const DAY_MS: u64 = 24 * 3_600_000;
        let ages = BackupAges::new(days.into_iter().map(|day| day * DAY_MS), today * DAY_MS);
        ages.all().map(|age| age / DAY_MS).collect()
    }

    #[test]
    fn a_wrong_clock_makes_no_backup_old() {
        assert_eq!(ages([90, 60, 30], 90), [0, 30, 60], "regular pauses count");
        assert_eq!(ages([52, 51, 50], 400), [1, 2, 3], "the clock of the expiry is ahead");
        assert_eq!(ages([400, 51, 50], 400), [0, 1, 2], "it has also created a backup");
        assert_eq!(ages([52, 400, 50], 53), [1, 1, 3], "it was corrected");
        assert_eq!(ages([52, 0, 50], 53), [1, 2, 2], "it was behind");
    }
}
