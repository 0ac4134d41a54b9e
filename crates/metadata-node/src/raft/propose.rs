//! Writes: proposing a command and waiting for its outcome.

use std::sync::atomic::Ordering;

use metadata_core::{Command, CommandResult, Proposal};
use openraft::{
    ServerState,
    async_runtime::watch::WatchReceiver as _,
    errors::{ClientWriteError, RaftError},
};
use runtime::{clock, spans};
use tokio::time::{Instant, timeout_at};

use super::{
    LeaderHint, ProposeError,
    config::{COMMAND_BYTES_MAX, WAITING_PROPOSALS_MAX},
    consensus::{Consensus, ConsensusInner},
    types::{Decision, LogCommand, LogProposal, TypeConfig},
};

/// The result of one attempt to write.
pub(super) enum ProposeAttempt {
    Decided(Decision),
    Failed(ProposeError),
    /// Nothing was proposed, because no quorum has confirmed this leader yet.
    TooEarly,
}

/// Counts a waiting proposal until it is dropped, even if the caller is canceled.
struct WaitingProposal<'a>(&'a ConsensusInner);

impl Drop for WaitingProposal<'_> {
    fn drop(&mut self) {
        self.0.waiting_proposals.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Consensus {
    /// Commits `proposal`, applies it and returns the decision. Waits for at most
    /// [`Timings::wait_max`](super::config::Timings::wait_max); see
    /// [`ProposeError::OutcomeUnknown`].
    pub(crate) async fn propose(&self, proposal: Proposal) -> Result<CommandResult, ProposeError> {
        let Some(mut span) = spans::start_rare("metadata change") else {
            return self.propose_metadata(proposal).await;
        };
        span.set("dmq.command", command_type(&proposal.command)).set("dmq.author", proposal.author.as_str());
        let result = self.propose_metadata(proposal).await;
        match &result {
            Ok(CommandResult { result: Ok(_), version }) => {
                span.set_number("dmq.metadata.version", version.0);
            }
            Ok(CommandResult { result: Err(rejection), .. }) => span.fail(rejection),
            Err(error) => span.fail(error),
        }
        result
    }

    async fn propose_metadata(&self, proposal: Proposal) -> Result<CommandResult, ProposeError> {
        let inner = &*self.inner;
        let waiting = inner.waiting_proposals.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitingProposal(inner);
        if waiting >= WAITING_PROPOSALS_MAX {
            return Err(ProposeError::Overloaded { waiting });
        }
        let started = Instant::now();
        if let Some(problem) = inner.store.problem() {
            return Err(ProposeError::Storage(problem));
        }
        let command = serialize(LogProposal::Metadata(proposal))?;
        let result = match inner.propose(command, started).await {
            Ok(Decision::Metadata(decided)) => Ok(decided),
            // Not expected: a metadata proposal always yields a metadata decision.
            Ok(Decision::KeyValue(_)) => Err(outcome_unknown(started)),
            Err(error) => Err(error),
        };
        inner.record_result(&result, started);
        result
    }
}

/// Returns a command's type as recorded in the Raft log, such as `createTopic`.
fn command_type(command: &Command) -> String {
    #[derive(serde::Deserialize)]
    struct Tag {
        r#type: String,
    }
    // `to_value` would compile a second serializer for all commands.
    let tag = serde_json::to_string(command).and_then(|json| serde_json::from_str::<Tag>(&json));
    tag.map(|tag| tag.r#type).unwrap_or_default()
}

/// Converts a proposal into a log entry.
pub(super) fn serialize(proposal: LogProposal) -> Result<LogCommand, ProposeError> {
    let command = LogCommand::new(proposal)
        .expect("a proposal has string keys and no failing serializers, so it is always JSON");
    let bytes = command.json().get().len();
    if bytes > COMMAND_BYTES_MAX {
        return Err(ProposeError::TooLarge { bytes, bound: COMMAND_BYTES_MAX });
    }
    Ok(command)
}

pub(super) fn outcome_unknown(started: Instant) -> ProposeError {
    ProposeError::OutcomeUnknown { waited_ms: clock::as_ms(started.elapsed()) }
}

impl ConsensusInner {
    /// Tries to propose `command`, twice if necessary. A leader that was just elected accepts
    /// writes only after a quorum has acknowledged it, usually within milliseconds. Until then,
    /// nothing is proposed, and the proposal waits instead of failing.
    async fn propose(&self, command: LogCommand, started: Instant) -> Result<Decision, ProposeError> {
        let deadline = started + self.timers.wait_max();
        match self.attempt(command.clone(), started, deadline).await {
            ProposeAttempt::Decided(decided) => return Ok(decided),
            ProposeAttempt::Failed(error) => return Err(error),
            ProposeAttempt::TooEarly => {}
        }
        self.wait_until_established(deadline).await;
        match self.attempt(command, started, deadline).await {
            ProposeAttempt::Decided(decided) => Ok(decided),
            ProposeAttempt::Failed(error) => Err(error),
            ProposeAttempt::TooEarly => Err(ProposeError::NotController(self.no_leader())),
        }
    }

    /// Waits until a quorum has acknowledged the new leader, for at most one election timeout.
    pub(super) async fn wait_until_established(&self, deadline: Instant) {
        let mut hint = self.hint.clone();
        let confirmed = Instant::now() + self.timers.election_timeout();
        let established = hint.wait_for(|hint| hint.is_self || hint.leader.is_some());
        // The second attempt is made even if this times out.
        let _ = timeout_at(confirmed.min(deadline), established).await;
    }

    async fn attempt(&self, command: LogCommand, started: Instant, deadline: Instant) -> ProposeAttempt {
        match self.wait_for_core(deadline, self.raft.client_write(command)).await {
            Some(Ok(response)) => self.classify(Ok(response.data), started),
            Some(Err(RaftError::APIError(error))) => self.classify(Err(error), started),
            Some(Err(RaftError::Fatal(_))) => self.classify_stop(started),
            None => ProposeAttempt::Failed(outcome_unknown(started)),
        }
    }

    /// Classifies openraft's response to a write.
    pub(super) fn classify(
        &self,
        written: Result<Option<Decision>, ClientWriteError<TypeConfig>>,
        started: Instant,
    ) -> ProposeAttempt {
        let attempt = match written {
            // Only blank and membership entries are applied without a decision.
            Ok(decided) => decided.map(ProposeAttempt::Decided),
            Err(error) => self.classify_write_error(error),
        };
        attempt.unwrap_or_else(|| ProposeAttempt::Failed(outcome_unknown(started)))
    }

    /// Classifies a write to which the Raft core never responded.
    pub(super) fn classify_stop(&self, started: Instant) -> ProposeAttempt {
        // The core may have written, replicated and committed the entry before it stopped.
        let is_unknown = self.is_stopped();
        ProposeAttempt::Failed(if is_unknown { outcome_unknown(started) } else { ProposeError::ShuttingDown })
    }

    /// Adds the result of a proposal to the metrics.
    pub(super) fn record_result<T>(&self, result: &Result<T, ProposeError>, started: Instant) {
        match result {
            Ok(_) => self.raft_metrics.committed(started.elapsed()),
            Err(ProposeError::OutcomeUnknown { .. }) => {
                self.raft_metrics.proposals_unknown.inc();
            }
            Err(_) => {}
        }
    }

    /// Maps an openraft error. Returns `None` if the entry was proposed but its outcome is unknown.
    fn classify_write_error(&self, error: ClientWriteError<TypeConfig>) -> Option<ProposeAttempt> {
        match error {
            ClientWriteError::ForwardToLeader(forward) => {
                let leads = self.raft.server_metrics().borrow_watched().state == ServerState::Leader;
                Some(if leads && forward.leader_id.is_none() {
                    ProposeAttempt::TooEarly
                } else {
                    ProposeAttempt::Failed(ProposeError::NotController(self.other_leader()))
                })
            }
            ClientWriteError::LogEntryDiscarded(_) => None,
            // A plain write causes neither of these errors.
            ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_) => None,
        }
    }

    /// Returns the leader hint for a refused request. It never names this node.
    pub(super) fn other_leader(&self) -> LeaderHint {
        let hint = self.hint.borrow().clone();
        if hint.is(self.identity.node_id()) { self.no_leader() } else { hint }
    }

    pub(super) fn no_leader(&self) -> LeaderHint {
        LeaderHint { leader: None, term: self.hint.borrow().term, is_self: false }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_err()
    }
}
