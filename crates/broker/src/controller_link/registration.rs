//! Registers the broker. A registration stays valid when the controller changes.

use std::time::Duration;

use common::{BrokerStatus, limits::DIRECTORY_STAMPS_MAX};
use http_api::{ErrorCode, RegisterBrokerResponse};
use metadata_client::{CallError, api};
use runtime::blocking;

use super::{
    state_machine::{LinkStateMachine, Registration},
    task::ControllerLinkTask,
    types::{LinkEnd, Phase, Time},
};

/// The longest pause before the next registration if another process uses this broker id.
const DUPLICATE_ID_PAUSE: Duration = Duration::from_millis(200);

/// The pause between registrations that only add new fields.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);

impl ControllerLinkTask {
    pub(super) async fn register(&self, url: &str) -> Result<RegisterBrokerResponse, CallError> {
        let timeout = self.config.timings.session_timeout / 2;
        let mut registration = self.registration.clone();
        let new_stamp = self.link.handle().new_stamp();
        if let Some(stamp) = new_stamp {
            registration.directory_stamps.truncate(DIRECTORY_STAMPS_MAX - 1);
            registration.directory_stamps.push(stamp);
        }
        let call = api::register_broker(&registration).sent_by(self.link.handle().controller_proof());
        let response = call.send_within(&self.http, url, timeout).await?;
        if response.data_lost {
            tracing::warn!(
                event = "link.data_lost",
                "this data directory is new or an older copy, so records may be missing: the broker leaves \
                 every ISR and catches up. A partition without another complete replica waits for one",
            );
        }
        if let Some(stamp) = new_stamp {
            // Do not touch the first data directory, because it may be unresponsive.
            self.link.handle().confirm_stamp(stamp);
        } else {
            let stamps = self.stamps.clone();
            blocking::run(move || stamps.keep_last()).await;
        }
        Ok(response)
    }
}

impl LinkStateMachine {
    pub(super) fn registered(&mut self, now: Time, result: Result<RegisterBrokerResponse, CallError>) {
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
                let first = self.random.upper_half(self.config.timings.heartbeat);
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
        if now - since > self.config.timings.session_timeout * 2 {
            return self.end(LinkEnd::DuplicateId { detail });
        }
        if let Phase::Registering { not_before, .. } = &mut self.phase {
            *not_before = now + self.random.upper_half(DUPLICATE_ID_PAUSE);
        }
        self.record_error(detail);
    }

    /// Registers again after the registration became invalid.
    pub(super) fn register_again(&mut self, now: Time, code: ErrorCode, detail: String) {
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

    /// Registers again as the same process, because fields have changed. Does nothing if
    /// the last attempt was recent.
    pub(super) fn renew_registration(&mut self, now: Time) {
        if self.leaving.is_some() || now < self.next_renewal {
            return;
        }
        if let Phase::Following { controller, .. } = &self.phase {
            self.next_renewal = now + RENEWAL_PAUSE;
            self.control_job = None;
            self.phase = Phase::Registering { controller: controller.clone(), failures: 0, not_before: now };
        }
    }
}

/// Whether this registration error is permanent.
fn is_final(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::InvalidRegistration | ErrorCode::InvalidRequest | ErrorCode::LimitExceeded)
}
