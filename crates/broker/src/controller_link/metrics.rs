//! Metrics of the link to the controllers.

use std::time::Duration;

use runtime::metrics::{Counter, Family, Histogram, Scrape};

/// The upper bounds of the latency histograms, in seconds: from a local round trip to the timeout
/// of a heartbeat.
const LATENCY_BUCKETS: [f64; 12] = [0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5];

/// One label with one value.
type Label = [(&'static str, &'static str); 1];

/// Counters and histograms of the link. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct LinkMetrics {
    heartbeats: Family<Label, Counter>,
    heartbeat_seconds: Histogram,
    discoveries: Family<Label, Counter>,
    pulls: Family<Label, Counter>,
    pull_seconds: Histogram,
    pushes: Family<Label, Counter>,
}

/// The result of a pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PullKind {
    Full,
    /// Deltas, possibly none.
    Delta,
    Failed,
}

impl Default for LinkMetrics {
    fn default() -> Self {
        Self {
            heartbeats: Family::default(),
            heartbeat_seconds: Histogram::new(LATENCY_BUCKETS),
            discoveries: Family::default(),
            pulls: Family::default(),
            pull_seconds: Histogram::new(LATENCY_BUCKETS),
            pushes: Family::default(),
        }
    }
}

impl LinkMetrics {
    /// Records a heartbeat that succeeded or failed.
    pub(super) fn heartbeat(&self, ok: bool, duration: Duration) {
        self.heartbeats.get_or_create(&result_label(ok)).inc();
        if ok {
            self.heartbeat_seconds.observe(duration.as_secs_f64());
        }
    }

    /// Records a search for the controller.
    pub(super) fn discovery(&self, ok: bool) {
        self.discoveries.get_or_create(&result_label(ok)).inc();
    }

    pub(super) fn pull(&self, kind: PullKind, duration: Duration) {
        let name = match kind {
            PullKind::Full => "full",
            PullKind::Delta => "delta",
            PullKind::Failed => "failed",
        };
        self.pulls.get_or_create(&[("kind", name)]).inc();
        if kind != PullKind::Failed {
            self.pull_seconds.observe(duration.as_secs_f64());
        }
    }

    /// Records a push from the controller.
    pub(super) fn push(&self, applied: bool) {
        self.pushes.get_or_create(&[("applied", if applied { "true" } else { "false" })]).inc();
    }

    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.recorded("dmq_broker_heartbeats", "Heartbeats sent, by result.", &self.heartbeats);
        scrape.recorded(
            "dmq_broker_controller_discoveries",
            "Searches for the controller at all metadata nodes, by result.",
            &self.discoveries,
        );
        scrape.recorded("dmq_broker_metadata_pulls", "Metadata pulls, by result.", &self.pulls);
        scrape.recorded(
            "dmq_broker_metadata_pushes",
            "Pushes from the controller, by whether they contained new metadata.",
            &self.pushes,
        );
        scrape.durations(
            "dmq_broker_heartbeat_duration_seconds",
            "Time from sending a heartbeat to its response.",
            &self.heartbeat_seconds,
        );
        scrape.durations(
            "dmq_broker_metadata_pull_duration_seconds",
            "Time from requesting metadata to applying it.",
            &self.pull_seconds,
        );
    }
}

fn result_label(ok: bool) -> Label {
    [("result", if ok { "ok" } else { "failed" })]
}
