//! Records the requests that delete or redirect data in the audit log.

use std::{
    convert::Infallible,
    fmt::{self, Write as _},
    sync::{Arc, Mutex},
};

use axum::{
    extract::{FromRequestParts, MatchedPath},
    http::{StatusCode, request::Parts},
};
use http_api::audited_routes::is_audited;

use crate::{Authorizer, ClientSession, lock::abort_if_poisoned};

/// The text of a request's audit entry. Handlers extract it to add facts from the body.
#[derive(Debug, Clone, Default)]
pub struct AuditNote(Arc<Mutex<Option<String>>>);

impl AuditNote {
    /// Adds a fact. It must not contain records or values.
    pub fn add(&self, name: &str, value: impl fmt::Display) {
        if let Some(text) = &mut *abort_if_poisoned(self.0.lock()) {
            // Writing to a String cannot fail.
            let _ = write!(text, "; {name}: {value}");
        }
    }

    /// Omits the entry if the request deletes and redirects nothing, such as a dry run.
    pub fn omit_if(&self, is_harmless: bool) {
        abort_if_poisoned(self.0.lock()).take_if(|_| is_harmless);
    }
}

impl<S: Sync> FromRequestParts<S> for AuditNote {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().cloned().unwrap_or_default())
    }
}

/// Records a request when it is dropped, so that a client cannot avoid the entry by disconnecting.
pub(super) struct AuditedRequest<'a> {
    authorizer: &'a Authorizer,
    session: Arc<ClientSession>,
    note: AuditNote,
    is_confirmed: bool,
}

impl<'a> AuditedRequest<'a> {
    /// Returns `None` if the request needs no entry, or if the broker that has forwarded it writes
    /// the entry.
    pub(super) fn begin(authorizer: &'a Authorizer, parts: &mut Parts) -> Option<Self> {
        let template = parts.extensions.get::<MatchedPath>()?;
        let session = parts.extensions.get::<Arc<ClientSession>>()?;
        let is_needed = authorizer.audits(session)
            && session.via().is_none()
            && is_audited(parts.method.as_str(), template.as_str());
        let session = is_needed.then(|| Arc::clone(session))?;
        let note = AuditNote(Arc::new(Mutex::new(Some(format!("{} {}", parts.method, parts.uri.path())))));
        parts.extensions.insert(note.clone());
        Some(Self { authorizer, session, note, is_confirmed: false })
    }

    /// Records the request, unless it was refused.
    pub(super) fn finish(mut self, status: StatusCode) {
        self.is_confirmed = status.is_success();
        self.note.omit_if(status.is_client_error() || status.is_redirection());
    }
}

impl Drop for AuditedRequest<'_> {
    fn drop(&mut self) {
        let text = abort_if_poisoned(self.note.0.lock()).take();
        if let Some(text) = text {
            self.authorizer.record_change(&self.session, text, self.is_confirmed);
        }
    }
}
