//! Applies the ACLs and quotas of this broker to the work of its queues.

use std::sync::Arc;

use access::{Operation, ResourceType, WorkOwner, quota::QuotaKey};
use common::{TopicName, pool::Class};
use coordinator::jobs::{OwnerRules, Throttled};
use kafka_server::Server;
use runtime::quotas::owner_throttled;

/// Returns the rules with which a server checks the owners of schedules and delay topics.
pub fn job_owner_rules(server: Arc<Server>) -> Arc<dyn OwnerRules> {
    Arc::new(ServerRules(server))
}

#[derive(Debug)]
struct ServerRules(Arc<Server>);

impl OwnerRules for ServerRules {
    fn check_permission(
        &self,
        owner: &WorkOwner,
        operation: Operation,
        topic: &TopicName,
    ) -> Result<(), String> {
        self.0.authorizer().check_owner(owner, operation, ResourceType::Topic, topic.as_str())
    }

    fn check_quota(&self, owner: &WorkOwner, key: QuotaKey) -> Result<(), Throttled> {
        let wait = self.0.quotas().owner_wait(key, owner);
        if wait.is_zero() { Ok(()) } else { Err(Throttled { wait, reason: owner_throttled(key, owner) }) }
    }

    fn charge_written(&self, owner: &WorkOwner, bytes: usize) {
        charge(&self.0, Some(owner), QuotaKey::ProducerByteRate, bytes);
    }

    fn class(&self, owner: &WorkOwner) -> Class {
        self.0.authorizer().owner_permissions(owner).budget_class()
    }
}

/// Charges bytes to a quota of an owner, if the work has one.
pub(super) fn charge(server: &Server, owner: Option<&WorkOwner>, key: QuotaKey, bytes: usize) {
    if let Some(owner) = owner {
        server.quotas().charge_owner(key, owner, bytes as f64);
    }
}
