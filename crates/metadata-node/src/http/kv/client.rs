//! [`KvClient`]: the sender of a request to the key-value store.

use std::sync::{Arc, OnceLock};

use access::Operation;
use auth::Permissions;
use axum::{extract::FromRequestParts, http::request::Parts};
use common::{
    PrincipalName, Revision, SessionId,
    pool::{Charge, Class, Owner},
};
use http_api::{
    ErrorCode, Problem, headers,
    kv::{MIRROR_KEYS, revision_mismatch},
    query::Consistency,
};
use metadata_core::{
    Allowance, RequestId, Sender,
    kv::{
        KvBatch, KvCommand, KvCondition, KvOperation, KvOutcome, KvProposal, KvRejection, KvResult,
        OperationResult, limits::COUNTER_MAX,
    },
};
use runtime::budget::Account;

use super::audit::AuditedChanges;
use crate::{
    http::{
        api::Api,
        author::Author,
        params::idempotency_key,
        pools::Pools,
        problem_response::{ApiResult, ProblemResponse},
    },
    kv::{KvService, ReadRequirements},
};

/// The user who sent a request, either directly or through a broker.
pub(crate) struct KvClient {
    api: Arc<Api>,
    author: Author,
    permissions: Permissions,
    request_id: Option<RequestId>,
    /// See [`KvProposal::is_final`].
    pub(super) is_final: bool,
    /// Opened on first use.
    responses: OnceLock<Account>,
}

impl FromRequestParts<Arc<Api>> for KvClient {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        if !api.consensus.has_applied_entries() {
            // A node that has just started or is empty must not report that keys are missing.
            api.wait_for_consistency(Consistency::Linearizable).await?;
        }
        let request_id = idempotency_key(parts)?;
        let author = Author::from_request_parts(parts, api).await?;
        let permissions = match &author {
            // The broker has all permissions, but the user that it acts for may not.
            Author::User(session) if session.via().is_some() => Some(api.authorizer.permissions(session)),
            // The user must not inherit the certificate's permissions.
            Author::User(session)
                if session.node().is_some() && parts.headers.contains_key(headers::ON_BEHALF_OF) =>
            {
                let detail = "the broker that sent the request is not registered in this node's metadata";
                return Err(ProblemResponse::from_code(ErrorCode::NotReady, detail));
            }
            Author::User(_) | Author::Broker(_) => parts.extensions.get::<Permissions>().cloned(),
        };
        let permissions = permissions.ok_or_else(|| {
            ProblemResponse::from_code(ErrorCode::Internal, "no permissions are attached to the request")
        })?;
        Ok(Self {
            api: Arc::clone(api),
            author,
            permissions,
            request_id,
            is_final: true,
            responses: OnceLock::new(),
        })
    }
}

impl KvClient {
    pub(super) fn kv(&self) -> &KvService {
        &self.api.kv
    }

    pub(super) fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    pub(super) fn principal(&self) -> Option<PrincipalName> {
        self.author.principal().cloned()
    }

    /// Requires the permission for an operation on a key. For requests that a broker forwards, this
    /// is the only check against the user's permissions.
    pub(super) fn require(&self, operation: Operation, key: &str) -> Result<(), Problem> {
        self.permissions.require_key(operation, key)
    }

    /// Whether the client may read each key to which a batch adds. A sum shows the earlier value.
    pub(super) fn sees_sums(&self, batch: &KvBatch) -> bool {
        let operations = batch.operations.iter().chain(&batch.otherwise);
        let mut additions = operations.filter(|it| matches!(it, KvOperation::Add { .. }));
        additions.all(|it| self.permissions.sees_key(it.key().as_str()))
    }

    fn class(&self) -> Class {
        self.author.class(&self.permissions)
    }

    /// Charges a request that waits for changes to the user's share.
    pub(super) fn reserve_watch(&self) -> ApiResult<Charge> {
        let owner = self.author.owner();
        self.api.pools.reserve_watch(&owner, self.class()).ok_or_else(|| {
            let detail = format!(
                "the streams and waiting requests of {owner} fill its share of this node; close some, or \
                 retry on another node"
            );
            ProblemResponse::from_code(ErrorCode::Overloaded, detail)
        })
    }

    /// Returns the user's access to the memory for responses.
    pub(super) fn responses(&self) -> &Account {
        self.responses.get_or_init(|| self.api.pools.kv_responses.account(self.author.owner(), self.class()))
    }

    /// Waits until the applied state meets the requirements of a read.
    pub(super) async fn wait_for_state(&self, required: ReadRequirements) -> ApiResult<()> {
        // The other nodes continue without this one, so the client should read there.
        if let Some(reason) = self.api.consensus.abstention()
            && self.api.consensus.leader().leader.is_some()
        {
            return Err(ProblemResponse::from_code(ErrorCode::StorageUnavailable, reason));
        }
        self.api.wait_for_consistency(Consistency::Local).await?;
        Ok(self.kv().wait_for_state(required).await?)
    }

