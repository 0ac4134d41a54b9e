//! Records and jobs that wait. They are never dropped, emptied, early or repeated.

mod arrivals;
pub(crate) mod dead_letters;
pub(crate) mod delay_topic;
pub(crate) mod schedule;

use common::PartitionId;
use runtime::clock::timestamp_ms;

use self::arrivals::SentRecord;
use crate::{
    features::Feature,
    records::PARTITIONS,
    topic_client::{Attempt, TextRecord, TopicClient},
};

/// The longest pause between two records.
const WRITE_PAUSE_MS: u64 = 600;

/// The longest pause between two deletions.
const DELETION_PAUSE_MS: u64 = 12_000;

/// Writes records with different keys until the repair. `prepare` can add headers, and returns the
/// time at which the record is due, if it ever is.
async fn write(
    client: &TopicClient,
    topic: &str,
    prepare: impl Fn(&mut TextRecord) -> Option<i64>,
) -> Vec<SentRecord> {
    let mut sent = Vec::new();
    while client.pause_during_faults(WRITE_PAUSE_MS).await {
        let number = sent.len();
        let record = TextRecord {
            timestamp_ms: timestamp_ms(),
            key: format!("key-{number}"),
            value: Some(format!("value-{number}")),
            headers: [("trace".to_owned(), number.to_string())].into(),
        };
        let mut prepared = record.clone();
        let due_ms = prepare(&mut prepared);
        let partition = PartitionId(fastrand::u16(0..PARTITIONS).into());
        let is_acknowledged = client.write(topic, partition, &prepared).await.is_ok();
        sent.push(SentRecord { record, partition, due_ms, is_acknowledged });
    }
    sent
}

/// Deletes and restores these topics until the repair, if the plan has this feature.
async fn delete_and_undo(client: &TopicClient, topics: &[&str]) -> Result<(), String> {
    while client.plan.has(Feature::Undo)
        && client.pause_during_faults(DELETION_PAUSE_MS).await
        && let Some(topic) = fastrand::choice(topics)
    {
        if !client.delete_and_undo(topic).await? {
            return Err(format!("the deletion of {topic} was refused"));
        }
    }
    Ok(())
}

/// Reads all partitions of a topic.
async fn read(client: &TopicClient, topic: &str) -> Attempt<Vec<(PartitionId, TextRecord)>> {
    let mut records = Vec::new();
    for partition in client.describe(topic).await?.partitions {
        let scan = client.scan(topic, partition.id).await?;
        records.extend(scan.records.into_values().map(|record| (partition.id, record)));
    }
    Ok(records)
}
