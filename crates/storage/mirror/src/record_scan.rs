//! Reads the committed records of one partition up to its current end.

use std::{ops::Range, time::Duration};

use common::Offset;
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, IsolationLevel, OffsetSpec, Record, StartAt, TopicPartition,
};
use tokio::time::timeout;

use crate::MirrorError;

/// How long to wait for the next records.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the first offset or the last stable offset of a partition.
pub async fn offset(
    cluster: &Cluster,
    partition: &TopicPartition,
    spec: OffsetSpec,
) -> Result<Offset, MirrorError> {
    let found = cluster.offsets_as(IsolationLevel::ReadCommitted, [(partition.clone(), spec)]).await?;
    found.into_values().flatten().next().ok_or_else(|| unreadable(partition, "its offsets are unknown"))
}

/// Visits the records from `start` on, or from the first one after it. Returns the next offset.
pub async fn scan(
    cluster: &Cluster,
    partition: &TopicPartition,
    start: Offset,
    visit: &mut dyn FnMut(Record<'_>),
) -> Result<Offset, MirrorError> {
    scan_range(cluster, partition, start..Offset(i64::MAX), visit).await
}

/// Like [`scan`], but stops after the fetch that reaches the end of `range`.
pub(crate) async fn scan_range(
    cluster: &Cluster,
    partition: &TopicPartition,
    range: Range<Offset>,
    visit: &mut dyn FnMut(Record<'_>),
) -> Result<Offset, MirrorError> {
    let mut next = range.start.max(offset(cluster, partition, OffsetSpec::Earliest).await?);
    let end = range.end.min(offset(cluster, partition, OffsetSpec::Latest).await?);
    let options =
        ConsumerOptions { isolation_level: IsolationLevel::ReadCommitted, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(cluster.clone(), options);
    consumer.assign([(partition.clone(), StartAt::Offset(next))]).await?;
    while next < end {
        let records = timeout(READ_TIMEOUT, consumer.next()).await;
        let records = records.map_err(|_| unreadable(partition, "its leader returned no records"))??;
        let visited = records.for_each_record(|record| {
            visit(record);
            true
        });
        visited.map_err(|error| unreadable(partition, &error.to_string()))?;
        next = records.next;
    }
    Ok(next)
}

/// Returns the error for a partition that cannot be read.
pub fn unreadable(partition: &TopicPartition, reason: &str) -> MirrorError {
    MirrorError::Request(format!("cannot read {}-{}: {reason}", partition.topic, partition.partition))
}
