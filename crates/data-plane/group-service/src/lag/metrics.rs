//! Metrics for the groups that this broker coordinates. The names match kafka_exporter, so existing
//! dashboards work. Only the coordinator reports a group, so sums over all brokers are correct.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use coordinator::{GroupId, GroupState};
use coordinator_runtime::GroupSurvey;
use runtime::{
    blocking,
    metrics::{Labels, Scrape},
    worst_cases::{SERIES_MAX, WorstCases, severity},
};

use crate::{
    lag::{
        lag_table::{Lag, LagTable},
        progress::{self, GroupProgress, Position},
    },
    service::GroupService,
};

/// Maximum number of records that are read to compute the exact time lag.
const TIME_LAG_READS_MAX: usize = 200;

/// How long to wait for the positions of share groups.
const SHARED_TIMEOUT: Duration = Duration::from_secs(3);

/// How long to wait for the coordinators.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);

/// The states of streams groups, with the labels of Kafka's metric.
const STREAMS_STATES: [(GroupState, &str); 5] = [
    (GroupState::Empty, "empty"),
    (GroupState::NotReady, "not_ready"),
    (GroupState::Assigning, "assigning"),
    (GroupState::Reconciling, "reconciling"),
    (GroupState::Stable, "stable"),
];

/// Group metrics as of the last refresh.
#[derive(Debug, Default)]
pub struct GroupMetrics {
    snapshot: Mutex<GroupSnapshot>,
    /// Held during a refresh, which has a copy of all offsets.
    refreshing: tokio::sync::Mutex<()>,
    /// The number of completed refreshes.
    refreshes: AtomicU64,
}

/// The totals of all groups, and the worst cases. Each list comes with the number that it omits.
#[derive(Debug, Default)]
struct GroupSnapshot {
    /// Number of groups. `None` if a coordinator on this broker did not respond.
    groups: Option<usize>,
    /// Number of streams groups in each of [`STREAMS_STATES`]. `None` if `groups` is.
    streams_groups: Option<[(&'static str, usize); STREAMS_STATES.len()]>,
    members: (Vec<(GroupId, usize)>, usize),
    topics: (Vec<LagSeries>, usize),
    partitions: (Vec<LagSeries>, usize),
    total_members: usize,
    total_lag: i64,
    /// Number of groups with a position whose lag is unknown.
    unmeasured: usize,
    /// Number of positions without an exact time lag.
    estimated: usize,
}

/// The labels and values of a group in a topic or a partition.
type LagSeries = (Labels, LagValues);

/// The values of a partition, or their sums over a topic. `None` is unknown.
#[derive(Debug, Clone, Copy)]
struct LagValues {
    offset: Option<i64>,
    records: Option<i64>,
    ms: Option<i64>,
}

impl LagValues {
    const ZERO: Self = Self { offset: Some(0), records: Some(0), ms: None };

    fn add(&mut self, other: Self) {
        // Clients can commit any number, so the sum must not overflow.
        self.offset = self.offset.map(|sum| sum.saturating_add(other.offset.unwrap_or(0)));
        // A sum without one of the partitions would be too small.
        self.records = self.records.zip(other.records).map(|(sum, lag)| sum.saturating_add(lag));
        self.ms = self.ms.max(other.ms);
    }

    fn to_series(self, group: &GroupId, topic: &str, partition: Option<i32>) -> LagSeries {
        let mut labels = vec![("consumergroup", group.to_string()), ("topic", topic.to_owned())];
        labels.extend(partition.map(|id| ("partition", id.to_string())));
        (labels, self)
    }

    /// Groups with members have a ranking of their own, so that abandoned groups do not hide them.
    fn severities(self, group: &GroupProgress) -> [i64; 3] {
        let ms = self.ms.unwrap_or(0);
        [self.records.unwrap_or(0), ms, if group.members > 0 { ms } else { 0 }]
    }
}

impl GroupMetrics {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner).write_metrics(scrape);
    }

