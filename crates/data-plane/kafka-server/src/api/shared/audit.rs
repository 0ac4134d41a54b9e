//! Records the requests that delete or redirect data in the audit log.

use std::fmt;

use kafka_wire::ErrorCode;

use super::RequestContext;

impl RequestContext {
    /// Begins the entry for one item of the request, before the item takes effect.
    pub(crate) fn audit(&self, item: impl fmt::Display) -> AuditedItem<'_> {
        let is_needed = self.server.authorizer().audits(&self.client.session);
        let text = is_needed.then(|| format!("{} {item}", self.header.key.name()));
        AuditedItem { context: self, text, is_confirmed: false }
    }
}

/// Records a change when it is dropped, so that a client cannot avoid the entry by disconnecting.
#[must_use]
pub(crate) struct AuditedItem<'a> {
    context: &'a RequestContext,
    text: Option<String>,
    is_confirmed: bool,
}

impl AuditedItem<'_> {
    /// Records the change, unless `code` shows that it was refused.
    pub(crate) fn finish(mut self, code: ErrorCode) {
        self.is_confirmed = code.is_none();
        let may_have_effect = matches!(
            code,
            ErrorCode::NONE
                | ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
                | ErrorCode::NOT_COORDINATOR
                | ErrorCode::COORDINATOR_NOT_AVAILABLE
                | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
                | ErrorCode::KAFKA_STORAGE_ERROR
                | ErrorCode::UNKNOWN_SERVER_ERROR
        );
        self.text.take_if(|_| !may_have_effect);
    }
}

impl Drop for AuditedItem<'_> {
    fn drop(&mut self) {
        if let Some(text) = &self.text {
            let RequestContext { server, client, .. } = self.context;
            server.authorizer().record_change(&client.session, text, self.is_confirmed);
        }
    }
}
