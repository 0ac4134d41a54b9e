//! Tests that every record can be decoded again.

use bytes::Bytes;
use common::{Offset, TopicId, TopicName, pool::Owner};
use coordinator::{
    GroupId, Record,
    api::{Protocol, TopicPartitions},
    records::*,
};
use uuid::Uuid;

use super::*;

fn topic() -> TopicPartitions {
    TopicPartitions { topic_id: TopicId(Uuid::from_u128(7)), partitions: vec![0, 3] }
}

fn offset(expire_timestamp_ms: Option<i64>, topic_id: Option<TopicId>, owner: Owner) -> Record {
    Record::OffsetCommit {
        group_id: "g".into(),
        topic: TopicName::new("orders").unwrap(),
        partition: 3,
        value: Some(OffsetCommitValue {
            skipped: Default::default(),
            offset: Offset(42),
            leader_epoch: if expire_timestamp_ms.is_some() { -1 } else { 5 },
            metadata: "mine".into(),
            commit_timestamp_ms: 1_700_000_000_123,
            expire_timestamp_ms,
            topic_id,
            owner,
        }),
    }
}

fn group(owner: Owner) -> Record {
    let member = GroupMetadataMember {
        member_id: "m".into(),
        group_instance_id: Some("i".into()),
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout_ms: 300_000,
        session_timeout_ms: 45_000,
        subscription: Bytes::from_static(b"s"),
        assignment: Bytes::from_static(b"a"),
        owner,
    };
    let value = GroupMetadataValue {
        protocol_type: "consumer".into(),
        generation: 7,
        protocol: Some("range".into()),
        leader: Some("m".into()),
        current_state_timestamp_ms: 5,
        members: vec![member],
    };
    Record::GroupMetadata { group_id: "g".into(), value: Some(value) }
}

fn member(classic: bool) -> Record {
    let protocols = vec![Protocol { name: "range".into(), metadata: Bytes::from_static(b"x") }];
    let classic_member_metadata =
        classic.then_some(ClassicMemberMetadata { session_timeout_ms: 10, supported_protocols: protocols });
    let value = ConsumerGroupMemberMetadataValue {
        instance_id: None,
        rack_id: Some("r".into()),
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        subscribed_topic_names: vec!["orders".into()],
        subscribed_topic_regex: None,
        rebalance_timeout_ms: 9,
        server_assignor: Some("uniform".into()),
        classic_member_metadata,
        owner: Owner::Digest(-7),
    };
    Record::ConsumerGroupMemberMetadata { group_id: "g".into(), member_id: "m".into(), value: Some(value) }
}

fn consumer_group_records() -> Vec<Record> {
    let group_id = GroupId::from("g");
    let member_id = coordinator::MemberId::from("m");
    let current = CurrentMemberAssignmentValue {
        member_epoch: 5,
        previous_member_epoch: 4,
        state: 1,
        assigned_partitions: vec![topic()],
        partitions_pending_revocation: vec![TopicPartitions { partitions: vec![99], ..topic() }],
        assignment_epochs: Default::default(),
    };
    let owned = topic().partitions.into_iter().chain([99]).map(|partition| (topic().topic_id, partition));
    let with_epochs =
        CurrentMemberAssignmentValue { assignment_epochs: owned.zip(2..).collect(), ..current.clone() };
    let expression = RegularExpressionValue {
        topics: vec!["orders".into()],
        version: 9,
        timestamp_ms: 10,
        owner: Owner::Digest(7),
    };
    vec![
        Record::ConsumerGroupMetadata {
            group_id: group_id.clone(),
            value: Some(ConsumerGroupMetadataValue { epoch: 3, metadata_hash: -1 }),
        },
        Record::ConsumerGroupTargetAssignmentMetadata {
            group_id: group_id.clone(),
            assignment_epoch: Some(3),
        },
        Record::ConsumerGroupTargetAssignmentMember {
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            partitions: Some(vec![topic()]),
        },
        Record::ConsumerGroupCurrentMemberAssignment {
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            value: Some(with_epochs),
        },
        Record::ConsumerGroupCurrentMemberAssignment {
            group_id: group_id.clone(),
            member_id,
            value: Some(current),
        },
        Record::ConsumerGroupRegularExpression {
            group_id: group_id.clone(),
            expression: "o.*".into(),
            value: Some(expression),
        },
        Record::GroupMetadata { group_id, value: None },
    ]
}

#[test]
fn encoded_records_can_be_decoded() {
    let mut records = vec![
        offset(None, None, Owner::Cluster),
        offset(None, Some(TopicId(Uuid::from_u128(7))), Owner::Cluster),
        offset(Some(5), None, Owner::Cluster),
        offset(Some(5), None, Owner::Digest(7)),
        offset(None, None, Owner::Digest(7)),
        group(Owner::Cluster),
        group(Owner::Digest(7)),
        member(false),
        member(true),
    ];
    records.extend(consumer_group_records());
    for record in records {
        let (key, value) = encode(record.clone()).unwrap();
        assert_eq!(decode(&key, value.as_deref()), Ok(Some(record)));
    }
}

#[test]
fn records_of_newer_brokers_are_distinguished_from_damaged_ones() {
    assert_eq!(decode(&[0, 99, 1], None), Err(RecordError::Unknown(99)));
    assert_eq!(decode(&[0], None), Err(RecordError::NoKey));
    let (key, _) = encode(group(Owner::Cluster)).unwrap();
    assert!(decode(&key, Some(&[0, 77])).unwrap_err().is_from_newer_broker());
    assert!(!decode(&key, Some(&[0, 3, 1])).unwrap_err().is_from_newer_broker());
}

#[test]
fn the_owner_of_an_offset_takes_eleven_bytes() {
    let size = |owner| encode(offset(None, Some(topic().topic_id), owner)).unwrap().1.unwrap().len();
    let long_name = format!("User:{}", "x".repeat(500)).parse().unwrap();
    assert_eq!(size(long_name) - size(Owner::Cluster), 11);
}
