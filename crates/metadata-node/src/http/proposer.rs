//! Preconditions for all writes, checked before the body is read: this node is the leader, and the
//! idempotency key is valid.

use std::{ops::RangeInclusive, sync::Arc};

use access::quota::QuotaKey;
use auth::quotas::exhausted;
use axum::{extract::FromRequestParts, http::request::Parts};
use common::{
    BrokerId, MetadataVersion, Term, TopicName,
    limits::PARTITIONS_PER_TOPIC_MAX,
    pool::{Class, Owner},
};
use futures_util::future::BoxFuture;
use http_api::{ControllerInfo, ErrorCode, query::WriteQuery};
use metadata_core::{Allowance, Command, CommandOutcome, CommandResult, Proposal, RequestId, Sender};
use runtime::{TaskKind, Tasks, budget::Reservation};
use tokio::time::timeout;

use super::{
    api::{Api, controller_info},
    author::Author,
    params::{idempotency_key, parse_query},
    problem_response::{ApiResult, ProblemResponse},
};
use crate::raft::{LeaderHint, ProposeError, config::COMMAND_BYTES_MAX};

/// The cost of a change in progress without its command, in bytes.
const CHANGE_BYTES: usize = 4 << 10;

/// The cost of each partition that a change creates or deletes, in bytes.
const PARTITION_BYTES: usize = 128;

/// Commands of these sizes in bytes are decided before they are proposed. A smaller one costs no
/// more than a valid change, and only the log remembers a rejection for its idempotency key. Raft
/// accepts no larger one.
const CHECKED_BYTES: RangeInclusive<usize> = (4 << 10)..=COMMAND_BYTES_MAX;

/// Requires this node to be the leader. Otherwise the response is 503, or 307 with
/// `?redirect=true`.
#[derive(Debug)]
pub(crate) struct RequireLeader(pub(crate) LeaderHint);

impl FromRequestParts<Arc<Api>> for RequireLeader {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        let WriteQuery { redirect } = parse_query(parts)?;
        Self::check(parts, api, redirect)
    }
}

impl RequireLeader {
    fn check(parts: &Parts, api: &Api, redirect: bool) -> ApiResult<Self> {
        let hint = api.consensus.leader();
        if hint.is_self {
            return Ok(Self(hint));
        }
        if hint.leader.is_none()
            && let Some(problem) = api.store.problem()
        {
            let detail = format!("this node is not the controller, and no controller is known: {problem}");
            return Err(ProblemResponse::from_code(ErrorCode::NotController, detail));
        }
        let response = ProblemResponse::not_controller(api.node_id, &hint);
        let elsewhere = hint.leader.filter(|leader| redirect && leader.id != api.node_id);
        Err(match elsewhere {
            Some(leader) => {
                let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
                response.redirect_to(&format!("{}{path}", leader.url))
            }
            None => response,
        })
    }
}

/// Proposes commands for a request. Requires this node to be the leader.
#[derive(Clone)]
pub(crate) struct Proposer {
    api: Arc<Api>,
    hint: LeaderHint,
    author: Author,
    request_id: Option<RequestId>,
}

impl FromRequestParts<Arc<Api>> for Proposer {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        let WriteQuery { redirect } = parse_query(parts)?;
        Self::new(parts, api, redirect).await
    }
}

impl Proposer {
    /// Creates the proposer of a request whose query the caller has parsed.
    pub(crate) async fn new(parts: &mut Parts, api: &Arc<Api>, redirect: bool) -> ApiResult<Self> {
        let RequireLeader(hint) = RequireLeader::check(parts, api, redirect)?;
        let request_id = idempotency_key(parts)?;
        let author = Author::from_request_parts(parts, api).await?;
        Ok(Self { api: Arc::clone(api), hint, author, request_id })
    }

    /// The term in which this node leads.
    pub(crate) fn term(&self) -> Term {
        self.hint.term
    }

    /// Records the sending broker as the author in the history.
    #[must_use]
    pub(crate) fn for_broker(mut self, id: BrokerId) -> Self {
        self.author = Author::Broker(id);
        self
    }

    /// Returns the user as the owner of background work. `None` for a node.
    pub(crate) fn work_owner(&self) -> Option<access::WorkOwner> {
        match &self.author {
            Author::User(session) => session.work_owner(),
            Author::Broker(_) => None,
        }
    }

    /// Ignores the idempotency key. Use this for commands that contain a new secret in each
    /// attempt.
    #[must_use]
    pub(crate) fn without_idempotency_key(mut self) -> Self {
        self.request_id = None;
        self
    }

    /// Charges the partitions that the request creates or deletes to the user's quota. Brokers do
    /// this themselves for the requests that they forward.
    pub(crate) fn charge_partitions(&self, partitions: usize) -> ApiResult<()> {
        let quotas = self.api.quotas();
        let key = QuotaKey::ControllerMutationRate;
        match &self.author {
            Author::User(client) if partitions > 0 && quotas.limited_keys().contains(key) => quotas
                .try_charge(key, client, "", partitions as f64)
                .map_err(|wait| exhausted(key, wait).into()),
            Author::User(_) | Author::Broker(_) => Ok(()),
        }
    }

    /// Returns the number of partitions of a topic, or 0 if it does not exist.
    pub(crate) fn partition_count(&self, topic: &TopicName) -> usize {
        self.api.consensus.read(|state| state.topic(topic.as_str()).map_or(0, |it| it.partitions.len()))
    }

