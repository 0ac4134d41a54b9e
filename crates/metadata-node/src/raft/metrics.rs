//! The metrics of the Raft layer. `crate::metrics` exposes them.

use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

/// The length of one sample window. Rates cover one to two windows, like Kafka's with their default
/// settings (`metrics.sample.window.ms`, `metrics.num.samples`).
const WINDOW: Duration = Duration::from_secs(30);

/// Counters since the process started, and the recent rates. The counters use relaxed ordering,
/// because each is read independently.
#[derive(Debug, Default)]
pub(crate) struct RaftMetrics {
    proposals: AtomicU64,
    proposals_unknown: AtomicU64,
    commit_micros: AtomicU64,
    leader_changes: AtomicU64,
    early_elections: AtomicU64,
    rpcs_refused: AtomicU64,
    snapshots_installed: AtomicU64,
    unclean_elections: AtomicU64,
    samples: Mutex<Option<ProposalSamples>>,
}

macro_rules! counters {
    ($($(#[$doc:meta])* $field:ident: $add:ident, $get:ident;)*) => {
        impl RaftMetrics {
            $(
                $(#[$doc])*
                pub(crate) fn $get(&self) -> u64 {
                    self.$field.load(Ordering::Relaxed)
                }

                pub(super) fn $add(&self, count: u64) {
                    self.$field.fetch_add(count, Ordering::Relaxed);
                }
            )*
        }
    };
}

counters! {
    /// Proposals whose outcome is known.
    proposals: add_proposals, proposals;
    /// Proposals whose outcome is unknown.
    proposals_unknown: add_proposals_unknown, proposals_unknown;
    /// The total time from proposal to outcome, in microseconds.
    commit_micros: add_commit_micros, commit_micros;
    /// The number of times that the leader or its term has changed.
    leader_changes: add_leader_changes, leader_changes;
    /// Elections that this node started because the leader's process had ended.
    early_elections: add_early_elections, early_elections;
    /// RPCs from other nodes that were refused before they reached Raft.
    rpcs_refused: add_rpcs_refused, rpcs_refused;
    /// Snapshots from a leader that replaced this node's state.
    snapshots_installed: add_snapshots_installed, snapshots_installed;
    /// Unclean partition leader elections that resulted from this node's proposals.
    unclean_elections: add_unclean_elections, unclean_elections;
}

impl RaftMetrics {
    /// Records the time from a proposal to its outcome.
    pub(super) fn committed(&self, elapsed: Duration) {
        self.add_proposals(1);
        self.add_commit_micros(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX));
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        samples.get_or_insert_with(|| ProposalSamples::new(now)).add(now, elapsed);
    }

    /// Returns the recent rates of this node's proposals.
    pub(crate) fn recent_rates(&self) -> ProposalRates {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        samples.as_mut().map_or_else(ProposalRates::default, |samples| samples.rates(now))
    }
}

/// The recent rates of proposals.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct ProposalRates {
    /// Entries per second.
    pub(crate) per_second: f64,
    /// The average time from proposal to outcome. `None`: nothing was proposed.
    pub(crate) latency_avg: Option<Duration>,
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
