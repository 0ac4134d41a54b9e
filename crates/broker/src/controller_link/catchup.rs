//! Tracks the broker's metadata version, and schedules the next pull.

use std::time::Duration;

use common::{BackOff, MetadataVersion};

use super::{
    random::Random,
    rate_limit::RateLimit,
    types::{JobId, PullFailure, PulledMetadata, Time},
};

/// The back-off after failed pulls.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(8));

/// The broker's progress in catching up with the metadata.
#[derive(Debug, Clone)]
pub(super) struct Catchup {
    /// The broker's metadata version. `None` before the first pull. Never decreases.
    have: Option<MetadataVersion>,
    /// The number of partitions that this broker leads at version `have`.
    led_partitions: usize,
    /// The newest version that a controller reported. Never decreases, and is at least `have`.
    known: MetadataVersion,
    /// The pull in progress.
    job: Option<JobId>,
    /// The earliest time of the next pull after a failure.
    not_before: Time,
    /// The number of consecutive pulls that made no progress although a newer version exists.
    failures: u32,
    /// The error of the last pull, if none has succeeded since.
    last_error: Option<String>,
    /// When to pull next if no change is known.
    next_refresh: Time,
    /// Whether the next pull requests a full image, because deltas could not be applied.
    full: bool,
    /// Whether a push has named a newer version since the last pull started.
    is_hinted: bool,
    /// Rate-limits pulls triggered by hints.
    hint_limit: RateLimit,
}

impl Catchup {
    pub(super) fn new() -> Self {
        Self {
            have: None,
            led_partitions: 0,
            known: MetadataVersion(0),
            job: None,
            not_before: Time::ZERO,
            failures: 0,
            last_error: None,
            next_refresh: Time::ZERO,
            full: false,
            is_hinted: false,
            hint_limit: RateLimit::default(),
        }
    }

    /// Schedules a pull soon. There may be no newer metadata.
    pub(super) fn hint(&mut self) {
        self.is_hinted = true;
    }

    /// Whether a pull is in progress, or a hint still needs one.
    pub(super) fn is_pending(&self) -> bool {
        self.is_hinted || self.job.is_some()
    }

    pub(super) fn have(&self) -> Option<MetadataVersion> {
        self.have
    }

    pub(super) fn known(&self) -> MetadataVersion {
        self.known
    }

    pub(super) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// Whether the broker has the metadata at `version` and leads no partitions in that version.
    pub(super) fn leads_nothing_at(&self, version: MetadataVersion) -> bool {
        self.have >= Some(version) && self.led_partitions == 0
    }

    /// Records that `version` exists.
    pub(super) fn learn(&mut self, version: MetadataVersion) {
        self.known = self.known.max(version);
    }

    /// Returns the time of the next pull. `None` while one is in progress.
    pub(super) fn due(&self) -> Option<Time> {
        if self.job.is_some() {
            return None;
        }
        let is_behind = self.full || self.have.is_none_or(|have| have < self.known);
        // The broker is not ready after a failed pull, even if it has the newest version.
        let next = if is_behind || self.last_error.is_some() {
            Time::ZERO
        } else if self.is_hinted {
            self.hint_limit.due().min(self.next_refresh)
        } else {
            self.next_refresh
        };
        Some(next.max(self.not_before))
    }

    /// Starts a pull. Returns the version from which to request deltas, or `None` for a full image.
    pub(super) fn begin(&mut self, now: Time, job: JobId) -> Option<MetadataVersion> {
        self.job = Some(job);
        if std::mem::take(&mut self.is_hinted) {
            self.hint_limit.record(now);
        }
        if self.full { None } else { self.have }
    }

    /// Abandons the pull in progress because the broker has switched controllers.
    pub(super) fn give_up(&mut self, now: Time) {
        self.job = None;
        self.not_before = now;
        self.failures = 0;
    }

    pub(super) fn is_in_progress(&self, job: JobId) -> bool {
        self.job == Some(job)
    }

    /// Records the result of the pull in progress.
    pub(super) fn end(
        &mut self,
        now: Time,
        refresh: Duration,
        random: &mut Random,
        result: Result<PulledMetadata, &PullFailure>,
    ) {
        self.job = None;
        self.last_error = match result {
            Ok(_) | Err(PullFailure::WrongCluster { .. }) => None,
            Err(PullFailure::Failed { detail } | PullFailure::Gap { detail }) => Some(detail.clone()),
        };
        let progress = match result {
            Ok(pulled) => {
                let progress = self.have.is_none_or(|have| pulled.version > have) || self.full;
                self.have = self.have.max(Some(pulled.version));
                self.led_partitions = pulled.led_partitions;
                self.known = self.known.max(pulled.version);
                self.next_refresh = now + random.upper_half(refresh);
                self.full = false;
                progress || self.have >= Some(self.known)
            }
            Err(PullFailure::Gap { .. }) => {
                // The first full image is requested immediately. If it cannot be applied either,
                // the next pulls back off.
                let progress = !self.full;
                self.full = true;
                progress
            }
            Err(_) => false,
        };
        if progress {
            self.failures = 0;
            self.not_before = now;
        } else {
            self.failures = self.failures.saturating_add(1);
            self.not_before = now + random.pause(BACK_OFF, self.failures);
        }
    }
}
