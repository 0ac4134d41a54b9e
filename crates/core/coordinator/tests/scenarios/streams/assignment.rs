//! Tasks that move between members, and the endpoint information.

use super::*;
use coordinator::api::{Endpoint, TaskOffset};

#[test]
fn an_active_task_waits_for_its_previous_owner_and_changes_roles_in_place() {
    let mut harness = harness(config(1));
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    a.beat(&mut harness);
    b.beat(&mut harness);
    assert_eq!((b.active.len(), b.standby.len()), (0, 2));
    let unchanged = a.request();
    a.beat(&mut harness);
    assert_eq!((a.epoch, a.active.len(), a.standby.len()), (2, 3, 2));
    let without_tasks =
        StreamsGroupHeartbeat { active_tasks: None, standby_tasks: None, warmup_tasks: None, ..a.request() };
    for request in [unchanged, without_tasks] {
        assert_eq!(harness.ask(request).unwrap().member_epoch, 2);
        assert_eq!(b.beat(&mut harness).tasks, None);
    }
    a.beat(&mut harness);
    b.beat(&mut harness);
    assert_eq!((a.epoch, b.active.len(), describe(&mut harness).state), (3, 3, GroupState::Stable));
    a.leave(&mut harness, -1).unwrap();
    b.beat(&mut harness);
    assert_eq!((b.active.len(), b.standby.len()), (6, 0));
}

#[test]
fn a_standby_waits_for_the_other_members_of_its_process() {
    let mut harness = harness(config(1));
    let [mut a, mut b1, mut b2] =
        [("a", "a"), ("b1", "b"), ("b2", "b")].map(|(id, it)| Client::in_process(id, it));
    settle(&mut harness, [&mut a, &mut b1]);
    b2.beat(&mut harness);
    settle(&mut harness, [&mut a, &mut b1, &mut b2]);
    // Without `a`, each standby of process `b` becomes active in one of its threads.
    a.leave(&mut harness, -1).unwrap();
    for _ in 0..3 {
        b2.beat(&mut harness);
        assert!(
            b2.active.union(&b2.standby).all(|task| !b1.active.contains(task) && !b1.standby.contains(task))
        );
        b1.beat(&mut harness);
    }
    assert_eq!((b1.active.len(), b2.active.len(), b1.standby.len() + b2.standby.len()), (3, 3, 0));
}

/// KAFKA-20719.
#[test]
fn tasks_return_to_their_state_after_a_restart_of_all_instances() {
    for owned in [[[0, 1], [2, 3]], [[1, 3], [0, 2]], [[2, 3], [0, 1]]] {
        let mut harness = harness(CoordinatorConfig::default());
        let mut clients = [Client::new("a"), Client::new("b")];
        for (client, partitions) in clients.iter_mut().zip(owned) {
            let offsets =
                partitions.map(|partition| TaskOffset { subtopology: "0".into(), partition, offset: 9 });
            client.fields.task_offsets = Some(offsets.to_vec());
            client.beat(&mut harness);
        }
        assert_eq!(describe(&mut harness).members[0].task_offsets.len(), 2);
        // The new coordinator waits until the members have reported their offsets again.
        harness.fail_over();
        for client in &mut clients {
            client.beat(&mut harness);
        }
        harness.wait(3_000);
        for (client, partitions) in clients.iter_mut().zip(owned) {
            client.beat(&mut harness);
            assert!(tasks_of("0", partitions).all(|task| client.active.contains(&task)), "{client:?}");
        }
    }
}

/// KAFKA-19862.
#[test]
fn a_log_in_which_a_task_seems_to_have_two_owners_is_loaded() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    a.beat(&mut harness);
    let first_records = harness.log.len();
    settle(&mut harness, [&mut b, &mut a]);
    let mut c = Client::new("c");
    c.beat(&mut harness);
    a.beat(&mut harness);
    // `a` has all tasks until its last record, which follows that of `b`.
    compact(&mut harness, |index| index >= first_records, false);
    harness.check_log();
    harness.fail_over();
    c.beat(&mut harness);
    assert_eq!(c.active.len(), 0, "`a` and `b` still own all tasks");
    settle(&mut harness, [&mut a, &mut b, &mut c]);
    assert_eq!(c.active.len(), 2);
}

/// kafka#20854.
#[test]
fn endpoint_information_has_new_members_and_is_sent_when_it_changes() {
    let mut harness = harness(config(1));
    let [mut a, mut b] = [1, 2].map(|port| {
        let mut client = Client::new(&format!("m{port}"));
        client.fields.user_endpoint = Some(Endpoint { host: "h".to_owned(), port });
        client
    });
    let counts = |update: StreamsMemberUpdate| {
        let count = |topics: &[(String, Vec<i32>)]| topics.iter().map(|(_, all)| all.len()).sum::<usize>();
        let endpoints = update.endpoints?;
        let each = endpoints.partitions().map(|it| (it.endpoint.port, count(&it.active), count(&it.standby)));
        Some(each.collect::<Vec<_>>())
    };
    let first = a.beat(&mut harness).endpoints.unwrap().partitions().next().unwrap();
    assert_eq!(first.active, [("t".to_owned(), vec![0, 1, 2, 3]), ("u".to_owned(), vec![0, 1])]);
    assert_eq!(counts(a.beat(&mut harness)), None);
    assert_eq!(counts(b.beat(&mut harness)), Some(vec![(1, 6, 0), (2, 0, 2)]));
    settle(&mut harness, [&mut a, &mut b]);
    assert_eq!(counts(a.beat(&mut harness)), None);
    harness.fail_over();
    assert_eq!(counts(a.beat(&mut harness)), Some(vec![(1, 3, 2), (2, 3, 2)]));
    b.leave(&mut harness, -1).unwrap();
    harness.ask(a.request()).unwrap();
    assert_eq!(counts(a.beat(&mut harness)), Some(vec![(1, 6, 0)]), "the response is repeated");
}

#[test]
fn a_group_without_endpoints_has_no_endpoint_information() {
    let update = Client::new("a").beat(&mut harness(config(0)));
    assert_eq!((update.endpoint_information_epoch, update.endpoints), (0, None));
}