    /// Updates the metrics before they are written. It queries committed offsets first and log end
    /// offsets second, so a group never appears to be ahead of a log.
    pub async fn refresh(&self, service: &GroupService) {
        let refreshes = self.refreshes.load(Ordering::Relaxed);
        let _refreshing = self.refreshing.lock().await;
        if self.refreshes.load(Ordering::Relaxed) != refreshes {
            // Concurrent scrapes share one result.
            return;
        }
        let GroupSurvey { groups, is_complete } = service.groups.survey(true, COORDINATOR_TIMEOUT).await;
        let count = is_complete.then_some(groups.len());
        let in_state = |state| groups.iter().filter(|group| group.streams_state == Some(state)).count();
        let streams_groups =
            is_complete.then(|| STREAMS_STATES.map(|(state, label)| (label, in_state(state))));
        let mut groups: Vec<_> = groups.into_iter().map(GroupProgress::from).collect();
        progress::load_shared(service, &mut groups, SHARED_TIMEOUT).await;
        let table = LagTable::measure(service, &groups, TIME_LAG_READS_MAX).await;
        let summarize = move || GroupSnapshot::new(count, &groups, |position| table.lag_of(position));
        let snapshot = GroupSnapshot { streams_groups, ..blocking::run(summarize).await };
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
        self.refreshes.fetch_add(1, Ordering::Relaxed);
    }
}

impl GroupSnapshot {
    fn new(count: Option<usize>, groups: &[GroupProgress], lag_of: impl Fn(Position<'_>) -> Lag) -> Self {
        let mut snapshot = Self { groups: count, ..Self::default() };
        let mut members = WorstCases::new(SERIES_MAX);
        let mut topics = WorstCases::new(SERIES_MAX);
        let mut partitions = WorstCases::new(SERIES_MAX);
        for group in groups {
            let mut sums: BTreeMap<&str, LagValues> = BTreeMap::new();
            let mut is_unmeasured = !group.unloaded.is_empty();
            for position in group.positions() {
                let Lag { records, ms, is_estimate, .. } = lag_of(position);
                let values = LagValues { offset: position.offset, records, ms };
                sums.entry(position.topic).or_insert(LagValues::ZERO).add(values);
                partitions.add(values.severities(group), (&group.id, position, values));
                snapshot.total_lag = snapshot.total_lag.saturating_add(records.unwrap_or(0));
                snapshot.estimated += usize::from(is_estimate);
                is_unmeasured |= position.offset.is_some() && records.is_none();
            }
            let mut total = LagValues::ZERO;
            // The worst topic of each group has another ranking, so that one group with many topics
            // does not hide the others.
            let worst_topic = sums.iter().max_by_key(|(_, sum)| sum.ms).map(|(topic, _)| *topic);
            for (topic, sum) in sums {
                let [records, ms, active_ms] = sum.severities(group);
                let group_ms = if worst_topic == Some(topic) { ms } else { 0 };
                topics.add([records, ms, active_ms, group_ms], (&group.id, topic, sum));
                total.add(sum);
            }
            let [records, ms, active_ms] = total.severities(group);
            members.add([records, ms, active_ms, severity(group.members)], (group.id.clone(), group.members));
            snapshot.total_members += group.members;
            snapshot.unmeasured += usize::from(is_unmeasured);
        }
        snapshot.members = members.finish();
        let (topics, omitted) = topics.finish();
        let topics = topics.into_iter().map(|(group, topic, sum)| sum.to_series(group, topic, None));
        snapshot.topics = (topics.collect(), omitted);
        let (partitions, omitted) = partitions.finish();
        let partitions = partitions
            .into_iter()
            .map(|(group, at, values)| values.to_series(group, at.topic, Some(at.partition)));
        snapshot.partitions = (partitions.collect(), omitted);
        snapshot
    }

    fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.gauge("dmq_consumer_groups", "Groups that this broker coordinates", self.groups);
        scrape.gauge(
            "dmq_consumer_groups_lag",
            "Sum of the known lag of all groups that this broker coordinates, in records",
            self.total_lag,
        );
        scrape.gauge(
            "dmq_consumer_groups_members",
            "Members of all groups that this broker coordinates",
            self.total_members,
        );
        scrape.gauge(
            "dmq_consumer_groups_unmeasured",
            "Groups whose lag is unknown because a broker did not respond in time",
            self.unmeasured,
        );
        scrape.gauge(
            "dmq_omitted_groups",
            "Groups that have no series for their members because of the limit",
            self.members.1,
        );
        scrape.gauge(
            "dmq_omitted_group_topics",
            "Topics of groups that have no series because of the limit",
            self.topics.1,
        );
        scrape.gauge(
            "dmq_omitted_group_partitions",
            "Partitions of groups that have no series because of the limit",
            self.partitions.1,
        );
        scrape.gauge(
            "dmq_omitted_lag_reads",
            "Partitions of groups whose lag in seconds is only a lower bound, or missing",
            self.estimated,
        );
        if let Some(counts) = &self.streams_groups {
            let mut each = scrape.each(counts, |(state, _)| vec![("state", (*state).to_owned())]);
            each.gauge(
                "kafka_server_group_coordinator_metrics_streams_group_count",
                "Streams groups that this broker coordinates, by state",
                |(_, count)| *count,
            );
        }
        let mut each =
            scrape.each(&self.members.0, |(group, _)| vec![("consumergroup", group.as_str().to_owned())]);
        each.gauge(
            "kafka_consumergroup_members",
            "Members of a group; reported by its coordinator",
            |(_, members)| *members,
        );
        let mut each = scrape.each(&self.partitions.0, |(labels, _)| labels.clone());
        each.gauge(
            "kafka_consumergroup_current_offset",
            "Committed offset of a group; reported by its coordinator",
            |(_, it)| it.offset,
        );
        each.gauge(
            "kafka_consumergroup_lag",
            "Records that a group has not committed, never negative; reported by its coordinator",
            |(_, it)| it.records,
        );
        let mut each = scrape.each(&self.topics.0, |(labels, _)| labels.clone());
        each.gauge(
            "kafka_consumergroup_current_offset_sum",
            "Sum of the committed offsets of a group in a topic",
            |(_, it)| it.offset,
        );
        each.gauge(
            "kafka_consumergroup_lag_sum",
            "Records of a topic that a group has not committed, never negative",
            |(_, it)| it.records,
        );
        each.gauge(
            "dmq_consumer_group_lag_seconds",
            "Age of the oldest record of a topic that a group has not committed",
            |(_, it)| it.ms.map(|ms| ms as f64 / 1_000.0),
        );
    }
}

