//! The time since which a committed offset has not changed. It shows that a member is stuck.

use common::{Offset, TopicName};
use coordinator::{
    CoordinatorConfig,
    api::{OffsetCommit, OffsetCommitPartition, OffsetCommitTopic, OffsetFetch},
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
