//! Records the requests that delete or redirect data in the audit log.

use std::{
    convert::Infallible,
    fmt::{self, Write as _},
    sync::{Arc, Mutex},
};

use auth::{Authorizer, ClientSession};
use axum::{
    extract::FromRequestParts,
    http::{StatusCode, request::Parts},
};
use http_api::route::Audit;
use runtime::lock::abort_if_poisoned;

use super::endpoint::route_of;

/// The text of a request's audit entry. Handlers extract it to add facts from the body.
#[derive(Debug, Clone, Default)]
pub struct AuditNote(Arc<Mutex<Option<PendingEntry>>>);

#[derive(Debug)]
struct PendingEntry {
    text: String,
    /// Whether the request is known to have taken effect.
    is_confirmed: bool,
}

impl AuditNote {
    /// Adds a fact. It must not contain records or values.
    pub fn add(&self, name: &str, value: impl fmt::Display) {
        if let Some(PendingEntry { text, .. }) = &mut *abort_if_poisoned(self.0.lock()) {
            // Writing to a String cannot fail.
            let _ = write!(text, "; {name}: {value}");
        }
    }

    /// Notes that the request has taken effect, so that it is recorded even with an error status.
    pub fn confirm(&self) {
        if let Some(entry) = &mut *abort_if_poisoned(self.0.lock()) {
            entry.is_confirmed = true;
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
}

impl<'a> AuditedRequest<'a> {
    /// Returns `None` if the request needs no entry, or if the broker that has forwarded it writes
    /// the entry.
    pub(super) fn begin(authorizer: &'a Authorizer, parts: &mut Parts) -> Option<Self> {
        route_of(&parts.extensions).filter(|route| route.audit == Audit::Request)?;
        let session = parts.extensions.get::<Arc<ClientSession>>()?;
        let is_needed = authorizer.audits(session) && session.via().is_none();
        let session = is_needed.then(|| Arc::clone(session))?;
        let text = format!("{} {}", parts.method, parts.uri.path());
        let note = AuditNote(Arc::new(Mutex::new(Some(PendingEntry { text, is_confirmed: false }))));
        parts.extensions.insert(note.clone());
        Some(Self { authorizer, session, note })
    }

    /// Records the request, unless it was refused.
    pub(super) fn finish(self, status: StatusCode) {
        if status.is_success() {
            self.note.confirm();
        } else if status.is_client_error() || status.is_redirection() {
            abort_if_poisoned(self.note.0.lock()).take_if(|entry| !entry.is_confirmed);
        }
    }
}

impl Drop for AuditedRequest<'_> {
    fn drop(&mut self) {
        let entry = abort_if_poisoned(self.note.0.lock()).take();
        if let Some(PendingEntry { text, is_confirmed }) = entry {
            self.authorizer.record_change(&self.session, text, is_confirmed);
        }
    }
}
