//! The state of the link, its next request and its next deadline.

use std::time::Duration;

use common::{BackOff, BrokerEpoch, BrokerStatus, MetadataVersion, Term};
use metadata_cache::controller_handle::LinkStatus;
use metadata_client::Controller;

use super::{
    catchup::Catchup,
    random::Random,
    search::ControllerSearch,
    types::{Action, Job, JobId, JobResult, LinkConfig, LinkEnd, Phase, Time},
};

/// The number of consecutive failures after which the broker searches for the controller again.
const FAILURES_MAX: u32 = 3;

/// The back-off after failed registrations.
const REGISTRATION_BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(1));

/// The state machine of the link to the controller. The [module](super) has a diagram.
#[derive(Debug, Clone)]
pub(super) struct LinkStateMachine {
    pub(super) config: LinkConfig,
    pub(super) random: Random,
    pub(super) phase: Phase,
    /// The highest term in any response from a controller. Never decreases.
    pub(super) term: Term,
    /// The current registration, if there is one. It remains valid when the controller changes.
    pub(super) registration: Option<Registration>,
    pub(super) catchup: Catchup,
    pub(super) search: ControllerSearch,
    /// The discovery, registration or heartbeat in progress.
    pub(super) control_job: Option<JobId>,
    jobs: u64,
    /// At most one of `shutdown_wait` and `leaving` is set.
    pub(super) shutdown_wait: Option<ShutdownWait>,
    pub(super) leaving: Option<Leaving>,
    /// Whether the controller reported a newer registration with this broker id.
    pub(super) was_replaced: bool,
    /// The earliest time at which the broker registers again with changed fields.
    pub(super) next_renewal: Time,
    /// The time since which another process has been using this broker id.
    pub(super) duplicate_since: Option<Time>,
    pub(super) last_success: Option<Time>,
    /// The time at which the current request to the controller was sent.
    pub(super) sent: Time,
    pub(super) last_success_sent: Option<Time>,
    pub(super) consecutive_failures: u32,
    pub(super) rediscoveries: u64,
    pub(super) last_error: Option<String>,
}

/// The registration of this process.
#[derive(Debug, Clone, Copy)]
pub(super) struct Registration {
    pub(super) epoch: BrokerEpoch,
    pub(super) status: BrokerStatus,
}

/// A request for a shutdown that the controller has not granted yet.
#[derive(Debug, Clone)]
pub(super) struct ShutdownWait {
    pub(super) deadline: Time,
    /// From then on, heartbeats report that the deadline is near. The rest of the wait is the time
    /// in which another broker can restart first.
    pub(super) last_third: Time,
    /// The last reason for the wait that the controller reported.
    pub(super) reason: Option<String>,
    pub(super) next_log: Time,
}

/// A shutdown in progress.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leaving {
    /// The broker leaves at this time even if it still leads partitions.
    pub(super) deadline: Time,
    /// The metadata version at which the controller reported the broker as DRAINING.
    pub(super) draining_at: Option<MetadataVersion>,
}

impl LinkStateMachine {
    /// Creates a link that searches for the controller immediately. `seed` determines the jitter of
    /// its pauses.
    pub(super) fn new(config: LinkConfig, seed: u64) -> Self {
        Self {
            config,
            random: Random::new(seed),
            phase: Phase::Discovering { failed_rounds: 0, not_before: Time::ZERO },
            term: Term(0),
            registration: None,
            catchup: Catchup::new(),
            search: ControllerSearch::default(),
            control_job: None,
            jobs: 0,
            shutdown_wait: None,
            leaving: None,
            was_replaced: false,
            next_renewal: Time::ZERO,
            duplicate_since: None,
            last_success: None,
            sent: Time::ZERO,
            last_success_sent: None,
            consecutive_failures: 0,
            rediscoveries: 0,
            last_error: None,
        }
    }

    /// Returns the next request to send at `now`. Call it until it returns `None`.
    pub(super) fn poll(&mut self, now: Time) -> Option<Job> {
        self.poll_shutdown_wait(now);
        if self.leaving.is_some_and(|leaving| now >= leaving.deadline) {
            self.end(LinkEnd::Left { handed_over: false });
        }
        self.poll_control(now).or_else(|| self.poll_search(now)).or_else(|| self.poll_pull(now))
    }

    /// Handles the result of a job. The result of an abandoned job is ignored.
    pub(super) fn complete(&mut self, now: Time, id: JobId, result: JobResult) {
        if let JobResult::Pulled(pulled) = result {
            if self.catchup.is_in_progress(id) {
                self.pulled(now, pulled);
            }
            return;
        }
        if self.search.is_in_progress(id) {
            self.search.end();
            if let JobResult::Discovered(Ok(found)) = result {
                self.apply_search(now, found);
            }
            return;
        }
        if self.control_job != Some(id) {
            return;
        }
        self.control_job = None;
        match result {
            JobResult::Discovered(result) => self.discovered(now, result),
            JobResult::Registered(result) => self.registered(now, result),
            JobResult::Heartbeat(result) => self.heartbeat(now, result),
            JobResult::Pulled(_) => {}
        }
    }

