//! Several members and several groups.

use std::{cell::RefCell, time::Duration};

use futures_util::future::join_all;
use kafka_client::{Cluster, ErrorCode};
use lab_bench::share_consumer::Acknowledgement::{Accept, Release};
use testkit::DEADLINE;
use tokio::time::timeout;

use super::{
    consumer::{TestConsumer, deliveries, values},
    topic::{SharedTopic, set_group},
};

const MEMBERS: usize = 4;
const BATCHES: usize = 20;
const RECORDS_PER_BATCH: usize = 50;
const RECORDS: usize = BATCHES * RECORDS_PER_BATCH;

pub(super) async fn each_record_goes_to_one_member(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "members").await;
    let mut members = Vec::new();
    for _ in 0..MEMBERS {
        members.push(topic.consumer());
    }
    let received = RefCell::default();
    let reads = join_all(members.into_iter().map(|member| read(member, &received)));
    let writes = async {
        for _ in 0..BATCHES {
            topic.write(&[""; RECORDS_PER_BATCH]).await;
        }
    };
    let both = async { tokio::join!(reads, writes) };
    timeout(DEADLINE, both).await.expect("the members did not receive all records in time");
    let mut offsets = received.into_inner();
    offsets.sort_unstable();
    assert!(offsets.iter().copied().eq(0..i64::try_from(RECORDS).unwrap()), "{offsets:?}");
    topic.wait_until_finished().await;
}

/// Accepts records until all members together have received all.
async fn read(mut member: TestConsumer, received: &RefCell<Vec<i64>>) {
    while received.borrow().len() < RECORDS {
        let records = member.fetch(Duration::from_millis(100)).await;
        received.borrow_mut().extend(records.iter().map(|record| record.offset));
        member.reply(&records, Accept);
    }
    assert!(member.commit().await.iter().all(|code| code.is_none()));
}

pub(super) async fn each_group_receives_all_records(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "two-groups").await;
    set_group(kafka, "second-group", "share.auto.offset.reset", "earliest").await;
    let mut first = topic.consumer();
    let mut second = TestConsumer::new(kafka, "second-group", &[topic.name]);
    topic.write(&["a", "b"]).await;
    let records = first.receive(2).await;
    first.reply(&records, Accept);
    topic.write(&["c"]).await;
    assert_eq!(values(&first.poll().await), ["c"]);
    assert_eq!(values(&second.receive(3).await), ["a", "b", "c"]);
}

/// The member has replied to only one of them.
pub(super) async fn a_closed_member_returns_its_records(kafka: &Cluster) {
    let topic = SharedTopic::create(kafka, "closed-members").await;
    topic.write(&["released", "held"]).await;
    let mut member = topic.consumer();
    let records = member.poll().await;
    assert_eq!(records.len(), 2);
    member.reply(&records[..1], Release);
    assert_eq!(member.commit().await, [ErrorCode::NONE]);
    member.close().await;
    let mut next = topic.consumer();
    assert_eq!(deliveries(&next.receive(2).await), [("released", 2), ("held", 2)]);
}
