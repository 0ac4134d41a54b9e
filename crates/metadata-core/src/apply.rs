//! Applying a committed command: decide, evolve, and store the result for retries.

use std::sync::Arc;

use common::MetadataVersion;

use crate::{AppliedCommand, Change, Proposal, Rejection, State, state::RememberedRequest};

impl State {
    /// Applies the command at Raft index `index`.
    ///
    /// Repeating a request id that the same user has already used changes nothing. The caller gets
    /// the stored result if the command is identical, and [`Rejection::IdempotencyKeyReused`]
    /// otherwise.
    pub fn apply(&mut self, index: MetadataVersion, proposal: &Proposal) -> AppliedCommand {
        let request = proposal.request_id.map(|id| (id, proposal.command.fingerprint()));
        if let Some((request_id, fingerprint)) = request
            && let Some(known) = self.requests.get(request_id, proposal.principal.as_ref())
        {
            let same = known.fingerprint == fingerprint;
            let reused = || Err(Rejection::IdempotencyKeyReused { request_id });
            let result = if same { known.result.clone() } else { reused() };
            return AppliedCommand { result, version: self.version, changes: Vec::new() };
        }

        let (result, events) = match self.decide(index, &proposal.command) {
            Ok((outcome, events)) => (Ok(outcome), events),
            Err(rejection) => (Err(rejection), Vec::new()),
        };
        let author: Arc<str> = proposal.author.as_str().into();
        let changes = (0..).zip(events).map(|(seq, event)| Change {
            version: index,
            seq,
            time_ms: proposal.time_ms,
            author: Arc::clone(&author),
            request_id: proposal.request_id,
            before: self.replace(index, &event),
            event: Arc::new(event),
        });
        let changes = changes.collect();
        if let Some((request_id, fingerprint)) = request {
            let result = result.clone();
            self.requests.remember(RememberedRequest {
                request_id,
                principal: proposal.principal.clone(),
                time_ms: proposal.time_ms,
                fingerprint,
                result,
            });
        }
        AppliedCommand { result, version: self.version, changes }
    }
}
