//! The topics with their throughput.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{BrokerId, TopicName};
use http_api::TopicInfo;
use serde::Serialize;

use super::{
    counters::logs_of,
    samples::{BrokerRates, BrokerSamples},
};

/// The number of topics and groups in the overview.
pub(super) const ROWS_MAX: usize = 5;

/// All topics. A cluster can have 100,000 of them, so the list is updated incrementally.
#[derive(Debug, Default)]
pub(super) struct TopicTable {
    rows: Arc<Vec<TopicRow>>,
    summary: TopicsSummary,
}

/// A topic in a list. Cheap to clone.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicRow {
    pub(crate) topic_name: TopicName,
    pub(crate) is_internal: bool,
    pub(crate) partitions: usize,
    pub(crate) replication_factor: i16,
    /// Number of partitions whose ISR is missing a replica.
    pub(crate) under_replicated: usize,
    /// Number of partitions without a leader.
    pub(crate) offline: usize,
    /// Whether a partition is missing from the metrics, because its leader does not report any.
    pub(crate) is_partial: bool,
    #[serde(flatten)]
    pub(crate) metrics: TopicMetrics,
}

/// A topic's values that change independently of its metadata. `None` while they are unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicMetrics {
    /// Records per second.
    pub(crate) records_in: Option<f64>,
    /// The topic's size, counting one replica per partition.
    pub(crate) size_bytes: Option<f64>,
}

/// A summary of the topics, excluding internal ones.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TopicsSummary {
    total: usize,
    /// The number of internal topics.
    internal: usize,
    /// The partitions of all topics, including internal ones.
    partitions: usize,
    under_replicated: usize,
    offline: usize,
    /// The topics with the highest throughput.
    top: Vec<TopicRow>,
}

impl TopicTable {
    /// Replaces all rows if `topics` are new, and updates their metrics. `unmeasured` are the
    /// brokers whose throughput is unknown.
    pub(super) fn update(
        &mut self,
        topics: &[TopicInfo],
        are_new: bool,
        samples: &BTreeMap<BrokerId, BrokerSamples>,
        unmeasured: &BTreeSet<BrokerId>,
    ) {
        if are_new {
            self.rows = Arc::new(topics.iter().map(TopicRow::new).collect());
        }
        let metrics = AllMetrics::new(samples);
        let is_partial = |topic: &TopicInfo| {
            let mut leaders = topic.partitions.iter().map(|partition| partition.leader);
            leaders.any(|leader| leader.is_none_or(|leader| unmeasured.contains(&leader)))
        };
        let rows = self.rows.iter().zip(topics).enumerate();
        let changed: Vec<(usize, (TopicMetrics, bool))> = rows
            .filter_map(|(index, (row, topic))| {
                let new = (metrics.of(&row.topic_name), is_partial(topic));
                (new != (row.metrics, row.is_partial)).then_some((index, new))
            })
            .collect();
        if !changed.is_empty() {
            let rows = Arc::make_mut(&mut self.rows);
            for (index, new) in &changed {
                if let Some(row) = rows.get_mut(*index) {
                    (row.metrics, row.is_partial) = *new;
                }
            }
        }
        if are_new || !changed.is_empty() {
            self.summary = TopicsSummary::new(&self.rows);
        }
    }

    /// Returns the topics in metadata order.
    pub(super) fn rows(&self) -> Arc<Vec<TopicRow>> {
        Arc::clone(&self.rows)
    }

    pub(super) fn summary(&self) -> TopicsSummary {
        self.summary.clone()
    }
}

impl TopicRow {
    fn new(topic: &TopicInfo) -> Self {
        let summary = topic.summary();
        Self {
            topic_name: topic.topic_name.clone(),
            is_internal: topic.topic_name.is_internal(),
            partitions: summary.partitions,
            replication_factor: topic.current_replication_factor(),
            under_replicated: summary.under_replicated,
            offline: summary.offline,
            is_partial: false,
            metrics: TopicMetrics::default(),
        }
    }
}

/// The metrics of the topics that have any.
struct AllMetrics<'a> {
    by_name: BTreeMap<&'a str, TopicMetrics>,
    /// The throughput to report for topics without metrics.
    idle: Option<f64>,
}

impl<'a> AllMetrics<'a> {
    /// Adds up the metrics of all brokers.
    fn new(samples: &'a BTreeMap<BrokerId, BrokerSamples>) -> Self {
        let mut by_name: BTreeMap<&str, TopicMetrics> = BTreeMap::new();
        let all_rates: Vec<&BrokerRates> = samples.values().filter_map(BrokerSamples::rates).collect();
        for (name, rate) in all_rates.iter().flat_map(|rates| &rates.topics) {
            *by_name.entry(name).or_default().records_in.get_or_insert(0.0) += rate;
        }
        let newest = || samples.values().filter_map(BrokerSamples::newest);
        let brokers: Vec<_> = newest().cloned().collect();
        for name in newest().flat_map(|counters| counters.partitions.keys()) {
            let size = || logs_of(name, &brokers).values().map(|log| log.size_bytes).sum();
            by_name.entry(name).or_default().size_bytes.get_or_insert_with(size);
        }
        // Topics without records have no metrics.
        Self { by_name, idle: if all_rates.is_empty() { None } else { Some(0.0) } }
    }

