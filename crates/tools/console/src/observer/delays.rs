//! The delays of a broker's disks, timers and replication links.

use std::collections::BTreeMap;

use common::BrokerId;
use serde::Serialize;

/// The maximum number of links of a broker, so that the overview does not grow quadratically.
const LINKS_MAX: usize = 16;

/// The delays of the last few seconds. `None` if the broker has not measured one.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerDelays {
    /// The typical duration of a sync on the slowest disk.
    sync_ms: Option<f64>,
    /// The age of the oldest unfinished read or write.
    disk_wait_ms: Option<f64>,
    /// The mean time by which timers fired late.
    timer_delay_ms: Option<f64>,
    links: BTreeMap<BrokerId, PeerLink>,
}

/// The replication link to another broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PeerLink {
    round_trip_ms: Option<f64>,
    loss_ratio: Option<f64>,
    /// The time since the last message of the peer. Only followers of the peer measure it.
    silence_ms: Option<f64>,
}

impl BrokerDelays {
    /// Adds a line of the metrics, if its metric is a delay. `peer` is the value of that label.
    pub(super) fn add(&mut self, name: &str, peer: Option<&str>, value: f64) -> Option<()> {
        let ms = value * 1000.0;
        let (field, value) = match name {
            "dmq_disk_sync_seconds" => (&mut self.sync_ms, ms),
            "dmq_disk_wait_seconds" => (&mut self.disk_wait_ms, ms),
            "dmq_timer_delay_seconds" => (&mut self.timer_delay_ms, ms),
            "dmq_peer_round_trip_seconds" => (&mut self.link(peer)?.round_trip_ms, ms),
            "dmq_peer_silence_seconds" => (&mut self.link(peer)?.silence_ms, ms),
            "dmq_peer_packet_loss_ratio" => (&mut self.link(peer)?.loss_ratio, value),
            _ => return None,
        };
        *field = Some(field.map_or(value, |other| other.max(value)));
        Some(())
    }

    fn link(&mut self, peer: Option<&str>) -> Option<&mut PeerLink> {
        Some(self.links.entry(BrokerId(peer?.parse().ok()?)).or_default())
    }

    /// Removes all but the slowest links.
    pub(super) fn limit_links(&mut self) {
        let mut links: Vec<_> = std::mem::take(&mut self.links).into_iter().collect();
        links.sort_by(|(_, a), (_, b)| b.cost_ms().total_cmp(&a.cost_ms()));
        self.links = links.into_iter().take(LINKS_MAX).collect();
    }
}

impl PeerLink {
    /// A rough delay for comparisons. A lost packet costs TCP's minimum timeout of 200 ms, and a
    /// silence of up to 1 s is normal.
    fn cost_ms(&self) -> f64 {
        let overdue_ms = (self.silence_ms.unwrap_or(0.0) - 1000.0).max(0.0);
        self.round_trip_ms.unwrap_or(0.0) + 200.0 * self.loss_ratio.unwrap_or(0.0) + overdue_ms
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::observer::BrokerCounters;

    #[test]
    fn the_slowest_disk_and_links_are_kept_and_missing_values_are_unknown() {
        let mut text = "dmq_disk_sync_seconds{directory=\"/a, b\"} 0.5\n\
            dmq_disk_sync_seconds{directory=\"/c\"} 0.002\n\
            dmq_peer_silence_seconds{peer=\"99\"} 5\n"
            .to_owned();
        text.extend((1..=20).map(|id| format!("dmq_peer_round_trip_seconds{{peer=\"{id}\"}} {id}e-3\n")));
        let delays = serde_json::to_value(BrokerCounters::parse(&text).delays).unwrap();
        assert_eq!((&delays["syncMs"], &delays["diskWaitMs"]), (&json!(500.0), &json!(null)));
        let links = delays["links"].as_object().unwrap();
        assert_eq!(links["99"], json!({"roundTripMs": null, "lossRatio": null, "silenceMs": 5000.0}));
        assert!(links.contains_key("6") && !links.contains_key("5"), "{links:?}");
    }
}
