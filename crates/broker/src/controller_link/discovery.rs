//! Finds the controller: at the start, after three failed requests, and when a node names another
//! one. [`metadata_client::ControllerDiscovery`] asks all metadata nodes in parallel.

use std::time::Duration;

use common::{BackOff, Term};
use metadata_client::{Controller, DiscoveryError, LeaderHint};

use super::{
    state_machine::LinkStateMachine,
    task::ControllerLinkTask,
    types::{LinkEnd, Phase, Time},
};

/// The back-off between searches before the registration: 1, 2, 4, 8, 8, ... seconds, with jitter.
const DISCOVERY_BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(8));

impl ControllerLinkTask {
    pub(super) async fn discover(&self) -> Result<Controller, DiscoveryError> {
        let result = self.discovery.find().await;
        self.link.metrics().discovery(result.is_ok());
        result
    }
}

impl LinkStateMachine {
    pub(super) fn discovered(&mut self, now: Time, result: Result<Controller, DiscoveryError>) {
        let detail = match result {
            Ok(found) if found.term >= self.term => return self.switch_to(now, found),
            Ok(found) => format!(
                "{} was reported as the controller of term {}, but the highest known term is {}; if \
                 this persists, its databases are older copies, see `dmq metadata recover`",
                found.url, found.term, self.term
            ),
            Err(error) => error.to_string(),
        };
        if let Phase::Discovering { failed_rounds, not_before } = &mut self.phase {
            *failed_rounds = failed_rounds.saturating_add(1);
            // A controller that returns waits only one session timeout for a registered broker, and
            // its push may be lost.
            let pause = if self.registration.is_some() {
                self.random.upper_half(self.config.timings.heartbeat)
            } else {
                self.random.pause(DISCOVERY_BACK_OFF, *failed_rounds)
            };
            *not_before = now + pause;
        }
        self.record_error(detail);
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

    /// Follows the controller that another node named. The redirect also counts as a failure, so
    /// that two nodes that name each other do not cause an endless loop.
    pub(super) fn follow_hint(&mut self, now: Time, leader: LeaderHint) {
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
}
