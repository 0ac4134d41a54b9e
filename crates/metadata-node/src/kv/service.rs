//! [`KvService`]: the interface of the store for the REST handlers and for other nodes.

use std::{sync::Arc, time::Duration};

use common::{PrincipalName, Revision, SessionId};
use http_api::query::Consistency;
use metadata_core::kv::{Key, KeyHistory, KeyValueStore, KvProposal, KvResult};
use runtime::{
    Shutdown, Tasks,
    budget::{Budget, KeyedSemaphore},
    clock,
    memory::MemoryShare,
};
use tokio::{
    sync::{OwnedSemaphorePermit, watch},
    time::{Instant, timeout_at},
};

use super::{
    expiry::Expiry,
    freshness::Freshness,
    lane::Lane,
    messages::{ForwardedCommand, ForwardedResult},
};
use crate::raft::{Consensus, LeaderHint, ProposeError, ReadError, RpcRefusal, wire::Header};

/// A request's turn to create a key. Dropping it ends the turn.
pub(crate) type Turn = OwnedSemaphorePermit;

/// The key-value store on this node. Cheap to clone; clones share one state.
#[derive(Clone)]
pub(crate) struct KvService {
    shared: Arc<Shared>,
}

struct Shared {
    consensus: Consensus,
    lane: Lane,
    freshness: Freshness,
    expiry: Expiry,
    /// Only the first request that waits for a key on this node tries to create it. Releasing a
    /// lock therefore wakes one client rather than all of them (ZooKeeper's "herd effect").
    queues: KeyedSemaphore<Key>,
    shutdown: Shutdown,
}

/// The freshness requirements for the state that serves a read.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReadRequirements {
    pub(crate) consistency: Consistency,
    /// The maximum age of the state.
    pub(crate) max_staleness_ms: Option<u64>,
    /// A revision that the state must include.
    pub(crate) min_revision: Option<Revision>,
}

/// The reason why this node's state cannot serve a read.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum StateError {
    #[error(transparent)]
    Read(#[from] ReadError),
    /// No such revision has been acknowledged. It may come from another cluster.
    #[error("revision {revision} does not exist yet; the newest is {newest}")]
    UnknownRevision { revision: Revision, newest: u64 },
}

impl KvService {
    pub(crate) fn start(consensus: Consensus, tasks: &Tasks) -> Self {
        let lane = Lane::start(consensus.clone(), tasks);
        let shared = Shared {
            freshness: Freshness::start(consensus.clone(), tasks),
            expiry: Expiry::start(consensus.clone(), lane.clone(), tasks),
            lane,
            consensus,
            queues: KeyedSemaphore::new(1),
            shutdown: tasks.shutdown().clone(),
        };
        Self { shared: Arc::new(shared) }
    }

    pub(crate) fn consensus(&self) -> &Consensus {
        &self.shared.consensus
    }

    /// Commits and applies a command through the controller.
    pub(crate) async fn change(&self, proposal: KvProposal) -> Result<KvResult, ProposeError> {
        match self.route(ForwardedCommand::Propose(proposal)).await? {
            ForwardedResult::Decided(result) => Ok(result),
            other => Err(to_error(other)),
        }
    }

    /// Renews a session. Returns its time to live in ms, or `None` if it does not exist.
    pub(crate) async fn renew(
        &self,
        session: SessionId,
        principal: Option<PrincipalName>,
    ) -> Result<Option<u64>, ProposeError> {
        match self.route(ForwardedCommand::Renew { session, principal }).await? {
            ForwardedResult::Renewed(ttl_ms) => Ok(ttl_ms),
            other => Err(to_error(other)),
        }
    }

    /// Processes a command forwarded by another node.
    pub(crate) async fn receive(
        &self,
        header: &Header,
        command: ForwardedCommand,
    ) -> Result<ForwardedResult, RpcRefusal> {
        self.consensus().verify_member(header).await?;
        Ok(self.process(command, Instant::now() + self.consensus().wait_max()).await)
    }

