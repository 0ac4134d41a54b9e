//! Leaves the cluster. The broker keeps serving until the controller grants the shutdown, and then
//! waits until other brokers lead its partitions.

use std::time::Duration;

use common::BrokerStatus;
use http_api::HeartbeatResponse;

use super::{
    state_machine::{Leaving, LinkStateMachine, ShutdownWait},
    types::{LinkEnd, Phase, Time},
};

/// The interval between log messages about the reason for the wait.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The wait ends after this many session timeouts without a response from a controller. This is
/// much longer than an election, so the metadata nodes have probably been stopped, too.
const SESSIONS_WITHOUT_CONTROLLER: u32 = 2;

impl LinkStateMachine {
    /// Starts [leaving](Self::leave) when the controller grants it, or at the latest after `wait`.
    /// Until then, the link works as usual, and also follows a new controller.
    pub(super) fn leave_when_safe(&mut self, now: Time, wait: Duration) {
        if self.shutdown_wait.is_some() || self.leaving.is_some() || self.ended().is_some() {
            return;
        }
        if wait.is_zero() || self.registration.is_none() {
            return self.leave(now);
        }
        if let Phase::Following { next_heartbeat, .. } = &mut self.phase {
            *next_heartbeat = now;
        }
        let deadline = now + wait;
        let last_third = now + wait / 3 * 2;
        self.shutdown_wait = Some(ShutdownWait { deadline, last_third, reason: None, next_log: now });
    }

    /// Returns the time at which the broker stops waiting, unless a controller responds first.
    pub(super) fn shutdown_wait_end(&self) -> Option<Time> {
        let silence_max = self.config.timings.session_timeout * SESSIONS_WITHOUT_CONTROLLER;
        Some(self.shutdown_wait.as_ref()?.deadline.min(self.last_success.unwrap_or_default() + silence_max))
    }

    /// Starts leaving without a grant if the wait has ended.
    pub(super) fn poll_shutdown_wait(&mut self, now: Time) {
        let has_ended = self.shutdown_wait_end().is_some_and(|end| now >= end);
        let Some(wait) = self.shutdown_wait.take_if(|_| has_ended) else { return };
        if now >= wait.deadline {
            tracing::warn!(
                event = "shutdown.not_granted",
                "shutting down because `--shutdown-wait-ms` has passed: {}",
                wait.reason.as_deref().unwrap_or("the controller has not granted the shutdown"),
            );
        } else {
            tracing::warn!(event = "shutdown.not_granted", "shutting down because no controller responds");
        }
        self.leave(now);
    }

    /// Handles the controller's decision in the response to a heartbeat.
    pub(super) fn update_shutdown_wait(&mut self, now: Time, response: &HeartbeatResponse) {
        let Some(wait) = &mut self.shutdown_wait else { return };
        match (response.broker_status, &response.shutdown_notice) {
            (BrokerStatus::Draining, warning) => {
                tracing::info!(event = "shutdown.granted", "the controller has granted the shutdown");
                if let Some(warning) = warning {
                    tracing::warn!(event = "shutdown.interrupts_clients", "without this broker, {warning}");
                }
                self.shutdown_wait = None;
                self.leave(now);
            }
            (_, Some(reason)) => {
                if now >= wait.next_log {
                    wait.next_log = now + LOG_INTERVAL;
                    tracing::warn!(
                        event = "shutdown.waiting",
                        "delaying the shutdown for up to {} s, or until another signal: {reason}",
                        wait.deadline.saturating_sub(now).as_secs(),
                    );
                }
                wait.reason = Some(reason.clone());
            }
            (_, None) => {}
        }
    }

    /// Whether the broker is waiting for the controller to grant its shutdown.
    pub(super) fn is_waiting_to_leave(&self) -> bool {
        self.shutdown_wait.is_some()
    }

    /// Starts leaving the cluster: other brokers take over its partition leadership first. Without
    /// a controller, leaves immediately.
    pub(super) fn leave(&mut self, now: Time) {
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

    /// Ends the link once the controller has reported DRAINING, and the metadata of that version
    /// shows that the broker leads no partitions.
    pub(super) fn leave_if_handed_over(&mut self) {
        if let Some(draining_at) = self.leaving.and_then(|leaving| leaving.draining_at)
            && self.catchup.leads_nothing_at(draining_at)
        {
            self.end(LinkEnd::Left { handed_over: true });
        }
    }
}
