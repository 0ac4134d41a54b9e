//! Metrics for the groups that this broker coordinates. The names match kafka_exporter, so existing
//! dashboards work. Only the coordinator reports a group, so sums over all brokers are correct.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use coordinator::{GroupId, GroupState};
use coordinator_runtime::GroupSurvey;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
    registry::Registry,
};
use runtime::{
    blocking,
    metrics::encode_gauge,
    worst_cases::{SERIES_MAX, WorstCases, severity},
};

use super::{
    lag_table::{Lag, LagTable},
    progress::{self, GroupProgress, Position},
};
use crate::context::Context;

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

/// Group metrics as of the last scrape. Clones share their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct GroupMetrics {
    snapshot: Arc<Mutex<GroupSnapshot>>,
    /// Held during a refresh, which has a copy of all offsets.
    refreshing: Arc<tokio::sync::Mutex<()>>,
    /// The number of completed refreshes.
    refreshes: Arc<AtomicU64>,
}

/// The totals of all groups, and the worst cases. Each list comes with the number that it omits.
#[derive(Debug, Default)]
struct GroupSnapshot {
    /// Number of groups. `None` if a coordinator on this broker did not respond.
    groups: Option<usize>,
    /// Number of streams groups in each of [`STREAMS_STATES`]. `None` if `groups` is.
    streams_groups: Option<[usize; STREAMS_STATES.len()]>,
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
type LagSeries = (Vec<(&'static str, String)>, LagValues);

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
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.clone()));
    }

    /// Updates the metrics before they are encoded. It queries committed offsets first and log end
    /// offsets second, so a group never appears to be ahead of a log.
    pub(crate) async fn refresh(&self, context: &Context) {
        let refreshes = self.refreshes.load(Ordering::Relaxed);
        let _refreshing = self.refreshing.lock().await;
        if self.refreshes.load(Ordering::Relaxed) != refreshes {
            // Concurrent scrapes share one result.
            return;
        }
        let GroupSurvey { groups, is_complete } = context.groups.survey(true, COORDINATOR_TIMEOUT).await;
        let count = is_complete.then_some(groups.len());
        let in_state = |(state, _)| groups.iter().filter(|group| group.streams_state == Some(state)).count();
        let streams_groups = is_complete.then(|| STREAMS_STATES.map(in_state));
        let mut groups: Vec<_> = groups.into_iter().map(GroupProgress::from).collect();
        progress::load_shared(context, &mut groups, SHARED_TIMEOUT).await;
        let table = LagTable::measure(context, &groups, TIME_LAG_READS_MAX).await;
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

    fn encode_totals(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Sum of the known lag of all groups that this broker coordinates, in records";
        encode_gauge(encoder, "dmq_consumer_groups_lag", help, self.total_lag)?;
        let help = "Members of all groups that this broker coordinates";
        encode_gauge(encoder, "dmq_consumer_groups_members", help, self.total_members)?;
        let help = "Groups whose lag is unknown because a broker did not respond in time";
        encode_gauge(encoder, "dmq_consumer_groups_unmeasured", help, self.unmeasured)?;
        let help = "Groups that have no series for their members because of the limit";
        encode_gauge(encoder, "dmq_omitted_groups", help, self.members.1)?;
        let help = "Topics of groups that have no series because of the limit";
        encode_gauge(encoder, "dmq_omitted_group_topics", help, self.topics.1)?;
        let help = "Partitions of groups that have no series because of the limit";
        encode_gauge(encoder, "dmq_omitted_group_partitions", help, self.partitions.1)?;
        let help = "Partitions of groups whose lag in seconds is only a lower bound, or missing";
        encode_gauge(encoder, "dmq_omitted_lag_reads", help, self.estimated)
    }

    fn encode_lags(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let (partitions, _) = &self.partitions;
        let (topics, _) = &self.topics;
        let help = "Committed offset of a group; reported by its coordinator";
        encode_family(
            encoder,
            "kafka_consumergroup_current_offset",
            help,
            known(partitions, |it| it.offset),
        )?;
        let help = "Records that a group has not committed, never negative; reported by its coordinator";
        encode_family(encoder, "kafka_consumergroup_lag", help, known(partitions, |it| it.records))?;
        let help = "Sum of the committed offsets of a group in a topic";
        encode_family(
            encoder,
            "kafka_consumergroup_current_offset_sum",
            help,
            known(topics, |it| it.offset),
        )?;
        let help = "Records of a topic that a group has not committed, never negative";
        encode_family(encoder, "kafka_consumergroup_lag_sum", help, known(topics, |it| it.records))?;
        let seconds = known(topics, |it| it.ms).map(|(labels, ms)| (labels, ms as f64 / 1_000.0));
        let help = "Age of the oldest record of a topic that a group has not committed";
        encode_family(encoder, "dmq_consumer_group_lag_seconds", help, seconds)
    }
}

/// Returns the series for which a value is known.
fn known(
    series: &[LagSeries],
    value: fn(&LagValues) -> Option<i64>,
) -> impl Iterator<Item = (&[(&'static str, String)], i64)> {
    series.iter().filter_map(move |(labels, values)| Some((labels.as_slice(), value(values)?)))
}

/// Encodes a family of gauges. The caller limits the number of series.
pub(crate) fn encode_family<L, N>(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    series: impl Iterator<Item = (L, N)>,
) -> fmt::Result
where
    L: EncodeLabelSet,
    N: Copy,
    ConstGauge<N>: EncodeMetric,
{
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, value) in series {
        ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}

impl Collector for GroupMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let snapshot = self.snapshot.lock().unwrap_or_else(PoisonError::into_inner);
        let help = "Groups that this broker coordinates";
        if let Some(count) = snapshot.groups {
            let groups = encoder.encode_descriptor("dmq_consumer_groups", help, None, MetricType::Gauge)?;
            ConstGauge::new(count as u64).encode(groups)?;
        }
        if let Some(counts) = snapshot.streams_groups {
            let name = "kafka_server_group_coordinator_metrics_streams_group_count";
            let help = "Streams groups that this broker coordinates, by state";
            let series = STREAMS_STATES.into_iter().zip(counts);
            let series = series.map(|((_, state), count)| ([("state", state)], count as u64));
            encode_family(&mut encoder, name, help, series)?;
        }
        let members = snapshot.members.0.iter();
        let members = members.map(|(group, members)| ([("consumergroup", group.as_str())], *members as u64));
        let help = "Members of a group; reported by its coordinator";
        encode_family(&mut encoder, "kafka_consumergroup_members", help, members)?;
        snapshot.encode_totals(&mut encoder)?;
        snapshot.encode_lags(&mut encoder)
    }
}

#[cfg(test)]
mod tests {
    use http_api::groups::GroupOffset;
    use prometheus_client::encoding::text::encode;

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
        let metrics = GroupMetrics { snapshot: Arc::new(Mutex::new(snapshot)), ..GroupMetrics::default() };
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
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
