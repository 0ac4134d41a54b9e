//! The memory limit for all groups and offsets.

use std::collections::BTreeMap;

use common::{
    Offset, TopicName,
    pool::{Class, Requester},
};
use coordinator::{
    CoordinatorConfig, GroupError, GroupId, MemberId, Reply,
    api::{
        ConsumerGroupHeartbeat, DeleteGroup, Heartbeat, JoinGroup, LeaveGroup, LeavingMember, OffsetCommit,
        OffsetCommitPartition, OffsetCommitTopic, Protocol, ShareGroupHeartbeat, SyncGroup,
    },
};
use proptest::prelude::*;
use uuid::Uuid;

use crate::support::{Harness, heartbeat, topics};

/// `group.coordinator.memory.max.bytes` in these tests.
const MAX: usize = 256 * 1024;

/// The assignment of the last member and the first offset of a topic can exceed the limit.
const EXCESS_MAX: usize = 16 * 1024;

fn harness() -> Harness {
    let mut harness = Harness::new(CoordinatorConfig {
        memory_bytes_max: MAX,
        group_initial_rebalance_delay_ms: 0,
        ..CoordinatorConfig::default()
    });
    harness.set_topics(topics(&[("t", 1, 4)]));
    // The default requester is that of restores, which keeps no memory free for growth.
    harness.requester.class = Class::Ordinary;
    harness
}

/// Commits an offset from outside of the group.
fn commit(
    harness: &mut Harness,
    group: &str,
    partition: i32,
    metadata_bytes: usize,
) -> Result<(), GroupError> {
    let offset = OffsetCommitPartition {
        partition,
        offset: Offset(1),
        leader_epoch: -1,
        metadata: "m".repeat(metadata_bytes),
    };
    let topic =
        OffsetCommitTopic { name: TopicName::new("t").unwrap(), topic_id: None, partitions: vec![offset] };
    let reply = harness.ask(OffsetCommit {
        group_id: group.into(),
        member_id: MemberId::default(),
        group_instance_id: None,
        generation_id_or_member_epoch: -1,
        supports_member_epochs: true,
        retention_time_ms: None,
        topics: vec![topic],
    });
    reply?.remove(0).partitions.remove(0).result
}