    fn of(&self, topic: &TopicName) -> TopicMetrics {
        let found = self.by_name.get(topic.as_str()).copied().unwrap_or_default();
        TopicMetrics { records_in: found.records_in.or(self.idle), ..found }
    }
}

impl TopicsSummary {
    fn new(rows: &[TopicRow]) -> Self {
        Self {
            total: rows.iter().filter(|row| !row.is_internal).count(),
            internal: rows.iter().filter(|row| row.is_internal).count(),
            partitions: rows.iter().map(|row| row.partitions).sum(),
            under_replicated: rows.iter().map(|row| row.under_replicated).sum(),
            offline: rows.iter().map(|row| row.offline).sum(),
            top: busiest(rows, ROWS_MAX),
        }
    }
}

/// Returns the topics with the highest throughput, excluding internal ones.
pub(crate) fn busiest<'a>(rows: impl IntoIterator<Item = &'a TopicRow>, limit: usize) -> Vec<TopicRow> {
    let rate = |row: &TopicRow| row.metrics.records_in.unwrap_or_default();
    let order = |a: &&TopicRow, b: &&TopicRow| {
        rate(b).total_cmp(&rate(a)).then_with(|| a.topic_name.cmp(&b.topic_name))
    };
    let mut own: Vec<&TopicRow> = rows.into_iter().filter(|row| !row.is_internal).collect();
    // Faster than sorting all topics.
    if own.len() > limit {
        own.select_nth_unstable_by(limit, order);
        own.truncate(limit);
    }
    own.sort_by(order);
    own.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use tokio::time::Instant;

    use super::*;
    use crate::observer::counters::{BrokerCounters, TopicCounters};

    fn topic(name: &str) -> TopicInfo {
        serde_json::from_value(json!({
            "topicName": name, "topicId": "00000000-0000-0000-0000-000000000001", "numPartitions": 0,
            "replicationFactor": 3, "configs": {}, "partitions": [],
        }))
        .unwrap()
    }

    /// The counters of a broker that leads `orders`.
    fn counters(records_in: f64) -> BrokerCounters {
        let topics = [("orders".to_owned(), TopicCounters { records_in })].into();
        BrokerCounters { topics, ..BrokerCounters::default() }
    }

    fn top(table: &TopicTable) -> Vec<(String, Option<f64>)> {
        let row = |row: TopicRow| (row.topic_name.to_string(), row.metrics.records_in);
        table.summary().top.into_iter().map(row).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn rows_change_only_with_their_data() {
        let mut table = TopicTable::default();
        let mut samples = BTreeMap::new();
        let topics = ["a", "b", "orders", "__jobs"].map(topic);
        let none = BTreeSet::new();
        table.update(&topics, true, &samples, &none);
        let first = table.rows();
        assert_eq!(first.len(), 4);
        assert_eq!(table.summary().total, 3);

        let broker: &mut BrokerSamples = samples.entry(BrokerId(101)).or_default();
        let start = Instant::now();
        broker.add(start, counters(10.0));
        broker.add(start + Duration::from_secs(2), counters(30.0));
        table.update(&topics, false, &samples, &none);
        let expected = [("orders", 10.0), ("a", 0.0), ("b", 0.0)];
        assert_eq!(top(&table), expected.map(|(name, rate)| (name.to_owned(), Some(rate))));
        assert_eq!(
            first.iter().filter_map(|row| row.metrics.records_in).count(),
            0,
            "readers keep their rows"
        );

        let second = table.rows();
        table.update(&topics, false, &samples, &none);
        assert!(Arc::ptr_eq(&second, &table.rows()), "nothing has changed");
        table.update(&[topic("orders")], true, &samples, &none);
        assert_eq!(top(&table), [("orders".to_owned(), Some(10.0))]);
    }

    #[test]
    fn only_the_busiest_topics_are_selected() {
        let rows: Vec<TopicRow> = (0..50)
            .map(|rate| {
                let metrics = TopicMetrics { records_in: Some(f64::from(rate % 10)), size_bytes: None };
                TopicRow { metrics, ..TopicRow::new(&topic(&format!("t{rate:02}"))) }
            })
            .collect();
        let names: Vec<String> = busiest(&rows, 6).iter().map(|row| row.topic_name.to_string()).collect();
        assert_eq!(names, ["t09", "t19", "t29", "t39", "t49", "t08"]);
        assert_eq!(busiest(&rows, 100).len(), 50);
    }
}
