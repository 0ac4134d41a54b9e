//! The causes of the lag of consumer groups.

use http_api::groups::{GroupMember, GroupOffset, MemberSilence};

use super::{evidence::refused_client, *};
use crate::groups::{EarlierPosition, GroupEvidence};

/// A minute ago, each partition ended at 50 and the group was at 42.
fn watched() -> GroupEvidence {
    let position = |partition| EarlierPosition { topic: "orders".to_owned(), partition, offset: 42, end: 50 };
    GroupEvidence { earlier: vec![position(0), position(1)], period_ms: 60_000, ..GroupEvidence::default() }
}

/// Returns the end of the sentence, and whether it offers a record to skip.
fn cause(group: &GroupInfo, evidence: &GroupEvidence) -> (String, bool) {
    let explanation = groups::explain(group, evidence, NOW_MS);
    (explanation.text.split_once("records)").unwrap().1.to_owned(), explanation.record.is_some())
}

fn with_second_partition(mut group: GroupInfo, member: &str) -> GroupInfo {
    group.offsets[1] =
        GroupOffset { partition: 1, member_id: Some(member.to_owned()), ..group.offsets[0].clone() };
    group.members.push(GroupMember { member_id: "worker-2".to_owned(), ..group.members[0].clone() });
    group
}

#[test]
fn a_member_is_stuck_only_if_it_has_stopped_alone_with_records_waiting() {
    let group = slow_group(300_000);
    let stuck = " because for 2 min, member worker has not committed beyond offset 42 of orders:0; it may be \
                 stuck, commit rarely, or not reach the leader";
    assert_eq!(cause(&group, &watched()), (stuck.to_owned(), false));
    let unknown = "; its offset in orders:0 has not changed for 2 min, and the cause is not known";
    assert_eq!(cause(&group, &GroupEvidence::default()), (unknown.to_owned(), false));
    let (text, has_record) = cause(&with_second_partition(group.clone(), "worker-1"), &watched());
    assert!(text.contains("or in 1 other partition") && !has_record, "{text}");
    let together = "; 2 of its 2 members stopped at the same time, 2 min ago, and the cause is not known";
    assert_eq!(cause(&with_second_partition(group, "worker-2"), &watched()), (together.to_owned(), false));
}

#[test]
fn a_topic_that_the_members_have_left_does_not_count() {
    let mut group = slow_group(300_000);
    group.offsets[1] = GroupOffset {
        topic: "old".into(),
        member_id: None,
        lag_ms: Some(900_000),
        ..group.offsets[0].clone()
    };
    assert!(cause(&group, &watched()).0.contains("offset 42 of orders:0;"));
    group.members[0].subscription = vec!["old".to_owned()];
    assert!(cause(&group, &watched()).0.contains("old:0 is not assigned"));
}

#[test]
fn a_member_without_heartbeats_is_named_with_its_timeout() {
    let mut group = slow_group(300_000);
    group.members[0].silence = Some(MemberSilence { for_ms: 140_000, session_timeout_ms: 1_800_000 });
    assert!(
        cause(&group, &watched()).0.starts_with(" because member worker has sent no heartbeat for 2 min")
    );
}

#[test]
fn a_group_that_will_soon_catch_up_is_not_a_problem() {
    let mut group = slow_group(1_000);
    (group.offsets[0].offset, group.offsets[0].log_end_offset) = (Some(60), Some(60));
    for (lag, problems) in [(40, 0), (41, 1)] {
        group.lag = lag;
        assert_eq!(groups::problems_of(&group, &watched(), NOW_MS).len(), problems);
    }
}

#[test]
fn partitions_without_an_offset_are_a_note() {
    let group = GroupInfo { members: Vec::new(), ..slow_group(1_000) };
    let evidence = GroupEvidence { partition_counts: vec![("orders".into(), 4)], ..watched() };
    assert!(
        groups::explain(&group, &evidence, NOW_MS).notes[0].contains("no offset in orders:2 and orders:3")
    );
}

#[test]
fn a_member_that_repeats_its_commit_is_stuck() {
    let mut group = slow_group(1_000);
    assert_eq!(cause(&group, &watched()).0, "; the cause is not known yet");
    group.offsets[0].unchanged_since = i64::try_from(NOW_MS - 300_000).ok();
    assert!(cause(&group, &watched()).0.contains("may be stuck"));
}

#[test]
fn a_rebalance_is_a_cause_only_if_it_has_lasted() {
    let mut group = slow_group(300_000);
    group.summary.state = "PreparingRebalance".to_owned();
    group.state_text = "rebalancing, waiting for members worker-1 and x".to_owned();
    assert_eq!(
        cause(&group, &watched()).0,
        " because it has been rebalancing, waiting for members worker and x"
    );
    group.state_ms = 300;
    assert!(cause(&group, &watched()).0.ends_with("the cause of the lag is not known"));
}

#[test]
fn a_refusal_is_a_cause_only_for_the_same_client_and_topic() {
    for (client, topic, is_cause) in
        [("worker", "orders", true), ("other", "orders", false), ("worker", "hr", false)]
    {
        let evidence = GroupEvidence { clients: vec![refused_client(client, topic)], ..watched() };
        let (text, has_record) = cause(&slow_group(300_000), &evidence);
        assert_eq!((text.contains("missing Read permission"), has_record), (is_cause, false), "{text}");
    }
}

#[test]
fn a_group_that_advances_is_compared_with_its_producers() {
    let mut group = with_second_partition(slow_group(1_000), "worker-2");
    for (offset, end) in group.offsets.iter_mut().zip([950, 950]) {
        (offset.offset, offset.log_end_offset) = (Some(342), Some(end));
    }
    let rates =
        "; 2 members finish 10 records/s; producers write 30/s. Each partition already has its own member";
    assert_eq!(cause(&group, &watched()).0, rates);
    (group.offsets[1].offset, group.offsets[1].log_end_offset, group.offsets[1].lag_ms) =
        (Some(150), Some(150), Some(0));
    assert!(cause(&group, &watched()).0.starts_with(" because orders:0 gets 90 % of the topic's records"));
}

#[test]
fn missing_members_and_records_are_named() {
    let text = |change: fn(&mut GroupInfo)| {
        let mut group = slow_group(1_000);
        change(&mut group);
        cause(&group, &watched()).0
    };
    assert_eq!(text(|it| it.offsets[0].member_id = None), " because orders:0 is not assigned to any member");
    assert!(text(|it| it.offsets[0].log_start_offset = Some(50)).ends_with("; it missed 8 deleted records"));
}

#[test]
fn different_subscriptions_are_a_note_and_not_a_problem() {
    let mut group = with_second_partition(slow_group(1_000), "worker-2");
    group.offsets.clear();
    for (member, topic) in group.members.iter_mut().zip(["orders", "refunds"]) {
        member.subscription = vec![topic.to_owned()];
    }
    assert!(explain_group(&group).notes[0].contains("worker reads orders, and worker reads refunds"));
    assert_eq!(groups::problems_of(&group, &watched(), NOW_MS), []);
}
