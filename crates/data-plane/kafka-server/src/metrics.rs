//! Metrics of the Kafka server, under the names that Kafka's JMX exporters use.

use std::time::Duration;

use metadata_cache::image::SharedImage;
use runtime::metrics::{Counter, Family, Histogram, Scrape};

use super::topic_counter::TopicCounter;

/// Histogram buckets for request durations, in seconds. They range from an in-memory read to a long
/// poll.
const LATENCY_BUCKETS: [f64; 14] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];

type Label = [(&'static str, &'static str); 1];

/// Metrics of Kafka clients. Clones share their values.
#[derive(Debug, Clone)]
pub(super) struct KafkaMetrics {
    requests: Family<Label, Histogram>,
    connections_aborted: Counter,
    pub(super) throttled_requests: Counter,
    pub(super) messages_in: TopicCounter,
    pub(super) bytes_in: TopicCounter,
    pub(super) bytes_out: TopicCounter,
    pub(super) rejected_records: TopicCounter,
    pub(super) reported_records: TopicCounter,
    pub(super) replication_bytes_out: Counter,
    pub(super) produce_requests: Counter,
    pub(super) fetch_requests: Counter,
    pub(super) failed_produce: Counter,
    pub(super) failed_fetch: Counter,
}

impl KafkaMetrics {
    /// Creates the metrics, with all values at 0.
    pub(super) fn new(image: &SharedImage) -> Self {
        Self {
            requests: Family::new_with_constructor(|| Histogram::new(LATENCY_BUCKETS)),
            connections_aborted: Counter::default(),
            throttled_requests: Counter::default(),
            messages_in: TopicCounter::new(image),
            bytes_in: TopicCounter::new(image),
            bytes_out: TopicCounter::new(image),
            rejected_records: TopicCounter::new(image),
            reported_records: TopicCounter::new(image),
            replication_bytes_out: Counter::default(),
            produce_requests: Counter::default(),
            fetch_requests: Counter::default(),
            failed_produce: Counter::default(),
            failed_fetch: Counter::default(),
        }
    }

    /// Records the duration of a request once its response is ready, or once it has finished if it
    /// needs none.
    pub(super) fn request(&self, api: &'static str, took: Duration) {
        self.requests.get_or_create(&[("api", api)]).observe(took.as_secs_f64());
    }

    /// Counts a connection that was closed because of a client error.
    pub(super) fn connection_aborted(&self) {
        self.connections_aborted.inc();
    }

    pub(super) fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.durations(
            "dmq_request_duration_seconds",
            "Time from the arrival of a Kafka request to its response, by API.",
            &self.requests,
        );
        scrape.counter(
            "dmq_kafka_connections_cut",
            "Connections closed because the client sent an invalid request or was too slow.",
            self.connections_aborted.get(),
        );
        scrape.counter(
            "dmq_throttled_requests",
            "Kafka requests after which the client had to pause because of a quota.",
            self.throttled_requests.get(),
        );
        scrape.counter(
            "kafka_server_brokertopicmetrics_replicationbytesout",
            "Bytes of record batches sent to followers.",
            self.replication_bytes_out.get(),
        );
        scrape.counter(
            "kafka_server_brokertopicmetrics_totalproducerequests",
            "Partitions of produce requests.",
            self.produce_requests.get(),
        );
        scrape.counter(
            "kafka_server_brokertopicmetrics_totalfetchrequests",
            "Partitions of fetch requests.",
            self.fetch_requests.get(),
        );
        scrape.counter(
            "kafka_server_brokertopicmetrics_failedproducerequests",
            "Partitions of produce requests that failed.",
            self.failed_produce.get(),
        );
        scrape.counter(
            "kafka_server_brokertopicmetrics_failedfetchrequests",
            "Partitions of fetch requests that failed.",
            self.failed_fetch.get(),
        );
        self.reported_records.write(
            scrape,
            "dmq_schema_invalid_records",
            "Invalid records that schema validation has only reported, by topic; at most 100 per batch.",
        );
        self.rejected_records.write(
            scrape,
            "dmq_schema_rejected_records",
            "Invalid records for which a leader has rejected a batch, by topic; at most 100 per batch.",
        );
        let omitted = self.messages_in.write(
            scrape,
            "kafka_server_brokertopicmetrics_messagesin",
            "Records appended for producers, by topic.",
        );
        scrape.gauge(
            "dmq_omitted_messagesin_topics",
            "Topics that have no series for messagesin because of the limit.",
            omitted,
        );
        let omitted = self.bytes_in.write(
            scrape,
            "kafka_server_brokertopicmetrics_bytesin",
            "Bytes of record batches appended for producers, by topic.",
        );
        scrape.gauge(
            "dmq_omitted_bytesin_topics",
            "Topics that have no series for bytesin because of the limit.",
            omitted,
        );
        let omitted = self.bytes_out.write(
            scrape,
            "kafka_server_brokertopicmetrics_bytesout",
            "Bytes of record batches sent to consumers, by topic.",
        );
        scrape.gauge(
            "dmq_omitted_bytesout_topics",
            "Topics that have no series for bytesout because of the limit.",
            omitted,
        );
    }
}
