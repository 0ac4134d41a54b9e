//! Parses the broker metrics that the console displays from the `/metrics` text.

use std::{collections::BTreeMap, sync::Arc};

use serde::Serialize;

use super::delays::BrokerDelays;

/// A snapshot of a broker's metrics. Counters start at 0 when the broker starts.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct BrokerCounters {
    /// Records written by producers.
    pub(super) records_in: f64,
    /// Bytes written by producers.
    pub(super) bytes_in: f64,
    /// Bytes sent to consumers.
    pub(super) bytes_out: f64,
    /// Size of all logs on the disk.
    pub(super) size_bytes: f64,
    /// Free space on the disks, in bytes.
    pub(super) disk_free_bytes: f64,
    /// Size of the disks, in bytes. 0 if it is unknown.
    pub(super) disk_bytes: f64,
    /// The partitions that this broker leads, by topic and id. Brokers limit their number.
    pub(super) partitions: BTreeMap<String, BTreeMap<i32, PartitionLog>>,
    /// Counters by topic, for the partitions that this broker leads.
    pub(super) topics: BTreeMap<String, TopicCounters>,
    /// The histogram of produce request durations: upper bounds in seconds with their counts, in
    /// ascending order.
    pub(super) produce_durations: Vec<(f64, f64)>,
    pub(super) delays: BrokerDelays,
}

/// A topic's counters, summed over the partitions that a broker leads.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct TopicCounters {
    pub(super) records_in: f64,
}

/// The log of a partition on its leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PartitionLog {
    log_start_offset: i64,
    /// Only the leader reports it.
    high_watermark: Option<i64>,
    pub(super) size_bytes: f64,
}

const RECORDS_IN: &str = "kafka_server_brokertopicmetrics_messagesin_total";
const BYTES_IN: &str = "kafka_server_brokertopicmetrics_bytesin_total";
const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total";
const SIZE: &str = "dmq_log_size_bytes";
const PARTITION_SIZE: &str = "kafka_log_log_size";
const LOG_START: &str = "kafka_topic_partition_oldest_offset";
const HIGH_WATERMARK: &str = "kafka_topic_partition_current_offset";
const DISK_FREE: &str = "dmq_disk_free_bytes";
const DISK_SIZE: &str = "dmq_disk_size_bytes";
const DURATIONS: &str = "dmq_request_duration_seconds_bucket";

impl BrokerCounters {
    /// Parses the metrics text. Ignores unrelated metrics and malformed lines.
    pub(super) fn parse(text: &str) -> Self {
        let mut counters = Self::default();
        for line in text.lines() {
            counters.add_line(line);
        }
        // Followers report the size of their logs too.
        counters.partitions.retain(|_, logs| {
            logs.retain(|_, log| log.high_watermark.is_some());
            !logs.is_empty()
        });
        counters.produce_durations.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        counters.delays.limit_links();
        counters
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let name = line.split(['{', ' ']).next()?;
        if matches!(name, PARTITION_SIZE | LOG_START | HIGH_WATERMARK) {
            return self.add_partition_line(name, line);
        }
        let may_be_delay = ["dmq_disk_", "dmq_timer_", "dmq_peer_"].iter().any(|it| name.starts_with(it));
        if !may_be_delay && !matches!(name, RECORDS_IN | BYTES_IN | BYTES_OUT | SIZE | DURATIONS) {
            return None;
        }
        let value: f64 = line.rsplit(' ').next()?.parse().ok()?;
        match (name, label(line, "topic")) {
            (RECORDS_IN, None) => self.records_in = value,
            (RECORDS_IN, Some(topic)) => self.topic(topic).records_in = value,
            (BYTES_IN, None) => self.bytes_in = value,
            (BYTES_OUT, None) => self.bytes_out = value,
            (SIZE, None) => self.size_bytes = value,
            (DISK_FREE, None) => self.disk_free_bytes = value,
            (DISK_SIZE, None) => self.disk_bytes = value,
            (DURATIONS, None) if label(line, "api") == Some("Produce") => {
                let bound = match label(line, "le")? {
                    "+Inf" => f64::INFINITY,
                    bound => bound.parse().ok()?,
                };
                self.produce_durations.push((bound, value));
            }
            _ => self.delays.add(name, label(line, "peer"), value)?,
        }
        Some(())
    }

    fn add_partition_line(&mut self, name: &str, line: &str) -> Option<()> {
        let topic = label(line, "topic")?;
        let id = label(line, "partition")?.parse().ok()?;
        let value = line.rsplit(' ').next()?;
        let log = self.partitions.entry(topic.to_owned()).or_default().entry(id).or_default();
        match name {
            LOG_START => log.log_start_offset = value.parse().ok()?,
            HIGH_WATERMARK => log.high_watermark = value.parse().ok(),
            _ => log.size_bytes = value.parse().ok()?,
        }
        Some(())
    }

    fn topic(&mut self, name: &str) -> &mut TopicCounters {
        self.topics.entry(name.to_owned()).or_default()
    }
}

/// Returns the logs of a topic by partition. After an election, two brokers can report the same
/// partition. The report with more records wins.
pub(crate) fn logs_of(topic: &str, brokers: &[Arc<BrokerCounters>]) -> BTreeMap<i32, PartitionLog> {
    let reports = brokers.iter().filter_map(|counters| counters.partitions.get(topic)).flatten();
    let mut logs: Vec<_> = reports.map(|(id, log)| (*id, *log)).collect();
    logs.sort_by_key(|(_, log)| log.high_watermark);
    logs.into_iter().collect()
}

