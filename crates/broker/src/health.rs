//! The measurements of a broker, for its heartbeats and its metrics.

use std::sync::{Arc, Mutex};

use metadata_core::health::{HealthReport, LinkReport};
use replica_manager::Services;
use runtime::{RunningClock, clock::as_ms, lock::abort_if_poisoned, metrics::Scrape};
use tokio::time::Instant;

/// Reads the measurements. It never waits for what they describe.
#[derive(Debug, Clone)]
pub(crate) struct HealthSource {
    services: Arc<Services>,
    clock: RunningClock,
    suspicious_since: Arc<Mutex<Option<Instant>>>,
}

impl HealthSource {
    pub(crate) fn new(services: Arc<Services>, clock: RunningClock) -> Self {
        Self { services, clock, suspicious_since: Arc::default() }
    }

    /// Returns the report without the links that work, so that it does not grow with the cluster.
    pub(crate) fn for_heartbeat(&self) -> HealthReport {
        let mut report = self.services.health(&self.clock);
        report.links.retain(LinkReport::is_suspicious);
        let mut since = abort_if_poisoned(self.suspicious_since.lock());
        *since = report.is_suspicious().then(|| since.unwrap_or_else(Instant::now));
        report.suspicious_for_ms = since.map_or(0, |it| as_ms(it.elapsed()));
        report
    }

    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        let HealthReport { process, disks, links, .. } = self.services.health(&self.clock);
        let seconds = |us: u64| us as f64 / 1e6;
        scrape.gauge(
            "dmq_timer_delay_seconds",
            "Mean time by which timers fired late in the last 3 s, for example for lack of CPU time.",
            process.timer_delay_us.map(seconds),
        );
        let mut disks = scrape.each(&disks, |disk| vec![("directory", disk.path.clone())]);
        disks.gauge("dmq_disk_sync_seconds", "Typical duration of a sync in the last 3 s.", |it| {
            it.sync_us.map(seconds)
        });
        disks.gauge("dmq_disk_wait_seconds", "Age of the oldest unfinished read or write.", |it| {
            seconds(it.waiting_ms * 1_000)
        });
        let mut links = scrape.each(&links, |link| vec![("peer", link.peer.to_string())]);
        links.gauge(
            "dmq_peer_silence_seconds",
            "Time since the last message of a leader; up to 1 s is normal.",
            |it| it.silent_ms.map(|ms| seconds(ms * 1_000)),
        );
        links.gauge(
            "dmq_peer_round_trip_seconds",
            "Round-trip time of the replication links (Linux only).",
            |it| it.round_trip_us.map(seconds),
        );
        links.gauge(
            "dmq_peer_packet_loss_ratio",
            "Share of lost packets in the last 3 s (Linux only).",
            |it| (it.sent_packets > 0).then(|| it.lost_packets as f64 / it.sent_packets as f64),
        );
    }
}
