//! The progress of moves, with an estimate of the remaining time.

use std::time::{Duration, Instant};

use explain::text::{self, duration};
use runtime::clock::as_ms;

use crate::output::count;

/// Pause between two reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The progress of a plan.
#[derive(Debug)]
pub(super) struct Progress {
    begun: Instant,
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
    /// Starts tracking the progress of a plan.
    pub(super) fn start(partitions: usize, bytes: u64) -> Self {
        let now = Instant::now();
        Self { begun: now, next_report: now + REPORT_INTERVAL, partitions, moved: 0, bytes, first: None }
    }

    /// Whether the next report is due.
    pub(super) fn is_due(&self) -> bool {
        Instant::now() >= self.next_report
    }

    /// Adds the partitions of a completed batch.
    pub(super) fn add_moved(&mut self, partitions: usize) {
        self.moved += partitions;
    }

    /// Describes the progress. `finished` is the number of moved partitions in the current batch,
    /// and `missing` the number of bytes left to copy.
    pub(super) fn report(&mut self, finished: usize, missing: u64) -> String {
        let now = Instant::now();
        self.next_report = now + REPORT_INTERVAL;
        self.bytes = self.bytes.max(missing);
        let (since, first_missing) = *self.first.get_or_insert((self.begun, self.bytes));
        let copied = first_missing.saturating_sub(missing);
        let moved = (self.moved + finished).min(self.partitions);
        let left = match remaining_time(now.duration_since(since), copied, missing) {
            Some(left) => format!("about {} left", duration(as_ms(left))),
            None => "no data was copied yet".to_owned(),
        };
        format!(
            "{moved} of {} moved, {} of {} copied, {left}",
            count(self.partitions, "partition"),
            text::size(self.bytes.saturating_sub(missing)),
            text::size(self.bytes),
        )
    }

    /// Describes a completed plan.
    pub(super) fn describe_end(&self) -> String {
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
        let mut progress = Progress::start(4, 3 << 30);
        assert!(!progress.is_due());
        assert_eq!(
            progress.report(0, 3 << 30),
            "0 of 4 partitions moved, 0 B of 3.2 GB copied, no data was copied yet"
        );
        progress.add_moved(2);
        let report = progress.report(1, 1 << 30);
        assert!(report.starts_with("3 of 4 partitions moved, 2.1 GB of 3.2 GB copied, about "), "{report}");
    }
}
