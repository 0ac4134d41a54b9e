//! Requests of hostile clients must not block the coordinator.
//!
//! These tests do not measure time. If the work grew with the square of the request size, they
//! would take minutes.

use common::{Offset, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, GroupId, GroupState, MemberId, ProducerId, Reply, Transaction,
    api::{
        DescribeGroup, JoinGroup, LeaveGroup, LeavingMember, OffsetCommitPartition, OffsetCommitTopic,
        OffsetFetch, OffsetFetchTopic, Protocol, SyncGroup, TxnOffsetCommit,
    },
};
use uuid::Uuid;

use crate::support::{Harness, heartbeat, subscription, topics};

/// The number of names that fit into a request of about 1 MB.
const MANY: usize = 100_000;

fn join(number: u128, protocols: Vec<Protocol>) -> JoinGroup {
    JoinGroup {
        group_id: GroupId::from("g"),
        member_id: MemberId::default(),
        group_instance_id: None,
        client_id: "c".to_owned(),
        client_host: "/h".to_owned(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols,
        require_known_member_id: false,
        supports_skip_assignment: true,
        fresh_id: Uuid::from_u128(number),
    }
}

/// Many different names. Only the last one is common to all members.
fn many_protocols(tag: &str) -> Vec<Protocol> {
    let metadata = subscription(&["t"], &[]);
    let names = (0..MANY).map(|number| format!("{tag}{number}"));
    let mut protocols: Vec<Protocol> =
        names.map(|name| Protocol { name, metadata: bytes::Bytes::new() }).collect();
    protocols[0].metadata = metadata.clone();
    protocols.push(Protocol { name: "range".to_owned(), metadata });
    protocols
}

#[test]
fn classic_members_can_support_very_many_protocols() {
    let mut harness = Harness::new(CoordinatorConfig {
        group_initial_rebalance_delay_ms: 0,
        ..CoordinatorConfig::default()
    });
    harness.send(join(1, many_protocols("a")));
    harness.send(join(2, many_protocols("b")));
    let replies = harness.wait(0);
    let joined = replies.iter().filter_map(|(_, reply)| match reply {
        Reply::JoinGroup(Ok(joined)) => Some(joined.protocol_name.as_str()),
        _ => None,
    });
    assert_eq!(joined.collect::<Vec<_>>(), ["range", "range"]);
}

#[test]
fn classic_members_of_consumer_groups_can_support_very_many_protocols() {
    let config = CoordinatorConfig { record_bytes_max: 100 << 20, ..CoordinatorConfig::default() };
    let mut harness = Harness::new(config);
    harness.set_topics(topics(&[("t", 1, 4)]));
    harness.send(heartbeat("m", 0, &[]));
    for (number, tag) in [(1, "a"), (2, "b")] {
        let (_, replies) = harness.send(join(number, many_protocols(tag)));
        assert!(
            matches!(&replies[0].1, Reply::JoinGroup(Ok(joined)) if joined.protocol_name == format!("{tag}0"))
        );
    }
}

#[test]
fn absent_static_members_cause_few_timer_events() {
    let mut harness = Harness::new(CoordinatorConfig {
        group_initial_rebalance_delay_ms: 0,
        ..CoordinatorConfig::default()
    });
    let protocols = || vec![Protocol { name: "range".to_owned(), metadata: subscription(&["t"], &[]) }];
    let hasty = |number| JoinGroup { rebalance_timeout_ms: 1, ..join(number, protocols()) };
    harness.send(JoinGroup { group_instance_id: Some("i".into()), ..hasty(1) });
    harness.wait(0);
    harness.send(SyncGroup {
        group_id: "g".into(),
        member_id: format!("i-{}", Uuid::from_u128(1)).into(),
        group_instance_id: None,
        generation_id: 1,
        protocol_type: None,
        protocol_name: None,
        assignments: Vec::new(),
    });
    // Another member joins and leaves. The next generation now waits until the session of the first
    // member ends.
    harness.send(hasty(2));
    harness.wait(1);
    let member =
        LeavingMember { member_id: format!("c-{}", Uuid::from_u128(2)).into(), group_instance_id: None };
    let left = harness.ask(LeaveGroup { group_id: "g".into(), members: vec![member] });
    assert_eq!(left.unwrap()[0].result, Ok(()));
    let group = harness.ask(DescribeGroup { group_id: "g".into() }).unwrap();
    assert_eq!((group.state, group.members.len()), (GroupState::PreparingRebalance, 1));
    let mut ticks = 0;
    while let Some(due) = harness.coordinator.next_deadline().filter(|due| *due < 60_000) {
        harness.now_ms = due;
        harness.tick();
        ticks += 1;
    }
    assert!(ticks <= 100, "{ticks} ticks in a minute");
}

/// Clients that require stable offsets must not wait for a search through all transactions.
#[test]
fn a_group_can_have_offsets_of_very_many_transactions() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    let partitions = i32::try_from(MANY).unwrap();
    let name = TopicName::new("t").unwrap();
    for partition in 0..partitions / 4 {
        let offset =
            OffsetCommitPartition { partition, offset: Offset(1), leader_epoch: -1, metadata: String::new() };
        harness.send(TxnOffsetCommit {
            group_id: GroupId::from("g"),
            transaction: Transaction { producer_id: ProducerId(partition.into()), producer_epoch: 0 },
            member_id: MemberId::default(),
            group_instance_id: None,
            generation_id_or_member_epoch: -1,
            topics: vec![OffsetCommitTopic { name: name.clone(), topic_id: None, partitions: vec![offset] }],
        });
    }
    let fetched = harness.ask(OffsetFetch {
        group_id: GroupId::from("g"),
        member_id: None,
        member_epoch: -1,
        topics: Some(vec![OffsetFetchTopic { name, partitions: (0..partitions).collect() }]),
        require_stable: true,
    });
    let results = fetched.unwrap().remove(0).partitions.into_iter().map(|partition| partition.result);
    assert_eq!(results.filter(|result| *result == Err(GroupError::UnstableOffsetCommit)).count(), MANY / 4);
}
