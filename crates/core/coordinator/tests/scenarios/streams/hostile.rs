//! Invalid and oversized heartbeats, and the memory limit.

use super::*;
use common::pool::{Class, Owner};
use coordinator::api::TaskOffset;

fn one_task(subtopology: &str, partition: i32) -> Option<Vec<TaskIds>> {
    Some(vec![TaskIds { subtopology: subtopology.into(), partitions: vec![partition] }])
}

fn offsets(count: i32) -> Option<Vec<TaskOffset>> {
    Some((0..count).map(|partition| TaskOffset { subtopology: "0".into(), partition, offset: 1 }).collect())
}

fn first(request: &mut StreamsGroupHeartbeat) -> &mut Subtopology {
    &mut Arc::make_mut(request.topology.as_mut().unwrap()).subtopologies[0]
}

type Change = fn(&mut StreamsGroupHeartbeat);

/// Checks that each changed request is refused with its message and has no effect.
fn check_refusals(harness: &mut Harness, valid: &StreamsGroupHeartbeat, cases: &[(Change, &str)]) {
    let before = (harness.log.len(), harness.memory.used());
    for (change, message) in cases {
        let mut request = valid.clone();
        change(&mut request);
        let error = harness.ask(request).unwrap_err().to_string();
        assert!(error.contains(message), "expected `{message}` in `{error}`");
        assert_eq!((harness.log.len(), harness.memory.used()), before, "{message}");
    }
}

#[test]
fn invalid_joins_leave_nothing_behind() {
    let cases: &[(Change, &str)] = &[
        (|it| it.group_id = "".into(), "GroupId can't be empty."),
        (|it| it.member_id = "".into(), "MemberId can't be empty."),
        (|it| it.instance_id = Some("".into()), "InstanceId can't be empty."),
        (|it| it.rebalance_timeout_ms = None, "RebalanceTimeoutMs must be provided"),
        (|it| it.active_tasks = one_task("0", 0), "ActiveTasks must be empty"),
        (|it| it.warmup_tasks = None, "WarmupTasks must be empty"),
        (|it| it.topology = None, "Topology must be non-null"),
        (|it| it.member_id = "m".repeat(1_025).into(), "MemberId is 1025; the maximum is 1024"),
        (|it| it.process_id = Some("p".repeat(40_000)), "ProcessId is 40000"),
        (|it| it.client_tags = Some(vec![Default::default(); 65]), "ClientTags is 65"),
        (|it| it.task_offsets = offsets(100_001), "task offsets is 100001"),
        (|it| first(it).source_topic_regex.push("t.*".to_owned()), "not supported yet"),
        (|it| first(it).source_topics.push("__consumer_offsets".to_owned()), "__consumer_offsets"),
        (|it| first(it).state_changelog_topics[0].configs.push(("k".into(), "v".repeat(1 << 20))), "record"),
    ];
    check_refusals(&mut harness(config(0)), &Client::new("a").request(), cases);
}

#[test]
fn invalid_heartbeats_change_nothing() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    a.beat(&mut harness);
    let cases: &[(Change, &str)] = &[
        (|it| it.member_epoch = i32::MIN, "greater than or equal to -2"),
        (|it| it.member_epoch = -2, "InstanceId can't be null."),
        (|it| it.topology = Some(Arc::new(topology())), "only be provided when (re-)joining"),
        (|it| it.standby_tasks = None, "all must be non-null"),
        (|it| it.active_tasks = one_task("2", 0), "Subtopology 2 does not exist"),
        (|it| it.standby_tasks = one_task("1", 2), "Task 2 for subtopology 1 is invalid"),
        (|it| it.warmup_tasks = one_task("0", -1), "Task -1 for subtopology 0 is invalid"),
        (|it| it.active_tasks = one_task(&"s".repeat(256), 0), "SubtopologyId is 256"),
        (|it| it.instance_id = Some("unknown".into()), "not a member"),
        (|it| it.group_id = "other".into(), "not a member of group other"),
    ];
    check_refusals(&mut harness, &a.request(), cases);
}

#[test]
fn a_group_whose_tasks_do_not_fit_into_a_record_is_not_ready() {
    let mut harness = Harness::new(config(0));
    harness.set_topics(all_topics(4, 90_000));
    let update = Client::new("a").beat(&mut harness);
    assert_eq!(codes(&update), [StatusCode::IncorrectlyPartitionedTopics]);
    assert!(update.statuses[0].detail.contains("90004 tasks"));
}

#[test]
fn a_large_group_computes_few_assignments_when_many_members_join() {
    let mut harness = Harness::new(config(0));
    harness.set_topics(all_topics(4, 2_000));
    for member in 0..500 {
        harness.ask(Client::new(&format!("m{member}")).request()).unwrap();
    }
    let group = describe(&mut harness);
    assert_eq!((group.state, group.assignment_epoch), (GroupState::Assigning, 2));
    harness.wait(100);
    assert_eq!(describe(&mut harness).assignment_epoch, 501);
    harness.wait(60_000);
    assert_eq!(describe(&mut harness).state, GroupState::Empty);
    harness.check_log();
}

#[test]
fn members_continue_without_more_tasks_or_offsets_when_memory_is_exhausted() {
    let max = 256 * 1_024;
    let mut harness = harness(CoordinatorConfig { memory_bytes_max: max, ..config(0) });
    (harness.requester.owner, harness.requester.class) = (Owner::from_digest(7), Class::Ordinary);
    let mut a = Client::new("a");
    a.fields.task_offsets = offsets(10_000);
    a.beat(&mut harness);
    assert_eq!(describe(&mut harness).members[0].task_offsets, []);

    let others = harness.memory.charge(&Owner::Cluster, max);
    let exhausted = Err(GroupError::GroupMemoryExhausted { max });
    assert_eq!(harness.ask(Client::new("b").request()), exhausted);
    assert_eq!(
        harness.ask(StreamsGroupHeartbeat { group_id: "h".into(), ..Client::new("b").request() }),
        exhausted
    );
    harness.set_topics(all_topics(4, 50));
    let update = harness.ask(a.request()).unwrap();
    assert_eq!((codes(&update), update.tasks), (vec![StatusCode::AssignmentDelayed], None));
    drop(others);
    harness.wait(10_000);
    assert_eq!((a.beat(&mut harness).statuses, a.active.len()), (vec![], 54));
}
