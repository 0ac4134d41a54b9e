//! Metrics for the groups that this broker coordinates. The names match kafka_exporter, so existing
//! dashboards work. Only the coordinator reports a group, so sums over all brokers are correct.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use coordinator::{
    api::{GroupStats, PartitionOffset},
    share_records::SharedTopic,
};
use coordinator_runtime::GroupSurvey;
use http_api::groups::GroupOffset;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
    registry::Registry,
};
use tokio::time::{Instant, timeout};

use super::{lag, shared_offsets};
use crate::context::Context;

/// Maximum number of time series per metric. A metric that exceeds it is omitted.
const SERIES_MAX: usize = 2_000;

/// Maximum number of committed offsets that are used for sums.
const OFFSETS_MAX: usize = 20_000;

/// Maximum number of partitions whose first unread record is read to compute the time lag.
const TIME_LAG_PARTITIONS_MAX: usize = 200;

/// Maximum number of share group partitions. Groups beyond this limit report no offsets or lag.
const SHARED_PARTITIONS_MAX: usize = 1_000;

/// How long to wait for the coordinators.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);

/// Group metrics as of the last scrape. Clones share their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct GroupMetrics {
    snapshot: Arc<Mutex<GroupSnapshot>>,
}

#[derive(Debug, Default)]
struct GroupSnapshot {
    /// Number of groups. `None` if a coordinator on this broker did not respond.
    groups: Option<usize>,
    /// Number of members by group.
    members: BTreeMap<String, usize>,
    /// Offsets with their group. `None` if there are too many.
    offsets: Option<Vec<(String, GroupOffset)>>,
}

impl GroupMetrics {
    /// Registers the metrics for `/metrics`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.clone()));
    }

    /// Updates the metrics before they are encoded. It queries committed offsets first and log end
    /// offsets second, so a group never appears to be ahead of a log.
    pub(crate) async fn refresh(&self, context: &Context) {
        let GroupSurvey { groups, is_complete } =
            context.groups.survey(OFFSETS_MAX, COORDINATOR_TIMEOUT).await;
        let count = is_complete.then_some(groups.len());
        let members = groups.iter().map(|group| (group.group_id.to_string(), group.members)).collect();
        let shared: Vec<(String, Vec<SharedTopic>)> =
            groups.iter().map(|group| (group.group_id.to_string(), group.shared.clone())).collect();
        let offsets = match committed(groups) {
            None => None,
            Some((mut groups, mut offsets)) => {
                for (group_id, progress) in share_groups(context, shared).await {
                    groups.extend(std::iter::repeat_n(group_id, progress.len()));
                    offsets.extend(progress);
                }
                lag::fill_in(context, &mut offsets, TIME_LAG_PARTITIONS_MAX).await;
                Some(groups.into_iter().zip(offsets).collect())
            }
        };
        let snapshot = GroupSnapshot { groups: count, members, offsets };
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
    }
}

/// Returns the group ids and their committed offsets as parallel lists, or `None` if there are too
/// many.
fn committed(groups: Vec<GroupStats>) -> Option<(Vec<String>, Vec<GroupOffset>)> {
    let (mut group_ids, mut offsets) = (Vec::new(), Vec::new());
    for group in groups {
        for PartitionOffset { topic, partition, offset } in group.offsets? {
            group_ids.push(group.group_id.to_string());
            let (topic, offset) = (topic.to_string(), Some(offset.0));
            offsets.push(GroupOffset { topic, partition, offset, ..GroupOffset::default() });
        }
    }
    (offsets.len() <= OFFSETS_MAX).then_some((group_ids, offsets))
}

/// Returns the progress of share groups, which is not stored with committed offsets.
async fn share_groups(
    context: &Context,
    groups: Vec<(String, Vec<SharedTopic>)>,
) -> Vec<(String, Vec<GroupOffset>)> {
    let (mut found, mut total) = (Vec::new(), 0_usize);
    for (group_id, topics) in groups.into_iter().filter(|(_, topics)| !topics.is_empty()) {
        total += topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
        if total > SHARED_PARTITIONS_MAX {
            break;
        }
        let progress = shared_offsets::progress(context, &group_id, &topics, Instant::now());
        let Ok(progress) = timeout(COORDINATOR_TIMEOUT, progress).await else { break };
        found.push((group_id, progress));
    }
    found
}

/// Sums over the partitions of a topic that a group reads.
struct TopicLag {
    offset: i64,
    /// `None` if any partition's lag is unknown, because the sum would then be too small.
    lag: Option<i64>,
    /// Lag of the partition that is furthest behind. `None` if it is unknown.
    lag_ms: Option<i64>,
}

