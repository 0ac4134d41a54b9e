//! Schedules the searches for a controller that pushes cause.

use super::{
    rate_limit::RateLimit,
    types::{JobId, Time},
};

/// The search for a newer controller while the broker still follows another one.
#[derive(Debug, Clone, Default)]
pub(super) struct ControllerSearch {
    /// Whether a push has named a newer controller since the last search started.
    pub(super) is_wanted: bool,
    limit: RateLimit,
    pub(super) job: Option<JobId>,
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