/// Sends a JoinGroup request and returns its error, if the reply does not wait.
fn join(
    harness: &mut Harness,
    group: &str,
    member_id: &MemberId,
    metadata_bytes: usize,
) -> Option<GroupError> {
    let protocol = Protocol { name: "p".to_owned(), metadata: vec![0_u8; metadata_bytes].into() };
    let (_, replies) = harness.send(JoinGroup {
        group_id: GroupId::from(group),
        member_id: member_id.clone(),
        group_instance_id: None,
        client_id: "c".to_owned(),
        client_host: "/h".to_owned(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "connect".to_owned(),
        protocols: vec![protocol],
        require_known_member_id: false,
        supports_skip_assignment: true,
        fresh_id: Uuid::nil(),
    });
    replies.into_iter().find_map(|(_, reply)| match reply {
        Reply::JoinGroup(Err(rejection)) => Some(rejection.error),
        _ => None,
    })
}

/// Creates groups until the coordinator refuses another one.
fn exhaust(harness: &mut Harness) -> usize {
    let refused = (0..10_000).find(|number| commit(harness, &format!("random-{number}"), 0, 0).is_err());
    refused.expect("the number of groups is limited")
}

#[test]
fn existing_groups_continue_when_new_ones_are_refused() {
    let mut harness = harness();
    let member_id = MemberId::from(format!("c-{}", Uuid::nil()));
    assert_eq!(join(&mut harness, "honest", &MemberId::default(), 100), None);
    harness.wait(0);
    assert_eq!(commit(&mut harness, "reader", 0, 0), Ok(()));
    let created = exhaust(&mut harness);
    assert!((50..200).contains(&created), "{created} groups");
    assert_eq!(commit(&mut harness, "new", 0, 0), Err(GroupError::OffsetMemoryExhausted { max: MAX }));
    let refused = Some(GroupError::GroupMemoryExhausted { max: MAX });
    assert_eq!(join(&mut harness, "new", &MemberId::default(), 0), refused);
    let joining = ConsumerGroupHeartbeat { group_id: "new".into(), ..heartbeat("m", 0, &[]) };
    assert_eq!(harness.ask(joining).unwrap_err(), GroupError::GroupMemoryExhausted { max: MAX });
    assert!(harness.memory.refusals() >= 4);

    // Existing groups have a reserve for new offsets and members, but not for large ones.
    assert_eq!(commit(&mut harness, "reader", 0, 0), Ok(()));
    assert_eq!(commit(&mut harness, "reader", 1, 0), Ok(()));
    assert_eq!(join(&mut harness, "reader", &MemberId::default(), MAX), refused);
    let sync = SyncGroup {
        group_id: "honest".into(),
        member_id: member_id.clone(),
        group_instance_id: None,
        generation_id: 1,
        protocol_type: None,
        protocol_name: None,
        assignments: vec![(member_id.clone(), vec![1_u8; 100].into())],
    };
    harness.ask(sync).unwrap();
    let beat = Heartbeat {
        group_id: "honest".into(),
        member_id: member_id.clone(),
        group_instance_id: None,
        generation_id: 1,
    };
    assert_eq!(harness.ask(beat), Ok(()));
    assert_eq!(join(&mut harness, "honest", &member_id, 200), None, "an existing member can join again");
    let leaving = LeavingMember { member_id, group_instance_id: None };
    let left = harness.ask(LeaveGroup { group_id: "honest".into(), members: vec![leaving] });
    assert_eq!(left.unwrap()[0].result, Ok(()));

    // Deleted groups make room for others.
    for number in 0..created {
        harness.ask(DeleteGroup { group_id: format!("random-{number}").into() }).unwrap();
    }
    assert_eq!(commit(&mut harness, "new", 0, 0), Ok(()));
    harness.check_log();
}

#[test]
fn groups_are_loaded_above_the_limit() {
    let mut harness = harness();
    let created = exhaust(&mut harness);
    let used = harness.memory.used();
    harness.config.memory_bytes_max = 1;
    harness.fail_over();
    assert_eq!(harness.memory.used(), used);
    assert_eq!(commit(&mut harness, "random-0", 0, 0), Ok(()));
    assert_eq!(commit(&mut harness, "random-0", 1, 0), Err(GroupError::OffsetMemoryExhausted { max: 1 }));
    for number in 0..created {
        harness.ask(DeleteGroup { group_id: format!("random-{number}").into() }).unwrap();
    }
    assert_eq!(harness.memory.used(), 0);
}

#[test]
fn groups_without_members_and_offsets_make_room_early() {
    let mut harness = harness();
    assert_eq!(commit(&mut harness, "reader", 0, 0), Ok(()));
    let refused = (0..10_000).find(|number| {
        let request = |epoch| ConsumerGroupHeartbeat {
            group_id: format!("left-{number}").into(),
            ..heartbeat("m", epoch, &[])
        };
        harness.ask(request(0)).and_then(|_| harness.ask(request(-1))).is_err()
    });
    assert!(refused.is_some() && commit(&mut harness, "new", 0, 0).is_err());
    harness.wait(10_000);
    assert_eq!(commit(&mut harness, "new", 0, 0), Ok(()));
    harness.ask(DeleteGroup { group_id: "reader".into() }).expect("groups with offsets stay");
}

fn log_in(harness: &mut Harness, user: &str) {
    harness.requester = Requester { owner: format!("User:{user}").parse().unwrap(), class: Class::Ordinary };
}

/// Returns the memory of the current user.
fn held(harness: &Harness) -> usize {
    harness.memory.read(|shares| shares.held(&harness.requester.digest_owner()))
}

fn join_consumer_group(
    harness: &mut Harness,
    group: &str,
    member: &str,
    topic: &str,
) -> Result<(), GroupError> {
    let group_id = group.into();
    let subscribed_topic_names = Some(vec![topic.to_owned()]);
    harness
        .ask(ConsumerGroupHeartbeat { group_id, subscribed_topic_names, ..heartbeat(member, 0, &[]) })
        .map(drop)
}

fn join_share_group(harness: &mut Harness, group: &str, member: &str) -> Result<(), GroupError> {
    let request = ShareGroupHeartbeat {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch: 0,
        rack_id: None,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        client_id: String::new(),
        client_host: String::new(),
    };
    harness.ask(request).map(drop)
}

#[test]
fn a_flood_of_any_kind_stays_with_its_user_after_a_failover() {
    type Flood = fn(&mut Harness, &str) -> Result<(), GroupError>;
    let floods: [Flood; 5] = [
        |harness, name| commit(harness, name, 0, 0),
        |harness, name| join_consumer_group(harness, name, "m", "t"),
        |harness, name| join_consumer_group(harness, "one", name, "t"),
        |harness, name| join_share_group(harness, name, "m"),
        |harness, name| join_share_group(harness, "one", name),
    ];
    for flood in floods {
        let mut harness = harness();
        log_in(&mut harness, "eve");
        assert!((0..1_000).any(|number| flood(&mut harness, &format!("e{number}")).is_err()));
        let of_eve = held(&harness);
        harness.fail_over();
        assert_eq!((held(&harness), harness.memory.used()), (of_eve, of_eve));
        assert!(flood(&mut harness, "another").is_err());
        // This includes the groups of the first user.
        log_in(&mut harness, "ann");
        assert_eq!((flood(&mut harness, "e0"), flood(&mut harness, "new")), (Ok(()), Ok(())));
        assert_eq!(harness.memory.used(), harness.coordinator.measure_memory());
    }
}

#[test]
fn a_second_user_of_a_group_is_charged_for_what_it_adds() {
    let mut harness = harness();
    log_in(&mut harness, "ann");
    assert_eq!(commit(&mut harness, "shared", 0, 0), Ok(()));
    assert_eq!(commit(&mut harness, "shared", 1, 0), Ok(()));
    let of_ann = held(&harness);
    log_in(&mut harness, "eve");
    assert_eq!(commit(&mut harness, "shared", 1, 4_000), Ok(()));
    assert!((2..1_000).any(|partition| commit(&mut harness, "shared", partition, 4_000).is_err()));
    harness.fail_over();
    log_in(&mut harness, "ann");
    assert!(held(&harness) < of_ann);
    assert_eq!(commit(&mut harness, "shared", 1_000, 0), Ok(()));
}

#[test]
fn a_classic_member_keeps_its_owner_after_a_failover() {
    let mut harness = harness();
    log_in(&mut harness, "eve");
    assert_eq!(join(&mut harness, "g", &MemberId::default(), 20_000), None);
    harness.wait(0);
    let sync = SyncGroup {
        group_id: "g".into(),
        member_id: format!("c-{}", Uuid::nil()).into(),
        group_instance_id: None,
        generation_id: 1,
        protocol_type: None,
        protocol_name: None,
        assignments: Vec::new(),
    };
    harness.ask(sync).unwrap();
    harness.fail_over();
    assert!(held(&harness) > 20_000 && held(&harness) == harness.memory.used());
}

#[test]
fn administrators_have_a_reserve() {
    let mut harness = harness();
    for user in 0..20 {
        log_in(&mut harness, &user.to_string());
        assert!((0..1_000).any(|number| commit(&mut harness, &format!("{user}-{number}"), 0, 0).is_err()));
    }
    log_in(&mut harness, "admin");
    harness.requester.class = Class::Administrator;
    assert!((0..3).all(|number| commit(&mut harness, &format!("admin-{number}"), 0, 0).is_ok()));
}

#[test]
fn new_partitions_wait_while_their_subscriber_is_far_above_its_share() {
    let mut harness = harness();
    log_in(&mut harness, "eve");
    let refused = (0..1_000)
        .find(|number| join_consumer_group(&mut harness, &format!("e{number}"), "m", "later").is_err());
    harness.set_topics(topics(&[("t", 1, 4), ("later", 2, 200)]));
    harness.wait(1_000);
    log_in(&mut harness, "ann");
    assert_eq!(join_consumer_group(&mut harness, "honest", "m", "t"), Ok(()));
    let paused = harness.memory.used();
    harness
        .coordinator
        .set_config(CoordinatorConfig { memory_bytes_max: 10 * MAX, ..harness.config.clone() });
    harness.wait(10_000);
    assert!(refused.is_some() && harness.memory.used() > paused + MAX / 4, "the partitions are assigned");
}

#[derive(Debug, Clone)]
enum Step {
    Commit { group: usize, partition: i32, metadata_bytes: usize },
    Join { group: usize, member: usize },
    Delete(usize),
    Wait(i64),
    FailOver,
}

const GROUPS: usize = 60;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let group = 0..GROUPS;
    let step = prop_oneof![
        8 => (group.clone(), 0..4, 0..4_000_usize)
            .prop_map(|(group, partition, metadata_bytes)| Step::Commit { group, partition, metadata_bytes }),
        6 => (group.clone(), 0..3_usize).prop_map(|(group, member)| Step::Join { group, member }),
        2 => group.prop_map(Step::Delete),
        1 => (0..60_000_i64).prop_map(Step::Wait),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..300)
}

