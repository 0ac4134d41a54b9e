//! Commits, the deletion and expiry of offsets, and the conversion of empty groups.

use super::*;
use crate::support::heartbeat;
use coordinator::{
    GroupType, Reply,
    api::{DeleteGroup, ListGroups, OffsetDelete, OffsetFetch, OffsetFetchTopic},
};

fn committed(harness: &mut Harness) -> usize {
    let group_id = "g".into();
    let fetch =
        OffsetFetch { group_id, member_id: None, member_epoch: -1, topics: None, require_stable: false };
    harness.ask(fetch).unwrap().iter().map(|topic| topic.partitions.len()).sum()
}

fn types(harness: &mut Harness) -> Vec<GroupType> {
    harness.ask(ListGroups::default()).iter().map(|group| group.group_type).collect()
}

/// A member that has committed one offset of `t`.
fn committing_member(harness: &mut Harness) -> Client {
    let mut client = Client::new("a");
    client.beat(harness);
    client.commit(harness, client.epoch, &TaskId::new("0", 0)).unwrap();
    client
}

/// KAFKA-19779.
#[test]
fn an_older_epoch_can_commit_tasks_that_the_member_has_owned_since_then() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    settle(&mut harness, [&mut a, &mut b]);
    let kept = a.active.first().unwrap().clone();
    let moved = b.active.first().unwrap().clone();
    let stale = |requested, current| Err(GroupError::StaleMemberEpoch { requested, current });
    assert_eq!(a.commit(&mut harness, 2, &moved), stale(2, 3));
    b.leave(&mut harness, -1).unwrap();
    a.beat(&mut harness);
    harness.fail_over();
    for (epoch, task, result) in [
        (2, &kept, Ok(())),
        (1, &kept, stale(1, 4)),
        (5, &kept, stale(5, 4)),
        (2, &moved, stale(2, 4)),
        (3, &moved, stale(3, 4)),
        (4, &moved, Ok(())),
    ] {
        assert_eq!(a.commit(&mut harness, epoch, task), result, "{task} in epoch {epoch}");
    }
    assert_eq!(b.commit(&mut harness, 3, &moved), Err(GroupError::UnknownMemberId));
    assert_eq!(Client::new("").commit(&mut harness, -1, &kept), Err(GroupError::UnknownMemberId));
}

#[test]
fn offsets_of_source_topics_stay_while_the_group_has_members() {
    let config = CoordinatorConfig {
        offsets_retention_ms: 20_000,
        offsets_retention_check_interval_ms: 1_000,
        ..config(0)
    };
    let mut harness = harness(config);
    let mut a = committing_member(&mut harness);
    let topics = vec![OffsetFetchTopic { name: TopicName::new("t").unwrap(), partitions: vec![0] }];
    let deleted = harness.ask(OffsetDelete { group_id: "g".into(), topics }).unwrap();
    assert_eq!(deleted[0].partitions[0].result, Err(GroupError::GroupSubscribedToTopic));
    assert_eq!(harness.ask(DeleteGroup { group_id: "g".into() }), Err(GroupError::NonEmptyGroup));
    harness.wait(40_000);
    a.leave(&mut harness, -1).unwrap();
    harness.wait(19_000);
    assert_eq!(committed(&mut harness), 1);
    harness.wait(2_000);
    assert_eq!((types(&mut harness), harness.memory.used()), (vec![], 0));
    compact(&mut harness, |_| true, true);
    assert!(harness.log.is_empty(), "each key has a tombstone");
}

#[test]
fn a_deleted_group_accepts_another_topology() {
    let mut harness = harness(config(0));
    committing_member(&mut harness).leave(&mut harness, -1).unwrap();
    harness.ask(DeleteGroup { group_id: "g".into() }).unwrap();
    harness.fail_over();
    assert_eq!((types(&mut harness), committed(&mut harness)), (vec![], 0));
    let topology = Some(Arc::new(Topology { epoch: 5, ..topology() }));
    harness.ask(StreamsGroupHeartbeat { topology, ..Client::new("a").request() }).unwrap();
}

#[test]
fn empty_groups_change_between_classic_and_streams_and_keep_their_offsets() {
    for removes_tombstones in [false, true] {
        let mut harness = harness(config(0));
        let check = |harness: &mut Harness, group_type| {
            harness.check_log();
            compact(harness, |_| true, removes_tombstones);
            harness.fail_over();
            assert_eq!((types(harness), committed(harness)), (vec![group_type], 1));
        };
        for _ in 0..2 {
            let mut a = committing_member(&mut harness);
            check(&mut harness, GroupType::Streams);
            let (_, replies) = harness.send(classic_join());
            assert!(
                matches!(&replies[0].1, Reply::JoinGroup(Err(it)) if it.error == GroupError::InconsistentGroupProtocol)
            );
            a.leave(&mut harness, -1).unwrap();
            assert_eq!(harness.ask(heartbeat("c", 0, &[])), Err(GroupError::GroupIdNotFound));

            harness.send(classic_join());
            assert_eq!(harness.ask(a.request()), Err(GroupError::NotAStreamsGroup { group_id: "g".into() }));
            harness.wait(60_000);
            harness.ask(StreamsGroupHeartbeat { topology: None, ..a.request() }).unwrap_err();
            check(&mut harness, GroupType::Classic);
        }
    }
}
