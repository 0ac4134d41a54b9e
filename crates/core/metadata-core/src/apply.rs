//! Applying a committed command: decide, evolve, and store the result for retries.

use std::sync::Arc;

use common::MetadataVersion;

use crate::{
    AppliedCommand, Change, Command, CommandOutcome, CommandResult, Proposal, Rejection, RequestId, Sender,
    State, decide::Decision, state::RememberedRequest,
};

impl State {
    /// Decides what `command` does at Raft index `index`, if the cluster itself sends it.
    ///
    /// # Errors
    /// Returns the [`Rejection`] if the command is not valid.
    pub fn decide(&self, index: MetadataVersion, command: &Command) -> Decision {
        self.decide_for(Sender::or_cluster(None), index, command)
    }

    fn decide_for(&self, sender: &Sender, index: MetadataVersion, command: &Command) -> Decision {
        self.check_level(command)?;
        let (outcome, events) = self.dispatch(sender, index, command)?;
        self.check_shares(sender, &events)?;
        self.check_capacity(sender, &events)?;
        Ok((outcome, events))
    }

    /// Returns the result that [`apply`](Self::apply) would return now, if the proposal is rejected
    /// or repeats a request id. Returns `None` if it must be applied.
    pub fn result_without_applying(&self, proposal: &Proposal) -> Option<CommandResult> {
        let request = proposal.request_id.map(|id| (id, proposal.command.fingerprint()));
        let result = self.stored_result(request, proposal).or_else(|| {
            let sender = Sender::or_cluster(proposal.sender.as_ref());
            let index = MetadataVersion(self.version.0.saturating_add(1));
            self.decide_for(sender, index, &proposal.command).err().map(Err)
        })?;
        Some(CommandResult { result, version: self.version })
    }

    /// Returns the result of a proposal whose id is known. `request` is its id and its fingerprint.
    fn stored_result(
        &self,
        request: Option<(RequestId, u64)>,
        proposal: &Proposal,
    ) -> Option<Result<CommandOutcome, Rejection>> {
        let (request_id, fingerprint) = request?;
        let known = self.requests.get(request_id, proposal.principal.as_ref())?;
        let is_same = known.fingerprint == fingerprint;
        Some(if is_same { known.result.clone() } else { Err(Rejection::IdempotencyKeyReused { request_id }) })
    }

    /// Applies the command at Raft index `index`.
    ///
    /// Repeating a request id that the same user has already used changes nothing. The caller gets
    /// the stored result if the command is identical, and [`Rejection::IdempotencyKeyReused`]
    /// otherwise.
    pub fn apply(&mut self, index: MetadataVersion, proposal: &Proposal) -> AppliedCommand {
        let request = proposal.request_id.map(|id| (id, proposal.command.fingerprint()));
        if let Some(result) = self.stored_result(request, proposal) {
            return AppliedCommand { result, version: self.version, changes: Vec::new() };
        }

        let sender = Sender::or_cluster(proposal.sender.as_ref());
        let (result, events) = match self.decide_for(sender, index, &proposal.command) {
            Ok((outcome, events)) => (Ok(outcome), events),
            Err(rejection) => (Err(rejection), Vec::new()),
        };
        let owners: Vec<_> = events.iter().filter_map(|event| self.owner_change(sender, event)).collect();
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
        for (object, owner) in owners {
            self.charge_owner(object, &owner);
        }
        if let Some((request_id, fingerprint)) = request {
            let result = result.clone();
            self.requests.remember(RememberedRequest {
                request_id,
                principal: proposal.principal.clone(),
                owner: sender.owner.clone(),
                time_ms: proposal.time_ms,
                fingerprint,
                result,
            });
        }
        AppliedCommand { result, version: self.version, changes }
    }
}
