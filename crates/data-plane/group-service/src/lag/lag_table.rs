//! Measures the lag of any number of groups with a bounded number of requests.
//!
//! The exact time lag needs a read for each distinct position. If there are too many, searches by
//! timestamp find the offsets at which each log reaches certain ages. These give a lower bound for
//! all groups at once, and show which positions are worth a read.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::PartitionId;
use futures_util::{StreamExt as _, stream};
use http_api::groups::GroupOffset;
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition};
use record_service::LEADER_TIMEOUT;
use runtime::worst_cases::WorstCases;
use tokio::{
    task::coop::consume_budget,
    time::{Instant, sleep_until},
};

use crate::{
    lag::{
        progress::{GroupProgress, Position},
        record_age::read_age,
    },
    service::GroupService,
};

/// Maximum number of concurrent reads of a partition's first unread record.
const CONCURRENT_READS: usize = 16;

/// The ages that are searched, in ms. Five minutes is the threshold of `ConsumerGroupBehind`.
const AGE_STEPS_MS: [i64; 5] = [60_000, 300_000, 900_000, 3_600_000, 86_400_000];

/// How long all searches can take. The reads get the rest of [`LEADER_TIMEOUT`].
const SEARCH_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The lag of a group in a partition. Unknown values are `None`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lag {
    /// The start and end offsets of the log.
    pub(crate) bounds: Option<(i64, i64)>,
    pub(crate) records: Option<i64>,
    /// The age of the first unread record.
    pub(crate) ms: Option<i64>,
    /// Whether the first unread record was not read. `ms` is then a lower bound, or unknown.
    pub(crate) is_estimate: bool,
}

/// The measurements of one log.
#[derive(Debug, Default)]
struct MeasuredLog {
    start: i64,
    end: i64,
    /// The first unread offsets of the groups that have lag.
    unread: BTreeSet<i64>,
    /// The results of reads by offset, in ms.
    ages: BTreeMap<i64, Option<i64>>,
    /// Offsets, each with the minimum age of all records below it in ms. The ages ascend.
    steps: Vec<(i64, i64)>,
}

impl MeasuredLog {
    /// Returns the first unread offset and the number of unread records. Records that retention has
    /// deleted do not count. The result is clamped, because clients can commit any offset.
    fn locate(&self, position: Position<'_>) -> Option<(i64, i64)> {
        let from = position.offset?.max(self.start);
        Some((from, self.end.saturating_sub(from).saturating_sub(position.acknowledged).max(0)))
    }

    fn minimum_age(&self, offset: i64) -> Option<i64> {
        self.steps.iter().rev().find(|(below, _)| offset < *below).map(|(_, age_ms)| *age_ms)
    }

    /// Whether a group is behind all steps so far, so that the next step can show more.
    fn needs_search(&self) -> bool {
        let below = self.steps.last().map_or(self.end, |(below, _)| *below);
        self.unread.first().is_some_and(|first| *first < below)
    }

    /// Whether only one entry follows. It is often a transaction marker, and not a record.
    fn is_last(&self, offset: i64) -> bool {
        offset.saturating_add(1) == self.end
    }
}

/// The measurements of all logs that some groups read, by topic and partition.
#[derive(Debug, Default)]
pub(crate) struct LagTable(BTreeMap<String, BTreeMap<i32, MeasuredLog>>);

impl LagTable {
    /// Queries the leaders, and reads at most `reads_max` records. Values that are not available in
    /// time stay unknown.
    pub(crate) async fn measure(service: &GroupService, groups: &[GroupProgress], reads_max: usize) -> Self {
        let mut table = Self::query_bounds(service, groups).await;
        let mut positions = 0;
        for group in groups {
            for position in group.positions() {
                if let Some(log) = table.log_mut(position.topic, position.partition)
                    && let Some((from, 1..)) = log.locate(position)
                {
                    positions += usize::from(log.unread.insert(from));
                }
            }
            consume_budget().await;
        }
        let deadline = Instant::now() + LEADER_TIMEOUT;
        if positions > reads_max {
            table.search_ages(service).await;
        }
        let reads = stream::iter(table.select_reads(reads_max)).map(|(partition, from, end)| async move {
            let age_ms = read_age(service, &partition, from, end).await;
            (partition, from, age_ms)
        });
        let reads = reads.buffer_unordered(CONCURRENT_READS).take_until(sleep_until(deadline));
        for (partition, from, age_ms) in reads.collect::<Vec<_>>().await {
            if let Some(log) = table.log_mut(&partition.topic, partition.partition.0) {
                log.ages.insert(from, age_ms);
            }
        }
        table
    }

