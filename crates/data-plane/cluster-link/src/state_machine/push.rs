//! Handles pushes from the controller. Any client that reaches the REST API can send one, so a push
//! is only a hint: the broker asks the known controllers immediately instead of waiting for the
//! next heartbeat. Terms, versions and addresses come only from their responses. Without pushes,
//! the broker receives the same information a little later.

use std::time::Duration;

use http_api::MetadataPush;
use metadata_client::Controller;

use super::{
    machine::LinkStateMachine,
    types::{JobId, Phase, Time},
};

/// The average interval between requests during a sustained stream of pushes.
const PAUSE: Duration = Duration::from_millis(50);

/// The burst allowance: after an idle period, requests skip their pauses until the skipped pauses
/// add up to this duration.
const BURST: Duration = Duration::from_millis(500);

/// Rate-limits requests triggered by pushes. The first ten are sent immediately, then 20 per
/// second.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RateLimit {
    /// Each request adds a pause. The next one is due when less than a burst remains.
    ends_at: Time,
}

impl RateLimit {
    /// Returns the time of the next request.
    pub(super) fn due(self) -> Time {
        self.ends_at.saturating_sub(BURST)
    }

    /// Records a request.
    pub(super) fn record(&mut self, now: Time) {
        self.ends_at = self.ends_at.max(now) + PAUSE;
    }
}

/// The search for a newer controller while the broker still follows another one.
#[derive(Debug, Clone, Default)]
pub(super) struct ControllerSearch {
    /// Whether a push has named a newer controller since the last search started.
    is_wanted: bool,
    limit: RateLimit,
    job: Option<JobId>,
}

impl ControllerSearch {
    /// Returns the time of the next search. `None` if none is needed, or one is in progress.
    pub(super) fn due(&self) -> Option<Time> {
        (self.is_wanted && self.job.is_none()).then_some(self.limit.due())
    }

    /// Starts a search. `job` is `None` if the link itself searches for the controller.
    pub(super) fn begin(&mut self, now: Time, job: Option<JobId>) {
        if std::mem::take(&mut self.is_wanted) {
            self.limit.record(now);
        }
        self.job = job;
    }

    pub(super) fn is_in_progress(&self, job: JobId) -> bool {
        self.job == Some(job)
    }

    pub(super) fn end(&mut self) {
        self.job = None;
    }
}

impl LinkStateMachine {
    /// Handles a push as a hint. Returns whether it causes the broker to query the controllers.
    pub fn push(&mut self, push: &MetadataPush) -> bool {
        if push.controller_term < self.term || matches!(self.phase, Phase::Ended(_)) {
            return false;
        }
        // A controller learned from another node's hint has term 0 until it responds.
        let names_newer_controller =
            self.controller().is_none_or(|followed| followed.term < push.controller_term);
        let names_newer_version = push.version > self.catchup.known();
        self.search.is_wanted |= names_newer_controller;
        if names_newer_version {
            self.catchup.hint();
        }
        names_newer_controller || names_newer_version
    }

    /// Pulls metadata soon, because another broker seems to have a newer version.
    pub fn refresh_metadata(&mut self) {
        self.catchup.hint();
    }

    /// Applies the result of a search triggered by a push.
    pub(super) fn apply_search(&mut self, now: Time, found: Controller) {
        let is_newer = self.controller().is_none_or(|followed| followed.term < found.term);
        if is_newer && found.term >= self.term && !matches!(self.phase, Phase::Ended(_)) {
            self.switch_to(now, found);
        }
    }
}
