//! Preconditions for all writes, checked before the body is read: this node is the leader, and the
//! idempotency key is valid.

use std::sync::Arc;

use access::quota::QuotaKey;
use axum::{extract::FromRequestParts, http::request::Parts};
use common::{BrokerId, MetadataVersion, Term, TopicName};
use http_api::{ControllerInfo, ErrorCode, query::WriteQuery};
use metadata_core::{Command, CommandOutcome, Proposal, Rejection, RequestId, command::PRINCIPALS_LEVEL};
use runtime::{clock, quotas::exhausted};

use super::{
    api::{Api, controller_info},
    author::Author,
    params::{idempotency_key, parse_query},
    problem_response::{ApiResult, ProblemResponse},
};
use crate::raft::{LeaderHint, STORAGE_FULL};

/// Requires this node to be the leader. Otherwise the response is 503, or 307 with
/// `?redirect=true`.
#[derive(Debug)]
pub(crate) struct RequireLeader(pub(crate) LeaderHint);

impl FromRequestParts<Arc<Api>> for RequireLeader {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        let WriteQuery { redirect } = parse_query(parts)?;
        let hint = api.consensus.leader();
        if hint.is_self {
            return Ok(Self(hint));
        }
        if hint.leader.is_none() && api.store.is_full() {
            let detail =
                format!("this node is not the controller, and no controller is known: {STORAGE_FULL}");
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
        let RequireLeader(hint) = RequireLeader::from_request_parts(parts, api).await?;
        let request_id = idempotency_key(parts)?;
        let author = Author::from_request_parts(parts, api).await?;
        Ok(Self { api: Arc::clone(api), hint, author, request_id })
    }
}

impl Proposer {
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
        let (quotas, key) = (self.api.quotas(), QuotaKey::ControllerMutationRate);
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

    /// Whether the feature level of the cluster is at least `level`.
    pub(crate) fn supports(&self, level: u16) -> bool {
        self.api.consensus.read(metadata_core::State::feature_level) >= level
    }

    /// Commits and applies `command`. Returns its outcome and the metadata version after it.
    pub(crate) async fn propose(self, command: Command) -> ApiResult<(CommandOutcome, MetadataVersion)> {
        // The feature level never decreases, so a command that is allowed now is also allowed when
        // it is applied.
        let level = self.api.consensus.read(|state| {
            state.check_level(&command)?;
            Ok::<_, Rejection>(state.feature_level())
        })?;
        let proposal = Proposal {
            time_ms: clock::unix_ms(),
            author: self.author.to_string(),
            principal: self.author.principal().filter(|_| level >= PRINCIPALS_LEVEL).cloned(),
            request_id: self.request_id,
            command,
        };
        let decided = self
            .api
            .consensus
            .propose(proposal)
            .await
            .map_err(|error| ProblemResponse::from_propose_error(self.api.node_id, &error))?;
        Ok((decided.result?, decided.version))
    }

    /// Returns this node's details as the controller.
    pub(crate) fn controller_info(&self) -> ApiResult<ControllerInfo> {
        controller_info(&self.hint)
            .ok_or_else(|| ProblemResponse::not_controller(self.api.node_id, &self.hint))
    }
}

/// A command returned the outcome of a different command type. This is a bug.
pub(crate) fn unexpected_outcome(outcome: &CommandOutcome) -> ProblemResponse {
    ProblemResponse::from_code(
        ErrorCode::Internal,
        format!("the command returned an unexpected outcome: {outcome:?}"),
    )
}