    /// Commits and applies `command`. Returns its outcome and the metadata version after it.
    pub(crate) async fn propose(self, command: Command) -> ApiResult<(CommandOutcome, MetadataVersion)> {
        // The feature level never decreases, so a command that is allowed now is also allowed when
        // it is applied.
        self.api.consensus.read(|state| state.check_level(&command))?;
        let sender = self.sender();
        let mut proposal = Proposal {
            time_ms: 0,
            author: self.author.to_string(),
            principal: self.author.principal().cloned(),
            sender: sender.clone(),
            request_id: self.request_id,
            command,
        };
        let consensus = self.api.consensus.clone();
        let mut memory = Reservation::default();
        if let Some(sender) = &sender {
            let json_bytes = serde_json::to_vec(&proposal.command).map_or(0, |json| json.len());
            if CHECKED_BYTES.contains(&json_bytes) {
                // A new or replaced controller can lack acknowledged changes.
                Box::pin(consensus.linearizable()).await?;
                if let Some(decided) = consensus.read(Clone::clone).result_without_applying(&proposal) {
                    return self.finish(decided);
                }
            }
            memory = self.reserve(sender, &proposal.command, json_bytes).await?;
        }
        proposal.time_ms = self.api.controller.command_time_ms();
        let outcome = Box::pin(async move {
            let _memory = memory;
            consensus.propose(proposal).await
        });
        let decided = PendingChange { outcome: Some(outcome), tasks: &self.api.tasks }.wait().await;
        self.finish(decided.map_err(|error| ProblemResponse::from_propose_error(self.api.node_id, &error))?)
    }

    /// Returns the outcome that `command` would have now, and the unchanged metadata version.
    pub(crate) async fn preview(&self, command: &Command) -> ApiResult<(CommandOutcome, MetadataVersion)> {
        Box::pin(self.api.consensus.linearizable()).await?;
        let state = self.api.consensus.read(Clone::clone);
        let (outcome, _) = state.decide(MetadataVersion(state.version().0.saturating_add(1)), command)?;
        Ok((outcome, state.version()))
    }

    fn finish(&self, decided: CommandResult) -> ApiResult<(CommandOutcome, MetadataVersion)> {
        let result = decided.result.inspect_err(|rejection| self.api.pools.count_rejection(rejection));
        Ok((result?, decided.version))
    }

    /// Returns the party that is charged, or `None` for a node. Without authorization, all clients
    /// are administrators.
    fn sender(&self) -> Option<Sender> {
        let Author::User(session) = &self.author else { return None };
        let owner = Some(session.owner()).filter(|owner| *owner != Owner::Cluster)?;
        let permissions = self.api.authorizer.permissions(session);
        let is_administrator =
            permissions.is_unlimited() || permissions.budget_class() == Class::Administrator;
        Some(Sender {
            owner,
            allowance: if is_administrator { Allowance::Reserve } else { Allowance::Share },
        })
    }

    /// Waits until the sender's other changes in progress leave room for `command`.
    async fn reserve(&self, sender: &Sender, command: &Command, json_bytes: usize) -> ApiResult<Reservation> {
        let partitions = match command {
            Command::CreateTopic { num_partitions, .. }
            | Command::AlterTopic { num_partitions: Some(num_partitions), .. } => {
                usize::try_from(*num_partitions).unwrap_or(0).min(PARTITIONS_PER_TOPIC_MAX)
            }
            Command::DeleteTopic { topic_name, .. } => self.partition_count(topic_name),
            _ => 0,
        };
        let bytes = CHANGE_BYTES + json_bytes + partitions * PARTITION_BYTES;
        let account = self.api.pools.changes.account(sender.owner.clone(), sender.class());
        timeout(self.api.consensus.wait_max(), account.reserve(bytes)).await.map_err(|_| {
            let owner = &sender.owner;
            let detail =
                format!("too many metadata changes of {owner} are in progress; send fewer at a time");
            ProblemResponse::from_code(ErrorCode::Overloaded, detail)
        })
    }

    /// Returns this node's details as the controller.
    pub(crate) fn controller_info(&self) -> ApiResult<ControllerInfo> {
        controller_info(&self.hint)
            .ok_or_else(|| ProblemResponse::not_controller(self.api.node_id, &self.hint))
    }
}

/// A change that continues as a task if its client disconnects. Raft cannot cancel it, so it must
/// keep its part of the sender's share.
struct PendingChange<'a> {
    /// `None` after the change has ended.
    outcome: Option<BoxFuture<'static, Result<CommandResult, ProposeError>>>,
    tasks: &'a Tasks,
}

impl PendingChange<'_> {
    async fn wait(mut self) -> Result<CommandResult, ProposeError> {
        let result = self.outcome.as_mut().ok_or(ProposeError::ShuttingDown)?.await;
        self.outcome = None;
        result
    }
}

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if let Some(outcome) = self.outcome.take() {
            self.tasks.spawn(TaskKind::Request, "metadata.abandoned_change", |stop| async move {
                let _ = stop.or(outcome).await;
            });
        }
    }
}

/// A command returned the outcome of a different command type. This is a bug.
pub(crate) fn unexpected_outcome(outcome: &CommandOutcome) -> ProblemResponse {
    ProblemResponse::from_code(
        ErrorCode::Internal,
        format!("the command returned an unexpected outcome: {outcome:?}"),
    )
}
