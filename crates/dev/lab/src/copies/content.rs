//! Transforms records, and reads the content of whole topics.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use drill::DrillError;
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, StartAt, TopicPartition,
};

/// Values of records with their offsets.
pub(super) type Values = Vec<(Offset, Vec<u8>)>;

/// The copy of a record. It contains the offset, so that each copy in a partition is unique.
pub(super) fn copy_of(offset: Offset, value: &[u8]) -> Vec<u8> {
    [format!("{offset} ").as_bytes(), value].concat()
}

/// Decodes fetched records.
pub(super) fn values(fetched: &FetchedRecords) -> Result<Values, DrillError> {
    let mut values = Values::new();
    let read = fetched.for_each_record(|record| {
        values.push((record.offset, record.value.unwrap_or_default().to_vec()));
        true
    });
    read.map_err(|error| {
        let topic = &fetched.topic;
        let partition = fetched.partition;
        let from = fetched.from;
        DrillError::failed(format!(
            "cannot decode the records of {topic}-{partition} at offset {from}: {error}"
        ))
    })?;
    Ok(values)
}

/// Reads all records before these offsets.
pub(super) async fn read_topic(
    cluster: Cluster,
    topic: &str,
    ends: &BTreeMap<PartitionId, Offset>,
    isolation_level: IsolationLevel,
) -> Result<BTreeMap<PartitionId, Values>, DrillError> {
    let mut read: BTreeMap<PartitionId, Values> = ends.keys().map(|id| (*id, Values::new())).collect();
    let mut unread = ends.clone();
    unread.retain(|_, end| end.0 > 0);
    let mut consumer =
        Consumer::new(cluster, ConsumerOptions { isolation_level, ..ConsumerOptions::default() });
    let starts = unread.keys().map(|id| (TopicPartition::new(topic, *id), StartAt::Offset(Offset(0))));
    consumer.assign(starts.collect::<Vec<_>>()).await?;
    while !unread.is_empty() {
        let fetched = consumer.next().await?;
        let Some(end) = unread.get(&fetched.partition).copied() else { continue };
        let fetched_values = values(&fetched)?.into_iter().filter(|(offset, _)| *offset < end);
        read.entry(fetched.partition).or_default().extend(fetched_values);
        if fetched.next >= end {
            unread.remove(&fetched.partition);
        }
    }
    Ok(read)
}
