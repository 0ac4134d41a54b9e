//! Reads partitions from start to end offsets.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use futures_util::FutureExt as _;
use kafka_client::{
    Cluster, ConsumeError, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, StartAt, TopicPartition,
};
use operations::topics::position::{Offsets, Position};

use super::printer::{Printer, Stop};
use crate::{exit::Failure, output::say};

/// The factor by which the range grows when a partition is read again because gaps in its offsets
/// yielded too few records.
const TAIL_GROWTH: i64 = 8;

/// An offset in each partition of several topics.
pub(super) type TopicOffsets = BTreeMap<TopicPartition, Offset>;

/// Reads a topic.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) topic: &'a str,
    pub(super) isolation_level: IsolationLevel,
}

impl Reader<'_> {
    /// Resolves a position to an offset in each partition.
    pub(super) async fn offsets_at(
        self,
        partitions: &[PartitionId],
        position: Position,
    ) -> Result<Offsets, Failure> {
        position.resolve(self.cluster, self.topic, partitions, self.isolation_level).await
    }

    /// Adds the name of the topic to each partition.
    pub(super) fn with_topic(self, offsets: Offsets) -> TopicOffsets {
        offsets
            .into_iter()
            .map(|(partition, offset)| (TopicPartition::new(self.topic, partition), offset))
            .collect()
    }

    /// Prints each partition from its start to its end, or until the printer is full.
    pub(super) async fn read(
        self,
        starts: &Offsets,
        ends: &Offsets,
        printer: &mut Printer<'_>,
    ) -> Result<(), Stop> {
        let mut unfinished = non_empty(starts, ends);
        if unfinished.is_empty() {
            return Ok(());
        }
        let mut starts = self.with_topic(starts.clone());
        starts.retain(|start, _| unfinished.contains_key(&start.partition));
        let mut consumer = start_consumer(self.cluster, self.isolation_level, starts).await?;
        while !printer.output.is_full() && !unfinished.is_empty() {
            let mut fetched = fetch_next(&mut consumer, printer).await?;
            let Some(end) = unfinished.get(&fetched.partition).copied() else { continue };
            printer.print(&mut fetched, end).await?;
            if fetched.next >= end {
                unfinished.remove(&fetched.partition);
            }
        }
        Ok(())
    }

    /// Reads the last `count` records of each partition, but none before its start.
    ///
    /// Compaction and transactions leave offsets without records. If there are too few records
    /// before the end, this reads the partition again from an earlier offset.
    pub(super) async fn read_tail(
        self,
        mut starts: Offsets,
        ends: &Offsets,
        count: usize,
        printer: &mut Printer<'_>,
    ) -> Result<(), Stop> {
        let mut distance = i64::try_from(count).unwrap_or(i64::MAX);
        while !starts.is_empty() {
            let near_end = |(partition, start): (&PartitionId, &Offset)| {
                let end = ends.get(partition).copied().unwrap_or(*start);
                (*partition, Offset(end.0.saturating_sub(distance)).max(*start))
            };
            let near_ends: Offsets = starts.iter().map(near_end).collect();
            self.read(&near_ends, ends, printer).await?;
            let Some(tail) = printer.output.tail() else { return Ok(()) };
            starts.retain(|partition, start| {
                let is_read = near_ends.get(partition).is_none_or(|read_from| *read_from <= *start);
                !is_read && !tail.is_complete(&TopicPartition::new(self.topic, *partition))
            });
            for partition in starts.keys() {
                tail.clear(&TopicPartition::new(self.topic, *partition));
            }
            distance = distance.saturating_mul(TAIL_GROWTH);
        }
        Ok(())
    }
}

/// Prints the records from `starts` on, including new ones, until the printer is full.
pub(super) async fn follow(
    cluster: &Cluster,
    isolation_level: IsolationLevel,
    starts: TopicOffsets,
    printer: &mut Printer<'_>,
) -> Result<(), Stop> {
    let mut consumer = start_consumer(cluster, isolation_level, starts).await?;
    while !printer.output.is_full() {
        let mut fetched = fetch_next(&mut consumer, printer).await?;
        printer.print(&mut fetched, Offset(i64::MAX)).await?;
    }
    Ok(())
}

async fn start_consumer(
    cluster: &Cluster,
    isolation_level: IsolationLevel,
    starts: TopicOffsets,
) -> Result<Consumer, Failure> {
    let options = ConsumerOptions { isolation_level, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(cluster.clone(), options);
    let starts = starts.into_iter().map(|(partition, start)| (partition, StartAt::Offset(start)));
    consumer.assign(starts.collect::<Vec<_>>()).await?;
    Ok(consumer)
}

/// Returns the next records. Flushes all records received so far before it waits for more.
async fn fetch_next(consumer: &mut Consumer, printer: &mut Printer<'_>) -> Result<FetchedRecords, Stop> {
    let fetched = match consumer.next().now_or_never() {
        Some(fetched) => fetched,
        None => {
            printer.output.flush()?;
            consumer.next().await
        }
    };
    Ok(fetched.map_err(with_advice)?)
}

/// Ends `reading` without an error after `wait`.
pub(super) async fn read_for(
    wait: Option<Duration>,
    reading: impl Future<Output = Result<(), Stop>>,
) -> Result<(), Stop> {
    match wait {
        Some(wait) => tokio::time::timeout(wait, reading).await.unwrap_or(Ok(())),
        None => reading.await,
    }
}

/// Returns the end offsets of the partitions whose range is not empty.
pub(super) fn non_empty(starts: &Offsets, ends: &Offsets) -> Offsets {
    let end_of = |(partition, start): (&PartitionId, &Offset)| {
        let end = ends.get(partition)?;
        (start < end).then_some((*partition, *end))
    };
    starts.iter().filter_map(end_of).collect()
}

fn with_advice(error: ConsumeError) -> Failure {
    if matches!(error, ConsumeError::OffsetOutOfRange { .. }) {
        say!("`--from earliest` starts at the first existing record; `dmq topic describe` shows the offsets");
    }
    error.into()
}
