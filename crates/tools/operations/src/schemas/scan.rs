//! Reads the stored records of a topic, or a sample of them.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use cli_support::{
    connector::Connector,
    exit::{Exit, Failure},
    kafka::registered_brokers,
};
use common::{Offset, PartitionId};
use explain::text::count;
use itertools::Itertools as _;
use kafka_client::{
    Cluster, ConsumeError, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, OffsetSpec, Record,
    StartAt, TopicPartition,
};
use record_io::schemas::SchemaCache;
use tokio::time::{Instant, timeout};

use super::resolver::SchemaResolver;
use crate::{
    Notify,
    topics::{
        lookup::find_topic,
        position::{Offsets, Position},
    },
};

/// The number of places in a partition from which a sample takes records.
const SAMPLE_WINDOWS: u64 = 8;

/// The shortest time without records after which a scan fails. `--timeout` can extend it.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

const EARLIEST: Position = Position::At(StartAt::Listed(OffsetSpec::Earliest));

/// Connects to the brokers of the metadata nodes, so that records and schemas are of one cluster.
pub(super) async fn connect(connection: &dyn Connector) -> Result<Cluster, Failure> {
    Ok(Cluster::new(registered_brokers(connection).await?, connection.kafka_options()))
}

/// The first `limit` records in a range of offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Window {
    offsets: Range<i64>,
    limit: u64,
}

/// The records that a topic had when the scan began, including those of open and aborted
/// transactions, which consumers receive by default.
pub(super) struct Scan<'a> {
    cluster: &'a Cluster,
    pub(super) topic: Arc<str>,
    /// The windows of each partition, none of them empty.
    windows: BTreeMap<PartitionId, Vec<Window>>,
    /// Whether the windows can leave out records.
    pub(super) is_sample: bool,
}

impl<'a> Scan<'a> {
    /// Plans to read all records, or about `sample` of them.
    pub(super) async fn plan(
        cluster: &'a Cluster,
        topic: &str,
        sample: Option<u64>,
    ) -> Result<Self, Failure> {
        let topic = find_topic(cluster, topic).await?;
        let partitions: Vec<PartitionId> = topic.partition_ids().collect();
        let mut scan =
            Self { cluster, topic: Arc::clone(&topic.name), windows: BTreeMap::new(), is_sample: false };
        let starts = scan.offsets_at(&partitions, EARLIEST).await?;
        let ends = scan.offsets_at(&partitions, Position::END).await?;
        let range =
            |partition: &PartitionId| Some((*partition, starts.get(partition)?.0..ends.get(partition)?.0));
        let ranges = partitions.iter().map(range).collect::<Option<Vec<_>>>();
        let unknown =
            || Failure::new(Exit::Unavailable, format!("the offsets of `{}` are unknown", topic.name));
        let ranges = ranges.ok_or_else(unknown)?;
        let records = sample.unwrap_or(u64::MAX);
        scan.is_sample =
            ranges.iter().map(|(_, offsets)| length(offsets)).fold(0, u64::saturating_add) > records;
        scan.windows = plan_windows(ranges, records);
        Ok(scan)
    }

    async fn offsets_at(&self, partitions: &[PartitionId], position: Position) -> Result<Offsets, Failure> {
        position.resolve(self.cluster, &self.topic, partitions, IsolationLevel::ReadUncommitted).await
    }

    /// Calls `visit` with each record until it returns `false`. Fails if a record cannot be read.
    pub(super) async fn run(
        &self,
        resolver: &mut SchemaResolver<'_>,
        status: Notify,
        visit: &mut dyn FnMut(&SchemaCache, PartitionId, &Record<'_>) -> bool,
    ) -> Result<(), Failure> {
        let mut progress =
            Progress::new(self.windows.values().flatten().map(|window| window.limit).sum(), status);
        for round in 0..self.windows.values().map(Vec::len).max().unwrap_or(0) {
            let windows =
                self.windows.iter().filter_map(|(id, windows)| Some((*id, windows.get(round)?.clone())));
            let mut windows: BTreeMap<PartitionId, Window> = windows.collect();
            let mut consumer = Consumer::new(self.cluster.clone(), ConsumerOptions::default());
            let starts = windows.iter().map(|(partition, window)| {
                (TopicPartition::new(&*self.topic, *partition), StartAt::Offset(Offset(window.offsets.start)))
            });
            consumer.assign(starts.collect::<Vec<_>>()).await?;
            while !windows.is_empty() {
                let (partition, next, fetched) = self.fetch(&mut consumer).await?;
                let Some(window) = windows.get_mut(&partition) else { continue };
                let mut continues = true;
                if let Some(mut fetched) = fetched {
                    let mut visitor = |schemas: &SchemaCache, record: Record<'_>| {
                        if record.offset.0 >= window.offsets.end {
                            return false;
                        }
                        window.limit -= 1;
                        progress.records += 1;
                        continues = visit(schemas, partition, &record);
                        continues && window.limit > 0
                    };
                    resolver.for_each_record(&mut fetched, &mut visitor).await?;
                }
                if !continues {
                    return Ok(());
                }
                if window.limit == 0 || next.0 >= window.offsets.end {
                    windows.remove(&partition);
                    consumer.release(&self.topic, partition);
                }
                progress.show(&self.topic);
            }
        }
        Ok(())
    }