    /// Returns the latest time by which to call [`poll`](Self::poll) again. `None` means that only
    /// a result, a push or a shutdown causes more work.
    pub(super) fn deadline(&self) -> Option<Time> {
        let control = match (&self.phase, self.control_job) {
            (Phase::Ended(_), _) => return None,
            (_, Some(_)) => None,
            (Phase::Discovering { not_before, .. } | Phase::Registering { not_before, .. }, None) => {
                Some(*not_before)
            }
            (Phase::Following { next_heartbeat, .. }, None) => Some(*next_heartbeat),
        };
        let pull = match self.phase {
            Phase::Following { .. } => self.catchup.due(),
            _ => None,
        };
        let search = match (&self.phase, self.control_job) {
            // The search in progress may have started before the push.
            (Phase::Discovering { .. }, Some(_)) => None,
            _ => self.search.due(),
        };
        let leaving = self.leaving.map(|leaving| leaving.deadline);
        [control, pull, search, self.shutdown_wait_end(), leaving].into_iter().flatten().min()
    }

    /// Returns the reason why the link ended, if it did.
    pub(super) fn ended(&self) -> Option<&LinkEnd> {
        match &self.phase {
            Phase::Ended(end) => Some(end),
            _ => None,
        }
    }

    #[cfg(test)]
    pub(super) fn phase(&self) -> &Phase {
        &self.phase
    }

    /// Whether the result of this job would be used.
    #[cfg(test)]
    pub(super) fn is_in_progress(&self, job: JobId) -> bool {
        self.control_job == Some(job) || self.catchup.is_in_progress(job) || self.search.is_in_progress(job)
    }

    pub(super) fn status(&self) -> LinkStatus {
        LinkStatus {
            controller: self.controller().cloned(),
            term: self.term,
            broker_epoch: self.registration.map(|registration| registration.epoch),
            broker_status: self.registration.map(|registration| registration.status),
            following: matches!(self.phase, Phase::Following { .. }),
            known_version: self.catchup.known(),
            metadata_version: self.catchup.have(),
            pull_error: self.catchup.last_error().map(str::to_owned),
            last_success: self.last_success,
            last_success_sent: self.last_success_sent,
            consecutive_failures: self.consecutive_failures,
            rediscoveries: self.rediscoveries,
            error: self.last_error.clone(),
            shutdown_delay: self.shutdown_wait.as_ref().and_then(|wait| wait.reason.clone()),
            leaving: self.leaving.is_some(),
        }
    }

    pub(super) fn controller(&self) -> Option<&Controller> {
        match &self.phase {
            Phase::Registering { controller, .. } | Phase::Following { controller, .. } => Some(controller),
            Phase::Discovering { .. } | Phase::Ended(_) => None,
        }
    }

    pub(super) fn end(&mut self, end: LinkEnd) {
        tracing::info!(event = "link.ended", "{end}");
        self.control_job = None;
        self.shutdown_wait = None;
        self.phase = Phase::Ended(end);
    }

    pub(super) fn next_job_id(&mut self) -> JobId {
        self.jobs += 1;
        JobId(self.jobs)
    }

    fn poll_control(&mut self, now: Time) -> Option<Job> {
        if self.control_job.is_some() {
            return None;
        }
        let is_hinted = self.search.due().is_some_and(|due| now >= due);
        let action = match &self.phase {
            Phase::Discovering { not_before, .. } if now >= *not_before || is_hinted => {
                self.search.begin(now, None);
                Action::Discover
            }
            Phase::Registering { controller, not_before, .. } if now >= *not_before => {
                Action::Register { url: controller.url.clone() }
            }
            Phase::Following { next_heartbeat, .. } if now >= *next_heartbeat => self.begin_heartbeat(now)?,
            _ => return None,
        };
        let id = self.next_job_id();
        self.control_job = Some(id);
        self.sent = now;
        Some(Job { id, action })
    }

    pub(super) fn succeeded(&mut self, now: Time, term: Term) {
        self.term = self.term.max(term);
        self.last_success = Some(now);
        self.last_success_sent = Some(self.sent);
        self.consecutive_failures = 0;
        self.last_error = None;
    }

    /// Records a failed registration or heartbeat. After three consecutive failures, the broker
    /// searches for the controller again.
    pub(super) fn failed(&mut self, now: Time, detail: String) {
        self.record_error(detail);
        let consecutive = match &mut self.phase {
            Phase::Registering { failures, not_before, .. } => {
                *failures += 1;
                *not_before = now + self.random.pause(REGISTRATION_BACK_OFF, *failures);
                *failures
            }
            Phase::Following { failures, .. } => {
                *failures += 1;
                *failures
            }
            Phase::Discovering { .. } | Phase::Ended(_) => return,
        };
        if consecutive >= FAILURES_MAX {
            self.rediscover(now);
        }
    }

    pub(super) fn record_error(&mut self, detail: String) {
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        // Log each kind of error once, not each attempt.
        if self.last_error.as_ref() != Some(&detail) {
            tracing::warn!(event = "link.trouble", failures = self.consecutive_failures, "{detail}");
        }
        self.last_error = Some(detail);
    }

    pub(super) fn outdated_term_error(&self, term: Term) -> String {
        format!("a controller of term {term} responded, but the highest known term is {}", self.term)
    }
}
