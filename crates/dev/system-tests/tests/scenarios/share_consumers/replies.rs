//! Replies to records: accept, release, reject and renew.

use kafka_client::{Cluster, ErrorCode};
use lab_bench::share_consumer::Acknowledgement::{Accept, Reject, Release, Renew};

use super::{
    consumer::{deliveries, values},
    topic::SharedTopic,
};

/// The setting for the time that a member has to reply.
const LOCK: &str = "share.record.lock.duration.ms";

/// Longer than a test.
const LONG_LOCK_MS: &str = "60000";

/// The replies are parts of a fetch, as those of Kafka's consumer.
pub(super) async fn each_record_of_a_batch_has_its_own_reply(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "replies").await;
    topic.write(&["accepted", "released", "rejected", "held"]).await;
    let mut member = topic.consumer();
    let records = member.poll().await;
    assert_eq!(deliveries(&records), [("accepted", 1), ("released", 1), ("rejected", 1), ("held", 1)]);
    for (record, reply) in records.chunks(1).zip([Accept, Release, Reject]) {
        member.reply(record, reply);
    }
    let again = member.poll().await;
    assert_eq!(deliveries(&again), [("released", 2)]);

    // The record without a reply does not delay later records.
    topic.write(&["later"]).await;
    let later = member.poll().await;
    assert_eq!(deliveries(&later), [("later", 1)]);
    for left in [&records[3..], &again[..], &later[..]] {
        member.reply(left, Accept);
    }
    assert_eq!(member.commit().await, [ErrorCode::NONE]);
    topic.wait_until_finished().await;
}

pub(super) async fn a_reply_after_the_end_of_the_lock_is_refused(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "expired-locks").await;
    topic.set(LOCK, "1000").await;
    topic.write(&["a"]).await;
    let mut slow = topic.consumer();
    let mut other = topic.consumer();
    let late = slow.poll().await;
    // The lock of the other member must not end, too.
    topic.set(LOCK, LONG_LOCK_MS).await;
    let again = other.poll().await;
    assert_eq!(deliveries(&again), [("a", 2)]);
    slow.reply(&late, Accept);
    assert_eq!(slow.commit().await, [ErrorCode::INVALID_RECORD_STATE]);
    other.reply(&again, Accept);
    assert_eq!(other.commit().await, [ErrorCode::NONE]);
    topic.wait_until_finished().await;
}

/// The second lock is the short one, so that no reply has to arrive in time. The scenarios of the
/// simulator check the exact times.
pub(super) async fn a_renewal_starts_the_lock_again(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "renewed-locks").await;
    topic.set(LOCK, LONG_LOCK_MS).await;
    topic.write(&["renewed", "held"]).await;
    let mut first = topic.consumer();
    let mut other = topic.consumer();
    let records = first.poll().await;
    assert_eq!(values(&records), ["renewed", "held"]);
    let (renewed, held) = records.split_at(1);
    // A renewal does not release the record, so the member can renew it again.
    for lock_ms in [LONG_LOCK_MS, "1000"] {
        topic.set(LOCK, lock_ms).await;
        first.reply(renewed, Renew);
        assert_eq!(first.commit().await, [ErrorCode::NONE]);
    }
    topic.set(LOCK, LONG_LOCK_MS).await;
    let again = other.poll().await;
    assert_eq!(deliveries(&again), [("renewed", 2)]);
    other.reply(&again, Accept);
    assert_eq!(other.commit().await, [ErrorCode::NONE]);

    topic.set("share.renew.acknowledge.enable", "false").await;
    first.reply(held, Renew);
    assert_eq!(first.commit().await, [ErrorCode::INVALID_RECORD_STATE]);
    first.reply(held, Accept);
    assert_eq!(first.commit().await, [ErrorCode::NONE]);
    topic.wait_until_finished().await;
}

pub(super) async fn replies_count_after_a_change_of_the_topics(kafka: &Cluster) {
    let before = SharedTopic::create(kafka, "topic-before").await;
    let after = SharedTopic::create(kafka, "topic-after").await;
    before.write(&["a"]).await;
    after.write(&["b"]).await;
    let mut member = before.consumer();
    let records = member.poll().await;
    assert_eq!(values(&records), ["a"]);
    member.reply(&records, Accept);
    member.subscribe(&[after.name]);
    assert_eq!(values(&member.poll().await), ["b"]);
    before.wait_until_finished().await;
}
