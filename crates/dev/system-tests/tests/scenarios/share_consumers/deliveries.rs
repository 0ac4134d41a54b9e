//! The records of a delivery: starts of groups, limits, headers, and changes of topics.

use common::{Offset, PartitionId};
use kafka_client::{Cluster, ErrorCode, NewRecord, RecordHeader, TopicPartition};
use lab_bench::share_consumer::{Acknowledgement::Accept, AcquireMode, ShareConsumerOptions};
use record_batch::BatchBuilder;
use testkit::{DEADLINE, wait_until};

use super::{
    consumer::{DeliveredRecord, TestConsumer, values},
    topic::{GROUP, SharedTopic, alter_setting, set_group},
};

fn offsets(records: &[DeliveredRecord]) -> Vec<i64> {
    records.iter().map(|record| record.offset).collect()
}

pub(super) async fn groups_start_with_the_first_or_the_next_record(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "starts").await;
    topic.write(&["old"]).await;
    let mut latest = TestConsumer::new(kafka, "latest", &[topic.name]);
    // The group has no lag as soon as it has a position.
    latest.receive_nothing_until(topic.wait_until_finished_by("latest")).await;
    topic.write(&["new"]).await;
    assert_eq!(values(&latest.poll().await), ["new"]);
    assert_eq!(values(&topic.consumer().receive(2).await), ["old", "new"]);
    for invalid in ["by_duration:1h", "by_duration:-PT1H"] {
        let code = alter_setting(kafka, GROUP, "latest", "share.auto.offset.reset", invalid).await;
        assert_eq!(code, ErrorCode::INVALID_CONFIG, "{invalid}");
    }
}

pub(super) async fn the_acquire_mode_decides_whether_batches_are_split(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "acquire-modes").await;
    topic.write(&[""; 10]).await;
    let member = |group_id: &str, acquire_mode| {
        let options = ShareConsumerOptions::new(group_id);
        let options = ShareConsumerOptions { acquire_mode, max_poll_records: 4, ..options };
        TestConsumer::with_options(kafka, options, &[topic.name])
    };
    let mut one = member(topic.name, AcquireMode::RecordLimit);
    let mut other = member(topic.name, AcquireMode::RecordLimit);
    assert_eq!(offsets(&one.poll().await), [0, 1, 2, 3]);
    assert_eq!(offsets(&other.poll().await), [4, 5, 6, 7]);
    assert_eq!(offsets(&one.poll().await), [8, 9]);

    set_group(kafka, "whole-batches", "share.auto.offset.reset", "earliest").await;
    let mut optimized = member("whole-batches", AcquireMode::BatchOptimized);
    assert_eq!(optimized.poll().await.len(), 10);
}

pub(super) async fn headers_keep_their_order(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "headers").await;
    let headers = [("b", "1"), ("a", "2"), ("b", "3")];
    let encoded =
        headers.map(|(key, value)| RecordHeader { key: key.as_bytes(), value: Some(value.as_bytes()) });
    let mut batch = BatchBuilder::default();
    batch.push(&NewRecord { timestamp_ms: 1, key: None, value: Some(b"value"), headers: &encoded });
    topic.write_batch(&batch).await;
    let records = topic.consumer().poll().await;
    assert_eq!(records[0].headers, headers.map(|(key, value)| (key.to_owned(), value.to_owned())));
}

pub(super) async fn a_member_can_wait_for_its_topic(kafka: &Cluster) {
    let mut member = TestConsumer::new(kafka, "future", &["future"]);
    let has_joined = async || kafka.share_subscriptions("future").await.is_ok_and(|all| all.len() == 1);
    member.receive_nothing_until(wait_until("the member has joined", DEADLINE, has_joined)).await;
    let topic = SharedTopic::create(kafka, "future").await;
    topic.write(&["a"]).await;
    assert_eq!(values(&member.poll().await), ["a"]);
}

pub(super) async fn a_deleted_topic_does_not_stop_the_others(kafka: &Cluster) {
    let kept = SharedTopic::create(kafka, "kept").await;
    let deleted = SharedTopic::create(kafka, "deleted").await;
    kept.write(&["a"]).await;
    deleted.write(&["b"]).await;
    let mut member = TestConsumer::new(kafka, kept.name, &[kept.name, deleted.name]);
    let records = member.receive(2).await;
    member.reply(&records, Accept);
    assert_eq!(member.commit().await, [ErrorCode::NONE; 2]);
    kafka.delete_topic(deleted.name).await.unwrap();
    for value in ["c", "d"] {
        kept.write(&[value]).await;
        let records = member.poll().await;
        assert_eq!(values(&records), [value]);
        member.reply(&records, Accept);
    }
}

/// The first deletion happens before the group starts, the second one while it reads.
pub(super) async fn deleted_records_are_skipped(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "deleted-records").await;
    let partition = TopicPartition::new(topic.name, PartitionId(0));
    for _ in 0..4 {
        topic.write(&["a"]).await;
    }
    kafka.delete_records(&partition, Offset(2)).await.unwrap();
    let mut member = topic.consumer();
    let records = member.receive(2).await;
    assert_eq!(offsets(&records), [2, 3]);
    member.reply(&records, Accept);
    assert_eq!(member.commit().await, [ErrorCode::NONE]);
    for _ in 0..4 {
        topic.write(&["a"]).await;
    }
    kafka.delete_records(&partition, Offset(7)).await.unwrap();
    let records = member.poll().await;
    assert_eq!(offsets(&records), [7]);
    member.reply(&records, Accept);
    assert_eq!(member.commit().await, [ErrorCode::NONE]);
    topic.wait_until_finished().await;
}
