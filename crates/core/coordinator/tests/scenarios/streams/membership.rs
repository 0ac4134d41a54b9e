//! Members that join, leave, time out, are fenced or stop the application.

use super::*;
use coordinator::{GroupConfig, StreamsGroupConfig, api::Endpoint};

#[test]
fn members_wait_for_the_initial_delay_in_epoch_1() {
    let mut harness = harness(CoordinatorConfig::default());
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    let update = a.beat(&mut harness);
    assert_eq!((a.epoch, codes(&update)), (1, vec![StatusCode::AssignmentDelayed]));
    assert_eq!((update.tasks, update.heartbeat_interval_ms), (Some(Default::default()), 3_000));
    harness.wait(2_999);
    assert_eq!(b.beat(&mut harness).heartbeat_interval_ms, 200);
    assert_eq!(describe(&mut harness).state, GroupState::Assigning);
    harness.wait(1);
    for client in [&mut a, &mut b] {
        assert_eq!(client.beat(&mut harness).statuses, []);
        assert_eq!((client.epoch, client.active.len()), (3, 3));
    }
}

#[test]
fn the_epoch_rises_only_with_inputs_of_the_assignment() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    let mut epoch_after = |harness: &mut Harness, change: fn(&mut StreamsGroupHeartbeat)| {
        change(&mut a.fields);
        a.beat(harness).member_epoch
    };
    assert_eq!(epoch_after(&mut harness, |_| {}), 2);
    assert_eq!(epoch_after(&mut harness, |it| it.client_host = "/10.0.0.1".to_owned()), 2);
    assert_eq!(
        epoch_after(&mut harness, |it| it.user_endpoint = Some(Endpoint { host: "h".into(), port: 1 })),
        2
    );
    assert_eq!(epoch_after(&mut harness, |it| it.process_id = Some("other".to_owned())), 3);
    assert_eq!(epoch_after(&mut harness, |it| it.rack_id = Some("r".to_owned())), 4);
    assert_eq!(epoch_after(&mut harness, |it| it.client_tags = Some(vec![("k".into(), "v".into())])), 5);
    harness.set_topics(topics(&[("t", 1, 4), ("log", 2, 4), ("u", 3, 2), ("unrelated", 4, 1)]));
    assert_eq!(epoch_after(&mut harness, |_| {}), 5);
    harness.set_topics(all_topics(4, 3));
    assert_eq!(epoch_after(&mut harness, |_| {}), 6);
    let streams = StreamsGroupConfig { num_standby_replicas: Some(1), ..StreamsGroupConfig::default() };
    harness.config.group_configs =
        Arc::new([("g".into(), GroupConfig { streams, ..Default::default() })].into());
    harness.coordinator.set_config(harness.config.clone());
    assert_eq!(epoch_after(&mut harness, |_| {}), 7);
    let records = harness.log.len();
    assert_eq!((epoch_after(&mut harness, |_| {}), harness.log.len()), (7, records));
}

#[test]
fn the_first_member_sets_the_topology() {
    let mut harness = harness(config(0));
    Client::new("a").beat(&mut harness);
    let mut join = |change: fn(&mut Topology)| {
        let mut topology = topology();
        change(&mut topology);
        let request =
            StreamsGroupHeartbeat { topology: Some(Arc::new(topology)), ..Client::new("b").request() };
        harness.ask(request).map(|update| codes(&update))
    };
    for refused in [join(|it| it.subtopologies.truncate(1)), join(|it| it.epoch = 2)] {
        assert!(refused.unwrap_err().to_string().starts_with("Topology updates are not supported yet."));
    }
    assert_eq!(join(|it| it.subtopologies.reverse()), Ok(vec![]));
    assert_eq!(join(|it| it.epoch = 0), Ok(vec![StatusCode::StaleTopology]));
    assert_eq!(*describe(&mut harness).topology, topology());
}

/// KAFKA-19233.
#[test]
fn a_fenced_member_joins_again_with_epoch_0() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    a.beat(&mut harness);
    let error = harness.ask(StreamsGroupHeartbeat { member_epoch: 999, ..a.request() }).unwrap_err();
    assert_eq!(error, GroupError::FencedStreamsMember { requested: 999, current: 2 });
    a.reset();
    a.beat(&mut harness);
    assert_eq!((a.epoch, a.active.len()), (2, 6));
}

