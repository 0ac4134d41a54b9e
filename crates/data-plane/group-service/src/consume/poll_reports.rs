//! Keeps groups that only poll from being deleted as unused.
//!
//! Members send heartbeats to the coordinator. Polls over REST go to the leaders, so brokers report
//! them to the coordinator at least once an hour.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;

/// Maximum time between two reports about the same group.
const REPORT_INTERVAL_MAX: Duration = Duration::from_hours(1);

/// Minimum number of reports within the retention of a group. Some of them can fail.
const REPORTS_PER_RETENTION: u32 = 4;

/// Maximum number of remembered reports.
const REPORTS_MAX: usize = 10_000;

/// The groups whose polls this broker has reported, with the time of the report.
#[derive(Debug, Default)]
pub(crate) struct ReportedGroups {
    reports: Mutex<BTreeMap<String, Instant>>,
}

impl ReportedGroups {
    /// Whether a poll has to be reported, if unused groups are kept for `retention`. If so, records
    /// it as reported.
    pub(crate) fn is_due(&self, group_id: &str, retention: Duration) -> bool {
        let now = Instant::now();
        let interval = REPORT_INTERVAL_MAX.min(retention / REPORTS_PER_RETENTION);
        let is_recent = |reported: &Instant| now.duration_since(*reported) < interval;
        let mut reports = abort_if_poisoned(self.reports.lock());
        if reports.get(group_id).is_some_and(is_recent) {
            return false;
        }
        // Each group is then reported once more. A map that stays full would report each poll.
        if reports.len() >= REPORTS_MAX {
            reports.clear();
        }
        reports.insert(group_id.to_owned(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn polls_are_reported_once_an_hour_or_several_times_within_a_short_retention() {
        for (retention_minutes, interval_seconds) in [(10_080, 3_600), (1, 15)] {
            let reported = ReportedGroups::default();
            let is_due = |group_id| reported.is_due(group_id, Duration::from_mins(retention_minutes));
            assert!(is_due("a") && is_due("b"));
            sleep(Duration::from_secs(interval_seconds - 1)).await;
            assert!(!is_due("a"));
            sleep(Duration::from_secs(1)).await;
            assert!(is_due("a") && !is_due("a"));
        }
    }
}
