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

#[test]
fn a_group_that_waits_for_memory_does_not_retry_after_each_pause() {
    let max = 256 * 1_024;
    let mut harness = harness(CoordinatorConfig { memory_bytes_max: max, ..config(0) });
    (harness.requester.owner, harness.requester.class) = (Owner::from_digest(7), Class::Ordinary);
    let mut a = Client::new("a");
    a.beat(&mut harness);
    let _others = harness.memory.charge(&Owner::Cluster, max);
    harness.set_topics(all_topics(4, 2_000));
    harness.wait(1_000);
    assert_eq!(codes(&harness.ask(a.request()).unwrap()), [StatusCode::AssignmentDelayed]);
    assert!(harness.coordinator.next_deadline() > Some(harness.now().monotonic_ms + 5_000));
}

#[test]
fn subtopologies_that_share_a_topic_yield_few_tasks() {
    for (subtopologies, expected) in [(10, vec![]), (11, vec![StatusCode::IncorrectlyPartitionedTopics])] {
        let mut harness = Harness::new(config(0));
        harness.set_topics(all_topics(4, 100));
        let reader =
            |id: i32| Subtopology { id: id.to_string().into(), ..topology().subtopologies.remove(1) };
        let topology = Topology { epoch: 0, subtopologies: (0..subtopologies).map(reader).collect() };
        let join = StreamsGroupHeartbeat { topology: Some(Arc::new(topology)), ..Client::new("a").request() };
        assert_eq!(codes(&harness.ask(join).unwrap()), expected);
    }
}

#[test]
fn a_member_does_not_create_the_topics_of_another_topology() {
    let mut harness = Harness::new(config(0));
    harness.set_topics(topics(&[("t", 1, 4), ("u", 3, 2)]));
    let mut a = Client::new("a");
    assert!(a.beat(&mut harness).creates_topics);
    harness.wait(10_000);
    let topology = Some(Arc::new(Topology::default()));
    let update = harness.ask(StreamsGroupHeartbeat { topology, ..Client::new("b").request() }).unwrap();
    assert_eq!((codes(&update)[0], update.creates_topics), (StatusCode::StaleTopology, false));
    assert!(a.beat(&mut harness).creates_topics);
}

#[test]
fn a_join_with_the_id_of_a_member_does_not_make_its_user_create_topics() {
    for user in ["User:app", "Network:10.0.0.1"] {
        let mut harness = Harness::new(CoordinatorConfig::default());
        harness.set_topics(topics(&[("t", 1, 4), ("u", 3, 2)]));
        harness.act_as("User:eve").ask(Client::new("eve").request()).unwrap();
        let mut app = Client::new("app");
        let join = StreamsGroupHeartbeat { topology: Some(Arc::new(Topology::default())), ..app.request() };
        harness.act_as(user).ask(join.clone()).unwrap();
        app.apply(&harness.act_as("User:eve").ask(Client::new("app").request()).unwrap());
        harness.fail_over();
        let refused = harness.act_as(user).ask(app.request());
        assert!(matches!(refused, Err(GroupError::UnknownStreamsMember { .. })), "{refused:?}");
        let update = harness.ask(join).unwrap();
        assert_eq!((codes(&update)[0], update.creates_topics), (StatusCode::StaleTopology, false));
    }
}

#[test]
fn members_that_do_not_revoke_their_standbys_cannot_multiply_them() {
    let mut harness = Harness::new(config(1));
    harness.set_topics(all_topics(1, 1));
    let mut clients: Vec<_> = (0..12).map(|it| Client::in_process(&format!("m{it:02}"), "p")).collect();
    for client in &mut clients {
        client.beat(&mut harness);
    }
    // Each member gets the standby in another process, and keeps it when it returns.
    let mut holders = 0;
    for client in &mut clients[2..] {
        client.fields.process_id = Some("other".to_owned());
        client.beat(&mut harness);
        holders += client.standby.len();
        let process_id = Some("p".to_owned());
        harness.ask(StreamsGroupHeartbeat { process_id, ..client.request() }).unwrap();
        client.fields.process_id = None;
    }
    assert_eq!(holders, 4);
    // The ignored assignments are sent again after this time.
    harness.wait(5_000);
    clients[11].fields.process_id = Some("other".to_owned());
    settle(&mut harness, clients.first_chunk_mut::<12>().unwrap().each_mut());
    assert_eq!(clients[11].standby.len(), 1);
}
