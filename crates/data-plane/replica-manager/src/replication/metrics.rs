//! Metrics of replication. They have Kafka's names where Kafka has the same metric.

use std::sync::atomic::AtomicU64;

use runtime::metrics::{Counter, Gauge, Scrape};

/// Counters of replication. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ReplicationMetrics {
    pub(super) bytes_in: Counter,
    pub(super) fetches: Counter,
    pub(super) failed_fetches: Counter,
    pub(super) committed_lost: Counter,
    isr_changes: Counter,
    failed_isr_updates: Counter,
    pub(super) following: Gauge<u64, AtomicU64>,
}

impl ReplicationMetrics {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.counter(
            "kafka_server_brokertopicmetrics_replicationbytesin",
            "Bytes that replicas on this broker fetched from leaders.",
            self.bytes_in.get(),
        );
        scrape.counter(
            "dmq_replication_fetches",
            "Transfers from leaders, including heartbeats.",
            self.fetches.get(),
        );
        scrape.counter(
            "dmq_replication_failed_fetches",
            "Connections to leaders that failed.",
            self.failed_fetches.get(),
        );
        scrape.counter(
            "dmq_replication_committed_lost",
            "Refused responses that would have made a replica truncate committed records.",
            self.committed_lost.get(),
        );
        scrape.counter(
            "dmq_replication_isr_changes",
            "ISR changes by leaders on this broker that the controllers accepted.",
            self.isr_changes.get(),
        );
        scrape.counter(
            "kafka_server_replicamanager_failedisrupdates",
            "ISR changes by leaders on this broker that the controllers refused.",
            self.failed_isr_updates.get(),
        );
        scrape.gauge(
            "dmq_replication_following",
            "Replicas on this broker that follow a leader.",
            self.following.get(),
        );
    }

    pub(super) fn isr_answered(&self, done: bool) {
        if done {
            self.isr_changes.inc()
        } else {
            self.failed_isr_updates.inc()
        };
    }
}
