//! The causes of the lag of share groups and job queues.

use http_api::{groups::GroupWorkers, queues::QueueInfo};

use super::*;

/// A share group without members that is 2 minutes behind.
pub(super) fn share_group(workers: Option<(usize, u64, Option<u64>)>) -> GroupInfo {
    let mut group = slow_group(1_000);
    group.summary.group_type = "share".to_owned();
    group.members.clear();
    group.lag = 2_850;
    group.workers = workers.map(|(count, finished, written)| GroupWorkers {
        count,
        period_ms: 60_000,
        finished,
        written,
    });
    group
}

/// A queue whose oldest job has waited for 9 minutes.
pub(super) fn slow_queue(busy_workers: usize, done: u64, failed: u64) -> QueueInfo {
    serde_json::from_value(json!({
        "name": "mail", "ready": 4_000, "scheduled": 0, "taken": busy_workers, "dead": 0,
        "readySince": NOW_MS - 540_000, "waitingWorkers": 0, "busyWorkers": busy_workers,
        "lastMinute": {"enqueued": 1_140, "done": done, "failed": failed}, "maxAttempts": 10,
        "backoff": {"firstMs": 1_000, "maxMs": 1_000}, "agingMs": 0, "strict": false, "paused": false,
        "brokerId": 101,
    }))
    .unwrap()
}

#[test]
fn rest_workers_are_compared_with_the_producers() {
    for (workers, cause) in [
        (
            Some((1, 600, Some(1_140))),
            "; 1 REST worker finishes 10 records/s; producers write 19/s. Add workers",
        ),
        (
            Some((3, 1_800, Some(1_140))),
            "; 3 REST workers finish 30 records/s; producers write 19/s. It catches up in about 4 min",
        ),
        (
            Some((1, 1, Some(0))),
            "; 1 REST worker finishes 1 record/min; producers write nothing. It catches up in about 47 h",
        ),
        (
            Some((1, 187, Some(1_140))),
            "; 1 REST worker finishes 187 records/min; producers write 1,140/min. Add workers",
        ),
        (Some((1, 600, None)), "; 1 REST worker finishes 10 records/s"),
        (Some((2, 0, Some(5))), "; REST workers poll it, but have acknowledged no record in the last 60 s"),
        (Some((0, 0, None)), " because no worker has polled it in the last minute"),
        (None, "; its workers are unknown, because a partition leader has not reported them"),
    ] {
        let text = explain_group(&share_group(workers)).text;
        assert_eq!(text, format!("billing is 2 min behind (2,850 records){cause}"));
    }
}

#[test]
fn members_of_a_share_group_need_no_partitions_of_their_own() {
    let mut group = GroupInfo { members: slow_group(0).members, ..share_group(None) };
    group.offsets[0].member_id = None;
    assert!(explain_group(&group).text.ends_with("; it has 1 member, but has not caught up yet"));
}

#[test]
fn consumers_that_commit_without_joining_are_mentioned() {
    let text = |committed_ms_ago| {
        explain_group(&GroupInfo { members: Vec::new(), ..slow_group(committed_ms_ago) }).text
    };
    assert!(text(2_000).ends_with("; its offsets were committed 2.0 s ago, but it has no members"));
    assert!(text(300_000).ends_with(" because it has no members"));
}

#[test]
fn a_queue_that_is_behind_has_a_cause() {
    for (queue, cause) in [
        (slow_queue(1, 600, 0), "; 1 worker finishes 10 jobs/s; producers write 19/s. Add workers"),
        (slow_queue(0, 600, 0), "; 1 worker finishes 10 jobs/s; producers write 19/s. Add workers"),
        (slow_queue(0, 0, 0), " because no worker has taken a job in the last minute"),
        (slow_queue(2, 0, 0), "; it has 2 workers, but no job has ended in the last minute"),
        (
            slow_queue(1, 3, 40),
            " because its jobs fail; in the last minute, 40 attempts failed and 3 succeeded",
        ),
        (QueueInfo { paused: true, ..slow_queue(0, 0, 0) }, " because it is paused"),
    ] {
        let explanation = queues::explain(&queue, NOW_MS);
        assert_eq!(explanation.text, format!("mail is 9 min behind (4,000 jobs){cause}"));
        assert!(!explanation.healthy);
    }
    let recent = queues::explain(&slow_queue(0, 0, 0), NOW_MS - 500_000);
    assert_eq!((recent.healthy, recent.text.as_str()), (true, "mail has 4,000 waiting jobs"));
}
