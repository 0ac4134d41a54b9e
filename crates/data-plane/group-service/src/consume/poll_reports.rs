//! Keeps groups that only poll from being deleted as unused.
//!
//! Members send heartbeats to the coordinator. Polls over REST go to the leaders, so brokers report
//! them to the coordinator once an hour.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;

/// Time between two reports about the same group.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);

/// Maximum number of remembered reports.
const REPORTS_MAX: usize = 10_000;

/// The groups whose polls this broker has reported, with the time of the report.
#[derive(Debug, Default)]
pub(crate) struct ReportedGroups {
    reports: Mutex<BTreeMap<String, Instant>>,
}

impl ReportedGroups {
    /// Whether a poll has to be reported. If so, records it as reported.
    pub(crate) fn is_due(&self, group_id: &str) -> bool {
        let now = Instant::now();
        let is_recent = |reported: &Instant| now.duration_since(*reported) < REPORT_INTERVAL;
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
    async fn polls_are_reported_once_an_hour() {
        let reported = ReportedGroups::default();
        assert!(reported.is_due("a") && reported.is_due("b"));
        sleep(REPORT_INTERVAL - Duration::from_secs(1)).await;
        assert!(!reported.is_due("a"));
        sleep(Duration::from_secs(1)).await;
        assert!(reported.is_due("a") && !reported.is_due("a"));
    }
}
