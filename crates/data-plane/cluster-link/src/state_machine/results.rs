//! Handles the results of requests.

use std::time::Duration;

use common::{BackOff, BrokerStatus, Term};
use http_api::{ErrorCode, HeartbeatResponse, RegisterBrokerResponse};
use metadata_client::{CallError, Controller, DiscoveryError, LeaderHint};

use super::{
    machine::{DISCOVERY_BACK_OFF, FAILURES_MAX, LinkStateMachine, Registration},
    types::{JobId, JobResult, LinkEnd, Phase, PullFailure, PulledMetadata, Time},
};

/// The back-off after failed registrations.
const REGISTRATION_BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(1));

/// The longest pause before the next registration if another process uses this broker id.
const DUPLICATE_ID_PAUSE: Duration = Duration::from_millis(200);

/// The pause between registrations that only add new fields.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);

impl LinkStateMachine {
    /// Handles the result of a job. The result of an abandoned job is ignored.
    pub fn complete(&mut self, now: Time, id: JobId, result: JobResult) {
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

    fn discovered(&mut self, now: Time, result: Result<Controller, DiscoveryError>) {
        let detail = match result {
            Ok(found) if found.term >= self.term => return self.switch_to(now, found),
            Ok(found) => format!(
                "{} was reported as the controller of term {}, but the highest known term is {}",
                found.url, found.term, self.term
            ),
            Err(error) => error.to_string(),
        };
        if let Phase::Discovering { failed_rounds, not_before } = &mut self.phase {
            *failed_rounds = failed_rounds.saturating_add(1);
            let pause = self.random.pause(DISCOVERY_BACK_OFF, *failed_rounds);
            *not_before = now + pause;
        }
        self.record_error(detail);
    }

    fn registered(&mut self, now: Time, result: Result<RegisterBrokerResponse, CallError>) {
        let Phase::Registering { controller, .. } = &self.phase else { return };
        if let (Err(error), Some(_)) = (&result, &self.registration) {
            // The request only changed some fields. The registration itself remains valid.
            tracing::warn!(
                event = "link.key_not_published", %error,
                "the controller did not store the changed registration of this broker",
            );
            self.phase =
                Phase::Following { controller: controller.clone(), failures: 0, next_heartbeat: now };
            return;
        }
        match result {
            Ok(response) if response.controller_info.controller_term >= self.term => {
                let mut controller = controller.clone();
                controller.term = response.controller_info.controller_term;
                controller.id = response.controller_info.controller_id;
                self.registration =
                    Some(Registration { epoch: response.broker_epoch, status: BrokerStatus::Online });
                self.duplicate_since = None;
                self.was_replaced = false;
                self.catchup.learn(response.metadata_version);
                self.catchup.give_up(now);
                tracing::info!(
                    event = "link.registered",
                    broker_epoch = %response.broker_epoch, metadata_version = %response.metadata_version,
                    "registered with the controller",
                );
                self.succeeded(now, controller.term);
                let first = self.random.upper_half(self.config.heartbeat_interval);
                self.phase = Phase::Following { controller, failures: 0, next_heartbeat: now + first };
            }
            Ok(response) => {
                self.failed(now, self.outdated_term_error(response.controller_info.controller_term))
            }
            Err(CallError::NotController { leader: Some(leader), url }) if leader.url != url => {
                self.follow_hint(now, leader);
            }
            Err(error) => match error.code() {
                Some(ErrorCode::DuplicateBrokerId) => self.handle_duplicate_id(now, error.to_string()),
                Some(ErrorCode::WrongCluster) => {
                    self.end(LinkEnd::WrongCluster { detail: error.to_string() })
                }
                Some(code) if is_final(code) => self.end(LinkEnd::Refused { detail: error.to_string() }),
                _ => self.failed(now, error.to_string()),
            },
        }
    }

    /// Handles a broker id that is in use by another process. Right after startup, that may be this
    /// broker's previous process, which the controller still considers alive, so the broker waits
    /// for a limited time. A process whose registration was replaced exits and never reclaims the
    /// id.
    fn handle_duplicate_id(&mut self, now: Time, detail: String) {
        if self.was_replaced {
            return self.end(LinkEnd::Fenced { detail });
        }
        let since = *self.duplicate_since.get_or_insert(now);
        if now - since > self.config.session_timeout * 2 {
            return self.end(LinkEnd::DuplicateId { detail });
        }
        if let Phase::Registering { not_before, .. } = &mut self.phase {
            *not_before = now + self.random.upper_half(DUPLICATE_ID_PAUSE);
        }
        self.record_error(detail);
    }

    fn heartbeat(&mut self, now: Time, result: Result<HeartbeatResponse, CallError>) {
        match result {
            Ok(response) if response.controller_term >= self.term => {
                if let Phase::Following { controller, failures, .. } = &mut self.phase {
                    *failures = 0;
                    controller.id = response.controller_id;
                    controller.term = response.controller_term;
                }
                self.catchup.learn(response.metadata_version);
                if let Some(registration) = &mut self.registration {
                    registration.status = response.broker_status;
                }
                self.succeeded(now, response.controller_term);
                self.update_shutdown_wait(now, &response);
                if let Some(leaving) = &mut self.leaving
                    && response.broker_status == BrokerStatus::Draining
                {
                    leaving.draining_at = leaving.draining_at.max(Some(response.metadata_version));
                }
                self.leave_if_handed_over();
            }
            Ok(response) => self.failed(now, self.outdated_term_error(response.controller_term)),
            Err(CallError::NotController { leader: Some(leader), url }) if leader.url != url => {
                self.follow_hint(now, leader);
            }
            Err(error) => match error.code() {
                Some(code @ (ErrorCode::UnknownBroker | ErrorCode::StaleBrokerEpoch)) => {
                    self.register_again(now, code, error.to_string());
                }
                Some(ErrorCode::WrongCluster) => {
                    self.end(LinkEnd::WrongCluster { detail: error.to_string() })
                }
                _ => self.failed(now, error.to_string()),
            },
        }
    }

    /// Registers again after the registration became invalid.
    fn register_again(&mut self, now: Time, code: ErrorCode, detail: String) {
        if self.leaving.is_some() || self.shutdown_wait.is_some() {
            return self.end(LinkEnd::Left { handed_over: false });
        }
        tracing::warn!(event = "link.registration_lost", %code, "registering again: {detail}");
        self.record_error(detail);
        self.was_replaced = code == ErrorCode::StaleBrokerEpoch;
        self.registration = None;
        if let Phase::Following { controller, .. } = &self.phase {
            self.phase = Phase::Registering { controller: controller.clone(), failures: 0, not_before: now };
        }
    }

    fn pulled(&mut self, now: Time, result: Result<PulledMetadata, PullFailure>) {
        if let Err(PullFailure::WrongCluster { detail }) = result {
            return self.end(LinkEnd::WrongCluster { detail });
        }
        if let Err(PullFailure::Failed { detail } | PullFailure::Gap { detail }) = &result {
            tracing::warn!(event = "link.pull_failed", "cannot pull metadata: {detail}");
        }
        let refresh = self.config.metadata_refresh;
        self.catchup.end(now, refresh, &mut self.random, result.as_ref().copied());
        self.leave_if_handed_over();
    }

    /// Registers again as the same process, because fields have changed. Does nothing if
    /// the last attempt was recent.
    pub(crate) fn renew_registration(&mut self, now: Time) {
        if self.leaving.is_some() || now < self.next_renewal {
            return;
        }
        if let Phase::Following { controller, .. } = &self.phase {
            self.next_renewal = now + RENEWAL_PAUSE;
            self.control_job = None;
            self.phase = Phase::Registering { controller: controller.clone(), failures: 0, not_before: now };
        }
    }

    /// Follows the controller that another node named. The redirect also counts as a failure, so
    /// that two nodes that name each other do not cause an endless loop.
    fn follow_hint(&mut self, now: Time, leader: LeaderHint) {
        self.failed(now, format!("the controller is now {}", leader.url));
        match &mut self.phase {
            Phase::Registering { controller, not_before: at, .. }
            | Phase::Following { controller, next_heartbeat: at, .. } => {
                // The term is unknown before the node responds. Until then, a push from any
                // controller can correct the hint.
                let id = leader.id.unwrap_or(controller.id);
                *controller = Controller { id, url: leader.url, term: Term(0) };
                *at = now;
                self.catchup.give_up(now);
            }
            Phase::Discovering { .. } | Phase::Ended(_) => {}
        }
    }

    fn succeeded(&mut self, now: Time, term: Term) {
        self.term = self.term.max(term);
        self.last_success = Some(now);
        self.last_success_sent = Some(self.sent);
        self.consecutive_failures = 0;
        self.last_error = None;
    }

    /// Records a failed registration or heartbeat. After three consecutive failures, the broker
    /// searches for the controller again.
    fn failed(&mut self, now: Time, detail: String) {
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

    fn record_error(&mut self, detail: String) {
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        // Log each kind of error once, not each attempt.
        if self.last_error.as_ref() != Some(&detail) {
            tracing::warn!(event = "link.trouble", failures = self.consecutive_failures, "{detail}");
        }
        self.last_error = Some(detail);
    }

    fn outdated_term_error(&self, term: Term) -> String {
        format!("a controller of term {term} responded, but the highest known term is {}", self.term)
    }

    /// Ends the link once the controller has reported DRAINING, and the metadata of that version
    /// shows that the broker leads no partitions.
    fn leave_if_handed_over(&mut self) {
        if let Some(draining_at) = self.leaving.and_then(|leaving| leaving.draining_at)
            && self.catchup.leads_nothing_at(draining_at)
        {
            self.end(LinkEnd::Left { handed_over: true });
        }
    }
}

/// Whether this registration error is permanent.
fn is_final(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::InvalidRegistration | ErrorCode::InvalidRequest | ErrorCode::LimitExceeded)
}
