//! The metrics of the Raft layer.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use runtime::metrics::{Counter, Scrape};
use tokio::time::Instant;

/// The length of one sample window. Rates cover one to two windows, like Kafka's with their default
/// settings (`metrics.sample.window.ms`, `metrics.num.samples`).
const WINDOW: Duration = Duration::from_secs(30);

/// Counters since the process started, and the recent rates.
#[derive(Debug, Default)]
pub(crate) struct RaftMetrics {
    proposals: Counter,
    pub(super) proposals_unknown: Counter,
    commit_micros: Counter,
    pub(super) leader_changes: Counter,
    pub(super) early_elections: Counter,
    pub(super) rpcs_refused: Counter,
    pub(super) snapshots_installed: Counter,
    pub(super) unclean_elections: Counter,
    samples: Mutex<Option<ProposalSamples>>,
}

impl RaftMetrics {
    /// Records the time from a proposal to its outcome.
    pub(super) fn committed(&self, elapsed: Duration) {
        self.proposals.inc();
        self.commit_micros.inc_by(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX));
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        samples.get_or_insert_with(|| ProposalSamples::new(now)).add(now, elapsed);
    }

    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        scrape.counter("dmq_raft_proposals", "Proposals with an outcome.", self.proposals.get());
        scrape.counter(
            "dmq_raft_proposals_unknown",
            "Proposals whose outcome is unknown.",
            self.proposals_unknown.get(),
        );
        scrape.counter(
            "dmq_raft_leader_changes",
            "Changes of the leader or its term.",
            self.leader_changes.get(),
        );
        scrape.counter(
            "dmq_raft_early_elections",
            "Elections started early because the leader's process had ended.",
            self.early_elections.get(),
        );
        scrape.counter(
            "dmq_raft_rpcs_refused",
            "RPCs from other nodes that were refused.",
            self.rpcs_refused.get(),
        );
        scrape.counter(
            "dmq_raft_snapshots_installed",
            "Snapshots from a leader that replaced this node's state.",
            self.snapshots_installed.get(),
        );
        scrape.counter(
            "kafka_controller_controllerstats_uncleanleaderelections",
            "Elected leaders that may lack acknowledged records; the controller that proposed the \
             election exposes this metric.",
            self.unclean_elections.get(),
        );
        scrape.counter(
            "dmq_raft_commit_seconds",
            "Total time from proposal to outcome.",
            Duration::from_micros(self.commit_micros.get()).as_secs_f64(),
        );
        let rates = self.recent_rates();
        scrape.gauge(
            "kafka_server_raftmetrics_append_records_rate",
            "Entries per second that this node proposed as leader, over the last 30 to 60 s.",
            rates.per_second,
        );
        scrape.gauge(
            "kafka_server_raftmetrics_commit_latency_avg",
            "Average time in ms from proposal to outcome, over the last 30 to 60 s; NaN if \
             nothing was proposed.",
            rates.latency_avg.map_or(f64::NAN, |avg| avg.as_secs_f64() * 1_000.0),
        );
    }

    /// Returns the recent rates of this node's proposals.
    fn recent_rates(&self) -> ProposalRates {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        samples.as_mut().map_or_else(ProposalRates::default, |samples| samples.rates(now))
    }
}

/// The recent rates of proposals.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct ProposalRates {
    /// Entries per second.
    per_second: f64,
    /// The average time from proposal to outcome. `None`: nothing was proposed.
    latency_avg: Option<Duration>,
}

/// Two sample windows. Samples are added to the current one.
#[derive(Debug)]
struct ProposalSamples {
    previous: Sum,
    current: Sum,
    /// The start of the current window.
    since: Instant,
    has_previous: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct Sum {
    count: u32,
    elapsed: Duration,
}

impl ProposalSamples {
    fn new(now: Instant) -> Self {
        Self { previous: Sum::default(), current: Sum::default(), since: now, has_previous: false }
    }

    fn add(&mut self, now: Instant, elapsed: Duration) {
        self.rotate(now);
        self.current.count = self.current.count.saturating_add(1);
        self.current.elapsed = self.current.elapsed.saturating_add(elapsed);
    }

    fn rates(&mut self, now: Instant) -> ProposalRates {
        self.rotate(now);
        let count = self.previous.count.saturating_add(self.current.count);
        let elapsed = self.previous.elapsed.saturating_add(self.current.elapsed);
        let previous = if self.has_previous { WINDOW } else { Duration::ZERO };
        // Divide by at least one full window. Otherwise, the first samples would yield a huge rate.
        let time = (previous + now.saturating_duration_since(self.since)).max(WINDOW);
        ProposalRates {
            per_second: f64::from(count) / time.as_secs_f64(),
            latency_avg: elapsed.checked_div(count),
        }
    }

    /// Starts the next window if the current one is complete.
    fn rotate(&mut self, now: Instant) {
        let age = now.saturating_duration_since(self.since);
        if age < WINDOW {
            return;
        }
        let is_next = age < 2 * WINDOW;
        self.previous = if is_next { self.current } else { Sum::default() };
        self.current = Sum::default();
        self.since = if is_next { self.since + WINDOW } else { now };
        self.has_previous = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_the_last_thirty_to_sixty_seconds() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut samples = ProposalSamples::new(start);
        assert_eq!(samples.rates(at(1)), ProposalRates { per_second: 0.0, latency_avg: None });
        for _ in 0..60 {
            samples.add(at(10), Duration::from_millis(4));
        }
        let four_ms = Some(Duration::from_millis(4));
        assert_eq!(samples.rates(at(20)), ProposalRates { per_second: 2.0, latency_avg: four_ms });
        assert_eq!(samples.rates(at(50)), ProposalRates { per_second: 1.2, latency_avg: four_ms });
        for _ in 0..60 {
            samples.add(at(50), Duration::from_millis(2));
        }
        assert_eq!(samples.rates(at(59)).latency_avg, Some(Duration::from_millis(3)));
        assert_eq!(
            samples.rates(at(60)),
            ProposalRates { per_second: 2.0, latency_avg: Some(Duration::from_millis(2)) }
        );
        assert_eq!(samples.rates(at(300)), ProposalRates { per_second: 0.0, latency_avg: None });
    }
}
