//! Holds back clients after a pause of this process, until it has tried to refresh its metadata.
//!
//! The controller confirms the deletion of a topic without a fenced broker. After the pause, the
//! requests of clients arrive before that news. A missing session alone holds back nothing, because
//! leaders keep serving while the cluster has no controller.

use std::time::Duration;

use tokio::{sync::watch, time::Instant};

/// How long a broker tries to regain its session before it continues without a controller.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

/// Closes by itself unless a [`PauseDetector`] keeps it open. It is therefore closed after a pause
/// even if a request runs before the detector does.
#[derive(Debug, Default)]
pub(crate) struct PauseGate {
    /// `None` until a detector has started.
    closes_at: watch::Sender<Option<Instant>>,
}

impl PauseGate {
    /// Waits until the gate is open.
    pub(crate) async fn pass(&self) {
        // The channel stays open, because `self` owns the sender.
        let _ = self.closes_at.subscribe().wait_for(|at| at.is_none_or(|at| Instant::now() < at)).await;
    }
}

/// Detects a pause as a gap between two checks of the session.
#[derive(Debug)]
pub(crate) struct PauseDetector<'a> {
    gate: &'a PauseGate,
    gap_max: Duration,
    checked_at: Instant,
    refresh_until: Instant,
}

impl<'a> PauseDetector<'a> {
    pub(crate) fn new(gate: &'a PauseGate, gap_max: Duration) -> Self {
        let now = Instant::now();
        Self { gate, gap_max, checked_at: now, refresh_until: now }
    }

    /// Begins a check. Returns whether the process was paused since the last one.
    pub(crate) fn detect(&mut self) -> bool {
        let now = Instant::now();
        let was_paused = now >= self.checked_at + self.gap_max;
        if was_paused {
            self.refresh_until = now + REFRESH_TIMEOUT;
        }
        self.checked_at = now;
        was_paused
    }

    /// Ends a check. Until the refresh times out, the gate is open only during a session.
    pub(crate) fn update_gate(&self, session_ends: Option<Instant>) {
        let closes_at = if self.checked_at < self.refresh_until {
            session_ends.unwrap_or(self.checked_at)
        } else {
            self.checked_at + self.gap_max
        };
        self.gate.closes_at.send_replace(Some(closes_at));
    }
}

impl Drop for PauseDetector<'_> {
    fn drop(&mut self) {
        // Requests must not delay a shutdown.
        self.gate.closes_at.send_replace(None);
    }
}
