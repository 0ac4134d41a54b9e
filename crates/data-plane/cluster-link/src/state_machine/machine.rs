//! The state machine: its state, the next request and the next deadline.

use std::time::Duration;

use common::{BackOff, BrokerEpoch, BrokerStatus, MetadataVersion, Term};
use http_api::HeartbeatRequest;
use metadata_client::Controller;

use super::{
    catchup::Catchup,
    push::ControllerSearch,
    random::Random,
    shutdown_wait::ShutdownWait,
    types::{Action, Job, JobId, LinkConfig, LinkEnd, LinkStatus, Phase, Time},
};

/// The number of consecutive failures after which the broker searches for the controller again.
pub(super) const FAILURES_MAX: u32 = 3;

/// The back-off between searches for the controller: 1, 2, 4, 8, 8, ... seconds, with jitter.
pub(super) const DISCOVERY_BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(8));

/// The heartbeat interval while the broker is leaving, so that it does not have to wait a full
/// regular interval.
pub(super) const LEAVING_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

/// The state machine of the link to the controller. The [module](super) has a diagram.
#[derive(Debug, Clone)]
pub struct LinkStateMachine {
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
    pub fn new(config: LinkConfig, seed: u64) -> Self {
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
    pub fn poll(&mut self, now: Time) -> Option<Job> {
        self.poll_shutdown_wait(now);
        if self.leaving.is_some_and(|leaving| now >= leaving.deadline) {
            self.end(LinkEnd::Left { handed_over: false });
        }
        self.poll_control(now).or_else(|| self.poll_search(now)).or_else(|| self.poll_pull(now))
    }

    /// Returns the latest time by which to call [`poll`](Self::poll) again. `None` means that only
    /// a result, a push or a shutdown causes more work.
    pub fn deadline(&self) -> Option<Time> {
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
    pub fn ended(&self) -> Option<&LinkEnd> {
        match &self.phase {
            Phase::Ended(end) => Some(end),
            _ => None,
        }
    }

    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    /// Whether the result of this job would be used.
    pub fn is_in_progress(&self, job: JobId) -> bool {
        self.control_job == Some(job) || self.catchup.is_in_progress(job) || self.search.is_in_progress(job)
    }

    /// Starts leaving the cluster: other brokers take over its partition leadership first. Without
    /// a controller, leaves immediately.
    pub fn leave(&mut self, now: Time) {
        if self.leaving.is_some() {
            return;
        }
        if self.shutdown_wait.take().is_some() {
            tracing::warn!(
                event = "shutdown.not_granted",
                "shutting down without waiting for the controller"
            );
        }
        match &mut self.phase {
            Phase::Following { next_heartbeat, .. } => {
                *next_heartbeat = now;
                let deadline = now + self.config.shutdown_timeout;
                self.leaving = Some(Leaving { deadline, draining_at: None });
            }
            Phase::Discovering { .. } | Phase::Registering { .. } => {
                self.end(LinkEnd::Left { handed_over: false });
            }
            Phase::Ended(_) => {}
        }
    }

    pub fn status(&self) -> LinkStatus {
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

    /// Whether the broker is waiting for the controller to grant its shutdown.
    pub fn is_waiting_to_leave(&self) -> bool {
        self.shutdown_wait.is_some()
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

    /// Switches to another controller. A valid registration is kept. Without one, the broker
    /// registers.
    pub(super) fn switch_to(&mut self, now: Time, controller: Controller) {
        tracing::info!(
            event = "link.controller",
            controller_id = %controller.id, url = %controller.url, term = %self.term.max(controller.term),
            registered = self.registration.is_some(), "switched to another controller",
        );
        self.term = self.term.max(controller.term);
        self.control_job = None;
        self.catchup.give_up(now);
        self.phase = if self.registration.is_some() {
            Phase::Following { controller, failures: 0, next_heartbeat: now }
        } else {
            Phase::Registering { controller, failures: 0, not_before: now }
        };
    }

    /// Searches for the controller again. A broker that is leaving ends the link instead.
    pub(super) fn rediscover(&mut self, now: Time) {
        if self.leaving.is_some() {
            return self.end(LinkEnd::Left { handed_over: false });
        }
        tracing::info!(
            event = "link.rediscover",
            trouble = self.last_error.as_deref(),
            "searching for the controller again"
        );
        self.rediscoveries += 1;
        self.control_job = None;
        self.phase = Phase::Discovering { failed_rounds: 0, not_before: now };
    }

    fn next_job_id(&mut self) -> JobId {
        self.jobs += 1;
        JobId(self.jobs)
    }

    fn poll_control(&mut self, now: Time) -> Option<Job> {
        if self.control_job.is_some() {
            return None;
        }
        let (is_leaving, only_if_safe) = (self.leaving.is_some(), self.shutdown_wait.is_some());
        let interval = if is_leaving { LEAVING_HEARTBEAT_INTERVAL } else { self.config.heartbeat_interval };
        let is_hinted = self.search.due().is_some_and(|due| now >= due);
        let action = match &mut self.phase {
            Phase::Discovering { not_before, .. } if now >= *not_before || is_hinted => {
                self.search.begin(now, None);
                Action::Discover
            }
            Phase::Registering { controller, not_before, .. } if now >= *not_before => {
                Action::Register { url: controller.url.clone() }
            }
            Phase::Following { controller, next_heartbeat, .. } if now >= *next_heartbeat => {
                // The next heartbeat follows the schedule, so that delays do not accumulate. A long
                // pause does not cause a burst.
                let scheduled = *next_heartbeat + interval;
                *next_heartbeat = if scheduled > now { scheduled } else { now + interval };
                // In the `Following` phase, the link always has a registration; see `switch_to` and
                // `registered`.
                let broker_epoch = self.registration?.epoch;
                let request = HeartbeatRequest {
                    broker_epoch,
                    metadata_version: self.catchup.have(),
                    want_shutdown: is_leaving || only_if_safe,
                    only_if_safe,
                    deadline_is_near: self.shutdown_wait.as_ref().is_some_and(|wait| now >= wait.last_third),
                    partitions: None,
                };
                Action::Heartbeat { url: controller.url.clone(), request }
            }
            _ => return None,
        };
        let id = self.next_job_id();
        self.control_job = Some(id);
        self.sent = now;
        Some(Job { id, action })
    }

    /// Searches for a newer controller while the broker still follows the current one.
    fn poll_search(&mut self, now: Time) -> Option<Job> {
        let follows = matches!(self.phase, Phase::Registering { .. } | Phase::Following { .. });
        if !follows || self.search.due().is_none_or(|due| now < due) {
            return None;
        }
        let id = self.next_job_id();
        self.search.begin(now, Some(id));
        Some(Job { id, action: Action::Discover })
    }

    fn poll_pull(&mut self, now: Time) -> Option<Job> {
        let Phase::Following { controller, .. } = &self.phase else { return None };
        if self.catchup.due().is_none_or(|due| now < due) {
            return None;
        }
        let url = controller.url.clone();
        let id = self.next_job_id();
        let since = self.catchup.begin(now, id);
        Some(Job { id, action: Action::Pull { url, since } })
    }
}