impl GroupSnapshot {
    fn by_topic(&self) -> BTreeMap<(&str, &str), TopicLag> {
        let mut topics: BTreeMap<(&str, &str), TopicLag> = BTreeMap::new();
        for (group, partition) in self.offsets.iter().flatten() {
            let empty = TopicLag { offset: 0, lag: Some(0), lag_ms: None };
            let topic = topics.entry((group, &partition.topic)).or_insert(empty);
            // Clients can commit any number, so the sum must not overflow.
            topic.offset = topic.offset.saturating_add(partition.offset.unwrap_or(0));
            topic.lag = topic.lag.zip(partition.lag).map(|(sum, lag)| sum.saturating_add(lag));
            topic.lag_ms = topic.lag_ms.max(partition.lag_ms);
        }
        topics
    }

    fn encode_partitions(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        type Value = fn(&GroupOffset) -> Option<i64>;
        let gauges: [(&str, &str, Value); 2] = [
            (
                "kafka_consumergroup_current_offset",
                "Committed offset of a group; reported by its coordinator",
                |partition| partition.offset,
            ),
            (
                "kafka_consumergroup_lag",
                "Records that a group has not committed, never negative; reported by its coordinator",
                |partition| partition.lag,
            ),
        ];
        let offsets = self.offsets.as_deref().unwrap_or_default();
        for (name, help, value) in gauges {
            let series = offsets.iter().filter_map(|(group, offset)| {
                let partition = offset.partition.to_string();
                let labels = [
                    ("consumergroup", group.clone()),
                    ("topic", offset.topic.clone()),
                    ("partition", partition),
                ];
                Some((labels, value(offset)?))
            });
            encode_family(encoder, name, help, series)?;
        }
        Ok(())
    }

    fn encode_topics(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let topics = self.by_topic();
        let series = |value: fn(&TopicLag) -> Option<i64>| {
            topics.iter().filter_map(move |((group, topic), lag)| {
                let labels = [("consumergroup", (*group).to_owned()), ("topic", (*topic).to_owned())];
                Some((labels, value(lag)?))
            })
        };
        let help = "Sum of the committed offsets of a group in a topic";
        encode_family(
            encoder,
            "kafka_consumergroup_current_offset_sum",
            help,
            series(|topic| Some(topic.offset)),
        )?;
        let help = "Records of a topic that a group has not committed, never negative";
        encode_family(encoder, "kafka_consumergroup_lag_sum", help, series(|topic| topic.lag))?;
        let seconds = series(|topic| topic.lag_ms).map(|(labels, ms)| (labels, ms as f64 / 1_000.0));
        let help = "Age of the oldest record of a topic that a group has not committed";
        encode_family(encoder, "dmq_consumer_group_lag_seconds", help, seconds)
    }
}

/// Encodes a metric family. If there are too many time series, all of them are omitted.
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
    let series: Vec<_> = series.take(SERIES_MAX + 1).collect();
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, value) in series.iter().filter(|_| series.len() <= SERIES_MAX) {
        ConstGauge::new(*value).encode(family.encode_family(labels)?)?;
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
        let members = snapshot.members.iter();
        let members = members.map(|(group, members)| ([("consumergroup", group.clone())], *members as u64));
        let help = "Members of a group; reported by its coordinator";
        encode_family(&mut encoder, "kafka_consumergroup_members", help, members)?;
        snapshot.encode_partitions(&mut encoder)?;
        snapshot.encode_topics(&mut encoder)
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    fn offset(topic: &str, partition: i32, lag: Option<i64>) -> GroupOffset {
        GroupOffset { topic: topic.into(), partition, offset: Some(3), lag, ..GroupOffset::default() }
    }

    #[test]
    fn sums_require_the_values_of_all_partitions() {
        let offsets =
            [offset("a", 0, Some(6)), offset("a", 1, None), offset("b", 0, Some(1)), offset("b", 1, Some(2))];
        let snapshot = GroupSnapshot {
            groups: None,
            members: BTreeMap::from([("a \"g\"\n".to_owned(), 1)]),
            offsets: Some(offsets.map(|offset| ("g".to_owned(), offset)).into()),
        };
        let metrics = GroupMetrics { snapshot: Arc::new(Mutex::new(snapshot)) };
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
        assert!(!text.contains("dmq_consumer_groups"));
        assert_eq!(
            lines("kafka_consumergroup_members"),
            [r#"kafka_consumergroup_members{consumergroup="a \"g\"\n"} 1"#]
        );
    }
}
