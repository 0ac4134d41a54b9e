//! Records logins, refused requests and changes of data for the audit log, which exists only if
//! permissions are checked.

use std::fmt;

use access::{ApiToken, Subject, gate::Mode};
use common::PrincipalName;
use http_api::audit::AuditActivity;
use settings::services_json::AuthorizationMode;

use super::{Authorizer, login::Credential};
use crate::{ClientSession, audit::AuditRecorder};

impl Authorizer {
    /// Returns the recorder that collects events for the audit log.
    pub fn audit(&self) -> &AuditRecorder {
        &self.audit
    }

    /// Records a login with a password or a token. HTTP clients log in with each request.
    pub fn record_login(&self, session: &ClientSession) {
        let detail = match session.login().map(|login| &login.credential) {
            Some(Credential::Password { mechanism, .. }) => format!("with a password ({mechanism})"),
            Some(Credential::Token(_)) => "with an API token".to_owned(),
            Some(Credential::Oidc { .. }) => "with an OIDC token".to_owned(),
            None => return,
        };
        self.record(AuditActivity::Login, session, &detail);
    }

    /// Whether the changes of a client are recorded. Nodes only carry out the requests of users.
    pub fn audits(&self, session: &ClientSession) -> bool {
        self.mode != AuthorizationMode::Off && session.node().is_none()
    }

    /// Records that a user has deleted or redirected data. `is_confirmed` is `false` if the request
    /// has failed, but may have taken effect.
    pub fn record_change(&self, session: &ClientSession, change: impl fmt::Display, is_confirmed: bool) {
        if self.audits(session) {
            let detail = format!("{}{change}", if is_confirmed { "" } else { "outcome unknown: " });
            self.audit.record_change(session.principal().name(), session.address(), &detail);
        }
    }

    /// Records a change that applications also make in a loop. It is merged like logins.
    pub fn record_frequent_change(&self, session: &ClientSession, change: impl fmt::Display) {
        if self.audits(session) {
            self.record(AuditActivity::DataChange, session, &change.to_string());
        }
    }

    /// Records an event of a client.
    pub(super) fn record(&self, activity: AuditActivity, session: &ClientSession, detail: &str) {
        if self.mode != AuthorizationMode::Off {
            let user = session.principal().name().as_str();
            self.audit.record(activity, Some(user), session.address(), detail);
        }
    }

    /// Records a failed login under the user name that the client sent. Users sometimes type a
    /// password into this field, so the name is written only to the audit log. API tokens are
    /// omitted.
    pub(super) fn record_failed_login(&self, session: &ClientSession, user: Option<&str>) {
        if self.mode == AuthorizationMode::Off {
            return;
        }
        let user = user.filter(|user| ApiToken::parse(user).is_none());
        let Some(name) = user.and_then(|user| PrincipalName::of_user(user).ok()) else {
            let detail = "the user name, the password or the token is wrong";
            return self.audit.record(AuditActivity::LoginRefused, None, session.address(), detail);
        };
        if self.rules().users.get(&name).is_some() {
            let name = name.as_str();
            let detail = "the password or the token is wrong";
            self.audit.record(AuditActivity::LoginRefused, Some(name), session.address(), detail);
        } else {
            self.audit.record_unknown_user(&name, session.address());
        }
    }

    /// Logs a permission denial and records it for the audit log.
    pub(super) fn record_denial(&self, mode: Mode, subject: &Subject, reason: impl fmt::Display) {
        let Some(user) = subject.name() else { return };
        let reason = reason.to_string();
        let activity = match mode {
            Mode::Enforce => AuditActivity::RequestRefused,
            Mode::Report => AuditActivity::RequestReported,
        };
        self.audit.record(activity, Some(user.as_str()), subject.host(), &reason);
        self.denials.log(mode, subject, reason);
    }
}