/// Returns the value of a label. Names of topics and APIs contain no escaped characters.
fn label<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (_, labels) = line.split_once('{')?;
    let labels = labels.rsplit_once('}')?.0;
    labels.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix("=\"")?.strip_suffix('"'))
}

/// Estimates a quantile of the request duration between two snapshots, in seconds. `None` if there
/// were no requests.
pub(super) fn quantile(share: f64, before: &[(f64, f64)], now: &[(f64, f64)]) -> Option<f64> {
    let count_before = |bound: f64| {
        let found = before.iter().find(|(other, _)| *other == bound);
        found.map_or(0.0, |(_, count)| *count)
    };
    let new: Vec<(f64, f64)> =
        now.iter().map(|(bound, count)| (*bound, count - count_before(*bound))).collect();
    let total = new.last().map(|(_, count)| *count).filter(|total| *total > 0.0)?;
    let rank = (share * total).ceil();
    let mut lower = 0.0;
    let mut below = 0.0;
    for (upper, count) in new {
        if count >= rank {
            // Assumes that the requests of a bucket are evenly spaced. The last one has no end.
            let share = (rank - below) / (count - below + 1.0);
            return Some(if upper.is_finite() { lower + share * (upper - lower) } else { lower });
        }
        (lower, below) = (upper, count);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"# HELP kafka_server_brokertopicmetrics_messagesin Records appended for producers, by topic.
# TYPE kafka_server_brokertopicmetrics_messagesin counter
kafka_server_brokertopicmetrics_messagesin_total 7
kafka_server_brokertopicmetrics_messagesin_total{topic="orders"} 5
kafka_server_brokertopicmetrics_bytesin_total 700
kafka_server_brokertopicmetrics_bytesin_total{topic="orders"} 500
kafka_server_brokertopicmetrics_replicationbytesout_total 20
dmq_log_size_bytes 4096
kafka_log_log_size{topic="orders",partition="0"} 1000
kafka_log_log_size{topic="orders",partition="1"} 24
kafka_log_log_size{topic="orders",partition="2"} 500
kafka_topic_partition_oldest_offset{topic="orders",partition="0"} 3
kafka_topic_partition_current_offset{topic="orders",partition="0"} 9
kafka_topic_partition_current_offset{topic="orders",partition="1"} 1
dmq_disk_free_bytes 300
dmq_disk_size_bytes 800
dmq_request_duration_seconds_bucket{le="0.01",api="Produce"} 4
dmq_request_duration_seconds_bucket{le="0.001",api="Produce"} 1
dmq_request_duration_seconds_bucket{le="+Inf",api="Produce"} 5
dmq_request_duration_seconds_bucket{le="+Inf",api="Fetch"} 9
kafka_server_brokertopicmetrics_bytesout_total x
# EOF
"#;

    #[test]
    fn known_metrics_are_read_and_all_others_ignored() {
        let counters = BrokerCounters::parse(TEXT);
        assert_eq!((counters.records_in, counters.bytes_in, counters.bytes_out), (7.0, 700.0, 0.0));
        assert_eq!(counters.size_bytes, 4096.0);
        assert_eq!(counters.topics["orders"], TopicCounters { records_in: 5.0 });
        let log = PartitionLog { log_start_offset: 3, high_watermark: Some(9), size_bytes: 1000.0 };
        assert_eq!((counters.partitions["orders"][&0], counters.partitions["orders"].len()), (log, 2));
        assert_eq!((counters.disk_free_bytes, counters.disk_bytes), (300.0, 800.0));
        assert_eq!(counters.produce_durations, [(0.001, 1.0), (0.01, 4.0), (f64::INFINITY, 5.0)]);
        assert_eq!(BrokerCounters::parse("a{\n}\u{0}\nkafka_log_log_size{ 1"), BrokerCounters::default());
    }

    #[test]
    fn a_partition_with_a_new_leader_counts_once() {
        let newer = TEXT.replace("} 9\n", "} 12\n").replace("} 1000\n", "} 1500\n");
        let brokers = [newer.as_str(), TEXT].map(|text| Arc::new(BrokerCounters::parse(text)));
        let sizes: Vec<f64> = logs_of("orders", &brokers).values().map(|log| log.size_bytes).collect();
        assert_eq!(sizes, [1500.0, 24.0]);
    }

    #[test]
    fn the_99th_percentile_covers_only_new_requests() {
        let bounds = [0.001, 0.01, f64::INFINITY];
        let counts = |counts: [f64; 3]| bounds.into_iter().zip(counts).collect::<Vec<_>>();
        let before = counts([100.0, 100.0, 100.0]);
        let p99 = |before: &[(f64, f64)], now: &[(f64, f64)]| quantile(0.99, before, now);
        assert_eq!(p99(&before, &before), None);
        let micros = |before: &[(f64, f64)], now| p99(before, &counts(now)).map(|p99| (p99 * 1e6).round());
        assert_eq!(micros(&before, [199.0, 200.0, 200.0]), Some(990.0));
        assert_eq!(micros(&before, [190.0, 200.0, 200.0]), Some(8_364.0));
        assert_eq!(micros(&before, [100.0, 101.0, 101.0]), Some(5_500.0), "one request");
        assert_eq!(micros(&before, [100.0, 100.0, 200.0]), Some(10_000.0), "above all bounds");
        assert_eq!(micros(&[], [100.0; 3]), Some(980.0));
    }
}
