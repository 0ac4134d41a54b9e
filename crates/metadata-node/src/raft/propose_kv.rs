//! Writes to the key-value store. Many of them are proposed at once, so that the log, the followers
//! and the state machine receive them together.

use futures_util::StreamExt as _;
use metadata_core::kv::{KvProposal, KvResult};
use openraft::raft::WriteOption;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    ProposeError,
    consensus::{Consensus, ConsensusInner},
    propose::{ProposeAttempt, outcome_unknown, serialize},
    types::{Decision, LogCommand, LogProposal},
};

/// The channel for the result of a command.
type ResultSender = oneshot::Sender<Result<KvResult, ProposeError>>;

/// A command for the key-value store that waits for its result.
#[derive(Debug)]
pub(crate) struct KvWrite {
    pub(crate) proposal: KvProposal,
    pub(crate) result: ResultSender,
}

/// A [`KvWrite`] serialized for the log.
struct SerializedWrite {
    command: LogCommand,
    result: ResultSender,
}

impl Consensus {
    /// Commits and applies key-value commands in the given order, and sends their results.
    /// `crate::kv` limits how many are in flight, so that metadata commands never wait long.
    pub(crate) async fn propose_kv(&self, writes: Vec<KvWrite>) {
        let inner = &*self.inner;
        let started = Instant::now();
        let deadline = started + inner.timers.wait_max();
        let problem = inner.store.problem();
        let mut serialized = Vec::with_capacity(writes.len());
        for KvWrite { proposal, result } in writes {
            let command = match &problem {
                Some(problem) => Err(ProposeError::Storage(problem.clone())),
                None => serialize(LogProposal::KeyValue(proposal)),
            };
            match command {
                Ok(command) => serialized.push(SerializedWrite { command, result }),
                Err(error) => send(result, Err(error)),
            }
        }
        let early = inner.attempt_all(serialized, started, deadline).await;
        if early.is_empty() {
            return;
        }
        inner.wait_until_established(deadline).await;
        for write in inner.attempt_all(early, started, deadline).await {
            send(write.result, Err(ProposeError::NotController(inner.no_leader())));
        }
    }
}

/// Sends a result. The client may have disconnected.
fn send(to: ResultSender, result: Result<KvResult, ProposeError>) {
    let _ = to.send(result);
}

impl ConsensusInner {
    /// Makes one attempt to propose the commands. Returns those that could not be proposed because
    /// no quorum has confirmed this leader yet.
    async fn attempt_all(
        &self,
        writes: Vec<SerializedWrite>,
        started: Instant,
        deadline: Instant,
    ) -> Vec<SerializedWrite> {
        let mut early = Vec::new();
        if writes.is_empty() {
            return early;
        }
        let commands: Vec<LogCommand> = writes.iter().map(|write| write.command.clone()).collect();
        let proposed =
            timeout_at(deadline, self.raft.client_write_many(commands, WriteOption::default())).await;
        // `None` means that the core received none of the commands.
        let mut results = proposed.ok().and_then(Result::ok).map(|results| results.fuse());
        let mut is_abandoned = false;
        for write in writes {
            let next = match &mut results {
                Some(_) if is_abandoned => None,
                Some(results) => self.wait_for_core(deadline, results.next()).await,
                None => Some(None),
            };
            let attempt = match next {
                Some(Some(Ok(written))) => self.classify(written.map(|written| written.response), started),
                Some(Some(Err(_)) | None) => self.classify_stop(started),
                None => {
                    // The remaining commands are behind this one, and must not receive its result.
                    is_abandoned = true;
                    ProposeAttempt::Failed(outcome_unknown(started))
                }
            };
            let result = match attempt {
                ProposeAttempt::Decided(Decision::KeyValue(decided)) => Ok(decided),
                // Not expected: a key-value proposal always yields a key-value decision.
                ProposeAttempt::Decided(Decision::Metadata(_)) => Err(outcome_unknown(started)),
                ProposeAttempt::Failed(error) => Err(error),
                ProposeAttempt::TooEarly => {
                    early.push(write);
                    continue;
                }
            };
            self.record_result(&result, started);
            send(write.result, result);
        }
        early
    }
}