    /// Commits and applies a command within the user's share.
    pub(super) async fn change(&self, command: KvCommand) -> ApiResult<(KvOutcome, Revision)> {
        let owner = self.author.owner();
        let sender = (owner != Owner::Cluster && !changes_only_mirrors(&command)).then(|| {
            let is_administrator = self.class() == Class::Administrator;
            Sender { owner, allowance: if is_administrator { Allowance::Reserve } else { Allowance::Share } }
        });
        self.change_for(sender, command).await
    }

    /// Commits and applies a command, and charges it to `sender`.
    pub(super) async fn change_for(
        &self,
        sender: Option<Sender>,
        command: KvCommand,
    ) -> ApiResult<(KvOutcome, Revision)> {
        command.check().map_err(Problem::from)?;
        let read = |key: &str| self.kv().consensus().read_keys(|kv, _| Some(kv.get(key)?.value.clone()));
        let mut audited = match &self.author {
            Author::User(session) => AuditedChanges::begin(&self.api.authorizer, session, &command, &read),
            Author::Broker(_) => None,
        };
        let hides_sums = matches!(&command, KvCommand::Batch(batch) if !self.sees_sums(batch));
        let pool = Pools::kv_pool(&command);
        let has_conditions = matches!(&command, KvCommand::Batch(batch) if !batch.conditions.is_empty());
        let proposal = KvProposal {
            // The controller fills in the time.
            time_ms: 0,
            author: self.author.to_string(),
            principal: self.principal(),
            sender,
            request_id: self.request_id,
            is_final: self.is_final && has_conditions,
            kv: command,
        };
        let changed = self.kv().change(proposal).await;
        let KvResult { result, revision } =
            changed.map_err(|error| ProblemResponse::from_propose_error(self.api.node_id, &error))?;
        if let Some(audited) = &mut audited {
            audited.confirm(result.as_ref().ok());
        }
        let result = result.inspect_err(|rejection| self.api.pools.count_kv_rejection(pool, rejection));
        if hides_sums && matches!(result, Err(KvRejection::LimitExceeded { bound: COUNTER_MAX, .. })) {
            let detail = format!("a counter must be between -{COUNTER_MAX} and {COUNTER_MAX}");
            return Err(ProblemResponse::from_code(ErrorCode::LimitExceeded, detail));
        }
        Ok((result.map_err(Problem::from)?, revision))
    }

    /// Whether an earlier attempt of this request has changed the store.
    pub(super) fn is_repetition(&self) -> bool {
        let has_applied =
            |id| self.kv().consensus().read_keys(|kv, _| kv.has_applied(id, self.author.principal()));
        self.request_id.is_some_and(has_applied)
    }

    /// Renews a session. Returns its time to live in ms, or `None` if it does not exist.
    pub(super) async fn renew(&self, session: SessionId) -> ApiResult<Option<u64>> {
        let renewed = self.kv().renew(session, self.principal()).await;
        renewed.map_err(|error| ProblemResponse::from_propose_error(self.api.node_id, &error))
    }

    /// Performs one operation if the condition holds. Returns its result and the revision of the
    /// store.
    pub(super) async fn change_key(
        &self,
        operation: KvOperation,
        if_revision: Option<Revision>,
    ) -> ApiResult<(OperationResult, Revision)> {
        let condition =
            |revision| KvCondition { key: operation.key().clone(), revision: Some(revision), value: None };
        let conditions = if_revision.into_iter().map(condition).collect();
        let batch = KvBatch { conditions, operations: vec![operation], otherwise: Vec::new() };
        match self.change(KvCommand::Batch(batch)).await? {
            (KvOutcome::Done { results }, store) => {
                let result = results.first().cloned().ok_or_else(unexpected_outcome)?;
                Ok((result, store))
            }
            (KvOutcome::Otherwise { key, revision, .. }, _) => Err(revision_mismatch(&key, revision).into()),
            (KvOutcome::SessionStarted { .. } | KvOutcome::Ended | KvOutcome::Forgotten { .. }, _) => {
                Err(unexpected_outcome())
            }
        }
    }
}

/// Whether a command only writes the state of mirrors, which belongs to the cluster. Such a command
/// requires Alter on the cluster.
fn changes_only_mirrors(command: &KvCommand) -> bool {
    let KvCommand::Batch(batch) = command else { return false };
    let changes_mirror = |it: &KvOperation| {
        !matches!(it, KvOperation::Get { .. }) && it.key().as_str().starts_with(MIRROR_KEYS)
    };
    !batch.operations.is_empty() && batch.operations.iter().chain(&batch.otherwise).all(changes_mirror)
}

/// A command returned the outcome of a different command type. This is a bug.
pub(super) fn unexpected_outcome() -> ProblemResponse {
    ProblemResponse::from_code(ErrorCode::Internal, "the command returned an unexpected outcome")
}