    /// Returns a partition with its next offset, and its records unless retention has deleted them.
    async fn fetch(
        &self,
        consumer: &mut Consumer,
    ) -> Result<(PartitionId, Offset, Option<FetchedRecords>), Failure> {
        let patience = self.cluster.options().max_block.max(STALL_TIMEOUT);
        let fetched = timeout(patience, consumer.next()).await.map_err(|_| {
            let advice = "`dmq cluster status` shows the problems of the cluster";
            let message = format!("`{}` has returned no records for {patience:?}\n     {advice}", self.topic);
            Failure::new(Exit::Unavailable, message)
        })?;
        match fetched {
            Ok(fetched) => Ok((fetched.partition, fetched.next, Some(fetched))),
            Err(error @ ConsumeError::OffsetOutOfRange { partition, offset, .. }) => {
                let starts = self.offsets_at(&[partition], EARLIEST).await?;
                let start = *starts.get(&partition).filter(|start| **start > offset).ok_or(error)?;
                consumer.seek(&self.topic, partition, start);
                Ok((partition, start, None))
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn length(offsets: &Range<i64>) -> u64 {
    u64::try_from(offsets.end.saturating_sub(offsets.start)).unwrap_or(0)
}

/// Shares `records` equally among the partitions. Large ones get what small ones do not need.
fn plan_windows(
    ranges: Vec<(PartitionId, Range<i64>)>,
    mut records: u64,
) -> BTreeMap<PartitionId, Vec<Window>> {
    let ranges = ranges.into_iter().sorted_by_key(|(_, offsets)| length(offsets));
    let left = (1..=ranges.len() as u64).rev();
    let windows = ranges.zip(left).map(|((partition, offsets), left)| {
        let share = length(&offsets).min(records / left);
        records -= share;
        (partition, spread(offsets, share))
    });
    windows.collect()
}

/// Places windows for `records` at equal distances, from the start of the offsets to their end.
fn spread(offsets: Range<i64>, records: u64) -> Vec<Window> {
    let skipped = length(&offsets) - records;
    let count = records.min(if skipped == 0 { 1 } else { SAMPLE_WINDOWS });
    // The number of records before window `index`.
    let before = |index: u64| records / count * index + (records % count).min(index);
    let start = |index: u64| {
        let gaps = if index + 1 >= count { skipped } else { skipped / (count - 1) * index };
        offsets.start.saturating_add_unsigned(before(index) + gaps)
    };
    // A window extends to the next one, because compaction leaves offsets without records.
    let window =
        |index| Window { offsets: start(index)..start(index + 1), limit: before(index + 1) - before(index) };
    (0..count).map(window).collect()
}

/// Reports the progress of a long scan, and an empty text at its end.
struct Progress {
    records: u64,
    total: u64,
    status: Notify,
    next_at: Instant,
    is_shown: bool,
}

impl Progress {
    fn new(total: u64, status: Notify) -> Self {
        Self { records: 0, total, status, next_at: Instant::now() + PROGRESS_INTERVAL, is_shown: false }
    }

    fn show(&mut self, topic: &str) {
        if self.next_at <= Instant::now() {
            self.next_at = Instant::now() + PROGRESS_INTERVAL;
            self.is_shown = true;
            let records = count(self.records, "record");
            let percent = self.records * 100 / self.total.max(1);
            (self.status)(&format!("read {records} of `{topic}` ({percent} %)"));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            (self.status)("");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the offsets that a sample reads in each partition.
    fn sample(ranges: &[Range<i64>], records: u64) -> Vec<Vec<i64>> {
        let ranges = (0..).map(PartitionId).zip(ranges.iter().cloned()).collect();
        let read = |window: Window| window.offsets.take(usize::try_from(window.limit).unwrap());
        plan_windows(ranges, records)
            .into_values()
            .map(|it| it.into_iter().flat_map(read).collect())
            .collect()
    }

    #[test]
    fn a_sample_has_old_and_new_records_of_each_partition() {
        assert_eq!(
            sample(&[0..100, 5..5, 7..9, 1000..2001], 8),
            [vec![0, 49, 99], vec![], vec![7, 8], vec![1000, 1500, 2000]]
        );
        assert_eq!(sample(&[0..10, 0..20], 1), [vec![], vec![19]]);
    }

    #[test]
    fn a_sample_has_the_requested_size_and_no_record_twice() {
        let ranges = [3..40, 0..1, 10..110];
        for records in (0..150).chain([u64::MAX]) {
            let partitions = sample(&ranges, records);
            assert_eq!(partitions.iter().flatten().count() as u64, records.min(138), "{records}");
            for (offsets, range) in partitions.iter().zip(&ranges) {
                assert!(offsets.is_sorted_by(|a, b| a < b) && offsets.iter().all(|it| range.contains(it)));
            }
        }
    }
}
