//! The progress of moves, with an estimate of the remaining time.

use std::{fmt, time::Duration};

use explain::text::{self, count, duration};
use runtime::clock::as_ms;
use serde::Serialize;
use tokio::time::Instant;

/// The progress of a plan at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveProgress {
    pub partitions: usize,
    pub moved_partitions: usize,
    /// The total to copy.
    pub bytes: u64,
    pub copied_bytes: u64,
    /// The estimated remaining time. `None` until some data has been copied.
    pub left_ms: Option<u64>,
}

impl fmt::Display for MoveProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let copied = text::size(self.copied_bytes);
        let bytes = text::size(self.bytes);
        let partitions = count(self.partitions, "partition");
        write!(f, "{} of {partitions} moved, {copied} of {bytes} copied, ", self.moved_partitions)?;
        match self.left_ms {
            Some(left) => write!(f, "about {} left", duration(left)),
            None => f.write_str("no data was copied yet"),
        }
    }
}

/// Tracks the progress of a plan.
#[derive(Debug)]
pub(crate) struct Progress {
    begun: Instant,
    interval: Duration,
    next_report: Instant,
    partitions: usize,
    /// The number of partitions in completed batches.
    moved: usize,
    /// The number of bytes to copy. It increases if the partitions grow during the moves.
    bytes: u64,
    /// The start time and the number of bytes left at that time, set by the first report. This is
    /// the baseline for the copy rate.
    first: Option<(Instant, u64)>,
}

impl Progress {
    /// Starts tracking the progress of a plan, with a pause of `interval` between reports.
    pub(crate) fn start(partitions: usize, bytes: u64, interval: Duration) -> Self {
        let now = Instant::now();
        Self { begun: now, interval, next_report: now + interval, partitions, moved: 0, bytes, first: None }
    }

    /// Whether the next report is due.
    pub(crate) fn is_due(&self) -> bool {
        Instant::now() >= self.next_report
    }

    /// Adds the partitions of a completed batch.
    pub(crate) fn add_moved(&mut self, partitions: usize) {
        self.moved += partitions;
    }

    /// Returns the progress. `finished` is the number of moved partitions in the current batch,
    /// and `missing` the number of bytes left to copy.
    pub(crate) fn report(&mut self, finished: usize, missing: u64) -> MoveProgress {
        let now = Instant::now();
        self.next_report = now + self.interval;
        self.bytes = self.bytes.max(missing);
        let (since, first_missing) = *self.first.get_or_insert((self.begun, self.bytes));
        let copied = first_missing.saturating_sub(missing);
        MoveProgress {
            partitions: self.partitions,
            moved_partitions: (self.moved + finished).min(self.partitions),
            bytes: self.bytes,
            copied_bytes: self.bytes.saturating_sub(missing),
            left_ms: remaining_time(now.duration_since(since), copied, missing).map(as_ms),
        }
    }

    /// Describes a completed plan.
    pub(crate) fn describe_end(&self) -> String {
        format!("moved {} in {}", count(self.partitions, "partition"), duration(as_ms(self.begun.elapsed())))
    }
}

/// The time needed to copy the missing bytes at the current rate; `None` if nothing has been copied
/// yet.
fn remaining_time(elapsed: Duration, copied: u64, missing: u64) -> Option<Duration> {
    if copied == 0 {
        return None;
    }
    let seconds = elapsed.as_secs_f64() * (missing as f64 / copied as f64);
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_time_follows_from_the_rate() {
        let minute = Duration::from_secs(60);
        assert_eq!(remaining_time(minute, 100, 300), Some(minute * 3));
        assert_eq!(remaining_time(minute, 0, 300), None);
        assert_eq!(remaining_time(Duration::MAX, 1, u64::MAX), None);
    }

    #[test]
    fn the_report_contains_partitions_bytes_and_time() {
        let mut progress = Progress::start(4, 3 << 30, Duration::from_secs(3_600));
        assert!(!progress.is_due());
        assert_eq!(
            progress.report(0, 3 << 30).to_string(),
            "0 of 4 partitions moved, 0 B of 3.2 GB copied, no data was copied yet"
        );
        progress.add_moved(2);
        let report = progress.report(1, 1 << 30).to_string();
        assert!(report.starts_with("3 of 4 partitions moved, 2.1 GB of 3.2 GB copied, about "), "{report}");
    }
}
