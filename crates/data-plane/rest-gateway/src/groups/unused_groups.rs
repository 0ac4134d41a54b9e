//! Deletes share groups that have had no members and no polls for `offsets.retention.minutes`.
//! Otherwise, test runs would fill the cluster with their states.
//!
//! Members send heartbeats to the coordinator. Polls over REST go to the leaders, so brokers report
//! them to the coordinator once an hour.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use coordinator::api::GroupStats;
use http_api::{
    Problem,
    group_reading::{GroupStart, PollStart},
};
use runtime::{TaskKind, Tasks, lock::abort_if_poisoned};
use settings::broker_config;
use tokio::time::{Instant, sleep};

use super::{delete::delete_at_coordinator, partitions::GroupSender, start};
use crate::context::Context;

/// Time between two reports about the same group.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);

/// Maximum number of remembered reports.
const REPORTS_MAX: usize = 10_000;

/// How long to wait for the coordinators.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// The groups whose polls this broker has reported, with the time of the report.
#[derive(Debug, Default)]
pub struct ReportedGroups {
    reports: Mutex<BTreeMap<String, Instant>>,
}

impl ReportedGroups {
    /// Whether a poll has to be reported. If so, records it as reported.
    fn is_due(&self, group_id: &str) -> bool {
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

/// Reports a poll to the coordinator of the group, unless this broker has done so recently. Does
/// not wait for the response.
pub(super) fn report_poll(sender: &GroupSender, start: PollStart) {
    let context = &sender.context;
    if !context.reported_groups.is_due(&sender.group_id) {
        return;
    }
    // The group has already started in its topics.
    let (sender, request) = (sender.clone(), GroupStart { topics: Vec::new(), start });
    let requester = super::requests::requester();
    context.tasks.spawn(TaskKind::Request, "group.report", move |stop| async move {
        if let Some(Err(problem)) = stop.or(start::start(&sender, &request, requester)).await {
            tracing::debug!(event = "group.not_reported", group = %sender.group_id, "{problem}");
        }
    });
}

/// Starts the task that deletes unused share groups coordinated by this broker.
pub fn start_group_expiry(tasks: &Tasks, context: &Arc<Context>) {
    let context = Arc::clone(context);
    tasks.spawn(TaskKind::Background, "groups.expiry", move |stop| async move {
        let work =
            async { tokio::join!(delete_unused_groups(&context), context.kafka.delete_orphaned_states()) };
        let _ = stop.or(Box::pin(work)).await;
    });
}

/// Periodically deletes unused groups. Never returns.
async fn delete_unused_groups(context: &Context) {
    let services = context.partitions.services();
    loop {
        sleep(services.config().get(broker_config::OFFSETS_RETENTION_CHECK_INTERVAL_MS)).await;
        if !services.has_current_settings() || services.config().get(broker_config::LOG_CLEANUP_PAUSED) {
            continue;
        }
        let minutes = services.config().get(broker_config::OFFSETS_RETENTION_MINUTES);
        // An incorrect clock must not cause groups to be deleted.
        let Some(now_ms) = services.wall_clock().now().confirmed_ms() else { continue };
        let unused_before_ms = now_ms.saturating_sub(i64::from(minutes) * 60_000);
        for group in context.groups.survey(false, COORDINATOR_TIMEOUT).await.groups {
            let group_id = group.group_id.as_str();
            if !is_unused(&group, unused_before_ms) || has_dead_letters(context, group_id) {
                continue;
            }
            match delete_at_coordinator(context, group_id).await {
                Ok(()) => {
                    tracing::info!(event = "group.expired", group = group_id, "deleted an unused group")
                }
                Err(problem) => report_failure(group_id, &problem),
            }
        }
    }
}

fn report_failure(group_id: &str, problem: &Problem) {
    tracing::warn!(event = "group.not_expired", group = group_id, "cannot delete an unused group: {problem}");
}

fn is_unused(group: &GroupStats, before_ms: i64) -> bool {
    group.unused_since_ms.is_some_and(|since_ms| since_ms < before_ms)
}

/// Whether the group's dead letter topic exists. If such a group were deleted, its redriven dead
/// letters would be listed again.
fn has_dead_letters(context: &Context, group_id: &str) -> bool {
    let topic = context.kafka.dead_letter_topic(group_id);
    topic.is_some_and(|name| context.image.read(|state| state.topic(&name).is_some()))
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn groups_with_members_or_recent_polls_stay() {
        let group = |unused_since_ms| GroupStats {
            group_id: "g".into(),
            members: 0,
            offsets: Vec::new(),
            shared: Vec::new(),
            unused_since_ms,
        };
        assert!(is_unused(&group(Some(99)), 100));
        assert!(!is_unused(&group(Some(100)), 100));
        assert!(!is_unused(&group(None), 100));
    }
}
