//! Heartbeats keep the broker's session alive. Each response has the controller's term, the status
//! of the broker and the newest metadata version.

use std::time::Duration;

use common::BrokerStatus;
use http_api::{ErrorCode, HeartbeatRequest, HeartbeatResponse};
use metadata_client::{CallError, api};
use tokio::time::Instant;

use super::{
    state_machine::LinkStateMachine,
    task::ControllerLinkTask,
    types::{Action, LinkEnd, Phase, Time},
};

/// The heartbeat interval while the broker is leaving, so that it does not have to wait a full
/// regular interval.
const LEAVING_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

impl ControllerLinkTask {
    pub(super) async fn send_heartbeat(
        &self,
        url: &str,
        request: &HeartbeatRequest,
    ) -> Result<HeartbeatResponse, CallError> {
        let begun = Instant::now();
        let call =
            api::heartbeat(self.config.broker_id, request).sent_by(self.link.handle().controller_proof());
        let result = call.send_within(&self.http, url, self.config.timings.request_timeout).await;
        self.link.metrics().heartbeat(result.is_ok(), begun.elapsed());
        result.inspect(|response| self.http.routes().set_voters(&response.voters))
    }
}

impl LinkStateMachine {
    /// Returns the heartbeat that is due, and schedules the next one.
    pub(super) fn begin_heartbeat(&mut self, now: Time) -> Option<Action> {
        let Phase::Following { controller, next_heartbeat, .. } = &mut self.phase else { return None };
        let is_leaving = self.leaving.is_some();
        let only_if_safe = self.shutdown_wait.is_some();
        let interval = if is_leaving { LEAVING_HEARTBEAT_INTERVAL } else { self.config.timings.heartbeat };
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
            health: None,
        };
        Some(Action::Heartbeat { url: controller.url.clone(), request })
    }

    pub(super) fn heartbeat(&mut self, now: Time, result: Result<HeartbeatResponse, CallError>) {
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
}