/// Runs one step. `stored` has the sizes of the metadata of all offsets.
fn run(harness: &mut Harness, stored: &mut BTreeMap<(usize, i32), usize>, step: &Step) {
    match *step {
        Step::Commit { group, partition, metadata_bytes } => {
            match commit(harness, &format!("g{group}"), partition, metadata_bytes) {
                Ok(()) => {
                    stored.insert((group, partition), metadata_bytes);
                }
                Err(GroupError::OffsetMemoryExhausted { .. }) => {
                    let known = stored.get(&(group, partition));
                    assert!(known.is_none_or(|bytes| *bytes < metadata_bytes), "the offset needs no memory");
                }
                Err(error) => assert_eq!(error, GroupError::UnknownMemberId, "the group has members"),
            }
        }
        Step::Join { group, member } => {
            let joining = heartbeat(&format!("m{member}"), 0, &[]);
            let reply =
                harness.ask(ConsumerGroupHeartbeat { group_id: format!("g{group}").into(), ..joining });
            let is_expected = matches!(reply, Ok(_) | Err(GroupError::GroupMemoryExhausted { .. }));
            assert!(is_expected, "{reply:?}");
        }
        Step::Delete(group) => {
            if harness.ask(DeleteGroup { group_id: format!("g{group}").into() }).is_ok() {
                stored.retain(|(of, _), _| *of != group);
            }
        }
        Step::Wait(ms) => {
            harness.wait(ms);
        }
        Step::FailOver => harness.fail_over(),
    }
}

proptest! {
    #[test]
    fn memory_is_limited_and_released(steps in steps()) {
        let mut harness = harness();
        let mut stored = BTreeMap::new();
        for step in &steps {
            run(&mut harness, &mut stored, step);
            assert_eq!(harness.memory.used(), harness.coordinator.measure_memory());
            assert!(harness.memory.used() <= MAX + EXCESS_MAX, "{} bytes", harness.memory.used());
        }
        harness.check_log();
        // The sessions of all members end.
        harness.wait(120_000);
        for group in 0..GROUPS {
            let _ = harness.ask(DeleteGroup { group_id: format!("g{group}").into() });
        }
        assert_eq!(harness.memory.used(), 0);
    }
}