#[test]
fn a_member_that_missed_one_response_is_not_fenced() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    a.beat(&mut harness);
    harness.set_topics(all_topics(4, 3));
    harness.ask(a.request()).unwrap();
    let stale = a.request();
    a.beat(&mut harness);
    assert_eq!((a.epoch, a.active.len()), (3, 7));
    harness.set_topics(all_topics(4, 4));
    a.beat(&mut harness);
    assert_eq!(harness.ask(stale), Err(GroupError::FencedStreamsMember { requested: 2, current: 4 }));
}

#[test]
fn members_are_removed_when_their_session_or_their_time_to_revoke_ends() {
    for (is_revoking, timeout_ms) in [(false, 45_000), (true, 30_000)] {
        let mut harness = harness(config(0));
        let mut a = Client::new("a");
        let mut b = Client::new("b");
        a.beat(&mut harness);
        b.beat(&mut harness);
        if is_revoking {
            harness.ask(a.request()).unwrap();
        }
        harness.fail_over();
        harness.wait(timeout_ms - 1);
        b.beat(&mut harness);
        assert_eq!(b.active.len(), 0);
        harness.wait(1);
        b.beat(&mut harness);
        assert_eq!(b.active.len(), 6);
        assert_eq!(harness.ask(a.request()).unwrap_err().to_string(), "Member a is not a member of group g.");
    }
}

#[test]
fn a_static_member_restarts_without_a_rebalance() {
    let mut harness = harness(config(1));
    let incarnation = |member_id| {
        let mut client = Client::in_process(member_id, "p");
        client.fields.instance_id = Some("i".into());
        client
    };
    let mut old = incarnation("old");
    let mut new = incarnation("new");
    let mut other = Client::new("other");
    settle(&mut harness, [&mut old, &mut other]);
    let before = old.clone();
    let zombie = old.request();
    assert_eq!(harness.ask(new.request()), Err(GroupError::UnreleasedInstanceId));
    assert_eq!(old.leave(&mut harness, -2), Ok(-2));
    harness.fail_over();
    assert_eq!(other.beat(&mut harness).tasks, None);
    new.beat(&mut harness);
    assert_eq!((new.epoch, &new.active, &new.standby), (before.epoch, &before.active, &before.standby));
    assert_eq!(describe(&mut harness).state, GroupState::Stable);
    assert_eq!(harness.ask(zombie), Err(GroupError::FencedInstanceId));
    let task = before.active.first().unwrap();
    assert_eq!(before.commit(&mut harness, before.epoch, task), Err(GroupError::FencedInstanceId));

    new.leave(&mut harness, -2).unwrap();
    harness.wait(44_000);
    other.beat(&mut harness);
    harness.wait(1_000);
    other.beat(&mut harness);
    assert_eq!(other.active.len(), 6);
}

#[test]
fn a_full_group_refuses_only_new_members() {
    let mut config = config(0);
    config.streams.max_size = 1;
    let mut harness = harness(config);
    Client::new("a").beat(&mut harness);
    assert_eq!(harness.ask(Client::new("b").request()), Err(GroupError::GroupMaxSizeReached { max: 1 }));
    Client::new("a").beat(&mut harness);
}

#[test]
fn a_shutdown_reaches_all_members_until_the_group_is_empty() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    let mut c = Client::new("c");
    settle(&mut harness, [&mut a, &mut b]);
    c.fields.shutdown_application = true;
    assert!(c.leave(&mut harness, -1).is_err(), "only members can stop the application");
    assert_eq!(b.beat(&mut harness).statuses, []);
    a.fields.shutdown_application = true;
    assert_eq!(a.leave(&mut harness, -1), Ok(-1));
    harness.fail_over();
    let mut late = Client::new("late");
    for client in [&mut b, &mut late] {
        let update = client.beat(&mut harness);
        assert_eq!(codes(&update), [StatusCode::ShutdownApplication]);
        assert!(update.statuses[0].detail.contains("member a "));
    }
    b.leave(&mut harness, -1).unwrap();
    late.leave(&mut harness, -1).unwrap();
    assert_eq!(b.beat(&mut harness).statuses, []);
}

/// KAFKA-20744.
#[test]
fn only_new_clients_get_the_status_of_missing_tags() {
    let mut config = config(0);
    config.streams.rack_aware_assignment_tags = vec!["zone".to_owned(), "cell".to_owned()];
    let mut harness = harness(config);
    let mut a = Client::new("a");
    a.fields.client_tags = Some(vec![("cell".to_owned(), "1".to_owned())]);
    assert_eq!(a.beat(&mut harness).statuses, []);
    a.fields.supports_missing_client_tags = true;
    let update = a.beat(&mut harness);
    assert_eq!(codes(&update), [StatusCode::MissingClientTags]);
    assert!(update.statuses[0].detail.contains("[zone]"));
}
