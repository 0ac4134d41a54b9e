//! Forwarding commands to the controller, and retrying them during a failover.

use std::time::Duration;

use metadata_core::RequestId;
use tokio::time::{Instant, timeout};

use super::{
    KvService,
    messages::{ForwardedCommand, ForwardedResult},
};
use crate::raft::{LeaderAddress, LeaderHint, ProposeError};

/// The longest pause before a command is retried. The election of a new leader cuts it short.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

impl ForwardedResult {
    /// Whether this result can be returned to the client. If an earlier attempt may have taken
    /// effect, a refusal is not final, because it describes only the latest attempt.
    fn is_final(&self, may_have_effect: bool) -> bool {
        match self {
            Self::Decided(_) | Self::Renewed(_) => true,
            Self::Overloaded { .. } | Self::TooLarge { .. } => !may_have_effect,
            Self::NotController | Self::Unknown | Self::ShuttingDown => false,
        }
    }
}

impl ForwardedCommand {
    /// Whether processing the command twice has the same effect as once.
    fn is_repeatable(&self) -> bool {
        match self {
            Self::Propose(proposal) => proposal.request_id.is_some(),
            Self::Renew { .. } => true,
        }
    }

    /// Assigns an idempotency key to the command if it has none.
    fn make_repeatable(&mut self) {
        if let Self::Propose(proposal) = self {
            proposal.request_id.get_or_insert_with(RequestId::new_v4);
        }
    }
}

impl KvService {
    /// Sends a command to the controller, whether local or remote. Retries during a failover if
    /// that is safe.
    pub(super) async fn route(&self, mut command: ForwardedCommand) -> Result<ForwardedResult, ProposeError> {
        let started = Instant::now();
        let deadline = started + self.consensus().wait_max();
        let mut hints = self.consensus().watch_leader();
        let mut may_have_effect = false;
        loop {
            let hint = hints.borrow_and_update().clone();
            // The channel is outdated while this node refuses the RPCs of Raft.
            let problem = self.consensus().problem();
            let hint = if problem.is_some() { self.consensus().leader() } else { hint };
            let result = match &hint.leader {
                Some(_) if hint.is_self => self.process(command.clone(), deadline).await,
                Some(leader) if leader.id != self.consensus().node_id() => {
                    command.make_repeatable();
                    self.forward(leader, hint.term, &command, deadline).await
                }
                _ => ForwardedResult::NotController,
            };
            if result.is_final(may_have_effect) {
                return Ok(result);
            }
            may_have_effect |= matches!(result, ForwardedResult::Unknown);
            let can_repeat = !may_have_effect || command.is_repeatable();
            // Waiting for an election is pointless if the nodes share the failed database.
            let is_hopeless = problem.is_some() && hint.leader.is_none();
            if !can_repeat || is_hopeless || Instant::now() + RETRY_PAUSE >= deadline {
                let waited_ms = runtime::clock::as_ms(started.elapsed());
                return Err(if may_have_effect {
                    ProposeError::OutcomeUnknown { waited_ms }
                } else if let Some(problem) = problem {
                    ProposeError::Storage(problem)
                } else {
                    ProposeError::NotController(self.consensus().leader())
                });
            }
            // Retry whether or not the leader has changed.
            let _ = timeout(RETRY_PAUSE, hints.changed()).await;
        }
    }

    /// Sends a command to another node. Gives up when the leader changes, because the former leader
    /// may be paused or lost.
    async fn forward(
        &self,
        leader: &LeaderAddress,
        term: common::Term,
        command: &ForwardedCommand,
        deadline: Instant,
    ) -> ForwardedResult {
        let mut hints = self.consensus().watch_leader();
        let remaining = deadline.saturating_duration_since(Instant::now());
        let has_successor = |hint: &LeaderHint| {
            hint.term >= term && hint.leader.as_ref().is_some_and(|it| it.id != leader.id)
        };
        tokio::select! {
            result = self.consensus().forward_key_value(leader, command, remaining) => result,
            _ = hints.wait_for(has_successor) => ForwardedResult::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use common::Revision;
    use metadata_core::kv::{KvOutcome, KvResult};

    use super::*;

    #[test]
    fn a_refused_repetition_does_not_mean_that_nothing_changed() {
        let decided = KvResult { result: Ok(KvOutcome::Ended), revision: Revision(1) };
        assert!(ForwardedResult::Decided(decided).is_final(true));
        for refused in
            [ForwardedResult::Overloaded { waiting: 1 }, ForwardedResult::TooLarge { bytes: 2, bound: 1 }]
        {
            assert!(refused.is_final(false), "{refused:?}");
            assert!(!refused.is_final(true), "{refused:?}");
        }
        assert!(!ForwardedResult::Unknown.is_final(false));
    }
}