    /// Returns the lag at a position of one of the measured groups.
    pub(crate) fn lag_of(&self, position: Position<'_>) -> Lag {
        let log = self.0.get(position.topic).and_then(|logs| logs.get(&position.partition));
        let Some(log) = log else { return Lag::default() };
        let bounds = Some((log.start, log.end));
        let Some((from, records)) = log.locate(position) else { return Lag { bounds, ..Lag::default() } };
        let exact = if records == 0 { Some(Some(0)) } else { log.ages.get(&from).copied() };
        let ms = exact.unwrap_or_else(|| log.minimum_age(from).filter(|_| !log.is_last(from)));
        Lag { bounds, records: Some(records), ms, is_estimate: exact.is_none() }
    }

    /// Whether the table has the bounds of each partition of a group that exists and has a leader.
    pub(crate) fn covers(&self, service: &GroupService, group: &GroupProgress) -> bool {
        let has_leader = |position: Position<'_>| {
            let index = usize::try_from(position.partition).ok()?;
            service.image.read(|state| state.topic(position.topic)?.partitions.get(index)?.leader)
        };
        group
            .positions()
            .all(|position| self.lag_of(position).bounds.is_some() || has_leader(position).is_none())
    }

    /// Measures only the lag in records.
    pub(crate) async fn query_bounds(service: &GroupService, groups: &[GroupProgress]) -> Self {
        let mut distinct = BTreeSet::new();
        for group in groups {
            distinct.extend(group.positions().map(|position| (position.topic, position.partition)));
            consume_budget().await;
        }
        let partitions: Vec<_> =
            distinct.into_iter().map(|(topic, id)| TopicPartition::new(topic, PartitionId(id))).collect();
        let bounds = service.records.log_bounds(IsolationLevel::ReadUncommitted, &partitions).await;
        let mut table = Self::default();
        for (TopicPartition { topic, partition }, (start, end)) in bounds {
            let log = MeasuredLog { start, end, ..MeasuredLog::default() };
            table.0.entry(topic).or_default().insert(partition.0, log);
        }
        table
    }

    async fn search_ages(&mut self, service: &GroupService) {
        let Ok(cluster) = service.records.cluster() else { return };
        let deadline = Instant::now() + SEARCH_TIMEOUT;
        let now_ms = service.partitions.services().wall_clock().now().ms;
        for age_ms in AGE_STEPS_MS {
            let spec = OffsetSpec::Timestamp(now_ms.saturating_sub(age_ms).max(0));
            let specs: Vec<_> = self
                .logs()
                .filter(|(_, log)| log.needs_search())
                .map(|(partition, _)| (partition, spec))
                .collect();
            let time_left = deadline.saturating_duration_since(Instant::now());
            if specs.is_empty() || time_left.is_zero() {
                return;
            }
            let found = cluster.offsets_within(IsolationLevel::ReadUncommitted, specs, time_left).await;
            for (partition, first_newer) in found {
                if let Some(log) = self.log_mut(&partition.topic, partition.partition.0) {
                    // All earlier records are strictly older.
                    log.steps.push((first_newer.map_or(log.end, |offset| offset.0), age_ms + 1));
                }
            }
        }
    }

    /// Returns the partitions and offsets to read, with the end of each log.
    fn select_reads(&self, max: usize) -> Vec<(TopicPartition, i64, i64)> {
        let mut worst = WorstCases::new(max);
        for (partition, log) in self.logs() {
            let mut unread = log.unread.iter().copied();
            let newest = unread.next_back();
            for from in unread.take(max).chain(newest) {
                let age_ms = log.minimum_age(from).unwrap_or(0);
                // Only a read shows whether the last entry of a log is a record.
                let doubtful_ms = if log.is_last(from) { age_ms } else { 0 };
                let severities = [age_ms - doubtful_ms, doubtful_ms, log.end.saturating_sub(from)];
                worst.add(severities, (partition.clone(), from, log.end));
            }
        }
        worst.finish().0
    }

    fn logs(&self) -> impl Iterator<Item = (TopicPartition, &MeasuredLog)> {
        self.0.iter().flat_map(|(topic, logs)| {
            logs.iter().map(|(id, log)| (TopicPartition::new(topic.as_str(), PartitionId(*id)), log))
        })
    }

    fn log_mut(&mut self, topic: &str, partition: i32) -> Option<&mut MeasuredLog> {
        self.0.get_mut(topic)?.get_mut(&partition)
    }
}

/// Fills in the log bounds and the lag of `offsets`. The time lag is exact for at most `reads_max`
/// partitions, because each one requires a read.
pub(crate) async fn fill_in(service: &GroupService, offsets: &mut [GroupOffset], reads_max: usize) {
    let group = GroupProgress { others: offsets.to_vec(), ..GroupProgress::default() };
    let table = LagTable::measure(service, &[group], reads_max).await;
    for offset in offsets {
        let lag = table.lag_of(Position::from(&*offset));
        (offset.log_start_offset, offset.log_end_offset) = lag.bounds.unzip();
        offset.lag = lag.records;
        offset.lag_ms = lag.ms;
    }
}
