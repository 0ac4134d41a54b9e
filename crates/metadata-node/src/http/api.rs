//! [`Api`]: the state that all handlers share.

use std::sync::Arc;

use auth::{AccessRules, Authorizer, QuotaLimiter};
use common::{Audience, NodeId, VerifiedProofs};
use http_api::{ControllerInfo, ErrorCode, query::Consistency};
use runtime::{StartError, Tasks, budget::PoolCollector, clock};
use settings::services_json::SecurityConfig;

use super::{
    image_cache::ImageCache,
    pools::Pools,
    problem_response::{ApiResult, ProblemResponse},
    problems::{self, Diagnoses},
};
use crate::{
    kv::KvService,
    leadership::Controller,
    metrics::Metrics,
    raft::{Consensus, LeaderHint},
    store::Store,
};

/// The state that all handlers share.
pub(crate) struct Api {
    pub(super) node_id: NodeId,
    pub(super) consensus: Consensus,
    pub(super) store: Store,
    pub(super) controller: Controller,
    /// The key-value store.
    pub(super) kv: KvService,
    pub(super) metrics: Arc<Metrics>,
    pub(super) images: ImageCache,
    pub(super) diagnoses: Diagnoses,
    /// Recently verified broker proofs.
    pub(super) verified: VerifiedProofs,
    /// Identifies users and checks their permissions.
    pub(super) authorizer: Arc<Authorizer>,
    quotas: QuotaLimiter,
    pub(super) pools: Pools,
    pub(super) tasks: Tasks,
}

/// Creates the authorizer, which identifies users and checks their permissions against the applied
/// state.
///
/// # Errors
/// Returns [`StartError::Configuration`] if a security setting is invalid.
pub(crate) fn authorizer(
    security: &SecurityConfig,
    consensus: &Consensus,
) -> Result<Arc<Authorizer>, StartError> {
    let consensus = consensus.clone();
    let rules = move || {
        consensus.read(|state| AccessRules {
            users: state.access().users().clone(),
            acls: state.access().acls().clone(),
        })
    };
    Authorizer::new(security, rules).map(Arc::new)
}

impl Api {
    pub(crate) fn new(
        consensus: Consensus,
        store: Store,
        controller: Controller,
        kv: KvService,
        metrics: Arc<Metrics>,
        authorizer: Arc<Authorizer>,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let node_id = consensus.node_id();
        let verified = VerifiedProofs::new(Audience::Controllers);
        let images = ImageCache::default();
        let quotas = QuotaLimiter::new(false);
        let api = Arc::new(Self {
            diagnoses: Diagnoses::default(),
            node_id,
            consensus,
            store,
            controller,
            kv,
            metrics,
            images,
            verified,
            authorizer,
            quotas,
            pools: Pools::new(),
            tasks: tasks.clone(),
        });
        problems::start(&api);
        api
    }

    /// Adds the pools of this node to its metrics, together with `others`.
    pub(crate) fn report_pools(&self, mut others: PoolCollector) {
        self.pools.report(&self.kv, &mut others);
        self.metrics.report_pools(others);
    }

    /// Returns the same node with a different authorizer.
    #[cfg(test)]
    pub(crate) fn with_authorizer(&self, authorizer: Arc<Authorizer>) -> Arc<Self> {
        let store = self.store.clone();
        let controller = self.controller.clone();
        let kv = self.kv.clone();
        Self::new(
            self.consensus.clone(),
            store,
            controller,
            kv,
            Arc::clone(&self.metrics),
            authorizer,
            &self.tasks,
        )
    }

    /// Waits until the applied state satisfies the requested consistency level.
    pub(super) async fn wait_for_consistency(&self, consistency: Consistency) -> ApiResult<()> {
        if !self.consensus.is_recovered() {
            let detail =
                "this node has just started, and its state may be older than before the restart; retry";
            return Err(ProblemResponse::from_code(ErrorCode::NotReady, detail));
        }
        match consistency {
            Consistency::Local => Ok(()),
            Consistency::Linearizable => Ok(self.consensus.linearizable().await?),
        }
    }

    /// Returns the limiter that enforces user quotas.
    pub(super) fn quotas(&self) -> &QuotaLimiter {
        self.quotas.update(&self.consensus.read(|state| state.access().quotas().clone()));
        &self.quotas
    }

    /// Returns the controller, if it is known.
    pub(super) fn controller_info(&self) -> Option<ControllerInfo> {
        controller_info(&self.consensus.leader())
    }
}

/// Converts the known leader to its API representation.
pub(super) fn controller_info(hint: &LeaderHint) -> Option<ControllerInfo> {
    let leader = hint.leader.as_ref()?;
    Some(ControllerInfo {
        controller_id: leader.id,
        controller_url: leader.url.to_string(),
        controller_term: hint.term,
        timestamp: clock::unix_ms(),
    })
}