#[cfg(test)]
mod tests {
    use http_api::groups::GroupOffset;

    use super::*;

    fn offset(topic: &str, partition: i32, lag: Option<i64>) -> GroupOffset {
        GroupOffset { topic: topic.into(), partition, offset: Some(3), lag, ..GroupOffset::default() }
    }

    #[test]
    fn sums_require_the_values_of_all_partitions() {
        let offsets =
            [offset("a", 0, Some(6)), offset("a", 1, None), offset("b", 0, Some(1)), offset("b", 1, Some(2))];
        let groups = [
            GroupProgress { id: "a \"g\"\n".into(), members: 1, ..GroupProgress::default() },
            GroupProgress { id: "g".into(), others: offsets.to_vec(), ..GroupProgress::default() },
        ];
        let snapshot = GroupSnapshot::new(None, &groups, |at| {
            let found = offsets.iter().find(|it| it.topic == at.topic && it.partition == at.partition);
            Lag { records: found.unwrap().lag, ..Lag::default() }
        });
        let mut scrape = Scrape::default();
        snapshot.write_metrics(&mut scrape);
        let text = scrape.finish();
        let lines = |name: &str| {
            text.lines().filter(|line| line.starts_with(&format!("{name}{{"))).collect::<Vec<_>>()
        };
        let sum = "kafka_consumergroup_current_offset_sum";
        let line =
            |name: &str, topic, value| format!("{name}{{consumergroup=\"g\",topic=\"{topic}\"}} {value}");
        assert_eq!(lines(sum), [line(sum, "a", 6), line(sum, "b", 6)]);
        let lag = "kafka_consumergroup_lag_sum";
        assert_eq!(lines(lag), [line(lag, "b", 3)]);
        assert_eq!(lines("kafka_consumergroup_lag").len(), 3);
        assert!(!text.contains("dmq_consumer_groups "));
        assert!(text.contains("dmq_consumer_groups_unmeasured 1\n"));
        assert_eq!(
            lines("kafka_consumergroup_members"),
            [
                r#"kafka_consumergroup_members{consumergroup="a \"g\"\n"} 1"#,
                r#"kafka_consumergroup_members{consumergroup="g"} 0"#
            ]
        );
    }
}
