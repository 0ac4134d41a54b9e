//! Metrics of replication. They have Kafka's names where Kafka has the same metric.

use std::sync::atomic::AtomicU64;

use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};

/// Counters of replication. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ReplicationMetrics {
    bytes_in: Counter,
    fetches: Counter,
    failed_fetches: Counter,
    committed_lost: Counter,
    isr_changes: Counter,
    failed_isr_updates: Counter,
    following: Gauge<u64, AtomicU64>,
}

impl ReplicationMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let mut counter =
            |name: &str, help: &str, counter: &Counter| registry.register(name, help, counter.clone());
        counter(
            "kafka_server_brokertopicmetrics_replicationbytesin",
            "Bytes that replicas on this broker fetched from leaders",
            &self.bytes_in,
        );
        counter("dmq_replication_fetches", "Transfers from leaders, including heartbeats", &self.fetches);
        counter("dmq_replication_failed_fetches", "Connections to leaders that failed", &self.failed_fetches);
        counter(
            "dmq_replication_committed_lost",
            "Refused responses that would have made a replica truncate committed records",
            &self.committed_lost,
        );
        counter(
            "dmq_replication_isr_changes",
            "ISR changes by leaders on this broker that the controllers accepted",
            &self.isr_changes,
        );
        counter(
            "kafka_server_replicamanager_failedisrupdates",
            "ISR changes by leaders on this broker that the controllers refused",
            &self.failed_isr_updates,
        );
        registry.register(
            "dmq_replication_following",
            "Replicas on this broker that follow a leader",
            self.following.clone(),
        );
    }

    pub(super) fn fetched(&self) {
        self.fetches.inc();
    }

    pub(super) fn failed(&self) {
        self.failed_fetches.inc();
    }

    pub(super) fn received(&self, bytes: usize) {
        self.bytes_in.inc_by(bytes as u64);
    }

    pub(super) fn committed_lost(&self) {
        self.committed_lost.inc();
    }

    pub(super) fn isr_answered(&self, done: bool) {
        if done {
            self.isr_changes.inc()
        } else {
            self.failed_isr_updates.inc()
        };
    }

    pub(super) fn following(&self, replicas: usize) {
        self.following.set(replicas as u64);
    }
}
