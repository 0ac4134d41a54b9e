//! The time since which a committed offset has not changed. It shows that a member is stuck.
//! A record of skipped records also repeats the offset.

use common::{Offset, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, ProducerId, Transaction,
    api::{OffsetCommit, OffsetCommitPartition, OffsetCommitTopic, OffsetFetch, RecordSkip, TxnOffsetCommit},
};

use crate::support::{Harness, START_UNIX_MS};

/// Commits an offset. Returns the times of the last commit and of the first one with this offset.
fn commit(harness: &mut Harness, offset: i64) -> (i64, i64) {
    let offset = Offset(offset);
    let metadata = String::new();
    let partitions = vec![OffsetCommitPartition { partition: 0, offset, leader_epoch: -1, metadata }];
    let commit = OffsetCommit {
        group_id: "g".into(),
        member_id: "".into(),
        group_instance_id: None,
        generation_id_or_member_epoch: -1,
        supports_member_epochs: true,
        retention_time_ms: None,
        topics: vec![OffsetCommitTopic { name: TopicName::new("t").unwrap(), topic_id: None, partitions }],
    };
    harness.ask(commit).unwrap();
    let group_id = "g".into();
    let all =
        OffsetFetch { group_id, member_id: None, member_epoch: -1, topics: None, require_stable: false };
    let fetched = harness.ask(all).unwrap().remove(0).partitions.remove(0);
    let last_ms = fetched.result.unwrap().unwrap().commit_timestamp_ms;
    (last_ms - START_UNIX_MS, fetched.unchanged_since_ms.unwrap() - START_UNIX_MS)
}

#[test]
fn only_another_offset_counts_as_a_change() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    assert_eq!(commit(&mut harness, 7), (0, 0));
    harness.wait(5_000);
    assert_eq!(commit(&mut harness, 7), (5_000, 0));
    harness.wait(5_000);
    assert_eq!(commit(&mut harness, 8), (10_000, 10_000));
}

#[test]
fn a_record_of_skipped_records_does_not_undo_a_transaction() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    commit(&mut harness, 7);
    let topic = TopicName::new("t").unwrap();
    let transaction = Transaction { producer_id: ProducerId(1), producer_epoch: 0 };
    let offset =
        OffsetCommitPartition { partition: 0, offset: Offset(9), leader_epoch: -1, metadata: String::new() };
    let request = TxnOffsetCommit {
        group_id: "g".into(),
        transaction,
        member_id: "".into(),
        group_instance_id: None,
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitTopic { name: topic.clone(), topic_id: None, partitions: vec![offset] }],
    };
    harness.ask(request).unwrap();
    let skip = RecordSkip { group_id: "g".into(), topic, partition: 0, records: 5 };
    assert_eq!(harness.ask(skip.clone()), Err(GroupError::UnstableOffsetCommit));
    harness.end(transaction, true);
    harness.ask(skip).unwrap();
    harness.fail_over();
    let all = OffsetFetch {
        group_id: "g".into(),
        member_id: None,
        member_epoch: -1,
        topics: None,
        require_stable: true,
    };
    let value = harness.ask(all).unwrap().remove(0).partitions.remove(0).result.unwrap().unwrap();
    assert_eq!((value.offset, value.skipped.count), (Offset(9), 5));
}
