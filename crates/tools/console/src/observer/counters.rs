//! Parses the broker metrics that the console displays from the `/metrics` text.

use std::collections::BTreeMap;

/// A snapshot of a broker's metrics. Counters start at 0 when the broker starts.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct BrokerCounters {
    /// Records written by producers.
    pub(super) records_in: f64,
    /// Bytes written by producers.
    pub(super) bytes_in: f64,
    /// Bytes sent to consumers.
    pub(super) bytes_out: f64,
    /// Size of all logs on the disk.
    pub(super) size_bytes: f64,
    /// Counters by topic, for the partitions that this broker leads.
    pub(super) topics: BTreeMap<String, TopicCounters>,
    /// The histogram of produce request durations: upper bounds in seconds with their counts, in
    /// ascending order.
    pub(super) produce_durations: Vec<(f64, f64)>,
}

/// A topic's counters, summed over the partitions that a broker leads.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct TopicCounters {
    pub(super) records_in: f64,
    pub(super) size_bytes: f64,
}

const RECORDS_IN: &str = "kafka_server_brokertopicmetrics_messagesin_total";
const BYTES_IN: &str = "kafka_server_brokertopicmetrics_bytesin_total";
const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total";
const SIZE: &str = "dmq_log_size_bytes";
const PARTITION_SIZE: &str = "kafka_log_log_size";
const DURATIONS: &str = "dmq_request_duration_seconds_bucket";

impl BrokerCounters {
    /// Parses the metrics text. Ignores unrelated metrics and malformed lines.
    pub(super) fn parse(text: &str) -> Self {
        let mut counters = Self::default();
        for line in text.lines() {
            counters.add_line(line);
        }
        counters.produce_durations.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        counters
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let name = line.split(['{', ' ']).next()?;
        if !matches!(name, RECORDS_IN | BYTES_IN | BYTES_OUT | SIZE | PARTITION_SIZE | DURATIONS) {
            return None;
        }
        let value: f64 = line.rsplit(' ').next()?.parse().ok()?;
        match (name, label(line, "topic")) {
            (RECORDS_IN, None) => self.records_in = value,
            (RECORDS_IN, Some(topic)) => self.topic(topic).records_in = value,
            (BYTES_IN, None) => self.bytes_in = value,
            (BYTES_OUT, None) => self.bytes_out = value,
            (SIZE, None) => self.size_bytes = value,
            (PARTITION_SIZE, Some(topic)) => self.topic(topic).size_bytes += value,
            (DURATIONS, None) if label(line, "api") == Some("Produce") => {
                let bound = match label(line, "le")? {
                    "+Inf" => f64::INFINITY,
                    bound => bound.parse().ok()?,
                };
                self.produce_durations.push((bound, value));
            }
            _ => {}
        }
        Some(())
    }

    fn topic(&mut self, name: &str) -> &mut TopicCounters {
        self.topics.entry(name.to_owned()).or_default()
    }
}

/// Returns the value of a label. Names of topics and APIs contain no escaped characters.
fn label<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (_, labels) = line.split_once('{')?;
    let labels = labels.rsplit_once('}')?.0;
    labels.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix("=\"")?.strip_suffix('"'))
}

/// Returns the 99th percentile of the request duration between two snapshots, in seconds. `None` if
/// there were no requests.
pub(super) fn p99(before: &[(f64, f64)], now: &[(f64, f64)]) -> Option<f64> {
    let count_before = |bound: f64| {
        let found = before.iter().find(|(other, _)| *other == bound);
        found.map_or(0.0, |(_, count)| *count)
    };
    let new: Vec<(f64, f64)> =
        now.iter().map(|(bound, count)| (*bound, count - count_before(*bound))).collect();
    let total = new.last().map(|(_, count)| *count).filter(|total| *total > 0.0)?;
    let (bound, _) = new.iter().find(|(_, count)| *count >= 0.99 * total)?;
    if bound.is_finite() {
        return Some(*bound);
    }
    // The percentile is above the largest finite bound, so report that bound.
    new.iter().rev().map(|(bound, _)| *bound).find(|bound| bound.is_finite())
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
        assert_eq!(counters.topics["orders"], TopicCounters { records_in: 5.0, size_bytes: 1024.0 });
        assert_eq!(counters.produce_durations, [(0.001, 1.0), (0.01, 4.0), (f64::INFINITY, 5.0)]);
        assert_eq!(BrokerCounters::parse("a{\n}\u{0}\nkafka_log_log_size{ 1"), BrokerCounters::default());
    }

    #[test]
    fn the_99th_percentile_covers_only_new_requests() {
        let bounds = [0.001, 0.01, f64::INFINITY];
        let counts = |counts: [f64; 3]| bounds.into_iter().zip(counts).collect::<Vec<_>>();
        let before = counts([100.0, 100.0, 100.0]);
        assert_eq!(p99(&before, &before), None);
        assert_eq!(p99(&before, &counts([199.0, 200.0, 200.0])), Some(0.001));
        assert_eq!(p99(&before, &counts([190.0, 200.0, 200.0])), Some(0.01));
        assert_eq!(p99(&before, &counts([100.0, 100.0, 200.0])), Some(0.01));
        assert_eq!(p99(&[], &before), Some(0.001));
    }
}