    /// Processes a command if this node is the controller.
    pub(super) async fn process(&self, command: ForwardedCommand, deadline: Instant) -> ForwardedResult {
        if !self.consensus().leader().is_self {
            return ForwardedResult::NotController;
        }
        match command {
            ForwardedCommand::Propose(proposal) => {
                let bytes_max = MemoryShare::Keys.bytes();
                if let Some(refusal) =
                    self.consensus().read_keys(|kv, _| kv.refusal_for_memory(&proposal, bytes_max))
                {
                    return ForwardedResult::Decided(refusal);
                }
                // Remembered requests expire based on this timestamp, so it always comes from the
                // controller's clock.
                let proposal = KvProposal { time_ms: clock::unix_ms(), ..proposal };
                self.shared.lane.propose(proposal, deadline).await.into()
            }
            ForwardedCommand::Renew { session, principal } => ForwardedResult::Renewed(
                self.shared.expiry.renew(self.consensus(), session, principal.as_ref()),
            ),
        }
    }

    /// Waits until the applied state meets the requirements.
    pub(crate) async fn wait_for_state(&self, required: ReadRequirements) -> Result<(), StateError> {
        if let Some(revision) = required.min_revision {
            let deadline = Instant::now() + self.consensus().wait_max();
            self.wait_for_revision(revision, deadline).await?;
        }
        let age_max = match required.consistency {
            Consistency::Linearizable => Some(Duration::ZERO),
            Consistency::Local => required.max_staleness_ms.map(Duration::from_millis),
        };
        match age_max {
            Some(age_max) => Ok(self.shared.freshness.wait(age_max).await?),
            None => Ok(()),
        }
    }

    /// Waits until this node has applied the log up to `revision`.
    pub(crate) async fn wait_for_revision(
        &self,
        revision: Revision,
        deadline: Instant,
    ) -> Result<(), StateError> {
        let started = Instant::now();
        let mut progress = self.consensus().watch_progress();
        let newest = progress.borrow().revision.0;
        // The controller has applied everything that was acknowledged.
        if newest < revision.0 && self.consensus().leader().is_self {
            return Err(StateError::UnknownRevision { revision, newest });
        }
        let applied = progress.wait_for(|progress| progress.revision >= revision);
        match timeout_at(deadline, applied).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::ShuttingDown.into()),
            Err(_) => {
                let waited_ms = clock::as_ms(started.elapsed());
                Err(ReadError::NotCurrent { hint: LeaderHint::default(), waited_ms }.into())
            }
        }
    }

    /// Reads the store. Also returns an upper bound on the age of the result, in ms.
    pub(crate) fn read<R>(&self, f: impl FnOnce(&KeyValueStore, &KeyHistory) -> R) -> (R, Option<u64>) {
        let age_ms = self.shared.freshness.age_ms();
        (self.consensus().read_keys(f), age_ms)
    }

    /// Watches the revision of the store on this node.
    pub(crate) fn watch_revision(&self) -> watch::Receiver<Revision> {
        self.consensus().watch_revision()
    }

    /// Waits until all earlier requests that want to create `key` have ended.
    pub(crate) async fn wait_for_turn(&self, key: &Key) -> Turn {
        self.shared.queues.acquire(key.clone(), 1).await
    }

    /// Returns the memory of the writes that wait for their turn on the controller.
    pub(crate) fn waiting_writes(&self) -> &Budget {
        &self.shared.lane.memory
    }

    /// Waits until the node shuts down.
    pub(crate) async fn shutdown(&self) {
        self.shared.shutdown.requested().await;
    }
}

/// Converts a controller response other than a decision into an error.
fn to_error(result: ForwardedResult) -> ProposeError {
    match result {
        ForwardedResult::Overloaded { waiting } => ProposeError::Overloaded { waiting },
        ForwardedResult::TooLarge { bytes, bound } => ProposeError::TooLarge { bytes, bound },
        ForwardedResult::ShuttingDown => ProposeError::ShuttingDown,
        ForwardedResult::NotController => ProposeError::NotController(LeaderHint::default()),
        // The result belongs to a different kind of command, so it is unknown whether this one was
        // applied.
        ForwardedResult::Unknown | ForwardedResult::Decided(_) | ForwardedResult::Renewed(_) => {
            ProposeError::OutcomeUnknown { waited_ms: 0 }
        }
    }
}
